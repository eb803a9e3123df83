//! A shard of a stream: a log whose readers track their own positions.
//!
//! Reads change no state and need no command. Retention trims the log by whole minutes. Nothing before `horizon` may be
//! read, although a block that also has later records may still contain it. A closed shard accepts no more records, and
//! its existing records still expire.
//!
//! Stream queues claim the shard's records without copying them; see [`queue`].

pub(crate) mod queue;
pub(crate) mod savings;

use std::collections::{BTreeMap, BTreeSet};

use levada_types::{ResourceId, Timestamp};

use crate::effects::Effects;
use crate::log::Log;
use crate::proto::{
    BatchSlice, CompressedBatch, NewRecord, PutRecordsOutcome, Record, ShardConfig,
    ShardQueueConfig,
};
use crate::size::{Measure, StateSize};
use crate::snapshot::{Reader, RestoreError, Rows, single};
use crate::tier::{Deletions, ShardTier};
use crate::view::ShardView;
use queue::{ShardQueue, Side};
use savings::Savings;

/// Records that arrive within this interval expire together. A year of retention needs half a million time index
/// entries.
const EXPIRY_INTERVAL_MS: u64 = 60_000;

/// Key prefixes (sections) that identify the kinds of a shard's snapshot rows, in addition to those of its log.
pub(crate) const SECTION_SHARD: u8 = 0x01;
pub(crate) const SECTION_SHARD_STATE: u8 = 0x06;

/// The writes of the current second, for rate limiting. A record larger than the byte limit is accepted if no bytes are
/// counted yet, and its excess counts against the following seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct RateWindow {
    second: u64,
    records: u64,
    bytes: u64,
}

/// The state of one shard.
pub(crate) struct Shard {
    pub(crate) config: ShardConfig,
    pub(crate) log: Log,
    /// The shard's records in tiered storage, which precede the blocks of `log`.
    pub(crate) tier: ShardTier,
    /// The trim horizon: the oldest position that has not expired.
    horizon: u64,
    rate_window: RateWindow,
    /// Total bytes ever written, including partition keys. The difference between two readings gives the write rate.
    bytes_written: u64,
    pub(crate) savings: Savings,
    /// The stream queues that read this shard, by ID.
    pub(crate) queues: BTreeMap<u64, ShardQueue>,
    /// The deadline under which this shard is registered in the partition's timer index.
    pub(crate) due: Option<Timestamp>,
}

impl Shard {
    pub(crate) fn new(config: ShardConfig) -> Self {
        let queues = config.queues.iter();
        let queues = queues.map(|queue| (queue.queue, ShardQueue::new(*queue)));
        Self {
            log: Log::with_expiry_interval(ResourceId(config.log), EXPIRY_INTERVAL_MS),
            queues: queues.collect(),
            config,
            tier: ShardTier::default(),
            horizon: 1,
            rate_window: RateWindow::default(),
            bytes_written: 0,
            savings: Savings::default(),
            due: None,
        }
    }

    /// Applies a newer configuration. A closed shard stays closed.
    pub(crate) fn configure(&mut self, at: Timestamp, config: ShardConfig, effects: &mut Effects) {
        if config.version <= self.config.version {
            return;
        }
        let closed = config.closed || self.config.closed;
        if closed && !self.config.closed {
            // Wakes all waiting readers: there will be no more records.
            effects.add_wake(ResourceId(config.log), u32::MAX);
        }
        self.configure_queues(&config.queues, effects);
        self.config = ShardConfig { closed, ..config };
        self.advance_time(at, effects);
    }

    /// Sets the first position of a new shard.
    pub(crate) fn start_at(&mut self, position: u64) {
        self.log.start_at(position);
        self.horizon = self.log.next_position();
    }

    fn configure_queues(&mut self, desired: &[ShardQueueConfig], effects: &mut Effects) {
        let numbers: BTreeSet<u64> = desired.iter().map(|queue| queue.queue).collect();
        self.queues.retain(|number, _| {
            let stays = numbers.contains(number);
            if !stays {
                // Wakes all waiting receivers, because the queue was deleted.
                effects.add_wake(Side::Live.id(*number), u32::MAX);
                effects.add_wake(Side::Dead.id(*number), u32::MAX);
            }
            stays
        });
        for config in desired {
            if let Some(queue) = self.queues.get_mut(&config.queue) {
                queue.configure(*config, effects);
                continue;
            }
            let mut queue = ShardQueue::new(*config);
            queue.add_records(self.horizon, self.log.next_position(), effects);
            self.queues.insert(config.queue, queue);
        }
    }

