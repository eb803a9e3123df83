//! A bounded single-consumer queue whose receiver is woken only when a requested number of items is available.
//!
//! With a channel, a proposal queue that is building a batch would wake up and reset its timer for every command.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use tokio::task::coop::cooperative;

struct State<T> {
    items: VecDeque<T>,
    capacity: usize,
    /// The receiver's waker, and the number of items that it waits for.
    waiting: Option<(Waker, usize)>,
    /// Whether the sender or the receiver was dropped.
    is_closed: bool,
}

fn lock<T>(state: &Mutex<State<T>>) -> MutexGuard<'_, State<T>> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Creates a queue that holds up to `capacity` items.
pub(crate) fn bounded<T>(capacity: usize) -> (Sender<T>, Inbox<T>) {
    let state = Arc::new(Mutex::new(State {
        items: VecDeque::new(),
        capacity,
        waiting: None,
        is_closed: false,
    }));
    (Sender(state.clone()), Inbox(state))
}

/// The sending half, which callers share.
pub(crate) struct Sender<T>(Arc<Mutex<State<T>>>);

impl<T> Sender<T> {
    /// The number of queued items.
    pub(crate) fn len(&self) -> usize {
        lock(&self.0).items.len()
    }

    /// Returns the item as an error if the queue is full or the receiver was dropped.
    pub(crate) fn try_send(&self, item: T) -> Result<(), T> {
        let mut state = lock(&self.0);
        if state.is_closed || state.items.len() >= state.capacity {
            return Err(item);
        }
        state.items.push_back(item);
        let count = state.items.len();
        let served = state.waiting.take_if(|(_, needed)| count >= *needed);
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

/// The receiving half.
pub(crate) struct Inbox<T>(Arc<Mutex<State<T>>>);

impl<T> Inbox<T> {
    pub(crate) fn len(&self) -> usize {
        lock(&self.0).items.len()
    }

    /// Waits until the queue has `count` items. Returns false if the sender was dropped before that.
    pub(crate) async fn wait_for_len(&mut self, count: usize) -> bool {
        // As with a channel, a receiver that always finds items must yield to other tasks.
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

    /// Removes and returns the oldest items.
    pub(crate) fn take(&mut self, count_max: usize) -> Vec<T> {
        let mut state = lock(&self.0);
        state.waiting = None;
        let count = state.items.len().min(count_max);
        let taken = state.items.drain(..count).collect();
        // Release the memory that a burst has allocated.
        if state.items.is_empty() {
            state.items.shrink_to(count_max);
        }
        taken
    }
}

impl<T> Drop for Inbox<T> {
    /// Also drops the queued items, because their senders may be waiting for a response.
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
    struct WakeCounter(AtomicUsize);

    impl Wake for WakeCounter {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, SeqCst);
        }
    }

    #[test]
    fn receiver_is_woken_only_at_requested_length_or_on_sender_drop() {
        let (sender, mut inbox) = bounded(8);
        let wakes = Arc::new(WakeCounter::default());
        let waker = Waker::from(wakes.clone());
        let mut poll_len =
            |count| pin!(inbox.wait_for_len(count)).poll(&mut Context::from_waker(&waker));
        assert_eq!(poll_len(3), Poll::Pending);
        for expected in [0, 0, 1, 1] {
            sender.try_send(()).unwrap();
            assert_eq!(wakes.0.load(SeqCst), expected);
        }
        assert_eq!(poll_len(5), Poll::Pending);
        drop(sender);
        assert_eq!(wakes.0.load(SeqCst), 2);
        assert_eq!([poll_len(4), poll_len(5)], [true, false].map(Poll::Ready));
    }

    #[test]
    fn inbox_is_fifo_and_rejects_items_beyond_capacity() {
        let (sender, mut inbox) = bounded(3);
        let sent = [1, 2, 3, 4].map(|item| sender.try_send(item));
        assert_eq!(sent, [Ok(()), Ok(()), Ok(()), Err(4)]);
        assert_eq!(inbox.take(2), [1, 2]);
        sender.try_send(5).unwrap();
        assert_eq!(inbox.take(9), [3, 5]);
        assert_eq!(inbox.wait_for_len(1).now_or_never(), None);
    }

    #[test]
    fn dropping_receiver_drops_items_and_rejects_sends() {
        let ((sender, inbox), item) = (bounded(3), Arc::new(()));
        sender.try_send(item.clone()).unwrap();
        drop(inbox);
        assert_eq!(Arc::strong_count(&item), 1);
        assert!(sender.try_send(item).is_err());
    }
}
