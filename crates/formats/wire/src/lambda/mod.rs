//! What the Lambda service and the function runner share.

pub mod exchange;
pub mod package;

/// The unpublished version of a function.
pub const LATEST: &str = "$LATEST";

/// How long a function host may take to start a process, including downloads. It does not count toward the function's timeout.
pub const COLD_START_MAX: std::time::Duration = std::time::Duration::from_secs(120);
/// How long a function host may use a role session for new invocations.
pub const SESSION_USE_SECS_MAX: u32 = 3_600;
