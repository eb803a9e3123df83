//! A bounded queue whose one receiver says how many items it waits for, and is not woken for fewer.
//!
//! With a channel a lane that gathers a proposal would run, and set its timer anew, once for each caller.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use tokio::task::coop::cooperative;

struct State<T> {
    items: VecDeque<T>,
    capacity: usize,
    /// The receiver, and how many items it waits for.
    waiting: Option<(Waker, usize)>,
    /// One of the two ends is gone.
    is_closed: bool,
}

fn lock<T>(state: &Mutex<State<T>>) -> MutexGuard<'_, State<T>> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The two ends of a queue for so many items.
pub(crate) fn bounded<T>(capacity: usize) -> (Sender<T>, Inbox<T>) {
    let state = Arc::new(Mutex::new(State {
        items: VecDeque::new(),
        capacity,
        waiting: None,
        is_closed: false,
    }));
    (Sender(state.clone()), Inbox(state))
}

/// The end that callers share.
pub(crate) struct Sender<T>(Arc<Mutex<State<T>>>);

impl<T> Sender<T> {
    /// Gives the item back if the queue is full, or its receiver gone.
    pub(crate) fn try_send(&self, item: T) -> Result<(), T> {
        let mut state = lock(&self.0);
        if state.is_closed || state.items.len() >= state.capacity {
            return Err(item);
        }
        state.items.push_back(item);
        let count = state.items.len();
        let served = state.waiting.take_if(|(_, wanted)| count >= *wanted);
        drop(state);
        if let Some((receiver, _)) = served {
            receiver.wake();
        }
        Ok(())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        let mut state = lock(&self.0);
        state.is_closed = true;
        let waiting = state.waiting.take();
        drop(state);
        if let Some((receiver, _)) = waiting {
            receiver.wake();
        }
    }
}

/// The receiver's end.
pub(crate) struct Inbox<T>(Arc<Mutex<State<T>>>);

impl<T> Inbox<T> {
    pub(crate) fn len(&self) -> usize {
        lock(&self.0).items.len()
    }

    /// Waits until it holds `count` items. False if the sender is gone and has left fewer.
    pub(crate) async fn holds(&mut self, count: usize) -> bool {
        // As with a channel, a receiver that always finds items must give way to other tasks.
        cooperative(poll_fn(|cx| {
            let mut state = lock(&self.0);
            let is_enough = state.items.len() >= count;
            if is_enough || state.is_closed {
                return Poll::Ready(is_enough);
            }
            state.waiting = Some((cx.waker().clone(), count));
            Poll::Pending
        }))
        .await
    }

    /// Takes the oldest items.
    pub(crate) fn take(&mut self, count_max: usize) -> Vec<T> {
        let mut state = lock(&self.0);
        state.waiting = None;
        let count = state.items.len().min(count_max);
        let taken = state.items.drain(..count).collect();
        // A queue that was full once must not keep that memory.
        if state.items.is_empty() {
            state.items.shrink_to(count_max);
        }
        taken
    }
}

impl<T> Drop for Inbox<T> {
    /// Drops the items too: their senders may wait for an answer.
    fn drop(&mut self) {
        let mut state = lock(&self.0);
        state.is_closed = true;
        let _items = std::mem::take(&mut state.items);
        drop(state);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
    use std::task::{Context, Wake};

    use futures::FutureExt as _;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, SeqCst);
        }
    }

    #[test]
    fn the_receiver_is_woken_once_when_there_is_enough_and_when_the_sender_is_gone() {
        let (sender, mut inbox) = bounded(8);
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(wakes.clone());
        let mut holds = |count| pin!(inbox.holds(count)).poll(&mut Context::from_waker(&waker));
        assert_eq!(holds(3), Poll::Pending);
        for expected in [0, 0, 1, 1] {
            sender.try_send(()).unwrap();
            assert_eq!(wakes.0.load(SeqCst), expected);
        }
        assert_eq!(holds(5), Poll::Pending);
        drop(sender);
        assert_eq!(wakes.0.load(SeqCst), 2);
        assert_eq!([holds(4), holds(5)], [true, false].map(Poll::Ready));
    }

    #[test]
    fn items_keep_their_order_and_their_bound() {
        let (sender, mut inbox) = bounded(3);
        let sent = [1, 2, 3, 4].map(|item| sender.try_send(item));
        assert_eq!(sent, [Ok(()), Ok(()), Ok(()), Err(4)]);
        assert_eq!(inbox.take(2), [1, 2]);
        sender.try_send(5).unwrap();
        assert_eq!(inbox.take(9), [3, 5]);
        assert_eq!(inbox.holds(1).now_or_never(), None);
    }

    #[test]
    fn nothing_waits_for_a_receiver_that_is_gone() {
        let ((sender, inbox), item) = (bounded(3), Arc::new(()));
        sender.try_send(item.clone()).unwrap();
        drop(inbox);
        assert_eq!(Arc::strong_count(&item), 1);
        assert!(sender.try_send(item).is_err());
    }
}
