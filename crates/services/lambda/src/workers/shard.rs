//! Delivers the records of one shard in order, with a checkpoint after each batch.
//!
//! A `ParallelizationFactor` hashes partition keys to concurrent lanes, so each key stays ordered.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use levada_broker::{DropReason, RouteError, ShardRead};
use levada_engine::proto::{Record, ShardRow};
use levada_host::delivery;
use levada_worker::{BatchLimit, ConfigSource as _, Settled, ShardSource, Worker};
use tokio::sync::Mutex;
use tracing::warn;

use crate::dispatch::dispatcher::WorkerLost;
use crate::dispatch::outcome::Outcome;
use crate::dispatch::pool::{PROBLEM, Reservation};
use crate::format::to_json;
use crate::limits::PAYLOAD_BYTES_MAX;
use crate::metrics::Metric;
use crate::model::mapping::Mapping;
use crate::model::version::version_of;
use crate::trace::InvocationTrace;
use crate::workers::batch_result::BatchResult;
use crate::workers::checkpoint::Checkpoint;
use crate::workers::context::{
    AUTHORIZE_INTERVAL, ConfigWatch, MappingConfig, Updates, WorkerContext,
};
use crate::workers::shard_batch::{Batch, Batcher};
use crate::workers::stream_event::{StreamEvent, WindowContext};
use crate::{bucket_destination, destination};

/// The long-poll timeout.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// How often a batch that waits for a worker is checked against the maximum record age.
const AGE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The delay between attempts to send to the failure destination.
const DESTINATION_RETRY_DELAY: Duration = Duration::from_secs(2);
/// Bytes of record data that one round reads.
const READ_BYTES_MAX: usize = PAYLOAD_BYTES_MAX / 2;
/// The values of `requestContext.condition` in a failure record.
pub(crate) const AGE_EXCEEDED: &str = "RecordAgeExceeded";
pub(crate) const RETRIES_EXHAUSTED: &str = "RetryAttemptsExhausted";

/// Why a shard's worker exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The shard is closed and fully processed.
    Finished,
    /// Another worker took over, the mapping was rewound, or the cluster is unavailable.
    Interrupted,
    /// The mapping was disabled, deleted or moved.
    Stopped,
}

impl From<RouteError> for Exit {
    fn from(_: RouteError) -> Self {
        Self::Interrupted
    }
}

/// The worker of one shard.
pub(crate) struct Shard {
    pub(crate) cx: WorkerContext,
    pub(crate) watch: ConfigWatch,
    id: String,
    row: ShardRow,
    shard_count: usize,
    pub(crate) checkpoint: Mutex<Checkpoint>,
}

/// Runs until the shard ends or the mapping stops.
pub(crate) async fn run(
    cx: WorkerContext,
    updates: Updates,
    row: ShardRow,
    checkpoint: Checkpoint,
    shard_count: usize,
) -> Exit {
    let Some(id) = updates
        .borrow()
        .as_ref()
        .map(|config| config.shard_id(row.number))
    else {
        return Exit::Stopped;
    };
    let shard = Shard {
        id,
        watch: ConfigWatch(cx.clone(), updates),
        cx,
        row,
        shard_count,
        checkpoint: Mutex::new(checkpoint),
    };
    if let Err(exit) = enter_epoch(&shard).await {
        return exit;
    }
    let result = levada_worker::run(shard.cx.broker.shutdown(), &shard.watch, &mut &shard).await;
    result.err().unwrap_or(Exit::Stopped)
}

/// Rewinds a checkpoint that is ahead of a recovered shard.
async fn enter_epoch(shard: &Shard) -> Result<(), Exit> {
    let mut checkpoint = shard.checkpoint.lock().await;
    let progress = &mut checkpoint.progress;
    if progress.as_of_ms >= shard.row.epoch() {
        return Ok(());
    }
    let end = shard.row.resume_position(u64::MAX, progress.as_of_ms);
    for position in progress.lanes.values_mut().chain([&mut progress.next]) {
        *position = end.min(*position);
    }
    progress.failed.retain(|_, batch| batch.to < end);
    progress.as_of_ms = shard.row.epoch();
    shard.store(&mut checkpoint).await
}

