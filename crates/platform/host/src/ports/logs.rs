//! The port through which services write to CloudWatch Logs.

use crate::auth::caller::Caller;
use crate::host::Host;
use crate::service::Pending;

/// CloudWatch Logs.
pub trait Logs: Send + Sync {
    /// Stores events in a log group of the caller's account and region. The caller needs `logs:PutLogEvents`.
    fn put<'a>(&'a self, host: &'a Host, caller: &'a Caller, write: LogWrite) -> Pending<'a, ()>;
}

/// Events for one log stream. Unlike in `PutLogEvents`, they can have any order, number, size and age.
#[derive(Clone, Debug, Default)]
pub struct LogWrite {
    /// The name of the log group.
    pub group: String,
    /// Whether to create the group if it does not exist, which requires `logs:CreateLogGroup`.
    pub creates_group: bool,
    /// The retention of the group, if this write creates it.
    pub retention_days: Option<u32>,
    /// The name of the log stream, which need not exist.
    pub stream: String,
    /// The name of the function whose output this is. Subscription filters never deliver it to that function.
    pub function: Option<String>,
    /// The events. Empty messages are skipped, and messages above 1 MiB are split.
    pub events: Vec<LogEvent>,
}

/// A log event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEvent {
    /// Milliseconds since the epoch.
    pub timestamp_ms: u64,
    /// The text.
    pub message: String,
}
