//! Delivers the records of one shard in order, with a checkpoint after each batch.
//!
//! A `ParallelizationFactor` hashes partition keys into key groups that are processed concurrently, so each key stays
//! ordered.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use levada_broker::{DropReason, RouteError};
use levada_engine::proto::{Record, ShardRow};
use levada_host::delivery::{self, Permit, RouteKind};
use levada_worker::{
    BatchLimit, Checkpoint, ConfigSource as _, Progress as _, Settled, ShardBatch, ShardHandler,
    Start, Stop, StreamReader, drain_stream, pause_holding,
};
use tokio::sync::Mutex;
use tracing::warn;

use crate::dispatch::dispatcher::WorkerLost;
use crate::dispatch::outcome::Outcome;
use crate::dispatch::pool::{PROBLEM_PREFIX, Reservation};
use crate::format::to_json;
use crate::limits::PAYLOAD_BYTES_MAX;
use crate::metrics::Metric;
use crate::model::mapping::{Mapping, SourceKind};
use crate::model::version::version_of;
use crate::trace::InvocationTrace;
use crate::workers::batch_result::BatchResult;
use crate::workers::checkpoint::Progress;
use crate::workers::context::{
    AUTHORIZE_INTERVAL, ConfigWatch, MappingConfig, SERVICE, Updates, WorkerContext,
};
use crate::workers::invocation_record::RECURSIVE_LOOP;
use crate::workers::shard_batch::{AGE_EXCEEDED, Batch, Batcher, RETRIES_EXHAUSTED};
use crate::workers::stream_event::{StreamEvent, WindowContext};
use crate::{bucket_destination, destination, recursion};

/// How long a batch waits for a worker before it releases memory that other routes need.
const WORKER_WAIT_MIN: Duration = Duration::from_millis(500);
/// How often a batch that waits for a worker is checked against the maximum record age.
const AGE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The delay between attempts to send to the failure destination.
const DESTINATION_RETRY_DELAY: Duration = Duration::from_secs(2);
/// Maximum size of the record data in one read of a shard.
const READ_BYTES_MAX: usize = PAYLOAD_BYTES_MAX / 2;

/// The state for delivering the records that one read of a shard returned.
pub(crate) struct Shard<'a> {
    pub(crate) cx: &'a WorkerContext,
    pub(crate) watch: &'a ConfigWatch,
    pub(crate) id: String,
    row: &'a ShardRow,
    permit: &'a Permit,
    pub(crate) checkpoint: Mutex<&'a mut Checkpoint<Progress>>,
}

/// Runs until the mapping stops and its batches in flight have finished.
pub(crate) async fn run(cx: WorkerContext, updates: Updates) {
    let watch = ConfigWatch(cx.clone(), updates);
    let Some(config) = watch.current() else {
        return;
    };
    let reader = StreamReader {
        id: config.mapping.uuid.clone(),
        stream: config.mapping.source_id,
        owner: RouteKind::StreamMapping.for_account(config.key.account),
        service: SERVICE,
        arn: config.key.arn(),
    };
    drain_stream(&Arc::clone(&cx.host), reader, watch, cx).await;
}

/// The number of key groups. A window's state covers the whole shard, so a mapping with windows has only one.
fn key_group_count(mapping: &Mapping) -> u32 {
    match mapping.tumbling_secs {
        0 => mapping.parallelization_factor.max(1),
        _ => 1,
    }
}

/// The key group of a partition key.
fn key_group_for(key: &str, group_count: u32) -> u32 {
    let hash = key.bytes().fold(0xCBF2_9CE4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01B3)
    });
    u32::try_from((hash >> 32) % u64::from(group_count.max(1))).unwrap_or(0)
}

/// The settings that decide which records form a batch.
fn batching(mapping: &Mapping) -> (u32, u32, u32, u64, &[String]) {
    (
        mapping.batch_size,
        mapping.parallelization_factor,
        mapping.tumbling_secs,
        mapping.rewound,
        &mapping.filters,
    )
}

