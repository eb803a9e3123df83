//! The last failed delivery in each partition of a delivery queue, so that an operator can see why messages are
//! waiting. The partition's leader holds it in memory. The SNS delivery workers record failures, and `queues::peek`
//! reads them.
//!
//! Only queue partitions with a failure have an entry, up to [`FAILURES_MAX`].

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use levada_router::proto;
use levada_types::{PartitionId, ResourceId, Timestamp};

/// Maximum number of recorded failures, each a few hundred bytes. At the limit, the oldest failure is evicted.
const FAILURES_MAX: usize = 4_096;

/// A failed attempt to deliver a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryFailure {
    /// The time of the failure, by the clock of the delivering node.
    pub at: Timestamp,
    /// The status code of the response, if there was one.
    pub status: Option<u16>,
    /// The response text, or the reason why there was no response. The caller must truncate it and remove secrets.
    pub detail: String,
    /// The time of the last successful delivery after the failure.
    pub delivered_at: Option<Timestamp>,
}

impl DeliveryFailure {
    pub(crate) fn from_reply(failure: &proto::DeliveryFailure) -> Self {
        Self {
            at: Timestamp::from_millis(failure.at),
            status: failure.status.and_then(|status| status.try_into().ok()),
            detail: failure.detail.clone(),
            delivered_at: failure.delivered_at.map(Timestamp::from_millis),
        }
    }

    pub(crate) fn to_reply(&self) -> proto::DeliveryFailure {
        proto::DeliveryFailure {
            at: self.at.as_millis(),
            status: self.status.map(u32::from),
            detail: self.detail.clone(),
            delivered_at: self.delivered_at.map(Timestamp::as_millis),
        }
    }
}

/// A partition of a delivery queue.
type QueuePartitionKey = (ResourceId, PartitionId);

/// The last failures that this node has recorded.
#[derive(Debug, Default)]
pub(crate) struct DeliveryFailures(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// The failure of each queue partition, with its sequence number.
    by_partition: BTreeMap<QueuePartitionKey, (u64, DeliveryFailure)>,
    /// The keys of `by_partition`, ordered by sequence number, to find the oldest failure.
    by_number: BTreeMap<u64, QueuePartitionKey>,
    next_number: u64,
}

impl DeliveryFailures {
    pub(crate) fn record(&self, key: QueuePartitionKey, failure: DeliveryFailure) {
        let mut inner = self.lock();
        let number = inner.next_number;
        inner.next_number += 1;
        if let Some((before, _)) = inner.by_partition.insert(key, (number, failure)) {
            inner.by_number.remove(&before);
        }
        inner.by_number.insert(number, key);
        if inner.by_partition.len() > FAILURES_MAX
            && let Some((_, oldest)) = inner.by_number.pop_first()
        {
            inner.by_partition.remove(&oldest);
        }
    }

    pub(crate) fn record_success(&self, key: QueuePartitionKey, at: Timestamp) {
        if let Some((_, failure)) = self.lock().by_partition.get_mut(&key) {
            failure.delivered_at = Some(at);
        }
    }

    /// The last failure of a queue partition.
    pub(crate) fn get(&self, queue: ResourceId, partition: PartitionId) -> Option<DeliveryFailure> {
        let inner = self.lock();
        let (_, failure) = inner.by_partition.get(&(queue, partition))?;
        Some(failure.clone())
    }

    /// Removes the failures of a partition. They are outdated once another node has been its leader.
    pub(crate) fn clear_partition(&self, partition: PartitionId) {
        let mut inner = self.lock();
        inner
            .by_partition
            .retain(|(_, other), _| *other != partition);
        inner.by_number.retain(|_, (_, other)| *other != partition);
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(at: u64) -> DeliveryFailure {
        DeliveryFailure {
            at: Timestamp::from_millis(at),
            status: Some(503),
            detail: format!("busy at {at}"),
            delivered_at: None,
        }
    }

    fn key(queue: u64, partition: u32) -> QueuePartitionKey {
        (ResourceId(queue), PartitionId(partition))
    }

    #[test]
    fn queue_partition_retains_last_failure_with_time_of_next_success() {
        let failures = DeliveryFailures::default();
        let (queue, partition) = key(7, 1);
        // A delivery is not recorded unless the queue partition has a failure.
        failures.record_success((queue, partition), Timestamp::from_millis(5));
        assert_eq!(failures.get(queue, partition), None);
        failures.record((queue, partition), failure(10));
        failures.record((queue, partition), failure(20));
        assert_eq!(failures.get(queue, partition), Some(failure(20)));
        assert_eq!(failures.get(queue, PartitionId(2)), None);
        failures.record_success((queue, partition), Timestamp::from_millis(30));
        let found = failures.get(queue, partition).unwrap();
        assert_eq!(found.delivered_at, Some(Timestamp::from_millis(30)));
        assert_eq!(DeliveryFailure::from_reply(&found.to_reply()), found);
        failures.record((queue, partition), failure(40));
        assert_eq!(failures.get(queue, partition), Some(failure(40)));
    }

    #[test]
    fn oldest_failure_is_evicted_at_capacity() {
        let failures = DeliveryFailures::default();
        let max = FAILURES_MAX as u64;
        for queue in 0..max {
            failures.record(key(queue, 1), failure(queue));
        }
        // The first queue fails again, which makes the second one the oldest.
        failures.record(key(0, 1), failure(max));
        failures.record(key(max, 2), failure(max + 1));
        assert_eq!(
            failures.get(ResourceId(0), PartitionId(1)),
            Some(failure(max))
        );
        assert_eq!(failures.get(ResourceId(1), PartitionId(1)), None);
        assert_eq!(
            failures.get(ResourceId(2), PartitionId(1)),
            Some(failure(2))
        );
        failures.clear_partition(PartitionId(1));
        let inner = failures.lock();
        assert_eq!((inner.by_partition.len(), inner.by_number.len()), (1, 1));
        assert!(inner.by_partition.contains_key(&key(max, 2)));
    }
}
