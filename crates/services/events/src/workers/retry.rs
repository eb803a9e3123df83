//! Retries the events in a target's retry queue, and moves those that cannot be delivered to its dead-letter queue.
//!
//! The receive count of a message is the number of its retry, or of its attempt for an API destination.
//! Each attempt uses the target's current settings.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use levada_broker::{DropReason, Queue};
use levada_host::Host;
use levada_host::auth::resource::Arn;
use levada_host::delivery::{self, Credit, Permit, Record, RouteKind};
use levada_host::trace::{SpanContext, StepKind};
use levada_wire::message::MessageAttributeValue;
use levada_worker::{
    ConfigSource as _, Disposition, Failures, Message, QueueHandler, QueueSettings, QueueSource,
    RetryPolicy, RouteWatch, Settled, drain_queue,
};
use prost::Message as _;

use crate::delivery::dispatcher::Dispatcher;
use crate::delivery::error::{DeliveryError, ErrorCode};
use crate::delivery::retry_queue::FailedDelivery;
use crate::event::Event;
use crate::limits::RETRIES_MAX;
use crate::metrics::Counter;
use crate::model::SERVICE;
use crate::rules::target::{CompiledTarget, Destination};
use crate::shapes::Target;

/// The backoff between retries. With it, the default number of retries lasts slightly longer than the default maximum
/// age.
const RETRY: RetryPolicy = RetryPolicy::new(Duration::from_millis(500), Duration::from_secs(512));
/// Concurrent attempts while the target fails, and while it accepts events.
const CONCURRENCY: RangeInclusive<usize> = 10..=80;
const RATE_LIMIT_WAIT: RetryPolicy =
    RetryPolicy::new(Duration::from_secs(1), Duration::from_secs(1))
        .with_age(Duration::from_secs(3_600));

pub(super) async fn run(
    host: Arc<Host>,
    dispatcher: Arc<Dispatcher>,
    watch: RouteWatch<Arc<CompiledTarget>>,
    queue: Arc<Queue>,
) {
    let retries = Retries {
        host,
        dispatcher,
        watch,
        queue,
    };
    drain_queue(&Arc::clone(&retries.host), retries.watch.clone(), retries).await;
}

struct Retries {
    host: Arc<Host>,
    dispatcher: Arc<Dispatcher>,
    watch: RouteWatch<Arc<CompiledTarget>>,
    queue: Arc<Queue>,
}

impl QueueHandler for Retries {
    type Config = Arc<CompiledTarget>;
    type Slot = ();

    fn source(&self, _: &Self::Config) -> Result<QueueSource, delivery::DeliveryError> {
        Ok(QueueSource::Internal(Arc::clone(&self.queue)))
    }

    fn settings(&self, _: &Self::Config) -> QueueSettings {
        QueueSettings::new(RouteKind::Rule.for_account(self.queue.account), CONCURRENCY)
    }

    async fn handle(
        &self,
        target: &Self::Config,
        (): (),
        mut messages: Vec<Message>,
        permit: &Permit,
    ) -> Vec<Option<Disposition>> {
        vec![self.retry(target, messages.remove(0), permit).await]
    }
}

impl Retries {
    /// Retries one event. Returns `None` if the event only waited for a rate limit.
    async fn retry(
        &self,
        target: &Arc<CompiledTarget>,
        message: Message,
        permit: &Permit,
    ) -> Option<Disposition> {
        let credit = message.credit;
        let Ok(FailedDelivery { event, mut error }) = FailedDelivery::decode(message.body) else {
            return Some(Disposition::Settled(
                self.drop_event(target, DropReason::Rejected),
            ));
        };
        let (event, settings) = (Arc::new(event), &target.row.settings);
        let mut failures = Failures {
            count: message
                .receive_count
                .saturating_sub((error.code() == ErrorCode::NotAttempted).into()),
            age: Duration::from_millis(self.host.now_ms().saturating_sub(event.ingested_ms)),
            is_permanent: is_permanent(settings, error.code()),
            retry_after: None,
        };
        if policy(settings, error.code()).next(failures).is_ok() {
            if failures.count > 0 {
                self.count(Counter::Retried, target);
            }
            let Err(latest) = self.attempt(target, &event, permit, credit).await else {
                return Some(Disposition::Settled(Settled::confirmed()));
            };
            if is_rate_limited(target, &latest) {
                return None;
            }
            error = latest;
            failures.count += 1;
            failures.is_permanent = is_permanent(settings, error.code());
        }
        let retries = retries_max(settings).min(failures.count.saturating_sub(1));
        failures.retry_after = error.retry_after_ms.map(Duration::from_millis);
        policy(settings, error.code())
            .retry_or_dead_letter(failures, |reason| {
                self.dead_letter_or_drop(
                    target,
                    Record {
                        credit,
                        ..dead_letter(target, &event, error, reason, retries)
                    },
                    reason,
                )
            })
            .await
            .into()
    }

