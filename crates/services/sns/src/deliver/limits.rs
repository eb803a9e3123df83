//! The limits of a node's delivery workers. Socket and attempt limits are in `levada-outbound`.

use std::time::Duration;

/// Maximum number of concurrent workers. Each uses a few KiB, and they share far fewer sockets. Beyond this limit,
/// queue partitions are time-sliced.
pub(super) const WORKERS_MAX: usize = 4_096;
/// The minimum run time of a worker before it is preempted for a waiting queue partition.
pub(super) const TIME_SLICE: Duration = Duration::from_secs(10);
/// How often time slices are checked while queue partitions wait for a worker.
pub(super) const TIME_SLICE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a worker stays alive without messages, retaining its endpoint's health and rate limit state.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The idle timeout while other queue partitions wait for a worker. It equals the rate limit period.
pub(super) const CONTENDED_IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// Memory to reserve for a delivery, as a multiple of the stored message size. It covers the message and an envelope in
/// which JSON escapes every byte.
pub(super) const DELIVERY_MEMORY_FACTOR: usize = 8;

/// The minimum retry delay of a message that neither its endpoint nor its dead-letter queue has accepted.
pub(super) const DEAD_LETTER_RETRY_MIN: Duration = Duration::from_secs(5);
/// The maximum retry delay of a message that neither its endpoint nor its dead-letter queue has accepted. Retries end
/// with the delivery queue's retention period.
pub(super) const DEAD_LETTER_RETRY_MAX: Duration = Duration::from_secs(3_600);