impl ShardHandler<ConfigWatch> for WorkerContext {
    type Progress = Progress;

    fn start(&self, config: &Arc<MappingConfig>, shard: &ShardRow) -> Option<Start<Progress>> {
        Some(Progress::start(&config.mapping, shard.number))
    }

    fn batching(&self, config: &Arc<MappingConfig>) -> (BatchLimit, Duration) {
        let mapping = &config.mapping;
        let limit = BatchLimit {
            records: mapping.batch_size.max(1) as usize * key_group_count(mapping) as usize,
            bytes: READ_BYTES_MAX,
        };
        (limit, Duration::from_secs(mapping.window_secs.into()))
    }

    fn may_read(&self, config: &Arc<MappingConfig>) -> bool {
        self.authorize(config).is_ok()
    }

    async fn process(
        &self,
        watch: &ConfigWatch,
        config: &Arc<MappingConfig>,
        batch: ShardBatch<'_, Progress>,
    ) -> Result<Settled, Stop> {
        let (group_count, progress) = (
            key_group_count(&config.mapping),
            &mut batch.checkpoint.progress,
        );
        if progress.key_group_count != group_count {
            // Keys move to other key groups, so records after `next` are delivered again.
            progress.key_group_count = group_count;
            progress.key_group_positions.clear();
            progress.failed.clear();
        }
        let is_due = |deadline_ms| batch.is_last || deadline_ms <= self.broker.now_ms();
        let ends_window = batch.records.is_empty() && progress.deadline_ms().is_some_and(is_due);
        let mut by_key_group: Vec<Vec<Record>> = vec![Vec::new(); group_count as usize];
        for record in batch.records {
            let key_group = key_group_for(&record.group, group_count);
            if record.position
                >= progress
                    .key_group_positions
                    .get(&key_group)
                    .copied()
                    .unwrap_or(0)
            {
                by_key_group[key_group as usize].push(record);
            }
        }
        let shard = Shard {
            cx: self,
            watch,
            id: config.shard_id(batch.shard.number),
            row: batch.shard,
            permit: batch.permit,
            checkpoint: Mutex::new(batch.checkpoint),
        };
        if ends_window {
            shard.end_window(false).await?;
        }
        let pending = by_key_group
            .into_iter()
            .zip(0..)
            .filter(|(records, _)| !records.is_empty());
        let done = join_all(
            pending.map(|(records, key_group)| shard.deliver_key_group(config, key_group, records)),
        )
        .await;
        // Other errors take priority over a retry, which would keep in-memory progress that they have invalidated.
        let priority = |result: &Result<_, _>| match result {
            Ok(_) => (0, Duration::ZERO),
            Err(Stop::Retry(delay)) => (1, *delay),
            Err(_) => (2, Duration::ZERO),
        };
        let result = done.into_iter().max_by_key(priority);
        result.unwrap_or(Ok(Settled::skipped()))
    }

    fn report(&self, config: &Arc<MappingConfig>, error: RouteError) {
        let message = match error {
            RouteError::NoSuchStream => {
                format!("the stream {} was deleted", config.mapping.source_arn)
            }
            RouteError::TierUnreadable(cause) | RouteError::Unreadable(cause) => {
                format!("{PROBLEM_PREFIX}{cause}")
            }
            _ => return,
        };
        self.pool.record_result(&config.mapping.uuid, Some(message));
    }
}

