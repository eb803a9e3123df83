//! Parked long polls of this node, by queue. A parked poll holds a place in a list and nothing else.
//!
//! Wakes come from what this node's replicas apply, so a message that was sent through another node wakes a poll here,
//! too. A wake that reaches a poll that has gone away, or that got its messages otherwise, is passed on to the next.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use levada_types::QueueId;
use tokio::sync::Notify;

#[derive(Default)]
/// The long polls and listeners of this node.
pub struct Waiters {
    queues: Mutex<HashMap<QueueId, Queue>>,
}

#[derive(Default)]
struct Queue {
    notify: Arc<Notify>,
    count: u32,
    /// For listeners, all of which hear of every wake.
    heard: Arc<Notify>,
    listeners: u32,
}

/// Another node's subscription to a queue's wake-ups, or a reader's to a shard's; it ends when dropped.
pub struct Listener<'a> {
    waiters: &'a Waiters,
    queue: QueueId,
    /// Woken whenever messages become claimable.
    pub heard: Arc<Notify>,
}

/// A parked poll; it gives its place in the line up when dropped.
pub struct ParkedPoll<'a> {
    waiters: &'a Waiters,
    queue: QueueId,
    /// Woken when it is this poll's turn.
    pub notify: Arc<Notify>,
    /// If the poll is dropped while this is set, the next poll is woken for the remaining messages.
    pub is_claiming: bool,
}

impl Waiters {
    /// Parks a poll on a queue, behind those that are there.
    pub fn park(&self, queue: QueueId) -> ParkedPoll<'_> {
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

    /// Subscribes to a queue's wake-ups without taking a poll's turn.
    pub fn listen(&self, queue: QueueId) -> Listener<'_> {
        let mut queues = self.lock();
        let parked = queues.entry(queue).or_default();
        parked.listeners += 1;
        Listener {
            waiters: self,
            queue,
            heard: parked.heard.clone(),
        }
    }

    /// Wakes as many polls as there are messages for, the longest parked first.
    pub fn wake(&self, queue: QueueId, messages: u32) {
        let queues = self.lock();
        let Some(parked) = queues.get(&queue) else {
            return;
        };
        parked.heard.notify_waiters();
        for _ in 0..messages.min(parked.count) {
            parked.notify.notify_one();
        }
    }

    /// Wakes every poll: what they wait on may be anywhere now.
    pub fn wake_all(&self) {
        for parked in self.lock().values() {
            parked.heard.notify_waiters();
            parked.notify.notify_waiters();
        }
    }

    /// Wakes a poll if the caller's is not the only one: the caller may have left messages behind.
    pub fn wake_another(&self, queue: QueueId) {
        if let Some(parked) = self.lock().get(&queue).filter(|p| p.count > 1) {
            parked.notify.notify_one();
        }
    }

    /// Whether any poll is parked on the queue.
    pub fn any(&self, queue: QueueId) -> bool {
        self.lock().get(&queue).is_some_and(|p| p.count > 0)
    }

    fn leave(&self, queue: QueueId, leave: impl FnOnce(&mut Queue)) {
        let mut queues = self.lock();
        if let Some(parked) = queues.get_mut(&queue) {
            leave(parked);
            if parked.count == 0 && parked.listeners == 0 {
                queues.remove(&queue);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<QueueId, Queue>> {
        self.queues.lock().unwrap_or_else(|e| e.into_inner())
    }
}

impl Drop for ParkedPoll<'_> {
    fn drop(&mut self) {
        if self.is_claiming {
            self.waiters.wake_another(self.queue);
        }
        self.waiters.leave(self.queue, |parked| parked.count -= 1);
    }
}

impl Drop for Listener<'_> {
    fn drop(&mut self) {
        self.waiters
            .leave(self.queue, |parked| parked.listeners -= 1);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn one_message_wakes_one_poll_and_a_lost_wake_is_passed_on() {
        let waiters = Waiters::default();
        let queue = QueueId(1);
        let (a, b) = (waiters.park(queue), waiters.park(queue));
        let mut first = Box::pin(a.notify.notified());
        let mut second = Box::pin(b.notify.notified());
        assert!((&mut first).now_or_never().is_none() && (&mut second).now_or_never().is_none());
        waiters.wake(queue, 1);
        // The first is woken, but goes away before it looks: the second gets the wake.
        drop(first);
        assert!(second.now_or_never().is_some());
        drop((a, b));
        assert!(waiters.lock().is_empty());
    }

    #[tokio::test]
    async fn a_listener_hears_and_takes_no_turn() {
        let waiters = Waiters::default();
        let queue = QueueId(1);
        let (poll, listener) = (waiters.park(queue), waiters.listen(queue));
        let mut woken = Box::pin(poll.notify.notified());
        let mut heard = Box::pin(listener.heard.notified());
        assert!((&mut woken).now_or_never().is_none() && (&mut heard).now_or_never().is_none());
        waiters.wake(queue, 1);
        assert!(woken.now_or_never().is_some() && heard.now_or_never().is_some());
        drop(poll);
        assert!(!waiters.any(queue) && !waiters.lock().is_empty());
        drop(listener);
        assert!(waiters.lock().is_empty());
    }

    #[test]
    fn a_cancelled_claim_wakes_the_next_poll() {
        let waiters = Waiters::default();
        let queue = QueueId(1);
        let (mut cancelled, next) = (waiters.park(queue), waiters.park(queue));
        let mut woken = Box::pin(next.notify.notified());
        assert!(!woken.as_mut().enable());
        cancelled.is_claiming = true;
        drop(cancelled);
        assert!(woken.as_mut().enable());
    }
}