/// The lane of a partition key.
fn lane_of(key: &str, lanes: u32) -> u32 {
    let hash = key.bytes().fold(0xCBF2_9CE4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01B3)
    });
    u32::try_from((hash >> 32) % u64::from(lanes.max(1))).unwrap_or(0)
}

/// The settings that decide which records form a batch.
fn batching(mapping: &Mapping) -> (u32, u32, u32, u64, &[String]) {
    (
        mapping.batch_size,
        mapping.lanes,
        mapping.tumbling_secs,
        mapping.rewound,
        &mapping.filters,
    )
}

impl Worker<Arc<MappingConfig>> for &Shard {
    /// The next records, and how many expired unread.
    type Batch = (ShardRead, u64);
    type Error = Exit;

    async fn read(&mut self, config: &Arc<MappingConfig>) -> Result<Self::Batch, Exit> {
        let (broker, mapping) = (&self.cx.broker, &config.mapping);
        while self.cx.authorize(config).is_err() {
            tokio::time::sleep(AUTHORIZE_INTERVAL).await;
        }
        // A window's state covers the whole shard, so its records are processed in one lane.
        let lanes = match mapping.tumbling_secs {
            0 => mapping.lanes.max(1),
            _ => 1,
        };
        let progress = &mut self.checkpoint.lock().await.progress;
        if mapping.rewound != progress.rewound {
            return Err(Exit::Interrupted);
        }
        if progress.lane_count != lanes {
            // Keys move to other lanes, so records after `next` are delivered again.
            progress.lane_count = lanes;
            progress.lanes.clear();
            progress.failed.clear();
        }
        let wait = progress.window.as_ref().map_or(WAIT_MAX, |window| {
            Duration::from_millis(window.remaining_ms(broker.now_ms())).min(WAIT_MAX)
        });
        let share = self.cx.read_ahead_bytes_max() / self.shard_count.max(1);
        let limit = BatchLimit {
            records: mapping.batch_size.max(1) as usize * lanes as usize,
            bytes: share.clamp(1, READ_BYTES_MAX),
        };
        let window = Duration::from_secs(mapping.window_secs.into());
        let mut reader = ShardSource::new(broker, &self.row, progress.next);
        let read = reader.read_batch(limit, wait, window).await;
        if let Err(RouteError::TierUnreadable(cause)) = &read {
            let message = format!("{PROBLEM}{}: {cause}", self.id());
            self.cx.pool.record_result(&mapping.uuid, Some(message));
        }
        let read = read?;
        // A removed shard reads as empty forever. The poller counts its unread records once this worker has exited.
        let is_listed = || {
            let stream = broker.numbered_stream(mapping.source_id);
            stream.is_some_and(|stream| stream.shards().any(|row| row.number == self.row.number))
        };
        if read.records.is_empty() && !read.at_end && !is_listed() {
            return Err(Exit::Interrupted);
        }
        Ok((read, reader.expired()))
    }

    async fn deliver(
        &mut self,
        config: &Arc<MappingConfig>,
        (read, expired): Self::Batch,
    ) -> Result<(), Exit> {
        if self.cx.authorize(config).is_err() {
            return Ok(());
        }
        let (broker, end) = (&self.cx.broker, read.next);
        let mut checkpoint = self.checkpoint.lock().await;
        if expired > 0 {
            let first = read.records.first().map_or(end, |record| record.position);
            let settled = self
                .cx
                .drop_records(&config.key, DropReason::Expired, expired);
            checkpoint.progress.advance_all(first, settled);
            self.store(&mut checkpoint).await?;
        }
        let is_over = read.at_end && read.records.is_empty();
        let (lanes, window) = (
            checkpoint.progress.lane_count,
            checkpoint.progress.window.as_ref(),
        );
        let ends_window = read.records.is_empty()
            && window.is_some_and(|window| is_over || window.remaining_ms(broker.now_ms()) == 0);
        let mut by_lane: Vec<Vec<Record>> = vec![Vec::new(); lanes as usize];
        for record in read.records {
            let lane = lane_of(&record.group, lanes);
            if record.position >= checkpoint.progress.lanes.get(&lane).copied().unwrap_or(0) {
                by_lane[lane as usize].push(record);
            }
        }
        drop(checkpoint);
        if ends_window {
            self.end_window(false).await?;
        }
        let pending = by_lane
            .into_iter()
            .zip(0..)
            .filter(|(records, _)| !records.is_empty());
        let done =
            join_all(pending.map(|(records, lane)| self.deliver_lane(config, lane, records))).await;
        let settled = done
            .into_iter()
            .try_fold(Settled::skipped(), |_, lane| lane)?;
        let mut checkpoint = self.checkpoint.lock().await;
        checkpoint.progress.advance_all(end, settled);
        checkpoint.progress.lanes.clear();
        checkpoint.progress.failed.clear();
        checkpoint.progress.is_over = is_over;
        self.store(&mut checkpoint).await?;
        if is_over { Err(Exit::Finished) } else { Ok(()) }
    }

