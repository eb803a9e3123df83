//! Invokes a function for the messages of an event source mapping's queue.
//!
//! Workers are reserved before messages are received, and messages that are not passed to the function are released, so
//! a function without workers adds no receive counts. Failed messages return after the queue's visibility timeout,
//! counted from the start of the invocation.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::Queue;
use levada_host::delivery::{DeliveryError, ErrorKind, Permit, RouteKind};
use levada_host::expressions::Budget;
use levada_host::trace::StepKind;
use levada_types::ResourceId;
use levada_worker::{
    BatchLimit, ConfigSource as _, Disposition, Message, QueueHandler, QueueSettings, QueueSource,
    Settled, drain_queue,
};
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::time::Instant;
use tracing::debug;

use crate::dispatch::dispatcher::WorkerLost;
use crate::dispatch::pool::Reservation;
use crate::limits::BATCH_EVENT_BYTES_MAX;
use crate::trace::FAILURES_IGNORED_MESSAGE;
use crate::workers::batch_result::{BatchResult, lists_failures};
use crate::workers::context::{ConfigWatch, MappingConfig, Updates, WorkerContext};
use crate::workers::filters;
use crate::{recursion, trace};

/// The JSON before the records of an event.
const EVENT_START: &[u8] = b"{\"Records\":[";
const EVENT_END: &[u8] = b"]}";

/// A reserved worker, and the version and alias to invoke.
type Slot = (Reservation, Vec<String>);

/// Runs until the mapping stops and its batches in flight have finished.
pub(crate) async fn run(cx: WorkerContext, updates: Updates) {
    let watch = || ConfigWatch(cx.clone(), updates.clone());
    drain_queue(&cx.host, watch(), Invoker(watch())).await;
}

struct Invoker(ConfigWatch);

impl QueueHandler for Invoker {
    type Config = Arc<MappingConfig>;
    type Slot = Option<Slot>;

    fn source(&self, config: &Self::Config) -> Result<QueueSource, DeliveryError> {
        let deleted = || format!("the queue {} was deleted", config.mapping.source_arn);
        let source = self.queue(config).map(QueueSource::Local);
        source.ok_or_else(|| ErrorKind::NotFound.error(deleted()))
    }

    fn settings(&self, config: &Self::Config) -> QueueSettings {
        let mapping = &config.mapping;
        let max = mapping.concurrency_max;
        let max = max.map_or(usize::MAX, |max| max as usize);
        QueueSettings {
            owner: RouteKind::QueueMapping.for_account(config.key.account),
            // The event replaces the message bodies, so only one copy is in memory.
            copies: 1,
            batch: BatchLimit {
                records: mapping.batch_size.max(1) as usize,
                bytes: BATCH_EVENT_BYTES_MAX - EVENT_START.len() - EVENT_END.len(),
            },
            window: Duration::from_secs(mapping.window_secs.into()),
            // As on AWS, errors do not lower the concurrency of a mapping with `ReportBatchItemFailures`.
            concurrency: if mapping.reports_failures { max } else { 1 }..=max,
            prefetches: true,
            failure_pause: Duration::ZERO,
        }
    }

    fn authorize(&self, config: &Self::Config) -> bool {
        self.cx().authorize(config).is_ok()
    }

    fn report(&self, config: &Self::Config, error: Option<&DeliveryError>) {
        if let Some(error) = error {
            self.record_result(config, Some(error.message.clone()));
        }
    }

    async fn ready(&self, config: &Self::Config) {
        // The worker is released immediately, because the queue may stay empty.
        drop(self.cx().pool.reserve(&config.worker_groups()).await);
    }

    fn try_reserve(&self, config: &Self::Config, max: usize) -> Vec<Self::Slot> {
        // A weighted alias chooses a version for each batch.
        let qualifier = config.mapping.qualifier.as_deref();
        let is_weighted = config.function.is_weighted(qualifier);
        let max = if is_weighted { max.min(1) } else { max };
        let groups = config.worker_groups();
        let workers = self.cx().pool.try_reserve_many(&groups, max);
        let slot = |worker| Some((worker, groups.clone()));
        workers.into_iter().map(slot).collect()
    }

    /// Waits for a worker for received messages. A stopped mapping waits only while the function has busy workers.
    async fn reserve(&self, config: &Self::Config) -> Option<Self::Slot> {
        let (cx, groups) = (self.cx(), config.worker_groups());
        tokio::select! {
            biased;
            () = cx.wait_for_ownership_end() => None,
            worker = cx.pool.reserve(&groups) => Some(Some((worker, groups.clone()))),
            () = async {}, if self.0.current().is_none() && cx.pool.stats().busy == 0 => None,
        }
    }

    async fn handle(
        &self,
        config: &Self::Config,
        slot: Self::Slot,
        messages: Vec<Message>,
        _: &Permit,
    ) -> Vec<Option<Disposition>> {
        let mut results = vec![None; messages.len()];
        let (Some(slot), Some(queue)) = (slot, self.queue(config)) else {
            return results;
        };
        let mut batch: Vec<_> = messages.into_iter().enumerate().collect();
        self.fail_recursive_messages(config, &queue, &mut batch, &mut results);
        self.filter(config, &mut batch, &mut results).await;
        if batch.is_empty() {
            return results;
        }
        let timeout = Duration::from_secs(queue.settings.visibility_timeout_secs.into());
        let visible_at = Instant::now() + timeout;
        let (indexes, mut batch): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let invoked = self.invoke(config, slot, &mut batch).await;
        let retry = Disposition::RetryAfter(visible_at - Instant::now());
        for (index, message) in indexes.into_iter().zip(&batch) {
            results[index] = match &invoked {
                Ok(result) if result.error_of(&message.id).is_some() => Some(retry),
                Ok(_) => Some(Disposition::Settled(Settled::confirmed())),
                // Count the receive, so that a message that crashes its host still reaches the dead-letter queue.
                Err(lost) => lost
                    .may_have_run
                    .then_some(Disposition::RetryAfter(Duration::ZERO)),
            };
        }
        results
    }
}

