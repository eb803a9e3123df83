//! Limits and intervals of the time series store.

use std::time::Duration;

/// Maximum custom series per account; built-in series have the same limit separately. The cluster-wide limit is 1.5
/// times this.
pub(crate) const SERIES_MAX: usize = 200_000;
/// Maximum memory for the names of an account's series.
pub(crate) const SERIES_BYTES_MAX: usize = 64 << 20;
/// Memory for the owner's unflushed points. Above it, writes are throttled.
pub(crate) const POINTS_BYTES_MAX: usize = 384 << 20;
/// The share of [`POINTS_BYTES_MAX`] that is reserved for built-in metrics.
pub(crate) const BUILT_IN_POINTS_BYTES: usize = 64 << 20;
/// Memory for high-resolution points. Above it, the oldest remain only at one-minute resolution.
pub(crate) const HIGH_RESOLUTION_BYTES_MAX: usize = 64 << 20;
/// The retention of high-resolution points.
pub(crate) const HIGH_RESOLUTION_RETENTION_MS: u64 = 3 * HOUR_MS;
/// Points that a node buffers while the owner is unavailable. The oldest are dropped first.
pub(crate) const BUFFERED_POINTS_MAX: usize = 100_000;
/// Points per RPC and per record.
pub(crate) const BATCH_POINTS_MAX: usize = 10_000;
/// Bytes per append to a log.
pub(crate) const LOG_APPEND_BYTES: usize = 4 << 20;
/// Series per stored chunk. Reading one series loads its whole chunk.
pub(crate) const SERIES_PER_CHUNK: u32 = 16;
/// Maximum runs (immutable blocks of points) for one hour before they are merged. Each flush of late points adds a run.
pub(crate) const RUNS_PER_HOUR_MAX: usize = 3;
/// Maximum number of cached directories. Each locates the chunks of a stored block of points.
pub(crate) const CACHED_DIRECTORIES_MAX: usize = 512;
/// Series without a point for more than this many days are not listed.
pub(crate) const LISTING_IDLE_DAYS_MAX: u64 = 14;
/// Retention at one-minute, five-minute and one-hour resolution, from the end of a day.
pub(crate) const RETENTION_1M_DAYS: u64 = 15;
pub(crate) const RETENTION_5M_DAYS: u64 = 63;
pub(crate) const RETENTION_1H_DAYS: u64 = 365;
/// Maximum number of writes queued for the journal. Further writes are throttled.
pub(crate) const QUEUED_WRITES_MAX: usize = 256;
/// Memory for the points that one read returns: a million of them without percentile buckets.
pub(crate) const READ_BYTES_MAX: usize = 64 << 20;
/// Encoded bytes of the points that are returned to another node. A message between nodes holds 16 MiB.
pub(crate) const REPLY_BYTES_MAX: usize = 15 << 20;
/// Memory for the chunks that a read caches for its later queries.
pub(crate) const CHUNK_CACHE_BYTES_MAX: usize = 48 << 20;
/// Concurrent read requests per node, not counting alarm evaluation.
pub(crate) const READERS_MAX: usize = 3;
/// How long a read request waits for a permit before it is throttled.
pub(crate) const READER_WAIT_MAX: Duration = Duration::from_secs(8);

pub(crate) const MINUTE_MS: u64 = 60_000;
/// One hour, in minutes.
pub(crate) const HOUR: u64 = 60;
pub(crate) const DAY: u64 = 24 * HOUR;
pub(crate) const HOUR_MS: u64 = 60 * MINUTE_MS;
pub(crate) const DAY_MS: u64 = 24 * HOUR_MS;

/// How long alarms wait after a period for its points to arrive.
pub(crate) const EVALUATION_DELAY: Duration = Duration::from_millis(1_500);
/// A node that becomes the store's owner this soon after a period ends evaluates its alarms, because the previous owner
/// may not have.
pub(crate) const TAKEOVER_WINDOW: Duration = Duration::from_secs(7);
/// The evaluation interval of alarms with periods under a minute.
pub(crate) const HIGH_RESOLUTION_INTERVAL_MS: u64 = 10_000;
pub(crate) const RPC_TIMEOUT: Duration = Duration::from_secs(10);

/// Metric data items per `PutMetricData` request, with and without an entity.
pub(crate) const METRIC_DATA_MAX: usize = 1_000;
/// The largest value of a custom metric: 2^360.
pub(crate) const MAGNITUDE_MAX: f64 = 2.348_542_582_773_833_3e108;
/// The maximum age of a custom metric's timestamp.
pub(crate) const TIMESTAMP_AGE_MS_MAX: u64 = 14 * DAY_MS;
pub(crate) const TIMESTAMP_LEAD_MS_MAX: u64 = 2 * HOUR_MS;
