//! Tests of which calls wait for their turn.

use std::time::Duration;

use futures::FutureExt as _;
use futures::future::join_all;

use super::write_limit::WRITES_PER_CORE_MIN;
use super::*;

fn account(number: u64) -> AccountId {
    AccountId::from_number(number).unwrap()
}

/// Starts sends of an account until one would wait, or 100 are in progress.
fn start_sends(fairness: &Fairness, number: u64) -> Vec<Turn<'_>> {
    fairness.sharing.observe(account(number));
    let send = || {
        fairness
            .take_turn(Some(account(number)), "SendMessage", 100, || 0)
            .now_or_never()
    };
    std::iter::from_fn(send).take(100).collect()
}

#[tokio::test(start_paused = true)]
async fn writes_are_limited_only_while_another_account_is_active() {
    let fairness = Fairness::new(1);
    assert_eq!(start_sends(&fairness, 1).len(), 100);

    assert!(fairness.sharing.observe(account(2)));
    assert!(
        !fairness.sharing.observe(account(1)),
        "broadcasts are limited to one per second"
    );
    let flood = start_sends(&fairness, 1);
    assert_eq!(flood.len(), UNLIMITED_WRITES_PER_CORE + WRITES_PER_CORE_MIN);
    assert_eq!(start_sends(&fairness, 2).len(), WRITES_PER_CORE_MIN / 2);
    drop(flood);

    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(start_sends(&fairness, 2).len(), 100);
}

#[tokio::test(start_paused = true)]
async fn long_polls_do_not_limit_writes() {
    let fairness = Fairness::new(1);
    fairness.sharing.observe(account(2));
    let poll = |_| fairness.take_turn(Some(account(2)), "ReceiveMessage", 100, || 0);
    let _polls = join_all((0..100).map(poll)).await;
    let sends = start_sends(&fairness, 1);
    assert_eq!(sends.len(), UNLIMITED_WRITES_PER_CORE + WRITES_PER_CORE_MIN);
}

#[tokio::test(start_paused = true)]
async fn other_tasks_run_between_the_starts_of_large_requests() {
    let fairness = Arc::new(Fairness::new(1));
    let _busy = start_sends(&fairness, 1);
    let started = Arc::new(AtomicUsize::new(0));
    let large: Vec<_> = std::iter::repeat_with(|| {
        let (fairness, started) = (Arc::clone(&fairness), Arc::clone(&started));
        tokio::spawn(async move {
            fairness
                .take_turn(Some(account(1)), "SendMessage", 1 << 20, || 0)
                .await;
            started.fetch_add(1, Relaxed);
        })
    })
    .take(20)
    .collect();
    let heartbeats = tokio::spawn(async move {
        let mut rounds = 0;
        while started.load(Relaxed) < 20 {
            tokio::task::yield_now().await;
            rounds += 1;
        }
        rounds
    });
    assert!(heartbeats.await.unwrap() >= 10);
    assert!(join_all(large).await.iter().all(Result::is_ok));
}