impl Shard<'_> {
    pub(crate) fn current(&self) -> Result<Arc<MappingConfig>, Stop> {
        self.watch.current().ok_or(Stop::Reload)
    }

    /// Waits for a retry of `batch`.
    async fn pause(
        &self,
        config: &Arc<MappingConfig>,
        batch: &Batch,
        delay: Duration,
    ) -> Result<(), Stop> {
        if batch.is_resumable() {
            return pause_holding(self.permit, self.watch, config, delay).await;
        }
        self.watch.pause(config, delay).await;
        Ok(())
    }

    /// Stores the position and the attempts of a key group's unsettled batch.
    async fn store_failure(&self, key_group: u32, batch: &Batch) -> Result<(), Stop> {
        let mut checkpoint = self.checkpoint.lock().await;
        if let Some(failed) = batch.failed() {
            // Advance the key group to the failed batch, because all earlier records succeeded.
            checkpoint
                .progress
                .key_group_positions
                .insert(key_group, failed.from);
            checkpoint.progress.failed.insert(key_group, failed);
        }
        checkpoint.store(&self.cx.broker).await
    }

    /// Delivers the records of a key group in batches.
    async fn deliver_key_group(
        &self,
        config: &Arc<MappingConfig>,
        key_group: u32,
        records: Vec<Record>,
    ) -> Result<Settled, Stop> {
        let failed = self
            .checkpoint
            .lock()
            .await
            .progress
            .failed
            .get(&key_group)
            .cloned();
        let mut batcher = Batcher::new(config, self.row, records, failed);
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
                return Err(Stop::Reload);
            }
            let config = current;
            self.enter_window(&config, &batch).await?;
            match self.attempt(&config, &mut batch).await {
                Ok(AttemptOutcome::Done(settled)) => {
                    // An aggregated record is complete only after its last user record.
                    let resume_at = batches.front().and_then(|next| next.records.first());
                    let resume_at = resume_at
                        .map(|next| next.position)
                        .or_else(|| batcher.position());
                    let end = resume_at.map_or(end, |next| end.min(next));
                    let mut checkpoint = self.checkpoint.lock().await;
                    checkpoint
                        .progress
                        .advance_key_group(key_group, end, settled);
                    last = settled;
                    // With a single key group, the caller stores the end of the last batch.
                    if resume_at.is_some() || config.mapping.parallelization_factor > 1 {
                        checkpoint.store(&self.cx.broker).await?;
                    }
                }
                Ok(AttemptOutcome::NotStarted) => batches.push_front(batch),
                Ok(AttemptOutcome::Retry) => {
                    self.store_failure(key_group, &batch).await?;
                    self.pause(&config, &batch, batch.pause()).await?;
                    batches.push_front(batch);
                }
                Err(stop @ Stop::Retry(_)) => {
                    self.store_failure(key_group, &batch).await?;
                    return Err(stop);
                }
                Err(stop) => return Err(stop),
                Ok(AttemptOutcome::Bisect) => {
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

    /// Runs the function on a batch once.
    async fn attempt(
        &self,
        config: &Arc<MappingConfig>,
        batch: &mut Batch,
    ) -> Result<AttemptOutcome, Stop> {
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
                    return Ok(AttemptOutcome::Done(settled));
                }
                batch.records = left;
            }
        }
        // A batch that was read again may have been waiting for its failure destination.
        if batch.request_id.is_empty() && batch.is_exhausted(mapping.retries_max) {
            return self
                .abandon(config, batch, RETRIES_EXHAUSTED)
                .await
                .map(AttemptOutcome::Done);
        }
        if recursion::is_loop(batch.trace(config), &config.key, &config.function) {
            recursion::report(&self.cx.host, &config.key, batch.records.len() as u64);
            return self
                .abandon(config, batch, RECURSIVE_LOOP)
                .await
                .map(AttemptOutcome::Done);
        }
        let contended = async {
            tokio::time::sleep(WORKER_WAIT_MIN).await;
            self.permit.contended().await;
        };
        let worker = tokio::select! {
            biased;
            worker = self.worker(config) => worker,
            () = contended, if batch.is_resumable() => return Err(Stop::Retry(WORKER_WAIT_MIN)),
        };
        let Some(worker) = worker else {
            return Ok(AttemptOutcome::NotStarted);
        };
        let window = self.window_context(config).await;
        let Ok((outcome, trace)) = self.invoke(config, worker, batch, window).await else {
            return Ok(AttemptOutcome::NotStarted);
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
                return Ok(AttemptOutcome::Done(Settled::confirmed()));
            }
            BatchResult::PartialFailure(failed) => {
                self.end_full_window().await?;
                let first = batch
                    .records
                    .iter()
                    .position(|item| failed.contains(&*item.number));
                let first = first.unwrap_or(0);
                if first > 0 {
                    // The records before the first failed one succeeded, so do not retry them.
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
                    return Ok(AttemptOutcome::Bisect);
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
                .map(AttemptOutcome::Done);
        }
        self.record_failure(config, batch, &reason, Some(batch.pause()));
        Ok(AttemptOutcome::Retry)
    }

    /// Waits for a worker. Returns `None` if the caller must check its batch against the current configuration and
    /// retry.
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
        if self.watch.current().as_ref() != Some(config)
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
        let encode = || {
            let records = batch.records.iter();
            let records = records
                .map(|record| record.to_event(config, &self.id))
                .collect();
            to_json(&StreamEvent { records, window })
        };
        let (expressions, account) = (&self.cx.host.expressions, config.key.account);
        let event = expressions
            .run_encoding(account, batch.data_bytes(), encode)
            .await;
        // The user records of an aggregate can be far larger in an event than in the shard.
        let is_consumer = config.mapping.source == SourceKind::Consumer;
        let _memory = is_consumer.then(|| self.permit.charge(event.len()));
        let (id, outcome, trace) = config
            .run(
                &self.cx.host,
                reservation,
                groups,
                event.into(),
                (batch.trace(config), &batch.spans()),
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
        let (id, count, attempts) = (&self.id, batch.records.len(), batch.attempts);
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

    /// Reports a batch to the current failure destination until that accepts it, or counts it as dropped if there is
    /// none.
    pub(crate) async fn abandon(
        &self,
        config: &MappingConfig,
        batch: &Batch,
        condition: &str,
    ) -> Result<Settled, Stop> {
        let (cx, uuid, shard) = (self.cx, &config.mapping.uuid, &*self.id);
        let rewound = config.mapping.rewound;
        let settled = loop {
            let config = self.current()?;
            if config.mapping.rewound != rewound {
                return Err(Stop::Reload);
            }
            let Some(arn) = config
                .mapping
                .on_failure
                .as_ref()
                .filter(|arn| !arn.is_empty())
            else {
                let reason = match condition {
                    AGE_EXCEEDED => DropReason::Expired,
                    RECURSIVE_LOOP => DropReason::Rejected,
                    _ => DropReason::RetriesExhausted,
                };
                // A window's lost result counts as one record.
                break cx.drop_records(&config.key, reason, batch.records.len().max(1) as u64);
            };
            let bucket = bucket_destination::bucket_name(arn);
            let (window, now_ms) = (self.window_context(&config).await, cx.broker.now_ms());
            let record =
                batch.failure_record(&config, shard, condition, window, bucket.is_some(), now_ms);
            let record = match bucket {
                Some(_) => bucket_destination::object(&format!("{uuid}/{shard}"), record, now_ms),
                None => delivery::Record::new(record),
            };
            let Err(error) = destination::send(&cx.host, &config.key, arn, record).await else {
                break Settled::confirmed();
            };
            Metric::DESTINATION_FAILURES.record(&cx.host, &config.key, 1);
            let problem = format!(
                "{PROBLEM_PREFIX}{shard} is blocked until its failure destination accepts a record: {error}"
            );
            if cx
                .pool
                .results()
                .get(uuid)
                .is_none_or(|last| !last.starts_with(PROBLEM_PREFIX))
            {
                warn!(
                    mapping = uuid,
                    shard, error, "failed to send to a failure destination; the shard is blocked"
                );
            }
            cx.pool.record_result(uuid, Some(problem));
            self.pause(&config, batch, DESTINATION_RETRY_DELAY).await?;
        };
        if cx
            .pool
            .results()
            .get(uuid)
            .is_none_or(|last| last.starts_with(PROBLEM_PREFIX))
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

enum AttemptOutcome {
    Done(Settled),
    /// No invocation was made.
    NotStarted,
    Retry,
    Bisect,
}
