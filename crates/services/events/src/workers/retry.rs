//! Retries the events in a target's retry queue, and moves those that cannot be delivered to its dead-letter queue.
//!
//! The receive count of a message is the number of its retry. Each attempt uses the target's current settings.

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use levada_broker::{Broker, DropReason, Queue, ReceiveOptions, ReceivedMessage, RouteError};
use levada_host::Host;
use levada_host::delivery::Record;
use levada_types::PartitionId;
use levada_wire::message::MessageAttributeValue;
use levada_worker::{Backoff, ConfigSource, LEASE, Settled, Worker, with_lease};
use prost::Message as _;
use tokio::time::sleep;
use tracing::debug;

use crate::delivery::dispatcher::Dispatcher;
use crate::delivery::error::{DeliveryError, ErrorCode};
use crate::delivery::retry_queue::FailedDelivery;
use crate::event::Event;
use crate::limits::{EVENT_AGE_SECS_MAX, RETRIES_MAX};
use crate::metrics::Counter;
use crate::model::{RuleKey, SERVICE};
use crate::rules::target::CompiledTarget;
use crate::shapes::Target;

/// With these delays, the default number of retries lasts slightly longer than the default maximum age.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(512));
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The pause after an empty receive, which the limit on messages in flight can cause.
const EMPTY_PAUSE: Duration = Duration::from_millis(100);
const BATCH_MESSAGES_MAX: u32 = 10;
/// Concurrent batches while the target accepts events. A failing target gets one.
const BATCHES_MAX: usize = 8;

/// The partition whose leader runs the queue's worker .
fn home(queue: &Queue) -> PartitionId {
    queue
        .partitions
        .first()
        .copied()
        .unwrap_or(PartitionId::CATALOG)
}

pub(super) fn is_owner(broker: &Broker, queue: &Queue) -> bool {
    broker.leads_part(home(queue))
}

pub(super) async fn run(
    host: Arc<Host>,
    dispatcher: Arc<Dispatcher>,
    rule: RuleKey,
    queue: Arc<Queue>,
) {
    let retries = Retries {
        host,
        dispatcher,
        rule,
        queue,
    };
    let mut poller = Poller {
        retries: &retries,
        batches: 1,
        was_empty: false,
    };
    // `report` never returns an error.
    let _ = levada_worker::run(retries.host.broker().shutdown(), &retries, &mut poller).await;
}

struct Retries {
    host: Arc<Host>,
    dispatcher: Arc<Dispatcher>,
    rule: RuleKey,
    queue: Arc<Queue>,
}

impl ConfigSource for Retries {
    type Config = Arc<CompiledTarget>;

    fn current(&self) -> Option<Self::Config> {
        let broker = self.host.broker();
        let queue = broker
            .queue(self.queue.id)
            .filter(|queue| is_owner(broker, queue))?;
        let rule = self.dispatcher.rules.rule(broker, &self.rule)?;
        rule.targets()
            .iter()
            .find(|target| target.row.uuid == queue.name.as_str())
            .cloned()
    }

    async fn changed(&self, config: &Self::Config) {
        let mut rounds = self.host.broker().catalog_rounds();
        loop {
            rounds.begin();
            if self.current().as_ref() != Some(config) {
                return;
            }
            rounds.next(WAIT_MAX).await;
        }
    }
}

struct Poller<'a> {
    retries: &'a Retries,
    batches: usize,
    was_empty: bool,
}

