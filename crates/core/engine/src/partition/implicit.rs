//! Implicit queues: subscriptions' delivery queues that are created by the first command for them, and removed as soon
//! as they are empty.
//!
//! A new queue's positions start after those of all removed queues, so an old receipt or block never matches a new
//! message.

use levada_types::{ResourceId, limits};

use super::Partition;
use super::queue::Queue;
use crate::effects::Effects;
use crate::proto::QueueConfig;

impl Partition {
    /// Creates an empty queue, if `id` refers to a subscription's on-demand delivery queue that has not been dropped.
    pub(super) fn new_implicit_queue(&self, id: ResourceId) -> Option<Queue> {
        id.subscription()?;
        if self.dropped.contains_key(&id) {
            return None;
        }
        // All replicas must agree on this configuration, so changing it requires a new data format.
        let config = QueueConfig {
            queue: id.0,
            version: 1,
            visibility_timeout_ms: u64::from(limits::VISIBILITY_TIMEOUT_SECS_DEFAULT) * 1_000,
            retention_ms: u64::from(limits::MESSAGE_RETENTION_SECS_MAX) * 1_000,
            in_flight_max: limits::IN_FLIGHT_MAX,
            ..QueueConfig::default()
        };
        let mut queue = Queue::new(config, self.format);
        queue
            .log
            .skip_to(self.implicit_queue_start, &mut Effects::default());
        Some(queue)
    }

    pub(super) fn create_if_implicit(&mut self, id: ResourceId) {
        if id.subscription().is_some()
            && !self.queues.contains_key(&id)
            && let Some(queue) = self.new_implicit_queue(id)
        {
            self.queues.insert(id, queue);
        }
    }

    pub(super) fn remove_implicit_queue_if_empty(&mut self, id: ResourceId) {
        let is_empty = |queue: &Queue| queue.log.live_lower_bound() == queue.log.next_position();
        if id.subscription().is_some()
            && self.queues.get(&id).is_some_and(is_empty)
            && let Some(queue) = self.queues.remove(&id)
        {
            self.implicit_queue_start = self.implicit_queue_start.max(queue.log.next_position());
            if let Some(due) = queue.due {
                self.due.remove(&(due, id));
            }
        }
    }
}
