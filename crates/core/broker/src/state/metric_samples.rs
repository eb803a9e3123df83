//! Buffers the metric samples of requests and deliveries until the CloudWatch collector drains them.
//!
//! Recording a sample is an addition under a striped lock. It does not allocate for a resource that has an ID.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// Number of lock stripes, which reduce contention between requests.
const TABLES: usize = 16;

/// The quantity that a sample measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Counted {
    /// Messages that one request received from a queue.
    Received,
    /// A receive that returned no message.
    EmptyReceive,
    /// The bytes of a message that was sent to a queue.
    SentBytes,
    /// Messages that a FIFO queue discarded as duplicates.
    Deduplicated,
    /// Messages that a FIFO topic discarded as duplicates.
    DeduplicatedByTopic,
    /// Messages that one request published to a topic.
    Published,
    /// The bytes of a message that was published to a topic.
    PublishedBytes,
    /// Notifications that were delivered to subscribers.
    Notified,
    /// Notifications that failed permanently.
    NotNotified,
    /// Notifications that a filter policy rejected.
    FilteredOut,
    /// Notifications that were moved to a dead-letter queue.
    Redriven,
    /// Notifications that could not be moved to their dead-letter queue.
    NotRedriven,
    /// Records of a stream that one request read.
    Read,
    /// The bytes that one request read from a stream.
    ReadBytes,
    /// How far a reader of a stream was behind, in milliseconds.
    ReadAge,
    /// A read that exceeded a stream's limits.
    ReadThrottled,
    /// Records that exceeded a stream's write limits.
    WriteThrottled,
    /// Records that one request put into a delivery stream.
    Taken,
    /// The bytes that one request put into a delivery stream.
    TakenBytes,
    /// A delivery attempt: 1 for success, 0 for failure.
    DeliveryTried(DeliveredTo),
    /// Records that a delivery stream delivered in one batch.
    Delivered(DeliveredTo),
    /// The bytes that a delivery stream delivered in one batch.
    DeliveredBytes(DeliveredTo),
    /// The age of the oldest record in a batch that is about to be delivered, in seconds.
    DeliveryAge(DeliveredTo),
}

/// The type of a delivery stream's destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DeliveredTo {
    /// A bucket.
    Bucket,
    /// An HTTP endpoint.
    HttpEndpoint,
    /// `OpenSearch`.
    OpenSearch,
    /// Splunk.
    Splunk,
    /// A data warehouse that loads from a bucket.
    Warehouse,
}

/// The resource that a sample belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum CountedOf {
    /// A queue, topic or stream, by ID.
    Number(u64),
    /// Another resource, by account, region and name.
    Name(String),
}

/// The aggregate of several samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Samples {
    /// The number of samples.
    pub count: u64,
    /// The sum of the values.
    pub sum: u64,
    /// The smallest value.
    pub least: u64,
    /// The largest value.
    pub greatest: u64,
}

impl Samples {
    const fn of(value: u64) -> Self {
        Self {
            count: 1,
            sum: value,
            least: value,
            greatest: value,
        }
    }

    fn and(self, more: Self) -> Self {
        Self {
            count: self.count + more.count,
            sum: self.sum.saturating_add(more.sum),
            least: self.least.min(more.least),
            greatest: self.greatest.max(more.greatest),
        }
    }
}

type Table = HashMap<(Counted, CountedOf), Samples>;

/// The samples that a node has recorded since they were last drained.
#[derive(Default)]
pub(crate) struct Counts([Mutex<Table>; TABLES]);

impl Counts {
    pub(crate) fn add(
        &self,
        counted: Counted,
        of: CountedOf,
        values: impl IntoIterator<Item = u64>,
    ) {
        let Some(more) = values.into_iter().map(Samples::of).reduce(Samples::and) else {
            return;
        };
        let index = match &of {
            CountedOf::Number(number) => usize::try_from(*number).unwrap_or(0),
            CountedOf::Name(name) => name.len(),
        };
        let mut table = self.0[index % TABLES]
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        table
            .entry((counted, of))
            .and_modify(|samples| *samples = samples.and(more))
            .or_insert(more);
    }

    pub(crate) fn take(&self) -> Vec<((Counted, CountedOf), Samples)> {
        let tables = self.0.iter();
        let taken = tables.flat_map(|table| {
            std::mem::take(&mut *table.lock().unwrap_or_else(PoisonError::into_inner))
        });
        taken.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_aggregated_until_drained() {
        let counts = Counts::default();
        for values in [vec![5, 2], vec![], vec![9]] {
            counts.add(Counted::SentBytes, CountedOf::Number(7), values);
        }
        counts.add(Counted::SentBytes, CountedOf::Number(23), [1]);
        counts.add(Counted::SentBytes, CountedOf::Number(24), []);
        let mut taken = counts.take();
        taken.sort_by_key(|(_, samples)| samples.sum);
        let expected = Samples {
            count: 3,
            sum: 16,
            least: 2,
            greatest: 9,
        };
        assert_eq!(taken.len(), 2);
        assert_eq!(
            taken[1],
            ((Counted::SentBytes, CountedOf::Number(7)), expected)
        );
        assert_eq!(counts.take(), []);
    }
}