    /// Appends the records that the rate limits allow.
    pub(crate) fn put(
        &mut self,
        at: Timestamp,
        records: Vec<NewRecord>,
        batches: Vec<CompressedBatch>,
        effects: &mut Effects,
    ) -> PutRecordsOutcome {
        if self.config.closed {
            return PutRecordsOutcome {
                positions: Vec::new(),
                closed: true,
            };
        }
        self.advance_rate_window(at);
        let mut positions = Vec::with_capacity(records.len());
        let first = self.log.next_position();
        for new in records {
            let bytes = (new.data.len() + new.partition_key.len()) as u64;
            if !self.try_acquire_capacity(bytes) {
                positions.push(0);
                continue;
            }
            self.bytes_written += bytes;
            effects
                .payloads
                .push((self.log.queue(), self.log.next_position(), new.data.clone()));
            let record = Record {
                sent_at: at.as_millis(),
                message_id: new.trace,
                group: new.partition_key,
                payload: new.data,
                ..Record::default()
            };
            positions.push(self.log.append(record, at, effects));
        }
        for batch in batches {
            self.put_batch(at, batch, &mut positions, effects);
        }
        let stored = (self.log.next_position() - first) as u32;
        effects.add_wake(ResourceId(self.config.log), stored);
        for queue in self.queues.values_mut() {
            queue.add_records(first, self.log.next_position(), effects);
        }
        PutRecordsOutcome {
            positions,
            closed: false,
        }
    }

    /// Appends the records of a compressed batch that the rate limits allow, without decompressing it.
    fn put_batch(
        &mut self,
        at: Timestamp,
        batch: CompressedBatch,
        positions: &mut Vec<u64>,
        effects: &mut Effects,
    ) {
        let mut records = Vec::with_capacity(batch.records.len());
        let (mut end, mut next) = (0_u32, self.log.next_position());
        for new in batch.records {
            let offset = end;
            end = end.saturating_add(new.length);
            let bytes = u64::from(new.length) + new.partition_key.len() as u64;
            if !self.try_acquire_capacity(bytes) {
                positions.push(0);
                continue;
            }
            self.bytes_written += bytes;
            positions.push(next);
            next += 1;
            records.push(Record {
                sent_at: at.as_millis(),
                message_id: new.trace,
                group: new.partition_key,
                compressed: Some(BatchSlice {
                    offset,
                    length: new.length,
                    ..BatchSlice::default()
                }),
                ..Record::default()
            });
        }
        if !records.is_empty() {
            let saved = self.log.append_batch(records, &batch.data, at, effects);
            self.savings.add(at, saved);
            effects
                .payloads
                .push((self.log.queue(), next - 1, batch.data));
        }
    }

    fn advance_rate_window(&mut self, at: Timestamp) {
        let second = at.as_millis() / 1_000;
        let passed = second.saturating_sub(self.rate_window.second);
        if passed > 0 {
            let refilled = self.config.bytes_per_s.saturating_mul(passed);
            self.rate_window = RateWindow {
                second,
                records: 0,
                bytes: self.rate_window.bytes.saturating_sub(refilled),
            };
        }
    }

    fn try_acquire_capacity(&mut self, bytes: u64) -> bool {
        let (records_max, bytes_max) = (self.config.records_per_s, self.config.bytes_per_s);
        if records_max == 0 && bytes_max == 0 {
            return true;
        }
        let rate_window = &mut self.rate_window;
        let has_capacity = records_max == 0 || rate_window.records < records_max;
        let fits =
            bytes_max == 0 || rate_window.bytes == 0 || rate_window.bytes + bytes <= bytes_max;
        if has_capacity && fits {
            rate_window.records += 1;
            rate_window.bytes += bytes;
        }
        has_capacity && fits
    }

    /// Expires old records, and ends the stream queues' claims that are due.
    pub(crate) fn advance_time(&mut self, at: Timestamp, effects: &mut Effects) {
        if let Some(through) = self.log.expired_through(at, self.config.retention_ms) {
            self.expire_through(through, effects);
        }
        self.advance_queues(at, effects);
    }

