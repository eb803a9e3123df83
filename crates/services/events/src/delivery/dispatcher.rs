//! Delivers an event to all its targets concurrently. On success the event is durable in each target or in its retry queue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt as _};
use levada_broker::RouteError;
use levada_host::delivery::{self, Credit, ErrorKind, Permit, Record, RouteKind};
use levada_host::expressions::WorkLimitExceeded;
use levada_host::quotas::Reservation;
use levada_host::{Caller, Host};
use levada_types::AccountId;
use tokio::time::timeout;
use tracing::warn;

use crate::delivery::error::{DeliveryError, ErrorCode};
use crate::delivery::record::record;
use crate::delivery::{retry_queue, trace};
use crate::event::Event;
use crate::limits::TRANSFORMED_BYTES_MAX;
use crate::metrics::{Counter, Counters};
use crate::model::BusKey;
use crate::rules::cache::RuleCache;
use crate::rules::compiled::{CompiledBus, CompiledRule};
use crate::rules::target::{CompiledTarget, Destination};

/// How long a producer waits for a target. It exceeds an election, because an abandoned write can cause a duplicate.
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// After a timeout, the target's events go directly to its retry queue for this long.
const TARGET_SUSPENSION_MS: u64 = 30_000;
/// Concurrent deliveries of one event, and the total size of their copies of it.
const CONCURRENT_DELIVERIES_MAX: usize = 64;
const IN_FLIGHT_BYTES_MAX: usize = 8 << 20;
/// The error in the dead letter of an event that went directly to its retry queue.
const NOT_ATTEMPTED: &str = "The event expired before its first attempt.";

/// The state that requests and workers share on one node.
#[derive(Default)]
pub(crate) struct Dispatcher {
    pub(crate) rules: RuleCache,
    pub(crate) counters: Counters,
}

impl Dispatcher {
    /// The rules of a bus that an event matches, or `None` if the bus does not exist.
    pub(crate) async fn rules_for(
        &self,
        host: &Host,
        key: &BusKey,
        event: &Event,
    ) -> Result<Option<Vec<Arc<CompiledRule>>>, delivery::DeliveryError> {
        let Some(bus) = self.rules.bus(host, key).await else {
            return Ok(None);
        };
        matching(host, key, bus, event)
            .await?
            .map(Some)
            .map_err(|error| ErrorKind::Invalid.error(error.to_string()))
    }

    /// Reserves storage quota for all copies of an event, including those on the account's other buses.
    pub(crate) async fn reserve(
        &self,
        host: &Host,
        account: AccountId,
        rules: &[Arc<CompiledRule>],
        event: &Event,
    ) -> Result<Option<Reservation>, delivery::DeliveryError> {
        if !host.quotas.limits_storage(account) {
            return Ok(None);
        }
        let (mut bytes, mut forwards) = (copied_bytes(host, rules, event).await, BTreeMap::new());
        for rule in rules {
            for target in rule.targets(host) {
                if let Destination::Bus(bus) = &target.destination
                    && bus.account == account
                    && !event.is_forwarded
                {
                    forwards.entry(bus.row_name()).or_insert((bus, 0)).1 += 1;
                }
            }
        }
        for (bus, count) in forwards.into_values() {
            let rules = match self.rules_for(host, bus, event).await {
                // Reserve nothing: forwarding the event to this bus will fail with the same error.
                Err(error) if error.kind == ErrorKind::Invalid => None,
                rules => rules?,
            };
            bytes += count * copied_bytes(host, &rules.unwrap_or_default(), event).await;
        }
        // The event itself already counts against the quota, so reserve only its additional copies.
        host.quotas
            .reserve_copies(account, bytes.saturating_sub(event.json.len()))
            .map(Some)
            .map_err(|exceeded| {
                ErrorKind::QuotaExceeded.error(format!(
                    "{exceeded} The event's targets would store {bytes} bytes."
                ))
            })
    }

