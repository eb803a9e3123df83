//! The time of day for request handlers and service workers.
//!
//! They get a [`Clock`] with cluster time from their broker, so that a wrong wall clock cannot expire anything (ADR 11).

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::Timestamp;

/// A source of the time of day. Cloning is cheap.
#[derive(Clone)]
pub struct Clock(Arc<dyn Fn() -> Timestamp + Send + Sync>);

impl Clock {
    /// A clock that reads `now`.
    pub fn new(now: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        Self(Arc::new(now))
    }

    /// The machine's [wall clock](wall), for tests and for programs other than a node.
    pub fn system() -> Self {
        Self::new(wall)
    }

    /// The current time in milliseconds since the epoch.
    pub fn now_ms(&self) -> u64 {
        (self.0)().as_millis()
    }

    /// The current time.
    pub fn now(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.now_ms())
    }

    /// The time since `earlier`; zero if that is in the future.
    pub fn since(&self, earlier: SystemTime) -> Duration {
        self.now().duration_since(earlier).unwrap_or_default()
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}

/// The machine's wall clock. It may be wrong, and it may jump.
pub fn wall() -> Timestamp {
    Timestamp::ZERO + UNIX_EPOCH.elapsed().unwrap_or_default()
}