    /// Ends the stream queues' claims whose visibility timeouts have expired.
    pub(crate) fn advance_queues(&mut self, at: Timestamp, effects: &mut Effects) {
        for queue in self.queues.values_mut() {
            queue.advance_time(at, self.horizon, effects);
        }
    }

    pub(crate) fn expire_through(&mut self, through: u64, effects: &mut Effects) {
        // A block that extends beyond `through` is retained for its unexpired records.
        self.log.expire_prefix(through, effects);
        self.horizon = self.horizon.max(through + 1);
        self.savings
            .expire_before(self.log.append_time_of(self.horizon));
    }

    /// Schedules the deletion of tiered objects whose records have all expired.
    pub(crate) fn expire_objects(&mut self, at: Timestamp, deletions: &mut Deletions) {
        self.tier.expire(self.horizon, at, deletions);
    }

    pub(crate) fn next_due(&self) -> Option<Timestamp> {
        let expiry = self.log.next_expiry(self.config.retention_ms);
        let queues = self.queues.values().filter_map(ShardQueue::next_due);
        queues.chain(expiry).min()
    }

    /// Whether a position is in the readable range.
    pub(crate) fn is_readable(&self, position: u64) -> bool {
        (self.horizon..self.log.next_position()).contains(&position)
    }

    pub(crate) fn view(&self) -> ShardView {
        ShardView {
            config_version: self.config.version,
            horizon: self.horizon,
            next: self.log.next_position(),
            closed: self.config.closed,
            bytes_written: self.bytes_written,
        }
    }

    pub(crate) fn encode(&self, rows: &mut Rows) {
        rows.put_message(single(SECTION_SHARD), &self.config);
        self.log.encode(rows, 0);
        self.tier.encode(rows);
        rows.write(single(SECTION_SHARD_STATE), |w| {
            w.u64(self.horizon);
            w.u64(self.rate_window.second);
            w.u64(self.rate_window.records);
            w.u64(self.rate_window.bytes);
            w.u64(self.bytes_written);
        });
        self.savings.encode(rows);
        self.queues.values().for_each(|queue| queue.encode(rows));
    }

    pub(crate) fn load_queues(&mut self, section: u8, value: &[u8]) -> Result<(), RestoreError> {
        queue::load(&mut self.queues, section, value)
    }

    pub(crate) fn load_state(&mut self, value: &[u8]) -> Result<(), RestoreError> {
        let mut r = Reader::new(value, "shard");
        self.horizon = r.u64()?;
        self.rate_window = RateWindow {
            second: r.u64()?,
            records: r.u64()?,
            bytes: r.u64()?,
        };
        // Snapshots from earlier versions lack `bytes_written`.
        self.bytes_written = if r.is_empty() { 0 } else { r.u64()? };
        let is_valid = (1..=self.log.next_position()).contains(&self.horizon);
        is_valid.then_some(()).ok_or(RestoreError::Row("shard"))
    }
}

