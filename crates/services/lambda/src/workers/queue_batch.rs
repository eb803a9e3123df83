//! Invokes a function for messages that were received from its queue.
//!
//! Messages are leased while they wait for a batching window or a worker, and while their invocation runs. Failed messages
//! return after the queue's visibility timeout, counted from the start of the invocation. Messages that are not passed to
//! the function are released, and their receive does not count.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, Queue, WorkGuard};
use levada_engine::proto::VisibilityResult;
use levada_host::expressions::Budget;
use levada_host::ports::Claimed;
use levada_host::trace::StepKind;
use levada_types::Receipt;
use levada_worker::{BatchLimit, LEASE, LEASE_RENEWAL, Settled, with_lease};
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use super::batch_result::lists_failures;
use crate::dispatch::dispatcher::WorkerLost;
use crate::dispatch::pool::Reservation;
use crate::limits::BATCH_EVENT_BYTES_MAX;
use crate::trace::FAILURES_IGNORED;
use crate::workers::batch_result::BatchResult;
use crate::workers::context::{MappingConfig, Updates, WorkerContext};
use crate::workers::deleter::Deleter;
use crate::workers::filters;
use crate::workers::limiter::BatchStats;
use crate::{recursion, trace};

/// Messages that get a worker this quickly need no renewal.
const FIRST_RENEWAL: Duration = Duration::from_millis(250);
/// How long messages wait for a worker before they return to the queue.
const WORKER_WAIT_MAX: Duration = Duration::from_secs(60 * 60);
/// What surrounds the records of an event.
const EVENT_START: &[u8] = b"{\"Records\":[";
const EVENT_END: &[u8] = b"]}";

/// A received message and its record in an event.
pub(crate) type Message = Claimed;

fn filter_input(message: &Message, budget: &Budget) -> Option<Value> {
    let mut record: Map<_, _> = serde_json::from_slice(&message.record).unwrap_or_default();
    match record.remove("body") {
        Some(Value::String(body)) => filters::event("body", &body, record.into(), budget),
        _ => None,
    }
}

fn group(message: &Message) -> Option<String> {
    #[derive(Deserialize)]
    struct Record {
        attributes: Attributes,
    }
    #[derive(Deserialize)]
    struct Attributes {
        #[serde(rename = "MessageGroupId")]
        group: String,
    }
    let record: Record = serde_json::from_slice(&message.record).ok()?;
    Some(record.attributes.group)
}

/// Bytes of the messages' records, with a comma after each.
pub(crate) fn bytes(messages: &[Message]) -> usize {
    messages
        .iter()
        .map(|message| message.record.len() + 1)
        .sum()
}

/// Removes the leading messages that fit into one event.
pub(crate) fn take_batch(messages: &mut Vec<Message>, batch_size: u32) -> Vec<Message> {
    let limit = BatchLimit {
        records: batch_size as usize,
        bytes: BATCH_EVENT_BYTES_MAX - EVENT_START.len() - EVENT_END.len(),
    };
    let count = limit.fit(messages, |message| message.record.len() + 1);
    messages.drain(..count).collect()
}

fn event(batch: &[Message]) -> Bytes {
    let mut event = Vec::with_capacity(EVENT_START.len() + bytes(batch) + EVENT_END.len());
    event.extend_from_slice(EVENT_START);
    for (index, message) in batch.iter().enumerate() {
        if index > 0 {
            event.push(b',');
        }
        event.extend_from_slice(&message.record);
    }
    event.extend_from_slice(EVENT_END);
    event.into()
}

fn receipts(messages: &[Message]) -> Vec<Receipt> {
    messages.iter().map(|message| message.receipt).collect()
}

/// Sets the visibility timeout of messages, and removes and returns those that are not in flight any more.
async fn hide(
    broker: &Broker,
    queue: &Arc<Queue>,
    messages: &mut Vec<Message>,
    time: Duration,
) -> Vec<Message> {
    match broker
        .renew_visibility(queue, &receipts(messages), time)
        .await
    {
        Ok(results) => {
            let mut results = results.into_iter();
            let lost = messages.extract_if(.., |_| {
                matches!(
                    results.next(),
                    Some(VisibilityResult::NotInFlight | VisibilityResult::Gone)
                )
            });
            lost.collect()
        }
        Err(error) => {
            debug!(%error, queue = &*queue.arn, "failed to change the visibility of a batch");
            Vec::new()
        }
    }
}

/// Received messages that wait for their invocation. Dropping it releases them.
pub(crate) struct Held {
    broker: Broker,
    queue: Arc<Queue>,
    pub(crate) messages: Vec<Message>,
    pub(crate) renew_at: Instant,
    _work: WorkGuard,
}

