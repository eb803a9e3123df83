//! The bounds of a camera's way to the nodes, by name and with the reason.

use std::time::Duration;

/// Bytes of a fragment: AWS takes no more.
pub(crate) const FRAGMENT_BYTES_MAX: usize = 50 * 1_000 * 1_000;

/// Seconds that a fragment may have. AWS takes ten, from the first frame to the last.
pub(crate) const FRAGMENT_SECS_MAX: &str = "9.5";

/// Bytes of fragments that no majority has yet. It is half a minute of a camera of 16 Mbit/s; what is older is given up then, or a file
/// waits.
pub(crate) const WAITING_BYTES_MAX: usize = 64 << 20;

/// Fragments between ffmpeg and the sender.
pub(crate) const FRAGMENTS_QUEUED: usize = 2;

/// Bytes that are read from ffmpeg at one time.
pub(crate) const READ_BYTES: usize = 64 << 10;

/// How long a node may take to answer a call.
pub(crate) const CALL_MAX: Duration = Duration::from_secs(15);

/// How long a new video stream may take until it is active.
pub(crate) const ACTIVE_MAX: Duration = Duration::from_secs(30);
/// Between two looks at whether it is.
pub(crate) const ACTIVE_EVERY: Duration = Duration::from_millis(200);

/// How long nothing may be acknowledged of what was sent, until another node is asked.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(20);

/// Between two attempts, doubled from the one to the other.
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(200);
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(5);

/// How often progress is told.
pub(crate) const TOLD_EVERY: Duration = Duration::from_secs(10);

/// Bytes of an answer, and of a line of one.
pub(crate) const ANSWER_BYTES_MAX: usize = 1 << 20;

/// Lines of ffmpeg's complaints that are kept for the message.
pub(crate) const COMPLAINTS_MAX: usize = 3;
