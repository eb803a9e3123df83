//! Limits and timeouts of applications.

use std::time::Duration;

/// Applications per account and region.
pub(crate) const APPLICATIONS_MAX: usize = 500;
/// Snapshots per application.
pub(crate) const SNAPSHOTS_MAX: usize = 100;
/// Operations in an application's history.
pub(crate) const OPERATIONS_MAX: usize = 20;
/// Maximum size of an application's configuration without its code.
pub(crate) const SETTINGS_BYTES_MAX: usize = 96 * 1_024;
/// Maximum size of a JAR in a bucket.
pub(crate) const CODE_BYTES_MAX: usize = levada_flink::limits::JAR_BYTES_MAX;
/// Concurrent code downloads per node. Each is held in memory.
pub(crate) const DOWNLOADS_MAX: usize = 2;
/// Bytes of an SQL script in a bucket, and of any script after its properties are substituted.
pub(crate) const SQL_BYTES_MAX: usize = 4 << 20;
/// Stored error messages are truncated to this length.
pub(crate) const REASON_CHARS_MAX: usize = 500;
/// Later checkpoints to try when the recorded checkpoint of a lost job has been deleted.
pub(crate) const CHECKPOINTS_SKIPPED_MAX: u32 = 30;

/// How long a job may take until all of its tasks run.
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// How long a highly available Flink may report a job as unknown before it counts as lost.
pub(crate) const JOB_RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The polling interval during a state transition.
pub(crate) const FAST_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The polling interval for a running job, and after an error.
pub(crate) const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(2);
