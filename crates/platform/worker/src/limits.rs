//! The size of a batch, and the memory of a route.

use levada_host::Host;

/// The memory of one route, on a node with enough memory.
const ROUTE_BYTES_MAX: usize = 128 << 20;

/// The memory of one route, so that a slow one leaves half of its account's share to the others.
pub(crate) fn route_bytes_max(host: &Host) -> usize {
    host.broker().memory().scale(ROUTE_BYTES_MAX, 12)
}

/// The maximum size of a batch. A record that exceeds it forms a batch of its own, so that it cannot block its source.
#[derive(Clone, Copy, Debug)]
pub struct BatchLimit {
    /// The number of records.
    pub records: usize,
    /// Their total size.
    pub bytes: usize,
}

impl BatchLimit {
    /// How many of the leading `records` form the next batch.
    pub fn fit<T>(self, records: &[T], size: impl Fn(&T) -> usize) -> usize {
        let mut bytes = 0;
        let fitting = records.iter().take(self.records).take_while(|record| {
            bytes += size(record);
            bytes <= self.bytes
        });
        fitting.count().max(1).min(records.len())
    }
}
