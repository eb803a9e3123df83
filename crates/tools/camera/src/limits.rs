//! The uploader's limits, each with its reason.

use std::time::Duration;

/// Maximum size of a fragment (an AWS limit).
pub(crate) const FRAGMENT_BYTES_MAX: usize = 50 * 1_000 * 1_000;

/// Maximum duration of a fragment in seconds. AWS allows 10 from the first frame to the last.
pub(crate) const FRAGMENT_SECS_MAX: &str = "9.5";

/// Maximum bytes of unacknowledged fragments: 30 s at 16 Mbit/s. Beyond it, a camera's oldest fragments are dropped,
/// and a file waits.
pub(crate) const WAITING_BYTES_MAX: usize = 64 << 20;

/// Capacity of the fragment channel between ffmpeg and the sender.
pub(crate) const FRAGMENTS_QUEUED: usize = 2;

/// Bytes that are read from ffmpeg at one time.
pub(crate) const READ_BYTES: usize = 64 << 10;

/// Request timeout.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a new video stream may take until it is active.
pub(crate) const ACTIVE_TIMEOUT: Duration = Duration::from_secs(30);
/// How often to check whether a new video stream is active.
pub(crate) const ACTIVE_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long to wait for an acknowledgement before failing over to another node.
pub(crate) const ACK_TIMEOUT: Duration = Duration::from_secs(20);

/// The initial retry delay, which doubles up to the maximum.
pub(crate) const RETRY_DELAY_MIN: Duration = Duration::from_millis(200);
pub(crate) const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);

/// How often progress is reported.
pub(crate) const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum size of a response, and of one acknowledgement line.
pub(crate) const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Lines of ffmpeg's standard error that an error message includes.
pub(crate) const STDERR_LINES_MAX: usize = 3;
