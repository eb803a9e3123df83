//! What replicas need from their host: a wall clock, memory, a way to run blocking work, and a way to abort the process.

use std::fmt;
use std::io;
use std::sync::Arc;

use levada_capacity::MemoryPool;
use levada_types::Timestamp;
use tokio::task::JoinHandle;

/// The environment in which replicas run. The default is the real machine; the simulator substitutes its own.
#[derive(Clone)]
pub struct Host {
    /// The wall clock. It may be wrong, and it may jump.
    pub wall: Arc<dyn Fn() -> Timestamp + Send + Sync>,
    /// The node's memory.
    pub memory: MemoryPool,
    /// Where blocking disk I/O runs.
    pub blocking: Blocking,
    /// Aborts the process after an unrecoverable error.
    pub end_process: Arc<dyn Fn() + Send + Sync>,
}

impl Default for Host {
    fn default() -> Self {
        Self {
            wall: Arc::new(levada_types::clock::wall),
            memory: MemoryPool::default(),
            blocking: Blocking::OnThreads,
            end_process: Arc::new(|| std::process::abort()),
        }
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host")
            .field("blocking", &self.blocking)
            .finish_non_exhaustive()
    }
}

/// Where blocking work runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocking {
    /// On the runtime's blocking threads.
    OnThreads,
    /// On the calling thread. The simulator runs everything on one thread, so that the order is deterministic.
    Inline,
}

impl Blocking {
    /// Runs the work and returns its result.
    ///
    /// # Errors
    /// The work panicked.
    pub async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        self.start(work).result().await
    }

    /// Starts the work. It runs to completion even if its result is never awaited.
    pub fn start<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> BlockingTask<T> {
        match self {
            Self::OnThreads => BlockingTask::OnThread(tokio::task::spawn_blocking(work)),
            Self::Inline => BlockingTask::Done(work()),
        }
    }
}

/// A handle to blocking work that has been started.
#[derive(Debug)]
pub enum BlockingTask<T> {
    /// The work ran inline and has finished.
    Done(T),
    /// The work runs on a blocking thread.
    OnThread(JoinHandle<T>),
}

impl<T> BlockingTask<T> {
    /// Waits for the result of the work.
    ///
    /// # Errors
    /// The work panicked.
    pub async fn result(self) -> io::Result<T> {
        match self {
            Self::Done(result) => Ok(result),
            Self::OnThread(thread) => Ok(thread.await?),
        }
    }
}
