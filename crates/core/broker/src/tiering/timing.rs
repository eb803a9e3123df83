//! The intervals and timeouts that the loops of the tiering worker share.

use std::time::Duration;

/// How often each loop looks for work.
pub(super) const INTERVAL: Duration = Duration::from_secs(1);
/// The pause before a failed upload or round of deletions is retried.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Timeout of a request that transfers no records.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