impl Worker<Arc<CompiledTarget>> for Poller<'_> {
    type Batch = ();
    type Error = RouteError;

    async fn read(&mut self, _: &Arc<CompiledTarget>) -> Result<(), RouteError> {
        if self.was_empty {
            sleep(EMPTY_PAUSE).await;
        }
        let Retries { host, queue, .. } = self.retries;
        host.broker()
            .await_claimable(queue, take(&mut self.was_empty), WAIT_MAX)
            .await
    }

    async fn deliver(&mut self, target: &Arc<CompiledTarget>, (): ()) -> Result<(), RouteError> {
        let retries = self.retries;
        let mut is_settled = Vec::new();
        for batch in join_all((0..self.batches).map(|_| retries.process_batch(target))).await {
            is_settled.extend(batch?);
        }
        self.was_empty = is_settled.is_empty();
        let is_draining =
            is_settled.len() >= BATCH_MESSAGES_MAX as usize && !is_settled.contains(&false);
        self.batches = if is_draining { BATCHES_MAX } else { 1 };
        Ok(())
    }

    async fn report(
        &mut self,
        target: &Arc<CompiledTarget>,
        error: RouteError,
    ) -> Result<(), RouteError> {
        debug!(%error, rule = %target.rule_arn, "failed to process the retry queue of a target");
        Ok(())
    }
}

enum Outcome {
    Settled(Settled),
    RetryAfter(Duration),
}

impl Retries {
    /// Returns, for each received event, whether it has left the queue.
    async fn process_batch(&self, target: &Arc<CompiledTarget>) -> Result<Vec<bool>, RouteError> {
        let options = ReceiveOptions {
            messages_max: BATCH_MESSAGES_MAX,
            visibility_timeout_ms: Some(LEASE.as_millis() as u64),
            attempt: None,
            wait_ms: 0,
        };
        let messages = self
            .host
            .broker()
            .receive(&self.queue, options)
            .await?
            .messages;
        join_all(
            messages
                .into_iter()
                .map(|message| self.process(target, message)),
        )
        .await
        .into_iter()
        .collect()
    }

    async fn process(
        &self,
        target: &Arc<CompiledTarget>,
        message: ReceivedMessage,
    ) -> Result<bool, RouteError> {
        let broker = self.host.broker();
        let outcome = match FailedDelivery::decode(message.record.payload) {
            Ok(failed) => {
                let retry = self.retry(target, failed, message.receive_count);
                let Some(outcome) =
                    with_lease(broker, &self.queue, &[message.receipt], retry).await
                else {
                    return Ok(false);
                };
                outcome
            }
            Err(_) => self.drop_event(target, DropReason::Rejected),
        };
        match outcome {
            Outcome::Settled(settled) => {
                levada_worker::delete(broker, &self.queue, &[message.receipt], settled)
                    .await
                    .map(|()| true)
            }
            Outcome::RetryAfter(delay) => {
                let change = [(message.receipt, delay.as_millis() as u64)];
                broker
                    .change_visibility(&self.queue, &change)
                    .await
                    .map(|_| false)
            }
        }
    }

    async fn retry(
        &self,
        target: &Arc<CompiledTarget>,
        failed: FailedDelivery,
        receive_count: u32,
    ) -> Outcome {
        let (event, mut error) = (Arc::new(failed.event), failed.error);
        let (broker, counters) = (self.host.broker(), &self.dispatcher.counters);
        let policy = Policy::of(&target.row.settings);
        let age = Duration::from_millis(broker.now_ms().saturating_sub(event.ingested_ms));
        let mut retries = receive_count.saturating_sub(1);
        if policy.reason_to_stop(error.code(), retries, age).is_none() {
            retries += 1;
            counters.increment(Counter::Retried, &target.rule_arn);
            let Err(latest) = self
                .dispatcher
                .deliver(&self.host, target, &event, false)
                .await
            else {
                return Outcome::Settled(Settled::confirmed());
            };
            error = latest;
        }

        let delay = RETRY_BACKOFF.jittered(receive_count);
        let Some(reason) = policy.reason_to_stop(error.code(), retries, age) else {
            return Outcome::RetryAfter(delay.min(policy.age_max - age));
        };
        let Some(route) = target.dead_letter_route() else {
            return self.drop_event(target, reason);
        };
        let request = dead_letter(
            target,
            &event,
            error,
            reason,
            retries.min(policy.retries_max),
        );
        if self.host.deliver(&route, request).await.is_ok() {
            counters.increment(Counter::DeadLettered, &target.rule_arn);
            return Outcome::Settled(Settled::confirmed());
        }
        counters.increment(Counter::DeadLetterFailed, &target.rule_arn);
        Outcome::RetryAfter(delay)
    }