impl Drop for Held {
    fn drop(&mut self) {
        self.release(&self.messages);
    }
}

impl Held {
    pub(crate) fn new(broker: &Broker, queue: &Arc<Queue>, messages: Vec<Message>) -> Self {
        Self {
            broker: broker.clone(),
            queue: Arc::clone(queue),
            messages,
            renew_at: Instant::now() + FIRST_RENEWAL,
            _work: broker.shutdown().track_long_work(),
        }
    }

    pub(crate) async fn renew(&mut self, broker: &Broker) {
        self.renew_at = Instant::now() + LEASE_RENEWAL;
        let lost = hide(broker, &self.queue, &mut self.messages, LEASE).await;
        self.release(&lost);
    }

    /// Releases messages that were not passed to the function. The caller must not retain them.
    fn release(&self, messages: &[Message]) {
        self.broker.release(self.queue.id, &receipts(messages));
    }

    /// Invokes the function for all messages, in order and one batch at a time. `worker` is reserved for the first batch.
    pub(crate) async fn process(
        mut self,
        (cx, mut updates, mut config): (WorkerContext, Updates, Arc<MappingConfig>),
        mut worker: Option<(Reservation, Vec<String>)>,
        deleter: Deleter,
    ) -> BatchStats {
        let broker = &cx.broker;
        let mut stats = BatchStats {
            has_failed: false,
            elapsed: Duration::ZERO,
            bytes: bytes(&self.messages),
        };
        self.withhold_loops(&cx, &config).await;
        while !self.messages.is_empty() {
            if worker.is_none() {
                worker = self.wait_for_worker(&cx, &mut updates, &mut config).await;
            }
            let Some(worker) = worker.take() else {
                break;
            };
            let mut batch = take_batch(&mut self.messages, config.mapping.batch_size);
            if !config.filters.is_empty() {
                let filtering =
                    cx.host
                        .expressions
                        .filter(config.key.account, &batch, |message, budget| {
                            config
                                .filters
                                .matches(filter_input(message, budget), budget)
                        });
                let held = [receipts(&batch), receipts(&self.messages)].concat();
                // If the node stops, the messages are released.
                let Some(matches) = with_lease(broker, &self.queue, &held, filtering).await else {
                    self.messages.append(&mut batch);
                    break;
                };
                let mut matches = matches.into_iter();
                let unwanted: Vec<_> = batch
                    .extract_if(.., |_| matches.next() == Some(false))
                    .collect();
                config.count_filtered(&cx.host, unwanted.len());
                for message in &unwanted {
                    config.trace_rejection(&cx.host, message.span, |budget| {
                        filter_input(message, budget)
                    });
                }
                deleter.add(unwanted, Settled::skipped()).await;
            }
            if batch.is_empty() {
                continue;
            }
            let (queue, receipts) = (Arc::clone(&self.queue), receipts(&batch));
            let visible_at =
                Instant::now() + Duration::from_secs(queue.settings.visibility_timeout_secs.into());
            let invocation = invoke(&cx, &config, worker, &mut batch, &deleter, &mut stats);
            match self
                .renew_during(&cx, with_lease(broker, &queue, &receipts, invocation))
                .await
            {
                Some(Ok(())) => {
                    hide(
                        broker,
                        &queue,
                        &mut batch.clone(),
                        visible_at - Instant::now(),
                    )
                    .await;
                }
                Some(Err(WorkerLost {
                    may_have_run: false,
                })) => {
                    self.messages.splice(..0, batch);
                    self.renew(broker).await;
                    continue;
                }
                // A new receive is counted, so a message that crashes its host still reaches the dead-letter queue.
                Some(Err(_)) => {
                    drop(hide(broker, &queue, &mut batch.clone(), Duration::ZERO).await)
                }
                None => {}
            }
            if self.queue.settings.fifo && !batch.is_empty() && !self.messages.is_empty() {
                // Later messages of a group must not overtake a failed one.
                let groups: HashSet<_> = batch.iter().map(group).collect();
                let blocked = self
                    .messages
                    .extract_if(.., |message| groups.contains(&group(message)));
                let blocked: Vec<_> = blocked.collect();
                self.release(&blocked);
            }
        }
        stats
    }