    /// A delivery that an update interrupted resumes from the stored checkpoint. Otherwise the worker exits.
    async fn report(&mut self, config: &Arc<MappingConfig>, end: Exit) -> Result<(), Exit> {
        let current = self.current()?;
        if end == Exit::Finished
            || current == *config
            || current.mapping.rewound != config.mapping.rewound
        {
            return Err(end);
        }
        let stored = Checkpoint::find(&self.cx.broker, &current.mapping, self.row.number).await?;
        *self.checkpoint.lock().await = stored;
        Ok(())
    }
}

impl Shard {
    pub(crate) fn current(&self) -> Result<Arc<MappingConfig>, Exit> {
        self.watch.current().ok_or(Exit::Stopped)
    }

    /// Stores the checkpoint, unless another worker has changed it.
    pub(crate) async fn store(&self, checkpoint: &mut Checkpoint) -> Result<(), Exit> {
        let is_stored = checkpoint.store(&self.cx.broker).await?;
        is_stored.then_some(()).ok_or(Exit::Interrupted)
    }

    /// Delivers the records of a lane in batches.
    async fn deliver_lane(
        &self,
        config: &Arc<MappingConfig>,
        lane: u32,
        records: Vec<Record>,
    ) -> Result<Settled, Exit> {
        let failed = self
            .checkpoint
            .lock()
            .await
            .progress
            .failed
            .get(&lane)
            .cloned();
        let mut batcher = Batcher::new(config, &self.row, records, failed);
        let (mut batches, mut last) = (VecDeque::new(), Settled::skipped());
        loop {
            if batches.is_empty() {
                batches.extend(batcher.next_batch(&self.cx.host).await);
            }
            let Some(mut batch) = batches.pop_front() else {
                return Ok(last);
            };
            let end = batch.records.last().map_or(0, |record| record.position + 1);
            let current = self.current()?;
            if batching(&current.mapping) != batching(&config.mapping) {
                return Err(Exit::Interrupted);
            }
            let config = current;
            self.enter_window(&config, &batch).await?;
            match self.attempt(&config, &mut batch).await? {
                Next::Done(settled) => {
                    // An aggregated record is complete only after its last user record.
                    let resume_at = batches.front().and_then(|next| next.records.first());
                    let resume_at = resume_at
                        .map(|next| next.position)
                        .or_else(|| batcher.position());
                    let end = resume_at.map_or(end, |next| end.min(next));
                    let mut checkpoint = self.checkpoint.lock().await;
                    checkpoint.progress.advance(lane, end, settled);
                    last = settled;
                    // The caller stores the end of a single lane's last batch.
                    if resume_at.is_some() || config.mapping.lanes > 1 {
                        self.store(&mut checkpoint).await?;
                    }
                }
                Next::NotStarted => batches.push_front(batch),
                Next::Retry => {
                    let mut checkpoint = self.checkpoint.lock().await;
                    if let Some(failed) = batch.failed() {
                        // Earlier records succeeded.
                        checkpoint.progress.lanes.insert(lane, failed.from);
                        checkpoint.progress.failed.insert(lane, failed);
                    }
                    self.store(&mut checkpoint).await?;
                    drop(checkpoint);
                    self.watch.pause(&config, batch.pause()).await;
                    batches.push_front(batch);
                }
                Next::Bisect => {
                    let rest = batch.records.split_off(batch.records.len() / 2);
                    batches.push_front(Batch {
                        records: rest,
                        ..batch.clone()
                    });
                    batches.push_front(batch);
                }
            }
        }
    }

    pub(crate) fn id(&self) -> String {
        self.id.clone()
    }

