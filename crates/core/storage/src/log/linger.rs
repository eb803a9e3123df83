//! Decides how long the writer lingers before its next batch on a slow disk.
//!
//! A busy partition writes again soon after its previous write completes. If the writer has already started the next
//! sync by then, partitions alternate, and each entry waits for two syncs. A batch therefore waits for those partitions
//! of the previous batch that usually write again in less time than a sync takes. A single active partition never
//! waits.
//!
//! Overlapping syncs are not an alternative, because recovery assumes that only the last batch can be torn. On a slow
//! disk, replication to the slower follower is not batched, so that a commit can use the fastest two of three syncs.
//! The simulator does not exercise these waits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use levada_types::PartitionId;

/// A disk counts as slow if its syncs take at least this long. A faster disk needs no linger: partitions that alternate
/// between batches use the CPUs better.
const SLOW_SYNC_THRESHOLD: Duration = Duration::from_millis(2);
/// A sync latency sample is capped at twice the moving average plus this margin, so that a single stall does not mark
/// the disk as slow.
const SYNC_SAMPLE_MARGIN: Duration = Duration::from_micros(100);
/// Only batches up to this size can raise the average sync latency. A larger batch may be slow because of its size.
const SMALL_BATCH_BYTES_MAX: usize = 128 * 1024;
/// The writer lingers only for a batch up to this size. A larger batch amortizes its sync, and lingering would limit
/// throughput.
const LINGER_BATCH_BYTES_MAX: usize = 512 * 1024;
/// The maximum linger time, however slow the disk is, because votes and heartbeats may be queued behind it.
const LINGER_MAX: Duration = Duration::from_millis(20);
/// A partition's write timing is discarded after it has been idle for this multiple of the average sync latency.
const PATTERN_IDLE_SYNCS_MAX: u32 = 8;

/// A shared flag that says whether a log's disk is currently slow. Clones do not keep the log open.
#[derive(Clone, Debug, Default)]
pub struct SlowDiskFlag(Arc<AtomicBool>);

impl SlowDiskFlag {
    /// Whether syncs, rather than CPU time, are the bottleneck.
    pub fn is_slow(&self) -> bool {
        self.0.load(Relaxed)
    }

    /// Sets the flag for all clones.
    pub fn set(&self, is_slow: bool) {
        self.0.store(is_slow, Relaxed);
    }
}

/// The recent write timing of a partition.
struct WritePattern {
    completed_at: Instant,
    /// Moving average of the time from a completed write to the partition's next operation.
    write_gap: Duration,
}

/// Tracks sync latency and the write patterns of partitions, and derives the linger time.
#[derive(Default)]
pub(super) struct Linger {
    /// Moving average of the sync latency.
    sync: Duration,
    slow_disk: SlowDiskFlag,
    patterns: BTreeMap<PartitionId, WritePattern>,
    /// Partitions of the last batch that the next one waits for.
    expected: BTreeSet<PartitionId>,
    until: Option<Instant>,
}

impl Linger {
    pub(super) fn new(slow_disk: SlowDiskFlag) -> Self {
        Self {
            slow_disk,
            ..Self::default()
        }
    }

    /// Records a batch of `bytes` that became durable at `now`, and when each of its operations was queued.
    pub(super) fn record_batch(
        &mut self,
        queued: impl IntoIterator<Item = (PartitionId, Instant)>,
        bytes: usize,
        took: Duration,
        now: Instant,
    ) {
        let sample_max = match bytes {
            ..=SMALL_BATCH_BYTES_MAX => 2 * self.sync + SYNC_SAMPLE_MARGIN,
            _ => self.sync,
        };
        let sync = (7 * self.sync + took.min(sample_max)) / 8;
        self.sync = sync;
        self.slow_disk.set(sync >= SLOW_SYNC_THRESHOLD);
        self.expected.clear();
        if sync < SLOW_SYNC_THRESHOLD {
            return self.patterns.clear();
        }
        let write_gap_max = 2 * sync;
        for (partition, queued_at) in queued {
            let pattern = self.patterns.entry(partition).or_insert(WritePattern {
                completed_at: now,
                write_gap: write_gap_max,
            });
            // Measure the time since the partition's last write only for its first operation in the batch.
            if pattern.completed_at < now {
                let write_gap = queued_at.saturating_duration_since(pattern.completed_at);
                pattern.write_gap = (3 * pattern.write_gap + write_gap.min(write_gap_max)) / 4;
                pattern.completed_at = now;
                // Wait only for a partition that usually writes again well within one sync. A longer wait would delay
                // the other partitions by as much as it saves this one.
                if pattern.write_gap < (sync * 4 / 5).min(LINGER_MAX) {
                    self.expected.insert(partition);
                }
            }
        }
        self.patterns
            .retain(|_, pattern| now - pattern.completed_at < PATTERN_IDLE_SYNCS_MAX * sync);
        self.until = Some(now + sync.min(LINGER_MAX));
    }

    /// Records that an operation is queued for the next batch.
    pub(super) fn record_arrival(&mut self, partition: PartitionId) {
        self.expected.remove(&partition);
    }

    /// How much longer a batch of `bytes` should wait for expected partitions, if at all.
    pub(super) fn wait(&self, bytes: usize, now: Instant) -> Option<Duration> {
        let until = self.until.filter(|until| now < *until)?;
        (!self.expected.is_empty() && bytes <= LINGER_BATCH_BYTES_MAX).then(|| until - now)
    }
}