    /// Makes one attempt. Waiting for the rate limit of an API destination does not count as an attempt.
    async fn attempt(
        &self,
        target: &Arc<CompiledTarget>,
        event: &Arc<Event>,
        permit: &Permit,
        credit: Credit,
    ) -> Result<(), DeliveryError> {
        let should_wait = |error: &DeliveryError| {
            is_rate_limited(target, error)
                && permit.contended().now_or_never().is_none()
                && !self.host.broker().shutdown().has_started()
                && self.watch.current().as_ref() == Some(target)
        };
        RATE_LIMIT_WAIT
            .run(
                || {
                    self.dispatcher
                        .deliver(&self.host, target, event, Some(credit))
                },
                should_wait,
            )
            .await
    }

    async fn dead_letter_or_drop(
        &self,
        target: &CompiledTarget,
        mut dead_letter: Record,
        reason: DropReason,
    ) -> Option<Settled> {
        let parent = dead_letter.span;
        let trace = |kind, destination: &str, detail: &str| {
            Some(
                self.host
                    .tracer
                    .step(parent?, kind, &target.rule_arn)
                    .target(destination)
                    .detail(detail)
                    .record(),
            )
        };
        let Some(mut route) = target.dead_letter_route() else {
            trace(
                StepKind::Dropped,
                &target.row.settings.arn,
                "No further attempt is made, and the target has no dead-letter queue.",
            );
            return Some(self.drop_event(target, reason));
        };
        // As on AWS, send the dead letter without the role, whose policy may have caused the failure. Only a queue in
        // another account needs the role.
        route.role.take_if(|_| {
            Arn::parse(route.target).is_some_and(|queue| queue.account == route.account)
        });
        dead_letter.span = trace(
            StepKind::DeadLettered,
            route.target,
            "No further attempt is made.",
        );
        let is_sent = self.host.deliver(&route, dead_letter).await.is_ok();
        self.count(
            if is_sent {
                Counter::DeadLettered
            } else {
                Counter::DeadLetterFailed
            },
            target,
        );
        is_sent.then(Settled::confirmed)
    }

    fn drop_event(&self, target: &CompiledTarget, reason: DropReason) -> Settled {
        self.count(Counter::Dropped, target);
        Settled::dropped(self.host.broker(), SERVICE, &target.rule_arn, reason, 1)
    }

    fn count(&self, counter: Counter, target: &CompiledTarget) {
        self.dispatcher
            .counters
            .increment(counter, &target.rule_arn);
    }
}

fn is_rate_limited(target: &CompiledTarget, error: &DeliveryError) -> bool {
    matches!(target.destination, Destination::Api)
        && error.code() == ErrorCode::Throttling
        && error.retry_after_ms.is_none()
}

fn retries_max(target: &Target) -> u32 {
    target
        .retry_policy
        .as_ref()
        .and_then(|policy| policy.maximum_retry_attempts)
        .unwrap_or(RETRIES_MAX)
}

/// The retry policy for a target after an error. A failure of the cluster does not exhaust the retries.
fn policy(target: &Target, code: ErrorCode) -> RetryPolicy {
    RETRY
        .with_retries(
            (!matches!(code, ErrorCode::Internal | ErrorCode::NotAttempted))
                .then(|| retries_max(target)),
        )
        .with_age(target.age_max())
}

fn is_permanent(target: &Target, code: ErrorCode) -> bool {
    match code {
        ErrorCode::InvalidJson
        | ErrorCode::InvalidParameter
        | ErrorCode::SecondHop
        | ErrorCode::RejectedByTarget => true,
        // AWS never retries these errors. Without a dead-letter queue that would lose the event.
        ErrorCode::NoResource | ErrorCode::NoPermissions => target.dead_letter_arn().is_some(),
        ErrorCode::Internal
        | ErrorCode::Throttling
        | ErrorCode::FromTarget
        | ErrorCode::NotAttempted => false,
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
        span: SpanContext::decode(&event.span),
        attributes: attributes
            .map(|(name, value)| (name.to_owned(), MessageAttributeValue::string(value)))
            .collect(),
        ..Record::new(event.json.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::EVENT_AGE_SECS_MAX;

    #[test]
    fn only_the_maximum_age_stops_retries_after_a_cluster_failure() {
        let target: Target = serde_json::from_str(
            r#"{"Id": "a", "Arn": "b", "RetryPolicy": {"MaximumRetryAttempts": 0}}"#,
        )
        .unwrap();
        let reason = |code, age| policy(&target, code).next(Failures::new(1, age)).err();
        assert_eq!(
            reason(ErrorCode::Throttling, Duration::ZERO),
            Some(DropReason::RetriesExhausted)
        );
        assert_eq!(reason(ErrorCode::Internal, Duration::ZERO), None);
        assert_eq!(
            reason(
                ErrorCode::Internal,
                Duration::from_secs(EVENT_AGE_SECS_MAX.into())
            ),
            Some(DropReason::Expired)
        );
    }

    #[test]
    fn default_retries_last_longer_than_the_default_maximum_age() {
        let total: Duration = (1..RETRIES_MAX)
            .map(|retry| RETRY.without_jitter().delay(retry))
            .sum();
        assert!(total.as_secs() > u64::from(EVENT_AGE_SECS_MAX));
    }
}
