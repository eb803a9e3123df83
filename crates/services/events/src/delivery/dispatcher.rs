//! Delivers an event to all its targets concurrently. On success the event is durable in each target or in its retry queue.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use levada_broker::RouteError;
use levada_host::expressions::WorkLimitExceeded;
use levada_host::{Failure, Host};
use levada_wire::sns::PublishRequest;
use tokio::time::timeout;

use crate::delivery::destinations::{log_write, queue_message, result_of, send_message};
use crate::delivery::error::{DeliveryError, ErrorCode};
use crate::delivery::{authorization, retry_queue};
use crate::event::Event;
use crate::metrics::{Counter, Counters};
use crate::model::BusKey;
use crate::rules::cache::RuleCache;
use crate::rules::compiled::{CompiledBus, CompiledRule};
use crate::rules::target::{CompiledTarget, Destination};
use crate::shapes::ErrorKind;

/// How long a producer waits for a target. It exceeds an election, because an abandoned write can cause a duplicate.
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// After a timeout, the target's events go directly to its retry queue for this long.
const SUSPENSION_MS: u64 = 30_000;
/// Concurrent deliveries of one event, and the total size of their copies of it.
const IN_FLIGHT_MAX: usize = 64;
const IN_FLIGHT_BYTES_MAX: usize = 8 << 20;

/// The state that requests and workers share on one node.
#[derive(Default)]
pub(crate) struct Dispatcher {
    pub(crate) rules: RuleCache,
    pub(crate) counters: Counters,
}

impl Dispatcher {
    /// Puts an event on a bus without authorization. Returns false if the bus does not exist.
    pub(crate) fn put<'a>(
        &'a self,
        host: &'a Host,
        key: &'a BusKey,
        event: Event,
    ) -> BoxFuture<'a, Result<bool, Failure>> {
        Box::pin(async move {
            self.rules.confirm(host.broker()).await?;
            let Some(bus) = self.rules.bus(host, key).await else {
                return Ok(false);
            };
            let rules = matching(host, key, bus, &event).await?;
            let rules = rules.map_err(|error| ErrorKind::Validation.error(error.to_string()))?;
            self.trigger(host, &rules, event).await?;
            Ok(true)
        })
    }

    /// Delivers an event to the targets of `rules`. After an error, some targets may have the event.
    pub(crate) async fn trigger(
        &self,
        host: &Host,
        rules: &[Arc<CompiledRule>],
        event: Event,
    ) -> Result<(), RouteError> {
        let in_flight_max = (IN_FLIGHT_BYTES_MAX / event.json.len()).clamp(1, IN_FLIGHT_MAX);
        let event = Arc::new(event);
        let mut in_flight = FuturesUnordered::new();
        let mut result = Ok(());
        for rule in rules {
            self.counters.increment(Counter::Triggered, &rule.arn);
            for target in rule.targets() {
                if in_flight.len() >= in_flight_max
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

    async fn deliver_or_store(
        &self,
        host: &Host,
        target: &Arc<CompiledTarget>,
        event: &Arc<Event>,
    ) -> Result<(), RouteError> {
        let timed_out = || ErrorCode::Internal.error("The target did not respond in time.");
        let error = if event.ingested_ms < target.suspended_until_ms.load(Relaxed) {
            timed_out()
        } else {
            match timeout(FIRST_ATTEMPT_TIMEOUT, self.deliver(host, target, event)).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => error,
                Err(_) => {
                    target
                        .suspended_until_ms
                        .store(host.now_ms() + SUSPENSION_MS, Relaxed);
                    timed_out()
                }
            }
        };
        // Boxed so that the future of a successful delivery stays small.
        Box::pin(retry_queue::store(host.broker(), target, event, error)).await
    }

    /// Makes one delivery attempt.
    pub(crate) async fn deliver(
        &self,
        host: &Host,
        target: &Arc<CompiledTarget>,
        event: &Arc<Event>,
    ) -> Result<(), DeliveryError> {
        let (account, bytes) = (target.rule.bus.account, target.scanned_bytes(event));
        let payload = host
            .expressions
            .run_sized(account, bytes, || target.payload(event));
        let payload = payload
            .await
            .map_err(|message| ErrorCode::InvalidJson.error(message))?;
        authorization::check_target(host, target, event, payload.len()).await?;
        let (ports, owner, arn) = (&host.ports, &target.owner, &target.row.settings.arn);
        match &target.destination {
            Destination::Queue { arn, group } => {
                let request = queue_message(host, arn, group.as_ref(), target, event, payload);
                send_message(host, arn, request).await?;
            }
            Destination::Topic => {
                let request = PublishRequest {
                    topic_arn: Some(arn.clone()),
                    message: payload,
                    ..PublishRequest::default()
                };
                ports.topics()?.publish(host, owner, request).await?;
            }
            Destination::Stream { partition_key } => {
                let key = partition_key
                    .as_ref()
                    .and_then(|path| path.select_text(&event.json));
                let key = key.unwrap_or_else(|| event.id.clone());
                ports
                    .streams()?
                    .put_record(host, owner, arn, key, payload.into())
                    .await?;
            }
            Destination::DeliveryStream => result_of(
                ports
                    .delivery_streams()?
                    .intake()
                    .put(arn, payload.into())
                    .await,
            )?,
            Destination::Function => {
                result_of(ports.functions()?.invoker().keep(arn, payload.into()).await)?
            }
            Destination::LogGroup { name } => {
                ports
                    .logs()?
                    .put(host, owner, log_write(name, target, event, payload)?)
                    .await?
            }
            Destination::Bus(_) if event.is_forwarded => {
                return Err(ErrorCode::SecondHop
                    .error("An event from another event bus cannot be forwarded again."));
            }
            Destination::Bus(bus) => {
                let forwarded = Event {
                    is_forwarded: true,
                    ..Event::clone(event)
                };
                if !self.put(host, bus, forwarded).await? {
                    return Err(ErrorCode::NoResource.error(bus.not_found().message));
                }
            }
        }
        self.counters
            .increment(Counter::Delivered, &target.rule_arn);
        Ok(())
    }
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
