//! The limits of a query, apart from Flink's own.

use std::time::Duration;

/// Records per shard that are sampled to infer columns.
pub(crate) const SAMPLE_RECORDS: usize = 100;
/// Shards that are sampled to infer columns.
pub(crate) const SAMPLE_SHARDS: usize = 64;
/// Maximum GetRecords requests per sampled shard. After a split, some shards are empty.
pub(crate) const SAMPLE_CALLS: usize = 5;
/// Maximum columns of a table, and fields of a nested row.
pub(crate) const COLUMNS_MAX: usize = 500;
/// Maximum nesting depth of objects. Deeper ones become strings.
pub(crate) const DEPTH_MAX: usize = 8;
/// Maximum parallelism that is chosen automatically.
pub(crate) const PARALLELISM_MAX: usize = 64;
/// Maximum pages of ListShards.
pub(crate) const PAGES_MAX: usize = 100;
/// Timeout of Flink's startup.
pub(crate) const START_MAX: Duration = Duration::from_secs(180);
/// Timeout of Flink's shutdown, which includes writing the class archive after a first start.
pub(crate) const END_MAX: Duration = Duration::from_secs(60);
/// Time that a job has to end with a savepoint.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// The last lines of Flink's log that are shown if it fails.
pub(crate) const LOG_LINES_MAX: usize = 8;
/// Bytes of such a line.
pub(crate) const LOG_LINE_BYTES_MAX: u64 = 4_096;
/// Rows that are kept to be shown as they change.
pub(crate) const ROWS_MAX: usize = 10_000;
/// Points of a series that are kept for a chart.
pub(crate) const POINTS_MAX: usize = 2_000;
/// Series of a chart.
pub(crate) const SERIES_MAX: usize = 8;
/// Encoded bytes of a stream's backlog that are searched for fractions before its table is declared.
pub(crate) const WIDENING_BYTES_MAX: usize = 16 << 20;
/// The pause between two checks of new records against the inferred types.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time to check a stream's remaining records when the query has ended.
pub(crate) const FINAL_CHECK_MAX: Duration = Duration::from_secs(3);
/// Mismatching values that are printed for each column. The rest are only counted.
pub(crate) const MISMATCHES_SHOWN_MAX: u64 = 10;
/// Characters of such a value that are printed.
pub(crate) const MISMATCH_CHARS_MAX: usize = 100;
/// Bytes of a CSV file, which is parsed in memory.
pub(crate) const REFERENCE_BYTES_MAX: usize = 64 << 20;
/// Rows of a CSV file. Each needs about 200 bytes of memory in addition to its cells.
pub(crate) const REFERENCE_ROWS_MAX: usize = 1_000_000;
/// Cells of a CSV file. Each needs about 60 bytes of memory in addition to its text.
pub(crate) const REFERENCE_CELLS_MAX: usize = 5_000_000;
/// Bytes of the JSON rows that are sent to a Flink cluster, which compiles them into the job.
pub(crate) const REFERENCE_CLUSTER_BYTES_MAX: usize = 1 << 20;
