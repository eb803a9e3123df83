//! Invokes the target of a due schedule. A retry is another due time of the same timer, so invocations stay in order.
//!
//! After an outage, the missed occurrences fire one after another. Those beyond the target's maximum age go to its dead-letter
//! queue, or are counted as dropped.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{DropReason, RouteError, decode_row};
use levada_host::auth::resource::Arn;
use levada_host::delivery::{DeliveryError, ErrorKind, LoopGuard, Record, RouteKind};
use levada_host::trace::{SpanContext, StepKind};
use levada_host::{Caller, Host, clock};
use levada_wire::message::MessageAttributeValue;
use levada_worker::{Disposition, Failures, NextTimer, RetryPolicy, Settled, Timer, TimerHandler};
use prost::Message as _;
use tracing::warn;

use crate::failures::{LastAttempt, update_index};
use crate::limits::{ENTRIES_MAX, EVENT_AGE_SECS_MAX, INPUT_BYTES_MAX, RETRIES_MAX};
use crate::model::{GroupKey, Progress, SERVICE, Schedule, TIMER_KIND};
use crate::shapes::{ActionAfterCompletion, Target};
use crate::target::Invocation;
use crate::timetable::Timetable;

/// The backoff between retries. With it, the default number of retries lasts slightly longer than the default maximum
/// age.
const RETRY: RetryPolicy = RetryPolicy::new(Duration::from_millis(500), Duration::from_secs(512));
/// The error in the dead letter of an occurrence that was missed.
const NOT_ATTEMPTED: &str = "The invocation exceeded its maximum age before its first attempt.";
/// The factor by which context attributes can enlarge an input.
const INPUT_GROWTH_MAX: usize = 8;

#[derive(Clone)]
pub(crate) struct Schedules(pub(crate) Arc<Host>);

impl TimerHandler for Schedules {
    const KIND: &'static str = TIMER_KIND;
    const ROUTE: RouteKind = RouteKind::Schedule;

    /// The stored and the decoded schedule, and the rendered input in each entry of a batch and in the write.
    fn memory_bytes(data_bytes: usize) -> usize {
        let input_bytes = (data_bytes * INPUT_GROWTH_MAX).min(INPUT_BYTES_MAX);
        2 * data_bytes + (ENTRIES_MAX + 2) * input_bytes
    }

    async fn fire(&self, timer: Timer<'_>) -> Result<NextTimer, RouteError> {
        let group = GroupKey {
            account: timer.account,
            region: timer.region,
            name: timer.key.split('/').next().unwrap_or_default(),
        };
        if !group.is_active(self.0.broker())? {
            return Ok(NextTimer::Delete);
        }
        let (schedule, timetable, mut progress) = self.decode(&timer)?;
        let now_ms = self.0.now_ms();
        if progress.recompute(&timetable, now_ms)
            && (progress.is_complete() || progress.due_ms(&timetable) > now_ms)
        {
            return Ok(next_timer(&schedule, &timetable, &progress));
        }
        let age_max_ms = age_max(&schedule.settings.target).as_millis() as u64;
        let is_expired = progress.is_expired(&timetable, age_max_ms, now_ms);
        let invocation = Invocation::pending(group, &schedule, &progress);
        if is_expired && invocation.dead_letter_arn().is_none() {
            let count = progress.skip_expired(&timetable, age_max_ms, now_ms);
            self.drop_missed(&invocation, count);
            return Ok(next_timer(&schedule, &timetable, &progress));
        }
        progress.start(&timetable);
        let due_ms = progress.scheduled_ms() + timetable.offset_ms;
        let delay_ms = now_ms.saturating_sub(due_ms.max(progress.postponed_to_ms));
        // Downtime does not shorten the retries of an invocation that has not expired.
        progress.since_ms = progress.since_ms.max(due_ms) + if is_expired { 0 } else { delay_ms };
        let (broker, had_failed) = (self.0.broker(), progress.has_failed());
        let disposition = self
            .attempt(group, &schedule, &mut progress, is_expired)
            .await;
        let next = if let Disposition::RetryAfter(delay) = disposition {
            progress.postponed_to_ms = now_ms + delay.as_millis() as u64;
            NextTimer::At(progress.postponed_to_ms, progress.encode_to_vec().into())
        } else {
            progress.advance(&timetable, now_ms);
            next_timer(&schedule, &timetable, &progress)
        };
        update_index(broker, (group, &schedule), had_failed, &progress, &next).await;
        Ok(next)
    }