impl Measure for Shard {
    fn size(&self) -> StateSize {
        let Self {
            config: _,
            horizon: _,
            rate_window: _,
            bytes_written: _,
            due: _,
            log,
            tier,
            savings,
            queues,
        } = self;
        log.size()
            + tier.size()
            + savings.size()
            + queues.size()
            + queues.values().map(Measure::size).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::effects::BlockRef;

    const DAY_MS: u64 = 86_400_000;

    fn millis(ms: u64) -> Timestamp {
        Timestamp::from_millis(ms)
    }

    fn shard(records_per_s: u64, bytes_per_s: u64) -> Shard {
        Shard::new(ShardConfig {
            log: 3,
            version: 1,
            retention_ms: DAY_MS,
            closed: false,
            records_per_s,
            bytes_per_s,
            queues: Vec::new(),
        })
    }

    fn put(shard: &mut Shard, at_ms: u64, sizes: &[usize], fx: &mut Effects) -> Vec<u64> {
        let records = sizes.iter().map(|bytes| NewRecord {
            partition_key: "k".into(),
            data: vec![7; bytes - 1].into(),
            trace: Default::default(),
        });
        shard
            .put(millis(at_ms), records.collect(), Vec::new(), fx)
            .positions
    }

    #[test]
    fn closed_shard_rejects_records_permanently() {
        let (mut shard, mut fx) = (shard(0, 0), Effects::default());
        assert_eq!(put(&mut shard, 5, &[10, 10], &mut fx), [1, 2]);
        assert_eq!(fx.wake, [(ResourceId(3), 2)]);
        assert_eq!(shard.view().bytes_written, 20);
        let closing = ShardConfig {
            version: 2,
            closed: true,
            ..shard.config.clone()
        };
        shard.configure(millis(6), closing.clone(), &mut fx);
        let rejected = shard.put(millis(7), vec![NewRecord::default()], Vec::new(), &mut fx);
        assert!(rejected.closed && rejected.positions.is_empty());
        let opening = ShardConfig {
            version: 3,
            closed: false,
            ..closing
        };
        shard.configure(millis(8), opening, &mut fx);
        assert!(shard.view().closed, "a closed shard stays closed");
        assert_eq!(shard.view().next, 3);
    }

    #[test]
    fn records_beyond_the_per_second_limits_are_throttled() {
        let (mut shard, mut fx) = (shard(3, 100), Effects::default());
        assert_eq!(put(&mut shard, 0, &[10; 4], &mut fx), [1, 2, 3, 0]);
        assert_eq!(put(&mut shard, 999, &[10], &mut fx), [0]);
        assert_eq!(
            put(&mut shard, 1_000, &[60, 50, 40], &mut fx),
            [4, 0, 5],
            "a throttled record does not block smaller ones"
        );
        // A record above the byte limit is accepted alone, and counts against the following seconds.
        assert_eq!(put(&mut shard, 2_000, &[250, 1], &mut fx), [6, 0]);
        assert_eq!(put(&mut shard, 3_000, &[1], &mut fx), [0]);
        assert_eq!(put(&mut shard, 4_000, &[50, 1], &mut fx), [7, 0]);
    }

    #[test]
    fn retention_expires_records_by_whole_minutes() {
        let (mut shard, mut fx) = (shard(0, 0), Effects::default());
        // Put two records in the first minute, and one in the next. The second record fills a block.
        put(&mut shard, 1_000, &[200_000, 100_000], &mut fx);
        put(&mut shard, 61_000, &[10], &mut fx);
        assert_eq!(fx.sealed.len(), 1);
        shard.advance_time(millis(60_000 + DAY_MS - 1), &mut fx);
        assert_eq!(shard.view().horizon, 1);
        assert_eq!(shard.next_due(), Some(millis(60_000 + DAY_MS)));
        shard.advance_time(millis(60_000 + DAY_MS), &mut fx);
        assert_eq!((shard.view().horizon, shard.view().next), (3, 4));
        let block = BlockRef {
            queue: ResourceId(3),
            first: 1,
        };
        assert_eq!(fx.dropped, [block]);
        shard.advance_time(millis(120_000 + DAY_MS), &mut fx);
        assert_eq!((shard.view().horizon, shard.next_due()), (4, None));
    }

    #[test]
    fn timestamp_lookup_has_minute_precision() {
        let (mut shard, mut fx) = (shard(0, 0), Effects::default());
        put(&mut shard, 1_000, &[10, 10], &mut fx);
        put(&mut shard, 130_000, &[10], &mut fx);
        assert_eq!(shard.log.position_bounds_at(millis(0)), (1, 3));
        assert_eq!(shard.log.position_bounds_at(millis(59_999)), (1, 3));
        assert_eq!(shard.log.position_bounds_at(millis(60_000)), (3, 3));
        assert_eq!(shard.log.position_bounds_at(millis(125_000)), (3, 4));
        assert_eq!(shard.log.position_bounds_at(millis(200_000)), (4, 4));
    }

    #[test]
    fn tail_read_respects_count_and_byte_limits() {
        let (mut shard, mut fx) = (shard(0, 0), Effects::default());
        put(&mut shard, 1_000, &[100; 5], &mut fx);
        let read = |from, max, bytes| shard.log.tail_from(from, max, bytes).len();
        assert_eq!(read(1, 10, 10_000), 5);
        assert_eq!(read(4, 10, 10_000), 2);
        assert_eq!(read(1, 3, 10_000), 3);
        assert_eq!(read(1, 10, 1), 1, "one is always read");
        assert_eq!(read(6, 10, 10_000), 0);
    }
}