    /// Counts an accepted event. If it is sampled, gives it a span context and records which rules it matched.
    pub(crate) async fn record_matches(
        &self,
        host: &Host,
        caller: &Caller,
        key: &BusKey,
        matched: &[Arc<CompiledRule>],
        event: &mut Event,
    ) {
        let sampler = host.tracer.sampler(caller, key.account, &|| key.arn());
        let own_header = event
            .trace_header
            .as_deref()
            .filter(|header| header.as_bytes() != caller.trace());
        let span = sampler.and_then(|sampler| sampler.with_headers(None, own_header).start());
        if span.is_none() && !matched.is_empty() {
            return self.counters.count_event(key, true);
        }
        let bus = Box::pin(self.rules.bus(host, key)).await;
        if bus.is_some() {
            self.counters.count_event(key, !matched.is_empty());
        }
        if let Some(span) = span {
            event.span = span.context.encode();
            trace::record_accepted(host, span, key, bus.as_deref(), matched, event);
        }
    }

    /// Delivers an event to the targets of `rules`. After an error, some targets may have the event.
    pub(crate) async fn trigger(
        &self,
        host: &Host,
        rules: &[Arc<CompiledRule>],
        event: Event,
    ) -> Result<(), RouteError> {
        let in_flight_max =
            (IN_FLIGHT_BYTES_MAX / event.json.len()).clamp(1, CONCURRENT_DELIVERIES_MAX);
        let forwards_max = (IN_FLIGHT_BYTES_MAX / event.json.len() / CONCURRENT_DELIVERIES_MAX)
            .clamp(1, CONCURRENT_DELIVERIES_MAX);
        let event = Arc::new(event);
        let mut in_flight = FuturesUnordered::new();
        let mut result = Ok(());
        for rule in rules {
            self.counters.increment(Counter::Triggered, &rule.arn);
            for target in rule.targets(host) {
                // Forwards to other buses have a separate limit, because each starts concurrent deliveries of its own.
                let limit = if is_forward(target) {
                    forwards_max
                } else {
                    in_flight_max
                };
                while in_flight.len() >= limit
                    && let Some(finished) = in_flight.next().await
                {
                    result = result.and(finished);
                }
                in_flight.push(self.deliver_or_store(host, target, &event));
            }
        }
        while let Some(finished) = in_flight.next().await {
            result = result.and(finished);
        }
        result
    }

    /// Like [`Self::trigger`], for an occurrence of a schedule, which can be late. If it exceeds a target's maximum age, it
    /// is stored without an attempt, and the target's retry worker dead-letters or drops it.
    pub(crate) async fn trigger_scheduled(
        &self,
        host: &Host,
        rule: &CompiledRule,
        event: Event,
    ) -> Result<(), RouteError> {
        self.counters.increment(Counter::Triggered, &rule.arn);
        let (age_ms, event) = (
            host.now_ms().saturating_sub(event.time_ms),
            &Arc::new(event),
        );
        let deliveries = rule.targets(host).iter().map(|target| async move {
            if age_ms <= target.row.settings.age_max().as_millis() as u64 {
                return self.deliver_or_store(host, target, event).await;
            }
            warn!(
                rule = &*rule.arn,
                target = target.row.settings.arn,
                "an occurrence of a schedule was missed by more than MaximumEventAgeInSeconds; it is dead-lettered or dropped"
            );
            let expired = Event {
                ingested_ms: event.time_ms,
                ..Event::clone(event)
            };
            let error = ErrorCode::NotAttempted.error(NOT_ATTEMPTED);
            retry_queue::store(host.broker(), target, &expired, error).await
        });
        join_all(deliveries).await.into_iter().collect()
    }

    async fn deliver_or_store(
        &self,
        host: &Host,
        target: &Arc<CompiledTarget>,
        event: &Arc<Event>,
    ) -> Result<(), RouteError> {
        let timed_out = || {
            let error = ErrorCode::Internal.error("The target did not respond in time.");
            trace::record_failure(host, target, event, &error);
            error
        };
        let error = if matches!(target.destination, Destination::Api) {
            // A producer must wait neither for an external endpoint nor for its rate limit.
            trace::record_queued(host, target, event);
            ErrorCode::NotAttempted.error(NOT_ATTEMPTED)
        } else if event.ingested_ms < target.suspended_until_ms.load(Relaxed) {
            timed_out()
        } else {
            let attempt = self.deliver(host, target, event, None);
            // A forward has no timeout, because the next bus times out each of its deliveries. Abandoning it would
            // repeat those that succeeded.
            let result = if is_forward(target) {
                Ok(attempt.await)
            } else {
                timeout(FIRST_ATTEMPT_TIMEOUT, attempt).await
            };
            match result {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => error,
                Err(_) => {
                    target
                        .suspended_until_ms
                        .store(host.now_ms() + TARGET_SUSPENSION_MS, Relaxed);
                    timed_out()
                }
            }
        };
        // Boxed so that the future of a successful delivery stays small.
        let store = Box::pin(retry_queue::store(host.broker(), target, event, error));
        host.writes
            .run(target.rule.bus.account, event.json.len(), store)
            .await
    }