    /// Runs the function on a batch once.
    async fn attempt(&self, config: &Arc<MappingConfig>, batch: &mut Batch) -> Result<Next, Exit> {
        let mapping = &config.mapping;
        if let Some(age) = mapping.age_max_secs {
            let since = self
                .cx
                .broker
                .now_ms()
                .saturating_sub(u64::from(age) * 1_000);
            let old = batch.records.partition_point(|record| record.at_ms < since);
            if old > 0 {
                let left = batch.records.split_off(old);
                let settled = self.abandon(config, batch, AGE_EXCEEDED).await?;
                if left.is_empty() {
                    return Ok(Next::Done(settled));
                }
                batch.records = left;
            }
        }
        let Some(worker) = self.worker(config).await else {
            return Ok(Next::NotStarted);
        };
        let window = self.window_context(config).await;
        let Ok((outcome, trace)) = self.invoke(config, worker, batch, window).await else {
            return Ok(Next::NotStarted);
        };
        let ids = batch.records.iter().map(|item| &*item.number);
        let mut result = BatchResult::new(outcome.as_ref(), mapping.reports_failures, ids);
        if !matches!(result, BatchResult::Failed(_))
            && let Some(outcome) = &outcome
            && let Err(reason) = self.update_window_state(outcome).await
        {
            result = BatchResult::Failed(reason);
        }
        trace.finish(&self.cx.host, |index| {
            result.error_of(&batch.records[index].number)
        });
        self.cx.count_batch(config, &result, batch.records.len());
        let reason = match result {
            BatchResult::Success => {
                self.cx.pool.record_result(&mapping.uuid, None);
                self.end_full_window().await?;
                return Ok(Next::Done(Settled::confirmed()));
            }
            BatchResult::PartialFailure(failed) => {
                self.end_full_window().await?;
                let first = batch
                    .records
                    .iter()
                    .position(|item| failed.contains(&*item.number));
                let first = first.unwrap_or(0);
                if first > 0 {
                    // Earlier records succeeded.
                    batch.records.drain(..first);
                    batch.attempts = 1;
                }
                let number = batch
                    .records
                    .first()
                    .map(|item| item.number.clone())
                    .unwrap_or_default();
                format!("the function reported record {number} as failed")
            }
            BatchResult::Failed(reason) => {
                if mapping.bisects && batch.records.len() > 1 {
                    // Bisecting does not count as an attempt.
                    batch.attempts -= 1;
                    self.record_failure(config, batch, &reason, None);
                    return Ok(Next::Bisect);
                }
                reason
            }
        };
        // The limit may have changed during the invocation. A stopped worker leaves the decision to its successor.
        if self
            .watch
            .current()
            .is_some_and(|current| batch.is_exhausted(current.mapping.retries_max))
        {
            self.record_failure(config, batch, &reason, None);
            return self
                .abandon(config, batch, RETRIES_EXHAUSTED)
                .await
                .map(Next::Done);
        }
        self.record_failure(config, batch, &reason, Some(batch.pause()));
        Ok(Next::Retry)
    }

    /// Waits for a worker. Returns `None` if the caller must check its batch against the current configuration and retry.
    pub(crate) async fn worker(
        &self,
        config: &Arc<MappingConfig>,
    ) -> Option<(Reservation, Vec<String>)> {
        let groups = config.worker_groups();
        let reservation = tokio::select! {
            biased;
            reservation = self.cx.pool.reserve(&groups) => reservation,
            () = self.watch.pause(config, AGE_CHECK_INTERVAL) => return None,
        };
        if self.current().as_ref() != Ok(config)
            || config.function.is_throttled()
            || self.cx.authorize(config).is_err()
        {
            drop(reservation);
            self.watch.pause(config, AUTHORIZE_INTERVAL).await;
            return None;
        }
        Some((reservation, groups))
    }

