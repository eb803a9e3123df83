//! The intervals and timeouts that the loops of the tiering worker share.

use std::time::Duration;

/// How often each loop polls for work.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Delay before a failed upload or deletion is retried.
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Timeout of a request that transfers no records.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
