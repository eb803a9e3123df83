//! The task that processes one batch of a shard: it loads the checkpoint, acquires memory, reads the batch, and passes
//! it to the handler.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{DropReason, RouteError, ShardEnd, ShardRead, Stream};
use levada_engine::proto::ShardRow;
use levada_host::Host;
use levada_host::delivery::Buffer;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::Instant;

use super::checkpoint::{Checkpoint, Progress as _};
use super::cursor::{EXPANSION, ShardSource, memory_needed};
use super::handler::{ShardBatch, ShardHandler, Stop, StreamReader};
use super::schedule::Wait;
use crate::commit::Settled;
use crate::limits::{BatchLimit, route_bytes_max};
use crate::worker::ConfigSource;

/// The pause after an error, and between checks of a denied source.
pub(super) const ERROR_DELAY: Duration = Duration::from_secs(1);
/// The pause when the local replica lacks records that are known to exist.
const LAG_DELAY: Duration = Duration::from_millis(50);

/// The state that the tasks of a route share.
pub(super) struct RouteState<S, H> {
    pub(super) host: Arc<Host>,
    pub(super) reader: StreamReader,
    pub(super) configs: S,
    pub(super) handler: H,
    /// A permit for each byte of [`route_bytes_max`].
    pub(super) memory: Semaphore,
}

/// The state that an active shard retains between tasks.
pub(super) struct Active<P> {
    checkpoint: Checkpoint<P>,
    /// The end of the current batching window, and of the records that it has applied to.
    window: Option<(Instant, u64)>,
}

/// The input of a shard's task.
pub(super) struct ShardTask<C, P> {
    pub(super) config: C,
    pub(super) stream: Arc<Stream>,
    /// The shard's index in the stream's row.
    pub(super) index: usize,
    pub(super) end: ShardEnd,
    pub(super) active: Option<Box<Active<P>>>,
    /// Held until the task has its memory.
    pub(super) admission: Option<OwnedSemaphorePermit>,
}

impl<S: ConfigSource, H: ShardHandler<S>> RouteState<S, H> {
    /// Returns when the shard needs its next task, or `None` if it is closed and fully settled.
    pub(super) async fn run_task(
        &self,
        task: &mut ShardTask<S::Config, H::Progress>,
    ) -> Option<Wait> {
        let result = self.try_run_task(task).await;
        task.admission = None;
        result.unwrap_or_else(|stop| {
            task.active = None;
            if let Stop::Failed(error) = stop {
                self.handler.report(&task.config, error);
            }
            Some(Wait::delay(ERROR_DELAY))
        })
    }

    async fn try_run_task(
        &self,
        task: &mut ShardTask<S::Config, H::Progress>,
    ) -> Result<Option<Wait>, Stop> {
        let (broker, config) = (self.host.broker(), &task.config);
        let shard = &task.stream.row.shards[task.index];
        let start = self.handler.start(config, shard).ok_or(Stop::Reload)?;
        let active = match task.active.take() {
            Some(active) if !active.checkpoint.progress.is_obsolete(&start.progress) => active,
            _ => Box::new(Active {
                checkpoint: start.load(broker, shard).await?,
                window: None,
            }),
        };
        let Active { checkpoint, window } = &mut **task.active.insert(active);
        let from = checkpoint.progress.next().max(1);
        let unread = task.end.next.saturating_sub(from);
        let idle = self.idle(checkpoint);
        let is_deadline = idle.until.is_some_and(|until| until <= Instant::now());
        if unread == 0 && shard.end == 0 && !is_deadline {
            return Ok(Some(idle));
        }

        let (full, window_length) = self.handler.batching(config);
        let shards = task.stream.open_shards().len().max(1);
        let limit = BatchLimit {
            records: unread.max(1).min(full.records as u64) as usize,
            bytes: full
                .bytes
                .min(route_bytes_max(&self.host) / EXPANSION / shards),
        };
        let mut source = ShardSource::new(broker, shard, from);
        let (_share, mut read) = tokio::select! {
            biased;
            read = self.read(&task.stream, &mut source, limit, task.admission.take()) => read?,
            () = self.configs.changed(config) => return Ok(Some(Wait::delay(Duration::ZERO))),
        };

        // The notification of an update can arrive later than a record that was written after it.
        let _delivery = broker.shutdown().track_delivery();
        if broker.shutdown().has_started()
            || self.configs.current().as_ref() != Some(config)
            || !self.handler.may_read(config)
        {
            return Ok(Some(Wait::delay(LAG_DELAY)));
        }
        if source.expired() > 0 {
            let first = read
                .records
                .first()
                .map_or(read.next, |record| record.position);
            checkpoint
                .progress
                .advance(first, self.count_expired(source.expired()));
            checkpoint.store(broker).await?;
        }
        if read.records.is_empty() && !read.at_end && (unread > 0 || shard.end != 0) {
            return Ok(Some(Wait::delay(LAG_DELAY)));
        }

        let bytes: usize = read.records.iter().map(|record| record.payload.len()).sum();
        let is_partial = (1..full.records).contains(&read.records.len())
            && bytes < limit.bytes
            && read.next >= task.end.next
            && !read.at_end;
        let now = Instant::now();
        let (window_end, batch_end) = window.get_or_insert((now + window_length, 0));
        *window_end = (*window_end).min(now + window_length);
        if is_partial && now < *window_end && from >= *batch_end {
            return Ok(Some(Wait {
                position: from + full.records as u64 - 1,
                bytes: task.end.bytes + (limit.bytes - bytes) as u64,
                until: Some(*window_end),
            }));
        }
        if from >= *batch_end {
            *batch_end = read.next;
        }

        let wait = self
            .process(config, (&task.stream, shard), checkpoint, &mut read)
            .await?;
        window.take_if(|(_, batch_end)| checkpoint.progress.next() >= *batch_end);
        Ok(wait)
    }