#[cfg(test)]
impl Linger {
    /// Creates a `Linger` that delays the next batch until `partition` writes, or until the deadline `until`.
    pub(super) fn expecting(partition: PartitionId, until: Instant) -> Self {
        Self {
            expected: [partition].into(),
            until: Some(until),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const SYNC_LATENCY: Duration = Duration::from_millis(8);
    /// Enough simulated batches for the moving averages to converge.
    const ITERATIONS: usize = 200;

    /// Simulates partitions that each write again after their pause, on a disk whose syncs take `sync`. Returns the end
    /// time, and the mean latency of each partition's last entry.
    fn simulate_writes(
        linger: &mut Linger,
        sync: Duration,
        write_gaps: &[Duration],
        mut now: Instant,
    ) -> (Instant, Duration) {
        // The partitions start out of phase.
        let mut due: Vec<_> = (0..)
            .zip(write_gaps)
            .map(|(n, _)| now + n * sync / 2)
            .collect();
        let mut waited = vec![Duration::ZERO; write_gaps.len()];
        for _ in 0..ITERATIONS {
            let mut queue: Vec<_> = (0..).map(PartitionId).zip(due.iter().copied()).collect();
            queue.sort_by_key(|(_, at)| *at);
            let mut batch = Vec::new();
            for (partition, at) in queue {
                let starts_at = now + linger.wait(0, now).unwrap_or_default();
                if at > starts_at && !batch.is_empty() {
                    break;
                }
                now = now.max(at);
                linger.record_arrival(partition);
                batch.push((partition, at));
            }
            now += linger.wait(0, now).unwrap_or_default() + sync;
            for (partition, at) in &batch {
                let n = partition.0 as usize;
                (waited[n], due[n]) = (now - *at, now + write_gaps[n]);
            }
            linger.record_batch(batch, 0, sync, now);
        }
        (now, waited.iter().sum::<Duration>() / waited.len() as u32)
    }

    /// Returns a `Linger` that is waiting for partitions 0 and 1 to write again, and the simulated current time.
    fn awaiting_two_partitions(now: Instant) -> (Linger, Instant) {
        let mut linger = Linger::default();
        let (now, _) = simulate_writes(&mut linger, SYNC_LATENCY, &[MS; 2], now);
        assert_eq!(linger.expected.len(), 2);
        (linger, now)
    }

    #[test]
    fn busy_partitions_wait_for_only_one_sync() {
        for count in [1, 2, 3, 8] {
            for sync in [3 * MS, SYNC_LATENCY, 100 * MS] {
                let (_, waited) = simulate_writes(
                    &mut Linger::default(),
                    sync,
                    &vec![MS; count],
                    Instant::now(),
                );
                assert_eq!(waited, sync, "{count} partitions");
            }
        }
    }

    #[test]
    fn no_linger_on_fast_disk_or_after_long_pauses() {
        for (sync, write_gap) in [
            (MS, MS / 10),
            (SYNC_LATENCY, SYNC_LATENCY),
            (100 * MS, LINGER_MAX),
        ] {
            let mut linger = Linger::default();
            let (now, _) = simulate_writes(&mut linger, sync, &[write_gap; 3], Instant::now());
            assert_eq!(linger.wait(0, now), None, "{sync:?}, {write_gap:?}");
            assert_eq!(linger.slow_disk.is_slow(), sync > MS);
        }
    }

    #[test]
    fn linger_ends_on_last_arrival_large_batch_or_timeout() {
        let (mut linger, now) = awaiting_two_partitions(Instant::now());
        let left = linger.wait(LINGER_BATCH_BYTES_MAX, now).unwrap();
        assert!(SYNC_LATENCY - left < MS / 100, "{left:?}");
        assert_eq!(linger.wait(LINGER_BATCH_BYTES_MAX + 1, now), None);
        assert_eq!(linger.wait(0, now + left), None);
        linger.record_arrival(PartitionId(1));
        assert_eq!(linger.wait(0, now + MS), Some(left - MS));
        linger.record_arrival(PartitionId(0));
        assert_eq!(linger.wait(0, now), None);
        let (now, _) = simulate_writes(&mut linger, 100 * MS, &[MS; 2], now);
        assert_eq!(linger.wait(0, now), Some(LINGER_MAX));
    }

    #[test]
    fn idle_partition_is_no_longer_awaited_after_one_batch() {
        let (mut linger, mut now) = awaiting_two_partitions(Instant::now());
        for _ in 0..PATTERN_IDLE_SYNCS_MAX {
            linger.record_batch(
                [(PartitionId(0), now + MS)],
                0,
                SYNC_LATENCY,
                now + MS + SYNC_LATENCY,
            );
            now += MS + SYNC_LATENCY;
            linger.record_arrival(PartitionId(0));
            assert_eq!(linger.wait(0, now), None);
        }
        assert_eq!(linger.patterns.len(), 1);
    }

    #[test]
    fn single_stall_or_large_batches_do_not_mark_disk_slow() {
        let mut linger = Linger::default();
        let (now, _) = simulate_writes(&mut linger, MS, &[MS], Instant::now());
        linger.record_batch([], 0, 5_000 * MS, now);
        (0..ITERATIONS)
            .for_each(|_| linger.record_batch([], SMALL_BATCH_BYTES_MAX + 1, SYNC_LATENCY, now));
        assert!(!linger.slow_disk.is_slow());
        (0..ITERATIONS)
            .for_each(|_| linger.record_batch([], SMALL_BATCH_BYTES_MAX, SYNC_LATENCY, now));
        assert!(linger.slow_disk.is_slow());
        (0..ITERATIONS).for_each(|_| linger.record_batch([], SMALL_BATCH_BYTES_MAX + 1, MS, now));
        assert!(
            !linger.slow_disk.is_slow(),
            "a fast large batch shows that the disk is fast"
        );
    }
}
