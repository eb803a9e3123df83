//! Who would be refused, if callers had to prove who they are: counted, and logged once in a while for each.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use levada_wire::AwsError;
use tracing::warn;

/// How often the same caller is named for the same reason.
const SAID_EVERY: Duration = Duration::from_secs(60);
/// Callers and reasons that are remembered. Beyond it all of them may be named again.
const SAID_MAX: usize = 1_024;

/// Notes who would be refused.
#[derive(Debug, Default)]
pub struct Reports {
    count: AtomicU64,
    /// By caller and reason.
    said: Mutex<HashMap<(String, &'static str), Instant>>,
}

impl Reports {
    /// Reported calls since the node started.
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Somebody is let in who would be refused.
    pub fn note(&self, caller: &str, action: &str, error: &AwsError) {
        self.count.fetch_add(1, Ordering::Relaxed);
        let mut said = self.said.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (caller.to_owned(), error.query_code);
        let now = Instant::now();
        if said.get(&key).is_some_and(|at| now - *at < SAID_EVERY) {
            return;
        }
        if said.len() >= SAID_MAX {
            said.clear();
        }
        said.insert(key, now);
        drop(said);
        // The first line says why; a wrong signature has the whole request behind it.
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
