//! Buffers the metric samples of requests and deliveries until the CloudWatch collector drains them.
//!
//! Recording a sample is an addition under a striped lock. It does not allocate for a resource that has an ID.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// Number of lock stripes, which reduce contention between requests.
const LOCK_STRIPES: usize = 16;

/// The quantity that a sample measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SampleKind {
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
    Ingested,
    /// The bytes that one request put into a delivery stream.
    IngestedBytes,
    /// A delivery attempt: 1 for success, 0 for failure.
    DeliveryAttempt(DestinationKind),
    /// Records that a delivery stream delivered in one batch.
    Delivered(DestinationKind),
    /// The bytes that a delivery stream delivered in one batch.
    DeliveredBytes(DestinationKind),
    /// The age of the oldest record in a batch that is about to be delivered, in seconds.
    DeliveryAge(DestinationKind),
}

/// The type of a delivery stream's destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DestinationKind {
    /// An S3 bucket.
    Bucket,
    /// An HTTP endpoint.
    HttpEndpoint,
    /// An `OpenSearch` index.
    OpenSearch,
    /// A Splunk HTTP Event Collector.
    Splunk,
    /// A data warehouse that loads from a bucket.
    Warehouse,
}

/// The resource that a sample belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SampleSource {
    /// A queue, topic or stream, by ID.
    Id(u64),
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
    pub min: u64,
    /// The largest value.
    pub max: u64,
}

impl Samples {
    const fn single(value: u64) -> Self {
        Self {
            count: 1,
            sum: value,
            min: value,
            max: value,
        }
    }

    fn merge(self, more: Self) -> Self {
        Self {
            count: self.count + more.count,
            sum: self.sum.saturating_add(more.sum),
            min: self.min.min(more.min),
            max: self.max.max(more.max),
        }
    }
}

type SampleMap = HashMap<(SampleKind, SampleSource), Samples>;

/// The samples that a node has recorded since they were last drained.
#[derive(Default)]
pub(crate) struct SampleBuffer([Mutex<SampleMap>; LOCK_STRIPES]);

impl SampleBuffer {
    pub(crate) fn add(
        &self,
        kind: SampleKind,
        source: SampleSource,
        values: impl IntoIterator<Item = u64>,
    ) {
        let Some(more) = values
            .into_iter()
            .map(Samples::single)
            .reduce(Samples::merge)
        else {
            return;
        };
        let index = match &source {
            SampleSource::Id(number) => usize::try_from(*number).unwrap_or(0),
            SampleSource::Name(name) => name.len(),
        };
        let mut table = self.0[index % LOCK_STRIPES]
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        table
            .entry((kind, source))
            .and_modify(|samples| *samples = samples.merge(more))
            .or_insert(more);
    }

    pub(crate) fn take(&self) -> Vec<((SampleKind, SampleSource), Samples)> {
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
        let counts = SampleBuffer::default();
        for values in [vec![5, 2], vec![], vec![9]] {
            counts.add(SampleKind::SentBytes, SampleSource::Id(7), values);
        }
        counts.add(SampleKind::SentBytes, SampleSource::Id(23), [1]);
        counts.add(SampleKind::SentBytes, SampleSource::Id(24), []);
        let mut taken = counts.take();
        taken.sort_by_key(|(_, samples)| samples.sum);
        let expected = Samples {
            count: 3,
            sum: 16,
            min: 2,
            max: 9,
        };
        assert_eq!(taken.len(), 2);
        assert_eq!(
            taken[1],
            ((SampleKind::SentBytes, SampleSource::Id(7)), expected)
        );
        assert_eq!(counts.take(), []);
    }
}