    fn rules_revision(&self) -> Option<u64> {
        Some(self.0.options.time_zones.revision())
    }

    fn is_outdated(&self, state: &[u8]) -> bool {
        Progress::is_outdated(state, &self.0.options.time_zones.current())
    }

    fn recompute(&self, timer: Timer<'_>, due_at: u64) -> Result<NextTimer, RouteError> {
        let (schedule, timetable, mut progress) = self.decode(&timer)?;
        Ok(if progress.recompute(&timetable, self.0.now_ms()) {
            next_timer(&schedule, &timetable, &progress)
        } else {
            NextTimer::At(due_at, progress.encode_to_vec().into())
        })
    }
}

fn next_timer(schedule: &Schedule, timetable: &Timetable, progress: &Progress) -> NextTimer {
    let due_ms = match schedule.settings.action_after_completion {
        _ if !progress.is_complete() => progress.due_ms(timetable),
        Some(ActionAfterCompletion::Delete) => return NextTimer::Delete,
        _ => 0,
    };
    NextTimer::At(due_ms, progress.encode_to_vec().into())
}

impl Schedules {
    fn decode(&self, timer: &Timer<'_>) -> Result<(Schedule, Timetable, Progress), RouteError> {
        let schedule: Schedule = decode_row("schedule", timer.key, &timer.data)?;
        let timetable = Timetable::new(&schedule, &self.0.options.time_zones.current())
            .map_err(RouteError::Unreadable)?;
        let progress = Progress::decode(timer.state)
            .map_err(|error| RouteError::Unreadable(error.to_string()))?;
        Ok((schedule, timetable, progress))
    }

    /// Counts and logs `count` occurrences, of which `first` is the earliest.
    fn drop_missed(&self, first: &Invocation<'_>, count: u64) {
        let broker = self.0.broker();
        broker.count_dropped(SERVICE, &first.group_arn, DropReason::Expired, count);
        warn!(
            schedule = first.schedule_arn,
            count,
            first = clock::iso(first.scheduled_ms),
            "dropped occurrences of a schedule that were missed by more than MaximumEventAgeInSeconds"
        );
    }

    /// Invokes the target. An expired invocation goes directly to the dead-letter queue.
    async fn attempt(
        &self,
        group: GroupKey<'_>,
        schedule: &Schedule,
        progress: &mut Progress,
        is_expired: bool,
    ) -> Disposition {
        let (host, invocation) = (&self.0, Invocation::pending(group, schedule, progress));
        let span = host.tracer.sample(
            &Caller::internal(group.account, group.region.clone()),
            group.account,
            &|| group.arn(),
        );
        let span = span.map(|span| {
            host.tracer
                .finish(span, StepKind::Accepted, &invocation.schedule_arn)
                .id(&invocation.id)
                .detail(&format!("The schedule {} is due.", schedule.settings.name))
                .record()
        });
        let result = if is_expired {
            Err(ErrorKind::Unavailable.error(NOT_ATTEMPTED))
        } else {
            self.deliver(&invocation, span, progress).await
        };
        let Err(error) = result else {
            progress.last_attempt = Some(LastAttempt::delivered(host.now_ms()));
            return Disposition::Settled(Settled::confirmed());
        };
        progress.failures += 1;
        let failures = Failures {
            retry_after: error.retry_after(),
            count: progress.failures,
            age: Duration::from_millis(host.now_ms().saturating_sub(progress.since_ms)),
            is_permanent: match error.kind {
                // AWS never retries these errors. Without a dead-letter queue that would lose the invocation.
                ErrorKind::NotFound | ErrorKind::Denied => invocation.dead_letter_arn().is_some(),
                kind => kind == ErrorKind::Invalid,
            },
        };
        let disposition = retry_policy(&invocation, error.kind)
            .retry_or_dead_letter(failures, |reason| {
                self.dead_letter_or_drop(
                    &invocation,
                    Record {
                        span,
                        ..dead_letter(&invocation, &error, reason, failures.count - 1)
                    },
                    reason,
                )
            })
            .await;
        let has_queue = invocation.dead_letter_arn().is_some();
        let last = LastAttempt::failed(host.now_ms(), &error, &disposition, has_queue);
        progress.last_attempt = Some(last);
        disposition
    }