impl Invoker {
    const fn cx(&self) -> &WorkerContext {
        &self.0.0
    }

    fn queue(&self, config: &MappingConfig) -> Option<Arc<Queue>> {
        self.cx()
            .broker
            .queues()
            .get(ResourceId(config.mapping.source_id))
    }

    fn record_result(&self, config: &MappingConfig, error: Option<String>) {
        self.cx().pool.record_result(&config.mapping.uuid, error);
    }

    /// Fails the messages of a recursive loop without an invocation, and removes their successors in a FIFO group. As
    /// on AWS, the queue's redrive policy or retention ends the loop.
    fn fail_recursive_messages(
        &self,
        config: &MappingConfig,
        queue: &Queue,
        batch: &mut Vec<(usize, Message)>,
        results: &mut [Option<Disposition>],
    ) {
        let (host, key) = (&self.cx().host, &config.key);
        let timeout = Duration::from_secs(queue.settings.visibility_timeout_secs.max(1).into());
        let (mut count, mut blocked_groups) = (0, HashSet::new());
        batch.retain(|(index, message)| {
            if !recursion::is_loop(&message.trace, key, &config.function) {
                return blocked_groups.is_empty() || !blocked_groups.contains(&group(message));
            }
            count += 1;
            let error = recursion::LOOP_ERROR;
            trace::record(host, key, message.span, StepKind::Failed, error);
            blocked_groups.extend(queue.settings.fifo.then(|| group(message)));
            results[*index] = Some(Disposition::RetryAfter(timeout));
            false
        });
        if count > 0 {
            recursion::report(host, key, count);
            self.record_result(config, Some(recursion::LOOP_ERROR.to_owned()));
        }
    }

    /// Settles the messages that the mapping's filters reject.
    async fn filter(
        &self,
        config: &MappingConfig,
        batch: &mut Vec<(usize, Message)>,
        results: &mut [Option<Disposition>],
    ) {
        if config.filters.is_empty() {
            return;
        }
        let (host, count) = (&self.cx().host, batch.len());
        let filtering =
            host.expressions
                .filter(config.key.account, batch, |(_, message), budget| {
                    let input = filter_input(message, budget);
                    config.filters.matches(input, budget)
                });
        let mut matches = filtering.await.into_iter();
        for (index, message) in batch.extract_if(.., |_| matches.next() == Some(false)) {
            config.trace_rejection(host, message.span, |budget| filter_input(&message, budget));
            results[index] = Some(Disposition::Settled(Settled::skipped()));
        }
        config.count_filtered(host, count - batch.len());
    }

    async fn invoke(
        &self,
        config: &MappingConfig,
        (worker, groups): Slot,
        batch: &mut [Message],
    ) -> Result<BatchResult, WorkerLost> {
        let (cx, event) = (self.cx(), take_event(batch));
        // Use the trace with the fewest invocations. With the most, unrelated messages would inherit its depth and be
        // mistaken for a loop.
        let traces = batch.iter().map(|message| message.trace.as_str());
        let trace = traces
            .min_by_key(|trace| recursion::depth(trace, &config.key))
            .unwrap_or_default();
        let spans: Vec<_> = batch.iter().map(|message| message.span).collect();
        let (_, outcome, trace) = config
            .run(&cx.host, worker, groups, event, (trace, &spans))
            .await?;
        let reports_failures = config.mapping.reports_failures;
        let ids = batch.iter().map(|message| message.id.as_str());
        let result = BatchResult::new(outcome.as_ref(), reports_failures, ids);
        let ignores_failures = !reports_failures
            && spans.iter().any(Option::is_some)
            && outcome.as_ref().is_some_and(lists_failures);
        trace.finish(&cx.host, |index| {
            result
                .error_of(&batch[index].id)
                .or(ignores_failures.then_some(FAILURES_IGNORED_MESSAGE))
        });
        cx.count_batch(config, &result, batch.len());
        let error = match &result {
            BatchResult::Success => None,
            BatchResult::PartialFailure(failed) => Some(format!(
                "{} of {} messages failed",
                failed.len(),
                batch.len()
            )),
            BatchResult::Failed(reason) => {
                debug!(function = %config.key, reason, "a batch failed and will be redelivered");
                Some(reason.clone())
            }
        };
        self.record_result(config, error);
        Ok(result)
    }
}

fn filter_input(message: &Message, budget: &Budget) -> Option<Value> {
    let mut record: Map<_, _> = serde_json::from_slice(&message.body).unwrap_or_default();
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
    let record: Record = serde_json::from_slice(&message.body).ok()?;
    Some(record.attributes.group)
}

/// Moves the bodies into an event.
fn take_event(batch: &mut [Message]) -> Bytes {
    let bytes: usize = batch.iter().map(|message| message.body.len() + 1).sum();
    let mut event = Vec::with_capacity(EVENT_START.len() + bytes + EVENT_END.len());
    event.extend_from_slice(EVENT_START);
    for (index, message) in batch.iter_mut().enumerate() {
        if index > 0 {
            event.push(b',');
        }
        event.extend_from_slice(&std::mem::take(&mut message.body));
    }
    event.extend_from_slice(EVENT_END);
    event.into()
}
