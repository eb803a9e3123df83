//! Every bound of the agent, with its reason, and the defaults of settings in `config`.

use std::time::Duration;

/// Maximum flows per agent. Each holds at most two batches, so this and [`BUFFER_BYTES_MAX`] bound memory.
pub(crate) const FLOWS_MAX: usize = 64;
/// Maximum files that a flow follows at a time. Each needs a file descriptor.
pub(crate) const FILES_MAX: usize = 10_000;
/// Maximum directory depth below a `**`.
pub(crate) const GLOB_DEPTH_MAX: usize = 32;
/// Maximum patterns that result from expanding the braces of one pattern.
pub(crate) const GLOB_BRACES_MAX: usize = 64;

/// The first bytes of a file, which identify it besides its device and inode. A line with a timestamp fits.
pub(crate) const HEAD_BYTES: usize = 1024;
/// Trailing bytes that are compared to distinguish a copy of a file from a file with the same first bytes.
pub(crate) const COPY_TAIL_BYTES: u64 = 4096;
/// Bytes read from one file before moving to the next: about one batch of lines.
pub(crate) const READ_BYTES: usize = 64 * 1024;

/// Maximum records per batch and per PutRecords request.
pub(crate) const BUFFER_RECORDS_MAX: usize = 500;
/// Maximum bytes per batch. With the keys, this stays below the 5 MiB that every version of PutRecords accepts.
pub(crate) const BUFFER_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum time that a record waits to be batched.
pub(crate) const BUFFER_AGE_MAX: Duration = Duration::from_secs(900);
/// See [`BUFFER_AGE_MAX`].
pub(crate) const BUFFER_AGE_DEFAULT: Duration = Duration::from_secs(1);

/// Default record size limit, which fits a stream with the default record size.
pub(crate) const RECORD_BYTES_DEFAULT: usize = 1_000_000;
/// Maximum size of a stream record: 10 MiB, minus space for the key and a line ending.
pub(crate) const STREAM_RECORD_BYTES_MAX: usize = 10 * 1024 * 1024 - 1024;
/// Maximum size of an SQS message.
pub(crate) const QUEUE_RECORD_BYTES_MAX: usize = 1024 * 1024;
/// Maximum size of a delivery stream record.
pub(crate) const DELIVERED_RECORD_BYTES_MAX: usize = 1_024_000 - 1_024;
/// Maximum entries per SendMessageBatch request.
pub(crate) const QUEUE_ENTRIES_MAX: usize = 10;
/// Maximum bytes per SendMessageBatch request.
pub(crate) const QUEUE_BATCH_BYTES_MAX: usize = 1024 * 1024;
/// Maximum characters in a partition key.
pub(crate) const PARTITION_KEY_CHARS_MAX: usize = 256;

/// Default for the time between two scans of the files.
pub(crate) const POLL_DEFAULT: Duration = Duration::from_millis(250);
/// See [`POLL_DEFAULT`].
pub(crate) const POLL_MIN: Duration = Duration::from_millis(10);
/// See [`POLL_DEFAULT`].
pub(crate) const POLL_MAX: Duration = Duration::from_secs(60);

/// Default for how long an incomplete line stays unchanged before it is sent as it is.
pub(crate) const TORN_LINE_WAIT_DEFAULT: Duration = Duration::from_secs(60);
/// Default for how long a record of several lines waits for another line.
pub(crate) const MULTILINE_WAIT_DEFAULT: Duration = Duration::from_secs(2);
/// The upper limit of both waits.
pub(crate) const LINE_WAIT_MAX: Duration = Duration::from_secs(24 * 3600);

/// A rotated file that is unchanged for this long is complete, and its successor is read. A program that was signaled
/// to reopen its log does so within this time.
pub(crate) const ROTATED_QUIET: Duration = Duration::from_secs(1);
/// A compressed file can seem older than its original by this much, because some tools store only whole seconds.
pub(crate) const ARCHIVE_TIME_SLACK_NS: i64 = 2_000_000_000;
/// The next file waits no longer than this, even if the rotated one is still written to.
pub(crate) const ROTATED_WAIT_MAX: Duration = Duration::from_secs(30);
/// A deleted file that is unchanged for this long is closed, which frees its disk space.
pub(crate) const DELETED_QUIET: Duration = Duration::from_secs(60);
/// A renamed file that no longer matches the flow's patterns is closed after this long without changes.
pub(crate) const RENAMED_QUIET: Duration = Duration::from_secs(24 * 3600);

/// Time between two checkpoints while records are sent. What was sent since the last one is sent again after a kill.
pub(crate) const CHECKPOINT_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum size of a checkpoint, enough for 10,000 files with long names.
pub(crate) const CHECKPOINT_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The first wait after a failed call. It doubles each time.
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// The longest wait between two calls.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// Request timeout. A request that times out is retried.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Characters of an error's cause that are logged.
pub(crate) const CAUSE_CHARS_MAX: usize = 300;

/// Time to send what was read when the agent stops.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the status of each flow is logged.
pub(crate) const STATUS_INTERVAL: Duration = Duration::from_secs(60);
/// How often a persistent failure is logged.
pub(crate) const FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(30);