    /// Makes one delivery attempt. A retry reuses the storage quota of its stored event; a first attempt uses the quota
    /// that was reserved for the event.
    pub(crate) async fn deliver(
        &self,
        host: &Host,
        target: &Arc<CompiledTarget>,
        event: &Arc<Event>,
        retry: Option<Credit>,
    ) -> Result<(), DeliveryError> {
        let mut permit = acquire_output(host, target, retry.is_none()).await?;
        let (route, payload) = (target.route(), payload(host, target, event).await);
        if let (Some(permit), Ok(payload)) = (&mut permit, &payload) {
            permit.resize(payload.capacity());
        }
        // Each HTTP parameter can be a JSON path, whose evaluation scans the event.
        let scanned = target
            .row
            .settings
            .http_parameters
            .as_ref()
            .map_or(0, |_| event.json.len());
        let record = host
            .expressions
            .run_sized(route.account, scanned, || {
                record(target, event, payload?, retry.is_none())
            })
            .await
            .inspect_err(|error| {
                host.deliveries.set(&route, Some(&error.message));
                trace::record_failure(host, target, event, error);
            })?;
        let credit = retry.unwrap_or(Credit::reserved(route.account));
        host.deliver(&route, Record { credit, ..record }).await?;
        self.counters
            .increment(Counter::Delivered, &target.rule_arn);
        Ok(())
    }
}

const fn is_forward(target: &CompiledTarget) -> bool {
    matches!(target.destination, Destination::Bus(_))
}

/// Acquires the memory for the output of an input transformer. Other inputs are no larger than their event or their rule.
/// A first attempt does not wait, because its producer can hold output memory itself. The event goes to the retry queue instead.
async fn acquire_output(
    host: &Host,
    target: &CompiledTarget,
    is_first_attempt: bool,
) -> Result<Option<Permit>, DeliveryError> {
    if !target.has_template() {
        return Ok(None);
    }
    let (output, owner) = (
        &host.memory.output,
        RouteKind::Rule.for_account(target.rule.bus.account),
    );
    if !is_first_attempt {
        return Ok(Some(output.acquire(owner, TRANSFORMED_BYTES_MAX).await));
    }
    let permit = output.try_acquire(owner, TRANSFORMED_BYTES_MAX).map(Some);
    permit.ok_or_else(|| ErrorCode::NotAttempted.error(NOT_ATTEMPTED))
}

async fn payload(
    host: &Host,
    target: &CompiledTarget,
    event: &Event,
) -> Result<String, DeliveryError> {
    let payload =
        host.expressions
            .run_sized(target.rule.bus.account, target.scanned_bytes(event), || {
                target.payload(event)
            });
    payload
        .await
        .map_err(|message| ErrorCode::InvalidJson.error(message))
}

/// An upper bound on the bytes that the rules' targets, or their retry queues, store for an event.
async fn copied_bytes(host: &Host, rules: &[Arc<CompiledRule>], event: &Event) -> usize {
    let mut total = 0;
    for rule in rules {
        for target in rule.targets(host) {
            let input = if target.has_template() {
                payload(host, target, event)
                    .await
                    .map_or(0, |payload| payload.len())
            } else {
                target.row.settings.input.as_ref().map_or(0, String::len)
            };
            total += input.max(event.json.len());
        }
    }
    total
}

/// The rules that an event matches. It releases the bus, so that slow deliveries do not retain an outdated index.
pub(crate) async fn matching(
    host: &Host,
    key: &BusKey,
    bus: Arc<CompiledBus>,
    event: &Event,
) -> Result<Result<Vec<Arc<CompiledRule>>, WorkLimitExceeded>, RouteError> {
    host.expressions
        .evaluate(key.account, |budget| bus.matching(event, budget))
        .await
}