    fn drop_event(&self, target: &CompiledTarget, reason: DropReason) -> Outcome {
        self.dispatcher
            .counters
            .increment(Counter::Dropped, &target.rule_arn);
        Outcome::Settled(Settled::dropped(
            self.host.broker(),
            SERVICE,
            &target.rule_arn,
            reason,
            1,
        ))
    }
}

/// A target's `RetryPolicy` with its defaults.
struct Policy {
    retries_max: u32,
    age_max: Duration,
    has_dead_letter_queue: bool,
}

impl Policy {
    fn of(target: &Target) -> Self {
        let policy = target.retry_policy.clone().unwrap_or_default();
        Self {
            retries_max: policy.maximum_retry_attempts.unwrap_or(RETRIES_MAX),
            age_max: Duration::from_secs(
                policy
                    .maximum_event_age_in_seconds
                    .unwrap_or(EVENT_AGE_SECS_MAX)
                    .into(),
            ),
            has_dead_letter_queue: target.dead_letter_arn().is_some(),
        }
    }

    fn reason_to_stop(&self, code: ErrorCode, retries: u32, age: Duration) -> Option<DropReason> {
        match code {
            ErrorCode::InvalidJson | ErrorCode::InvalidParameter | ErrorCode::SecondHop => {
                Some(DropReason::Rejected)
            }
            // AWS never retries these errors. Without a dead-letter queue that would lose the event.
            ErrorCode::NoResource | ErrorCode::NoPermissions if self.has_dead_letter_queue => {
                Some(DropReason::Rejected)
            }
            _ if age >= self.age_max => Some(DropReason::Expired),
            ErrorCode::Internal => None,
            _ => (retries >= self.retries_max).then_some(DropReason::RetriesExhausted),
        }
    }
}

/// The original event, with the attributes of "Using dead-letter queues to process undelivered events in EventBridge".
fn dead_letter(
    target: &CompiledTarget,
    event: &Event,
    error: DeliveryError,
    reason: DropReason,
    retries: u32,
) -> Record {
    let mut attributes = vec![
        ("RULE_ARN", target.rule.arn()),
        ("TARGET_ARN", target.row.settings.arn.clone()),
        ("ERROR_CODE", error.code().name().to_owned()),
        (
            "ERROR_MESSAGE",
            error.message.replace(char::is_control, " "),
        ),
    ];
    let condition = match reason {
        DropReason::Expired => Some("MaximumEventAgeInSeconds"),
        DropReason::RetriesExhausted => Some("MaximumRetryAttempts"),
        _ => None,
    };
    if let Some(condition) = condition {
        attributes.push(("EXHAUSTED_RETRY_CONDITION", condition.to_owned()));
        attributes.push(("RETRY_ATTEMPTS", retries.to_string()));
    }
    let attributes = attributes
        .into_iter()
        .filter(|(_, value)| !value.is_empty());
    Record {
        trace: event.trace_header.clone().unwrap_or_default(),
        attributes: attributes
            .map(|(name, value)| (name.to_owned(), MessageAttributeValue::string(value)))
            .collect(),
        ..Record::new(event.json.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_maximum_age_stops_retries_after_a_cluster_failure() {
        let policy = Policy {
            retries_max: 0,
            ..Policy::of(&Target::default())
        };
        let reason = |code, age| policy.reason_to_stop(code, 0, age);
        assert_eq!(
            reason(ErrorCode::Throttling, Duration::ZERO),
            Some(DropReason::RetriesExhausted)
        );
        assert_eq!(reason(ErrorCode::Internal, Duration::ZERO), None);
        assert_eq!(
            reason(ErrorCode::Internal, policy.age_max),
            Some(DropReason::Expired)
        );
    }

    #[test]
    fn the_default_retries_outlast_the_default_age() {
        let total: Duration = (1..RETRIES_MAX)
            .map(|retry| RETRY_BACKOFF.delay(retry))
            .sum();
        assert!(total.as_secs() > u64::from(EVENT_AGE_SECS_MAX));
    }
}