    /// Fails the messages of a recursive loop without an invocation. As on AWS, the queue's redrive policy or retention removes them.
    async fn withhold_loops(&mut self, cx: &WorkerContext, config: &MappingConfig) {
        let (mut count, mut blocked_groups) = (0, HashSet::new());
        let mut withheld: Vec<_> = self
            .messages
            .extract_if(.., |message| {
                if recursion::is_loop(&message.trace, &config.key, &config.function) {
                    count += 1;
                    trace::record(
                        &cx.host,
                        &config.key,
                        message.span,
                        StepKind::Failed,
                        recursion::LOOP_ERROR,
                    );
                    blocked_groups.extend(self.queue.settings.fifo.then(|| group(message)));
                    return true;
                }
                !blocked_groups.is_empty() && blocked_groups.contains(&group(message))
            })
            .collect();
        if count > 0 {
            recursion::report(&cx.host, &config.key, count);
            cx.pool
                .record_result(&config.mapping.uuid, Some(recursion::LOOP_ERROR.to_owned()));
            let timeout =
                Duration::from_secs(self.queue.settings.visibility_timeout_secs.max(1).into());
            hide(&cx.broker, &self.queue, &mut withheld, timeout).await;
        }
    }

    /// Keeps the waiting messages hidden until `work` completes or the function has a new owner.
    async fn renew_during<T>(&mut self, cx: &WorkerContext, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                biased;
                output = &mut work => return output,
                () = cx.ownership_ending(), if !self.messages.is_empty() => {
                    let waiting = std::mem::take(&mut self.messages);
                    self.release(&waiting);
                }
                () = sleep_until(self.renew_at), if !self.messages.is_empty() => self.renew(&cx.broker).await,
            }
        }
    }

    /// Waits for a worker and updates `config`. A stopped mapping finishes its messages if the function is still running.
    async fn wait_for_worker(
        &mut self,
        cx: &WorkerContext,
        updates: &mut Updates,
        config: &mut Arc<MappingConfig>,
    ) -> Option<(Reservation, Vec<String>)> {
        let deadline = Instant::now() + WORKER_WAIT_MAX;
        loop {
            let current = cx.current(updates);
            let is_stopped = current.is_none();
            if let Some(current) = current {
                *config = current;
            }
            cx.authorize(config).ok()?;
            let groups = config.worker_groups();
            tokio::select! {
                biased;
                () = cx.ownership_ending() => return None,
                reservation = cx.pool.reserve(&groups) => return Some((reservation, groups)),
                () = sleep_until(self.renew_at) => {}
            }
            if Instant::now() >= deadline || (is_stopped && cx.pool.stats().busy == 0) {
                return None;
            }
            self.renew(&cx.broker).await;
        }
    }
}

/// Runs the function on a batch, deletes the messages that succeeded and leaves the others in `batch`.
async fn invoke(
    cx: &WorkerContext,
    config: &MappingConfig,
    (reservation, groups): (Reservation, Vec<String>),
    batch: &mut Vec<Message>,
    deleter: &Deleter,
    stats: &mut BatchStats,
) -> Result<(), WorkerLost> {
    let since = Instant::now();
    // With the longest chain, unrelated messages would inherit its depth and eventually be mistaken for a loop.
    let traces = batch.iter().map(|message| message.trace.as_str());
    let trace = traces
        .min_by_key(|trace| recursion::depth(trace, &config.key))
        .unwrap_or_default();
    let spans: Vec<_> = batch.iter().map(|message| message.span).collect();
    let (_, outcome, trace) = config
        .run(&cx.host, reservation, groups, event(batch), (trace, &spans))
        .await?;
    stats.elapsed += since.elapsed();
    let (uuid, reports_failures) = (&config.mapping.uuid, config.mapping.reports_failures);
    let ids = batch.iter().map(|message| message.id.as_str());
    let result = BatchResult::new(outcome.as_ref(), reports_failures, ids);
    let ignores_failures = !reports_failures
        && spans.iter().any(Option::is_some)
        && outcome.as_ref().is_some_and(lists_failures);
    trace.finish(&cx.host, |index| {
        result
            .error_of(&batch[index].id)
            .or(ignores_failures.then_some(FAILURES_IGNORED))
    });
    cx.count_batch(config, &result, batch.len());
    let failed = match result {
        BatchResult::Success => {
            cx.pool.record_result(uuid, None);
            HashSet::new()
        }
        BatchResult::PartialFailure(failed) => {
            let reason = format!("{} of {} messages failed", failed.len(), batch.len());
            cx.pool.record_result(uuid, Some(reason));
            failed
        }
        BatchResult::Failed(reason) => {
            debug!(function = %config.key, reason, "a batch failed and will be redelivered");
            cx.pool.record_result(uuid, Some(reason));
            // As on AWS, errors do not lower the concurrency of a mapping with `ReportBatchItemFailures`.
            stats.has_failed = !reports_failures;
            return Ok(());
        }
    };
    let succeeded = batch.extract_if(.., |message| !failed.contains(&message.id));
    deleter.add(succeeded.collect(), Settled::confirmed()).await;
    Ok(())
}