    /// Acquires memory from the route's share and from the node's budget, and reads a batch into it.
    async fn read(
        &self,
        stream: &Stream,
        source: &mut ShardSource<'_>,
        limit: BatchLimit,
        admission: Option<OwnedSemaphorePermit>,
    ) -> Result<(Option<SemaphorePermit<'_>>, Buffer<ShardRead>), RouteError> {
        let needed = memory_needed(stream, limit).min(route_bytes_max(&self.host));
        let mut share = self.memory.acquire_many(needed as u32).await.ok();
        let input = &self.host.memory.input;
        let memory = input.acquire(self.reader.owner, needed).await;
        drop(admission);
        let read = source.read(memory, limit).await?;
        let unused = needed.saturating_sub(read.permit().bytes());
        drop(share.as_mut().and_then(|share| share.split(unused)));
        Ok((share, read))
    }

    /// Passes a batch to the handler, and stores its progress. The result is that of the task.
    async fn process(
        &self,
        config: &S::Config,
        (stream, shard): (&Arc<Stream>, &ShardRow),
        checkpoint: &mut Checkpoint<H::Progress>,
        read: &mut Buffer<ShardRead>,
    ) -> Result<Option<Wait>, Stop> {
        let has_deadline = checkpoint.progress.deadline_ms().is_some();
        let (read, permit) = read.parts_mut();
        let is_finished = read.at_end && read.records.is_empty();
        let is_needed = !read.records.is_empty() || has_deadline;
        let batch = ShardBatch {
            stream,
            shard,
            checkpoint,
            records: std::mem::take(&mut read.records),
            is_last: is_finished,
            permit,
        };
        let result = if is_needed {
            self.handler.process(&self.configs, config, batch).await
        } else {
            Ok(Settled::skipped())
        };
        let delay = match result {
            Ok(settled) => {
                checkpoint.progress.advance(read.next, settled);
                None
            }
            Err(Stop::Retry(delay)) => Some(delay),
            Err(stop) => return Err(stop),
        };
        checkpoint.store(self.host.broker()).await?;
        Ok(match delay {
            None if is_finished => None,
            None | Some(Duration::ZERO) => Some(self.idle(checkpoint)),
            Some(delay) => Some(Wait::delay(delay)),
        })
    }

    /// Waits for a record after the checkpoint, or for its deadline.
    fn idle(&self, checkpoint: &Checkpoint<H::Progress>) -> Wait {
        let remaining = |ms: u64| Duration::from_millis(ms.saturating_sub(self.host.now_ms()));
        let deadline = checkpoint.progress.deadline_ms();
        Wait {
            until: deadline.map(|ms| Instant::now() + remaining(ms)),
            ..Wait::record(checkpoint.progress.next())
        }
    }

    pub(super) fn count_expired(&self, count: u64) -> Settled {
        let StreamReader { service, arn, .. } = &self.reader;
        Settled::dropped(self.host.broker(), service, arn, DropReason::Expired, count)
    }

    /// The first unsettled position of a shard, which the catalog may have removed.
    pub(super) async fn stored_position(
        &self,
        config: &S::Config,
        number: u32,
    ) -> Result<u64, RouteError> {
        let shard = ShardRow {
            number,
            ..ShardRow::default()
        };
        Ok(match self.handler.start(config, &shard) {
            Some(start) => start
                .load(self.host.broker(), &shard)
                .await?
                .progress
                .next()
                .max(1),
            None => u64::MAX,
        })
    }
}
