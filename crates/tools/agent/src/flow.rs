//! Runs one flow: while a batch is being sent, the next one is read, and no more than that. So a slow or unreachable
//! broker slows reading, and memory holds two batches. Only acknowledged records are committed.

use std::time::{Duration, Instant};

use thiserror::Error;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::sleep;

use crate::batch::Batch;
use crate::config::BufferBounds;
use crate::send::{Sender, Stop};
use crate::tailer::Tailer;

/// A flow ended by a panic, which is a bug of the agent.
#[derive(Debug, Error)]
#[error("internal error in the agent: {0}; restart the agent to resume from its last checkpoint")]
pub struct FlowError(#[from] JoinError);

/// A flow that is ready to run.
pub(crate) struct Flow {
    pub(crate) tailer: Tailer,
    pub(crate) sender: Sender,
    pub(crate) bounds: BufferBounds,
    pub(crate) poll: Duration,
    pub(crate) stop: Stop,
}

/// The result of filling a batch.
struct Filled {
    tailer: Tailer,
    batch: Batch,
    is_more: bool,
}

impl Flow {
    /// Runs until the agent stops, then sends one final batch if time allows.
    pub(crate) async fn run(mut self) -> Result<(), FlowError> {
        let (mut tailer, mut batch) = (self.tailer, Batch::new(self.bounds));
        loop {
            let is_stopping = self.stop.borrow().is_some();
            if is_stopping {
                tailer.rescan();
            }
            let filled = fill(tailer, batch).await?;
            (tailer, batch) = (filled.tailer, filled.batch);
            let now = Instant::now();
            let is_due =
                is_stopping || batch.is_full() || batch.due().is_some_and(|due| now >= due);
            if batch.records().is_empty() {
                // Bytes that produce no record are committed too.
                tailer.commit(batch.ends());
                batch = Batch::new(self.bounds);
            } else if is_due {
                let next = Batch::new(self.bounds);
                let (is_sent, filled) = tokio::join!(
                    self.sender.send(batch.records()),
                    fill_unless(is_stopping, tailer, next)
                );
                let filled = filled?;
                tailer = filled.tailer;
                if !is_sent {
                    break;
                }
                tailer.commit(batch.ends());
                batch = filled.batch;
                if !is_stopping {
                    continue;
                }
            }
            if is_stopping {
                break;
            }
            if !filled.is_more {
                let wait = batch.due().map(|due| due.saturating_duration_since(now));
                let wait = wait.map_or(self.poll, |wait| wait.min(self.poll));
                tokio::select! {
                    () = sleep(wait) => {}
                    _ = self.stop.changed() => {}
                }
            }
        }
        let save = move || tailer.save_if_due(Instant::now(), true);
        Ok(spawn_blocking(save).await?)
    }
}

/// Fills a batch on a thread that may block.
async fn fill(mut tailer: Tailer, mut batch: Batch) -> Result<Filled, FlowError> {
    let filled = spawn_blocking(move || {
        tailer.save_if_due(Instant::now(), false);
        // The time of a slow sync must not count as time in which a file was idle.
        let is_more = tailer.fill(&mut batch, Instant::now());
        Filled {
            tailer,
            batch,
            is_more,
        }
    });
    Ok(filled.await?)
}

async fn fill_unless(is_stopping: bool, tailer: Tailer, batch: Batch) -> Result<Filled, FlowError> {
    if is_stopping {
        return Ok(Filled {
            tailer,
            batch,
            is_more: false,
        });
    }
    fill(tailer, batch).await
}