    /// Makes one attempt, and records it in `batch`. The outcome is `None` on a timeout.
    pub(crate) async fn invoke(
        &self,
        config: &MappingConfig,
        (reservation, groups): (Reservation, Vec<String>),
        batch: &mut Batch,
        window: Option<WindowContext>,
    ) -> Result<(Option<Outcome>, InvocationTrace), WorkerLost> {
        version_of(&groups).clone_into(&mut batch.version);
        if let Some(last) = batch.records.last() {
            let age_ms = self.cx.broker.now_ms().saturating_sub(last.at_ms);
            Metric::ITERATOR_AGE.record(&self.cx.host, &config.key, age_ms);
        }
        let shard = self.id();
        let records = batch
            .records
            .iter()
            .map(|record| record.to_event(config, &shard))
            .collect();
        let event = to_json(&StreamEvent { records, window });
        let (id, outcome, trace) = config
            .run(
                &self.cx.host,
                reservation,
                groups,
                event.into(),
                ("", &batch.spans()),
            )
            .await?;
        batch.request_id = id;
        batch.is_function_error = outcome.as_ref().is_none_or(|outcome| outcome.is_error);
        batch.attempts += 1;
        Ok((outcome, trace))
    }

    /// Records why the shard is blocked, for `levada functions show`.
    pub(crate) fn record_failure(
        &self,
        config: &MappingConfig,
        batch: &Batch,
        reason: &str,
        pause: Option<Duration>,
    ) {
        let first = batch.records.first().map_or("", |record| &record.number);
        let (id, count, attempts) = (self.id(), batch.records.len(), batch.attempts);
        let next = pause.map_or_else(String::new, |pause| {
            format!("; next attempt in {:.1} s", pause.as_secs_f32())
        });
        let message = format!(
            "{id}: {count} records starting at {first} failed, attempt {attempts}: {reason}{next}"
        );
        self.cx
            .pool
            .record_result(&config.mapping.uuid, Some(message));
    }

    /// Reports a batch to the current failure destination until that accepts it, or counts it as dropped if there is none.
    pub(crate) async fn abandon(
        &self,
        config: &MappingConfig,
        batch: &Batch,
        condition: &str,
    ) -> Result<Settled, Exit> {
        let (cx, uuid, shard) = (&self.cx, &config.mapping.uuid, self.id());
        let rewound = config.mapping.rewound;
        let settled = loop {
            let config = self.current()?;
            if config.mapping.rewound != rewound {
                return Err(Exit::Interrupted);
            }
            let Some(arn) = config
                .mapping
                .on_failure
                .as_ref()
                .filter(|arn| !arn.is_empty())
            else {
                let reason = match condition {
                    AGE_EXCEEDED => DropReason::Expired,
                    _ => DropReason::RetriesExhausted,
                };
                // A window's lost result counts as one record.
                break cx.drop_records(&config.key, reason, batch.records.len().max(1) as u64);
            };
            let bucket = bucket_destination::bucket_name(arn);
            let (window, now_ms) = (self.window_context(&config).await, cx.broker.now_ms());
            let record =
                batch.failure_record(&config, &shard, condition, window, bucket.is_some(), now_ms);
            let record = match bucket {
                Some(_) => bucket_destination::object(&format!("{uuid}/{shard}"), record, now_ms),
                None => delivery::Record::new(record),
            };
            let Err(error) = destination::send(&cx.host, &config.key, arn, record).await else {
                break Settled::confirmed();
            };
            Metric::DESTINATION_FAILURES.record(&cx.host, &config.key, 1);
            let problem = format!(
                "{PROBLEM}{shard} is blocked until its failure destination accepts a record: {error}"
            );
            if cx
                .pool
                .results()
                .get(uuid)
                .is_none_or(|last| !last.starts_with(PROBLEM))
            {
                warn!(
                    mapping = uuid,
                    shard, error, "failed to send to a failure destination; the shard is blocked"
                );
            }
            cx.pool.record_result(uuid, Some(problem));
            self.watch.pause(&config, DESTINATION_RETRY_DELAY).await;
        };
        if cx
            .pool
            .results()
            .get(uuid)
            .is_none_or(|last| last.starts_with(PROBLEM))
        {
            self.record_failure(config, batch, condition, None);
        }
        batch.trace_abandoned(&cx.host, config, condition);
        let from = batch.records.first().map(|record| &*record.number);
        let to = batch.records.last().map(|record| &*record.number);
        warn!(
            mapping = uuid,
            shard, from, to, condition, "skipped a batch of unprocessed stream records"
        );
        Ok(settled)
    }
}

enum Next {
    Done(Settled),
    /// No invocation was made.
    NotStarted,
    Retry,
    Bisect,
}
