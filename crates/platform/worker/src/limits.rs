//! The size of a batch.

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
