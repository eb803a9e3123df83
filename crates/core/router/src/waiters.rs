//! This node's parked long polls, by queue. A parked poll holds only a slot in a wait list.
//!
//! Wake-ups come from the entries that local replicas apply, so a message that was sent through another node also wakes
//! a poll here. A wake-up for a poll that was cancelled, or that already has its messages, is passed to the next poll.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use levada_types::ResourceId;
use tokio::sync::Notify;

#[derive(Default)]
/// The long polls and listeners of this node.
pub struct Waiters {
    queues: Mutex<HashMap<ResourceId, WaitList>>,
}

#[derive(Default)]
struct WaitList {
    notify: Arc<Notify>,
    count: u32,
    /// Notifies every [`Listener`] when messages become available.
    wake_ups: Arc<Notify>,
    listeners: u32,
}

/// A subscription to notifications of new messages in a queue (for another node's polls) or a shard (for a reader).
/// Dropping it unsubscribes.
pub struct Listener<'a> {
    waiters: &'a Waiters,
    queue: ResourceId,
    /// Notified whenever messages become claimable.
    pub wake_ups: Arc<Notify>,
}

/// A parked poll. Dropping it removes it from the wait list.
pub struct ParkedPoll<'a> {
    waiters: &'a Waiters,
    queue: ResourceId,
    /// Notified when this poll should try to claim messages.
    pub notify: Arc<Notify>,
    /// Whether the poll is claiming messages. If it is dropped meanwhile, the next poll is woken for the rest.
    pub is_claiming: bool,
}

impl Waiters {
    /// Parks a poll at the end of a queue's wait list.
    pub fn park(&self, queue: ResourceId) -> ParkedPoll<'_> {
        let mut queues = self.lock();
        let parked = queues.entry(queue).or_default();
        parked.count += 1;
        ParkedPoll {
            waiters: self,
            queue,
            notify: parked.notify.clone(),
            is_claiming: false,
        }
    }

    /// Subscribes to a queue's wake-ups without consuming those of the polls.
    pub fn listen(&self, queue: ResourceId) -> Listener<'_> {
        let mut queues = self.lock();
        let parked = queues.entry(queue).or_default();
        parked.listeners += 1;
        Listener {
            waiters: self,
            queue,
            wake_ups: parked.wake_ups.clone(),
        }
    }

    /// Wakes up to one poll for each message, starting with the oldest poll.
    pub fn wake(&self, queue: ResourceId, messages: u32) {
        let queues = self.lock();
        let Some(parked) = queues.get(&queue) else {
            return;
        };
        parked.wake_ups.notify_waiters();
        for _ in 0..messages.min(parked.count) {
            parked.notify.notify_one();
        }
    }

    /// Wakes every poll and listener, for example because leadership or a replica has moved.
    pub fn wake_all(&self) {
        for parked in self.lock().values() {
            parked.wake_ups.notify_waiters();
            parked.notify.notify_waiters();
        }
    }

    /// Wakes one poll if any besides the caller's is waiting, because the caller may have left messages unclaimed.
    pub fn wake_another(&self, queue: ResourceId) {
        if let Some(parked) = self.lock().get(&queue).filter(|p| p.count > 1) {
            parked.notify.notify_one();
        }
    }

    /// Whether any poll is parked on the queue.
    pub fn has_parked_polls(&self, queue: ResourceId) -> bool {
        self.lock().get(&queue).is_some_and(|p| p.count > 0)
    }

    fn unregister(&self, queue: ResourceId, unregister: impl FnOnce(&mut WaitList)) {
        let mut queues = self.lock();
        if let Some(parked) = queues.get_mut(&queue) {
            unregister(parked);
            if parked.count == 0 && parked.listeners == 0 {
                queues.remove(&queue);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<ResourceId, WaitList>> {
        self.queues.lock().unwrap_or_else(|e| e.into_inner())
    }
}

impl Drop for ParkedPoll<'_> {
    fn drop(&mut self) {
        if self.is_claiming {
            self.waiters.wake_another(self.queue);
        }
        self.waiters
            .unregister(self.queue, |parked| parked.count -= 1);
    }
}

impl Drop for Listener<'_> {
    fn drop(&mut self) {
        self.waiters
            .unregister(self.queue, |parked| parked.listeners -= 1);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn wake_up_of_cancelled_poll_goes_to_next_poll() {
        let waiters = Waiters::default();
        let queue = ResourceId(1);
        let (a, b) = (waiters.park(queue), waiters.park(queue));
        let mut first = Box::pin(a.notify.notified());
        let mut second = Box::pin(b.notify.notified());
        assert!((&mut first).now_or_never().is_none() && (&mut second).now_or_never().is_none());
        waiters.wake(queue, 1);
        // The first poll is woken but cancelled before it runs, so the second gets the wake-up.
        drop(first);
        assert!(second.now_or_never().is_some());
        drop((a, b));
        assert!(waiters.lock().is_empty());
    }

    #[tokio::test]
    async fn listener_is_notified_without_consuming_a_poll_wake_up() {
        let waiters = Waiters::default();
        let queue = ResourceId(1);
        let (poll, listener) = (waiters.park(queue), waiters.listen(queue));
        let mut woken = Box::pin(poll.notify.notified());
        let mut notified = Box::pin(listener.wake_ups.notified());
        assert!((&mut woken).now_or_never().is_none() && (&mut notified).now_or_never().is_none());
        waiters.wake(queue, 1);
        assert!(woken.now_or_never().is_some() && notified.now_or_never().is_some());
        drop(poll);
        assert!(!waiters.has_parked_polls(queue) && !waiters.lock().is_empty());
        drop(listener);
        assert!(waiters.lock().is_empty());
    }

    #[test]
    fn poll_cancelled_while_claiming_wakes_next_poll() {
        let waiters = Waiters::default();
        let queue = ResourceId(1);
        let (mut cancelled, next) = (waiters.park(queue), waiters.park(queue));
        let mut woken = Box::pin(next.notify.notified());
        assert!(!woken.as_mut().enable());
        cancelled.is_claiming = true;
        drop(cancelled);
        assert!(woken.as_mut().enable());
    }
}
