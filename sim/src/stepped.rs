//! A runtime whose time moves only when the simulator moves it.

use std::future::Future;
use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::Instant;

/// A single-threaded tokio runtime with a stopped clock.
pub(crate) struct SteppedRuntime {
    runtime: Runtime,
    started: Instant,
    started_ms: u64,
}

impl SteppedRuntime {
    /// Creates a runtime whose clock starts at the simulated time `now_ms`.
    pub(crate) fn new(now_ms: u64) -> io::Result<Self> {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        let started = runtime.block_on(async { Instant::now() });
        Ok(Self {
            runtime,
            started,
            started_ms: now_ms,
        })
    }

    fn at(&self, now_ms: u64) -> Instant {
        self.started + Duration::from_millis(now_ms.saturating_sub(self.started_ms))
    }

    /// Runs the tasks until `now_ms`. Each timer fires at its own deadline.
    pub(crate) fn step(&self, now_ms: u64) {
        let at = self.at(now_ms);
        self.runtime
            .block_on(async { tokio::time::sleep_until(at).await });
    }

    /// Advances the clock without running tasks, as for a paused process. All timers in between fire late.
    pub(crate) fn jump_to(&self, now_ms: u64) {
        let at = self.at(now_ms);
        self.runtime.block_on(async {
            tokio::time::advance(at.saturating_duration_since(Instant::now())).await;
        });
    }

    /// A handle for spawning tasks from other runtimes.
    pub(crate) fn handle(&self) -> &Handle {
        self.runtime.handle()
    }

    /// Spawns a detached task.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }
}