    async fn deliver(
        &self,
        invocation: &Invocation<'_>,
        span: Option<SpanContext>,
        progress: &mut Progress,
    ) -> Result<(), DeliveryError> {
        let (host, records) = (
            &self.0,
            invocation
                .records(&self.0)
                .map_err(|message| ErrorKind::Invalid.error(message))?,
        );
        for (arn, mut record) in records.into_iter().skip(progress.delivered as usize) {
            let mut route = invocation.route(&arn);
            if record.trace.is_empty() {
                record.trace.clone_from(&progress.trace);
            } else {
                // A trace header that the request specifies must arrive unchanged, so loops are detected by rate
                // instead.
                route.sender.loop_guard = LoopGuard::Rates;
            }
            host.deliver(&route, Record { span, ..record }).await?;
            progress.delivered += 1;
        }
        Ok(())
    }

    async fn dead_letter_or_drop(
        &self,
        invocation: &Invocation<'_>,
        mut record: Record,
        reason: DropReason,
    ) -> Option<Settled> {
        let (host, source, queue) = (&self.0, &invocation.group_arn, invocation.dead_letter_arn());
        let kind = queue.map_or(StepKind::Dropped, |_| StepKind::DeadLettered);
        record.span = record.span.map(|parent| {
            host.tracer
                .step(parent, kind, source)
                .detail("No further attempt is made.")
                .record()
        });
        let Some(queue) = queue else {
            return Some(Settled::dropped(host.broker(), SERVICE, source, reason, 1));
        };
        let mut route = invocation.route(queue);
        // Send the dead letter without the role, whose policy may have caused the failure. Only a queue in another
        // account needs the role.
        route
            .role
            .take_if(|_| Arn::parse(queue).is_some_and(|queue| queue.account == route.account));
        host.deliver(&route, record)
            .await
            .ok()
            .map(|_| Settled::confirmed())
    }
}

/// Neither a failure of the cluster nor a quota exhausts the retries.
fn retry_policy(invocation: &Invocation<'_>, error: ErrorKind) -> RetryPolicy {
    let policy = invocation.target.retry_policy.clone().unwrap_or_default();
    let is_counted = !matches!(error, ErrorKind::Unavailable | ErrorKind::QuotaExceeded);
    RETRY
        .with_retries(is_counted.then(|| policy.maximum_retry_attempts.unwrap_or(RETRIES_MAX)))
        .with_age(age_max(invocation.target))
}

fn age_max(target: &Target) -> Duration {
    let policy = target.retry_policy.as_ref();
    let secs = policy.and_then(|policy| policy.maximum_event_age_in_seconds);
    Duration::from_secs(secs.unwrap_or(EVENT_AGE_SECS_MAX).into())
}

/// The input, with the attributes of "Configuring a schedule's dead-letter queue in EventBridge Scheduler".
fn dead_letter(
    invocation: &Invocation<'_>,
    error: &DeliveryError,
    reason: DropReason,
    retries: u32,
) -> Record {
    let condition = match reason {
        DropReason::Expired => "MaximumEventAgeInSeconds",
        DropReason::RetriesExhausted => "MaximumRetryAttempts",
        _ => "",
    };
    let attributes = [
        ("CONTAINS_INVALID_PAYLOAD", "false"),
        ("ERROR_CODE", error.code()),
        (
            "ERROR_MESSAGE",
            &error.message.replace(char::is_control, " "),
        ),
        ("EXECUTION_ID", &invocation.id),
        ("EXHAUSTED_RETRY_CONDITION", condition),
        ("IS_PAYLOAD_TRUNCATED", "false"),
        ("RETRY_ATTEMPTS", &retries.to_string()),
        ("SCHEDULED_TIME", &clock::iso(invocation.scheduled_ms)),
        ("SCHEDULE_ARN", &invocation.schedule_arn),
        ("TARGET_ARN", &invocation.target.arn),
    ];
    let attributes = attributes
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| (name.to_owned(), MessageAttributeValue::string(value)));
    Record {
        attributes: attributes.collect(),
        ..Record::new(invocation.input())
    }
}
