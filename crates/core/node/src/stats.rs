//! A node's statistics for its metrics endpoint.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use levada_broker::QueueCounts;
use levada_router::proto::CapacityReport;
use levada_types::ResourceId;

use crate::Node;

/// A node's statistics for its metrics endpoint.
#[derive(Clone, Debug, Default)]
pub struct NodeStats {
    /// For each queue, over the partitions that this node leads: the message counts, and the age in milliseconds of the
    /// oldest message that can be received.
    pub queues: Vec<(ResourceId, QueueCounts, u64)>,
    /// For each queue on a stream, over the shards that this node leads: the number of records that expired before they
    /// were acknowledged.
    pub expired_in_stream_queues: BTreeMap<ResourceId, u64>,
    /// How far the wall clock is ahead of cluster time, in milliseconds.
    pub clock_offset_ms: i64,
    /// Whether the wall clock disagrees with the majority.
    pub clock_skewed: bool,
    /// Whether the disk has stopped completing syncs.
    pub disk_stalled: bool,
    /// Bytes of the Raft log's files.
    pub log_disk_bytes: u64,
    /// Bytes of the segment files.
    pub segment_disk_bytes: u64,
    /// Bytes of the checkpoints' page files.
    pub checkpoint_disk_bytes: u64,
    /// The number of partitions whose last checkpoint has failed.
    pub failed_checkpoints: usize,
    /// The number of fsyncs of the log and the block store since the node started.
    pub fsyncs: u64,
    /// Microseconds spent in the fsyncs of the Raft log.
    pub fsync_micros_sum: u64,
    /// The number of proposals that were committed on this node since it started.
    pub commits: u64,
    /// The sum of the commit latencies, in microseconds.
    pub commit_micros_sum: u64,
    /// How full this node is.
    pub capacity: CapacityReport,
    /// The writes that this node has rejected for lack of memory, and of disk space.
    pub rejected_writes: [u64; 2],
}

impl Node {
    /// Collects the statistics for the metrics endpoint.
    pub fn stats(&self) -> NodeStats {
        let mut queues = BTreeMap::new();
        let mut expired_in_stream_queues = BTreeMap::new();
        let local_groups = self.router.local_groups();
        for group in local_groups.iter().filter(|group| group.is_leader()) {
            let now = group.now();
            group.read(|p| {
                for id in p.queues() {
                    let Some(view) = p.queue(id) else { continue };
                    let (counts, age): &mut (QueueCounts, u64) = queues.entry(id).or_default();
                    counts.ready += view.counts.ready;
                    counts.in_flight += view.counts.in_flight;
                    counts.delayed += view.counts.delayed;
                    *age = (*age).max(view.oldest_ready_at.map_or(0, |at| now.millis_since(at)));
                }
                for (id, expired) in p.expired_in_stream_queues() {
                    *expired_in_stream_queues.entry(id).or_default() += expired;
                }
            });
        }
        let (log, blocks) = (self.storage.log.stats(), self.storage.blocks.stats());
        let commits = local_groups.iter().map(|group| group.commits());
        let (commits, commit_micros_sum) = commits.fold((0, 0), |a, b| (a.0 + b.0, a.1 + b.1));
        NodeStats {
            capacity: CapacityReport {
                uses: self.router.memory_uses(),
                ..self.router.capacity_report()
            },
            rejected_writes: self.router.rejected_writes(),
            queues: queues
                .into_iter()
                .map(|(id, (counts, age))| (id, counts, age))
                .collect(),
            expired_in_stream_queues,
            clock_offset_ms: self.replicas().clock().offset_ms(),
            clock_skewed: self.replicas().clock().is_skewed(),
            disk_stalled: self.router.is_disk_stalled(),
            log_disk_bytes: log.disk_bytes.load(Ordering::Relaxed),
            segment_disk_bytes: blocks.disk_bytes.load(Ordering::Relaxed),
            checkpoint_disk_bytes: self.storage.checkpoints.disk_bytes(),
            failed_checkpoints: local_groups
                .iter()
                .filter_map(|group| group.checkpoint_failure())
                .count(),
            fsyncs: log.syncs.load(Ordering::Relaxed) + blocks.syncs.load(Ordering::Relaxed),
            fsync_micros_sum: log.sync_us_sum.load(Ordering::Relaxed),
            commits,
            commit_micros_sum,
        }
    }
}
