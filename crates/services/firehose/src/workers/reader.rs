//! Reads the records of a sealed batch into memory, de-aggregates them and numbers them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use levada_broker::Broker;
use levada_worker::ShardSource;

use crate::model::checkpoint::Checkpoint;
use crate::model::{Offset, Progress, SealedBatch};
use crate::processors::{Processors, decompression};
use crate::record::{KinesisOrigin, Record};
use crate::workers::context::{BATCH_RECORDS_MAX, READ_LIMIT};
use crate::workers::source::Source;

/// The result of reading a batch.
pub(crate) enum ReadOutcome {
    Whole(BatchContents),
    /// The batch has too many records. This smaller batch must be committed instead.
    TooLarge(Box<SealedBatch>),
}

/// The records of a batch that have not expired.
#[derive(Default)]
pub(crate) struct BatchContents {
    /// The records before `RecordDeAggregation`. Filled only if the batch has a backup.
    pub(crate) originals: Vec<Bytes>,
    pub(crate) records: Vec<Record>,
    /// How many of `records` each shard contributed.
    counts: BTreeMap<u32, usize>,
    decompressed_bytes: u64,
    /// Source records that expired before they were read.
    pub(crate) expired: u64,
}

impl BatchContents {
    fn push(&mut self, shard: u32, mut record: Record, processors: &Processors) {
        let before = self.records.len();
        let span = record.span.take();
        self.decompressed_bytes += processors.unpack(record, &mut self.records) as u64;
        if let Some(first) = self.records.get_mut(before) {
            first.span = span;
        }
        *self.counts.entry(shard).or_default() += self.records.len() - before;
    }

    /// Numbers the records as earlier attempts did, and removes those that are done.
    pub(crate) fn resume(&mut self, checkpoint: &mut Checkpoint) {
        if checkpoint.counts.is_empty() {
            checkpoint.counts.clone_from(&self.counts);
        }
        // A lagging replica can hold records that had expired when the batch was first numbered. They get new numbers.
        let mut unused = checkpoint.counts.values().sum::<usize>();
        let known = unused;
        let mut done = (0..known)
            .filter(|number| checkpoint.done.contains(*number))
            .count();
        let mut records = self.records.iter_mut();
        for (shard, count) in &self.counts {
            let start: usize = checkpoint
                .counts
                .range(..shard)
                .map(|(_, count)| count)
                .sum();
            let numbered = checkpoint.counts.get(shard).copied().unwrap_or(0);
            for (index, record) in records.by_ref().take(*count).enumerate() {
                record.number = match (numbered + index).checked_sub(*count) {
                    Some(index) => start + index,
                    None => {
                        unused += 1;
                        unused
                    }
                };
            }
        }
        let before = self.records.len();
        self.records
            .retain(|record| !checkpoint.done.contains(record.number));
        // Records that expired after they were delivered are not lost.
        done = done.saturating_sub(before - self.records.len());
        let missing = known.saturating_sub(before);
        let undelivered = missing.saturating_sub(done) as u64;
        self.expired = self.expired.saturating_sub(done as u64).max(undelivered);
    }
}

/// Reads a batch, shard by shard.
pub(crate) async fn read(
    broker: &Broker,
    source: &Source,
    progress: &Progress,
    sealed: &SealedBatch,
    processors: &Processors,
    with_origins: bool,
) -> Result<ReadOutcome, String> {
    let mut contents = BatchContents::default();
    let mut bytes = 0;
    for (&number, &end) in &sealed.ends {
        let at = source.next(progress, number);
        contents.expired += end.saturating_sub(at);
        let Some(shard) = source.stream.shards().find(|shard| shard.number == number) else {
            continue;
        };
        let partial = sealed.partial.filter(|offset| offset.shard == number);
        let stop = end + u64::from(partial.is_some());
        let mut reader = ShardSource::new(broker, shard, at);
        while let Some(records) = reader
            .read_to(stop, READ_LIMIT)
            .await
            .map_err(|error| error.to_string())?
        {
            for record in records {
                let position = record.position;
                // Only the first user record of an aggregate is traced.
                let mut span = record.span_context();
                contents.expired -= u64::from(position < end);
                bytes += record.payload.len() as u64;
                let limit = partial
                    .filter(|_| position == end)
                    .map_or(usize::MAX, |offset| offset.index);
                // A slice would keep its whole block in memory.
                let payload = Bytes::copy_from_slice(&record.payload);
                let user_records = source.unpacked(payload).enumerate().take(limit);
                for (index, (key, data)) in
                    user_records.skip(progress.delivered_count(number, position))
                {
                    if (contents.records.len() >= BATCH_RECORDS_MAX
                        || contents.decompressed_bytes >= decompression::BATCH_BYTES_MAX)
                        && sealed.checkpoint.counts.is_empty()
                    {
                        let offset = Offset {
                            shard: number,
                            position,
                            index,
                        };
                        return Ok(ReadOutcome::TooLarge(Box::new(truncate(
                            sealed, offset, bytes,
                        ))));
                    }
                    if sealed.backup.is_some() {
                        contents.originals.push(data.clone());
                    }
                    let origin = with_origins.then(|| {
                        Arc::new(KinesisOrigin {
                            sequence_number: levada_host::sequence_number(shard, position),
                            subsequence_number: index,
                            partition_key: key.unwrap_or_else(|| record.group.as_str().into()),
                        })
                    });
                    contents.push(
                        number,
                        Record {
                            origin,
                            span: span.take(),
                            ..Record::new(data, record.sent_at)
                        },
                        processors,
                    );
                    if processors.decompression.is_some() {
                        tokio::task::yield_now().await;
                    }
                }
            }
            tokio::task::yield_now().await;
        }
    }
    Ok(ReadOutcome::Whole(contents))
}

/// The same batch, ending before `offset`.
fn truncate(sealed: &SealedBatch, offset: Offset, bytes: u64) -> SealedBatch {
    let mut smaller = sealed.clone();
    smaller.ends.retain(|shard, _| *shard < offset.shard);
    smaller.ends.insert(offset.shard, offset.position);
    smaller.partial = (offset.index > 0).then_some(offset);
    smaller.bytes = bytes;
    smaller
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_numbers_stay_stable_when_earlier_records_expire() {
        let resume = |shards: &[u32], expired, checkpoint: &mut Checkpoint| {
            let mut contents = BatchContents {
                expired,
                ..BatchContents::default()
            };
            for shard in shards {
                contents.push(*shard, Record::new(Bytes::new(), 0), &Processors::default());
            }
            contents.resume(checkpoint);
            let numbers = contents.records.iter().map(|record| record.number);
            (numbers.collect::<Vec<_>>(), contents.expired)
        };
        let mut checkpoint = Checkpoint::default();
        assert_eq!(
            resume(&[0, 0, 1, 1, 1], 0, &mut checkpoint),
            (vec![0, 1, 2, 3, 4], 0)
        );
        checkpoint.done.insert(0);
        checkpoint.done.insert(3);
        assert_eq!(resume(&[0, 1, 1], 2, &mut checkpoint), (vec![1, 4], 1));
        assert_eq!(resume(&[], 5, &mut checkpoint), (vec![], 3));
    }
}
