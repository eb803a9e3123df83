//! Restarts background tasks that panic, and counts the failures for `doctor` and the metrics.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

/// Delay before a task is restarted. It limits the load of a task that panics at every start, for example on a bad
/// stored record.
const RESTART_DELAY: Duration = Duration::from_secs(5);
/// How long a failure is reported as a problem.
const RECENT_FAILURE_PERIOD: Duration = Duration::from_secs(600);

/// The failures of one kind of task since the node started.
#[derive(Clone, Copy, Debug)]
pub struct TaskFailures {
    /// The number of failures.
    pub count: u64,
    last_at: Instant,
}

impl TaskFailures {
    /// Whether the task may still be failing.
    pub fn is_recent(&self) -> bool {
        self.last_at.elapsed() < RECENT_FAILURE_PERIOD
    }
}

/// Supervises the tasks of one node; cheap to clone.
#[derive(Clone, Default)]
pub struct Supervisor(Arc<Mutex<BTreeMap<&'static str, TaskFailures>>>);

impl Supervisor {
    /// Runs `task` with a clone of `input`, and restarts it after each panic. Returns its output once it completes.
    pub fn run<'a, I, F>(
        &self,
        name: &'static str,
        input: I,
        task: impl Fn(I) -> F + Send + 'a,
    ) -> BoxFuture<'a, F::Output>
    where
        I: Clone + Send + 'a,
        F: Future<Output: Send + 'a> + Send + 'a,
    {
        // Boxing compiles the loop once for each output type, and not for each task.
        self.clone()
            .restart_on_panic(name, Box::new(move || task(input.clone()).boxed()))
            .boxed()
    }

    async fn restart_on_panic<'a, T>(
        self,
        name: &'static str,
        start: Box<dyn Fn() -> BoxFuture<'a, T> + Send + 'a>,
    ) -> T {
        loop {
            let task = AssertUnwindSafe(start()).catch_unwind();
            if let Ok(output) = task.await {
                return output;
            }
            tracing::error!(
                task = name,
                "a background task panicked and will be restarted"
            );
            self.record_failure(name);
            sleep(RESTART_DELAY).await;
        }
    }

    fn record_failure(&self, name: &'static str) {
        let mut failures = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let count = failures.get(name).map_or(0, |earlier| earlier.count) + 1;
        failures.insert(
            name,
            TaskFailures {
                count,
                last_at: Instant::now(),
            },
        );
    }

    /// The tasks that have failed, by name.
    pub fn failures(&self) -> BTreeMap<&'static str, TaskFailures> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn panicking_task_is_restarted_and_each_failure_is_counted() {
        let (supervisor, starts) = (Supervisor::default(), AtomicU32::new(0));
        supervisor
            .run("flaky", &starts, |starts| async move {
                assert!(starts.fetch_add(1, Ordering::Relaxed) >= 2);
            })
            .await;
        let failures = supervisor.failures()["flaky"];
        assert_eq!((failures.count, failures.is_recent()), (2, true));
        sleep(RECENT_FAILURE_PERIOD).await;
        assert!(!failures.is_recent());
    }
}
