//! Tests of the shares of accounts and classes.

use futures::FutureExt as _;

use super::*;

fn owner(number: u64) -> Option<AccountId> {
    AccountId::from_number(number)
}

#[test]
fn accounts_that_never_release_leave_capacity_for_others() {
    let semaphore = FairSemaphore::new(1_024);
    let take_all = |account| {
        std::iter::from_fn(|| semaphore.try_acquire(owner(account), 1)).collect::<Vec<_>>()
    };
    let permits = [1, 2, 3].map(take_all);
    assert_eq!(permits.each_ref().map(Vec::len), [512, 256, 128]);
    drop(permits);
    assert_eq!(semaphore.held(), 0);
    assert!(semaphore.lock().classes[0].accounts.is_empty());
}

#[test]
fn waiting_request_signals_holders_and_is_not_overtaken() {
    let semaphore = FairSemaphore::new(100);
    let mut holder = semaphore.try_acquire(owner(1), 45).unwrap();
    let other = semaphore.try_acquire(owner(2), 1).unwrap();
    assert!(holder.contended().now_or_never().is_none());
    let mut large = Box::pin(semaphore.acquire(owner(1), 20));
    assert!((&mut large).now_or_never().is_none());
    assert!(semaphore.try_acquire(owner(1), 1).is_none());
    assert!(holder.contended().now_or_never().is_some());
    assert!(other.contended().now_or_never().is_none());
    holder.resize(10);
    assert_eq!(large.now_or_never().unwrap().bytes(), 20);
    assert!(holder.contended().now_or_never().is_none());
}

#[test]
fn cancelled_requests_do_not_block_others() {
    let semaphore = FairSemaphore::new(100);
    let holder = semaphore.try_acquire(owner(1), 45).unwrap();
    let mut waiting: Vec<_> = (0..50_000)
        .map(|_| Box::pin(semaphore.acquire(owner(1), 20)))
        .collect();
    let mut small = Box::pin(semaphore.acquire(owner(1), 1));
    for request in waiting.iter_mut().chain([&mut small]) {
        assert!(request.now_or_never().is_none());
    }
    waiting.reverse();
    drop(waiting);
    drop((small.now_or_never().unwrap(), holder));
    assert_eq!((semaphore.held(), semaphore.usage().waiting), (0, 0));
}

#[test]
fn request_above_capacity_runs_alone() {
    let semaphore = FairSemaphore::new(100);
    let large = semaphore.try_acquire(owner(1), 500).unwrap();
    assert!(semaphore.try_acquire(owner(1), 1).is_none());
    drop(large);
    assert_eq!(semaphore.held(), 0);
}

#[test]
fn classes_share_the_capacity_and_cannot_block_each_other() {
    let [first, second, third] = FairSemaphore::classes(100);
    let full = [&first, &second].map(|class| class.charge(owner(1), 50));
    let idle = third.try_acquire(owner(2), 1).unwrap();
    let mut waiting = Box::pin(third.acquire(owner(3), 1));
    assert!((&mut waiting).now_or_never().is_none());
    drop(full);
    assert!(waiting.now_or_never().is_some());
    drop(idle);
    let permits = Vec::from_iter(std::iter::from_fn(|| third.try_acquire(owner(1), 1)));
    assert_eq!(permits.len(), 25);
}

#[test]
fn new_account_overtakes_the_backlog_of_another() {
    let semaphore = FairSemaphore::new(2);
    let [first, _second] = [1, 2].map(|account| semaphore.try_acquire(owner(account), 1).unwrap());
    let mut waiting = [1, 1, 3].map(|account| Box::pin(semaphore.acquire(owner(account), 1)));
    for request in &mut waiting {
        assert!(request.now_or_never().is_none());
    }
    let [oldest, mut backlog, new] = waiting;
    drop(first);
    drop(oldest.now_or_never().unwrap());
    assert!((&mut backlog).now_or_never().is_none());
    assert!(new.now_or_never().is_some());
}

#[test]
fn large_request_is_not_overtaken_by_a_busy_account() {
    let semaphore = FairSemaphore::new(8);
    let mut held = Vec::from_iter(std::iter::from_fn(|| semaphore.try_acquire(owner(1), 1)));
    let other = semaphore.charge(owner(3), 3);
    let mut small = Box::pin(semaphore.acquire(owner(1), 1));
    let mut large = Box::pin(semaphore.acquire(owner(2), 100));
    assert!((&mut small).now_or_never().is_none());
    assert!((&mut large).now_or_never().is_none());
    held.pop();
    let large = large.now_or_never().unwrap();
    assert!((&mut small).now_or_never().is_none());
    drop((held, other, large, small));
    assert_eq!((semaphore.held(), semaphore.is_contended()), (0, false));
}
