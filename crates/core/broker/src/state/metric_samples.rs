//! What happened on the way of requests and deliveries, counted until somebody makes figures of it.
//!
//! A count is an addition under a lock that few share; nothing is allocated for what has a number.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// Tables, so that requests seldom wait for each other.
const TABLES: usize = 16;

/// What is counted. Each value is one sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Counted {
    /// Messages of a queue that one request received.
    Received,
    /// A request that received none.
    EmptyReceive,
    /// The bytes of a message that was sent to a queue.
    SentBytes,
    /// Messages that a FIFO queue discarded as duplicates.
    Deduplicated,
    /// Messages that a FIFO topic discarded as duplicates.
    DeduplicatedByTopic,
    /// Messages that were published to a topic at once.
    Published,
    /// The bytes of a message that was published to a topic.
    PublishedBytes,
    /// A topic's messages that subscribers have got.
    Notified,
    /// Those that they never will.
    NotNotified,
    /// Those that subscribers did not want.
    FilteredOut,
    /// Those that went to dead letters.
    Redriven,
    /// Those that should have gone to dead letters, and could not.
    NotRedriven,
    /// Records of a stream that one request read.
    Read,
    /// The bytes of these.
    ReadBytes,
    /// How far a reader of a stream was behind, in milliseconds.
    ReadAge,
    /// A request to read a stream beyond its limits.
    ReadThrottled,
    /// Records that were beyond a stream's limits.
    WriteThrottled,
    /// Records that a delivery stream took at once.
    Taken,
    /// The bytes of these.
    TakenBytes,
    /// An attempt to deliver: 1 if it went well.
    DeliveryTried(DeliveredTo),
    /// Records of a delivery stream that were delivered at once.
    Delivered(DeliveredTo),
    /// The bytes of these.
    DeliveredBytes(DeliveredTo),
    /// How old the oldest record was that was about to be delivered, in seconds.
    DeliveryAge(DeliveredTo),
}

/// Where a delivery stream delivers.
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
    /// A data warehouse, by way of a bucket.
    Warehouse,
}

/// What something was counted of.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum CountedOf {
    /// A queue, a topic or a stream, by its number.
    Number(u64),
    /// Something else, by its account, region and name.
    Place(String),
}

/// Values, summed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Samples {
    /// How many there were.
    pub count: u64,
    /// All together.
    pub sum: u64,
    /// The least one.
    pub least: u64,
    /// The greatest one.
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

/// What a node has counted.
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
        let place = match &of {
            CountedOf::Number(number) => usize::try_from(*number).unwrap_or(0),
            CountedOf::Place(place) => place.len(),
        };
        let mut table = self.0[place % TABLES]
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
    fn samples_are_summed_up_until_they_are_taken() {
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
