//! Counts the calls that `enforce` mode would reject, and logs them at a limited rate for each caller.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use levada_wire::AwsError;
use tracing::warn;

/// The minimum interval between log lines for the same caller and error code.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of tracked pairs of caller and error code. When it is reached, all may be logged again.
const LOGGED_MAX: usize = 1_024;

/// Records the calls that `enforce` mode would reject.
#[derive(Debug, Default)]
pub struct Reports {
    count: AtomicU64,
    /// When each pair of caller and error code was last logged.
    last_logged: Mutex<HashMap<(String, &'static str), Instant>>,
}

impl Reports {
    /// Reported calls since the node started.
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Records a call that was allowed, but that `enforce` mode would reject.
    pub fn record(&self, caller: &str, action: &str, error: &AwsError) {
        self.count.fetch_add(1, Ordering::Relaxed);
        let mut last_logged = self
            .last_logged
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let key = (caller.to_owned(), error.query_code);
        let now = Instant::now();
        if last_logged
            .get(&key)
            .is_some_and(|at| now - *at < LOG_INTERVAL)
        {
            return;
        }
        if last_logged.len() >= LOGGED_MAX {
            last_logged.clear();
        }
        last_logged.insert(key, now);
        drop(last_logged);
        // The first line has the reason. In a signature error, the whole request follows.
        let why = error.message.lines().next().unwrap_or_default();
        warn!(
            caller,
            action,
            code = error.query_code,
            why,
            "this call would be refused if authentication were enforced"
        );
    }
}
