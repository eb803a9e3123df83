//! Decides whether to delete, retry or abandon a message after a delivery attempt, based on the result, the previous
//! attempts and the effective policy.
//!
//! Delivery is at least once, so an in-doubt message (one that may have been received) is resent, but not immediately.
//! An HTTP endpoint can detect duplicates by the message ID, so only its configurable policy applies. People and most
//! functions cannot detect duplicates. For them, the delay is at least the time since the first attempt, which allows
//! only a few resends. Otherwise a mail server or gateway that is slower than the broker's timeout would deliver the
//! message on every attempt.
//!
//! [`crate::codec::RetryPolicy`] defines the phases and delays. AWS adds unspecified jitter. None is needed here,
//! because a subscription with a failing endpoint rarely has more than one message in flight.

use std::time::Duration;

use levada_outbound::{Report, Verdict};

use crate::codec::{RetryPolicy, SubscriptionProtocol};
use crate::limits::{IN_DOUBT_RESEND_DELAY_MIN, IN_DOUBT_RESEND_PERIOD_MAX, SOCKET_BUSY_DELAY};

/// The reason for abandoning a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum GiveUp {
    /// The endpoint rejected the message permanently.
    Rejected,
    /// The policy allows no further attempt.
    Exhausted,
}

impl GiveUp {
    /// The reason as one word, for dead letters and logs.
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Rejected => "refused",
            Self::Exhausted => "exhausted",
        }
    }
}

/// The action for a message after an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextAction {
    /// Delete the delivered message.
    Done,
    /// Retry after this delay.
    Later(Duration),
    /// Move the message to the dead-letter queue, or delete it.
    GiveUp(GiveUp),
}

/// The previous attempts to deliver a message.
#[derive(Clone, Copy, Debug)]
pub(super) struct AttemptHistory {
    /// Number of attempts, the last one included.
    pub attempts: u32,
    /// Time since the first attempt started.
    pub since_first: Duration,
}

/// Decides when messages are retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Schedule {
    /// The effective policy.
    pub retry: RetryPolicy,
    /// Whether the receiver can detect duplicate messages.
    pub detects_duplicates: bool,
}

impl Schedule {
    /// Returns the action after an attempt.
    pub(super) fn next(&self, history: AttemptHistory, report: &Report) -> NextAction {
        let is_sent_twice = report.verdict == Verdict::InDoubt && !self.detects_duplicates;
        match report.verdict {
            Verdict::Delivered => return NextAction::Done,
            Verdict::PermanentFailure => return NextAction::GiveUp(GiveUp::Rejected),
            Verdict::NotTried => return NextAction::Later(SOCKET_BUSY_DELAY),
            Verdict::Retry | Verdict::InDoubt => {}
        }
        let next_attempt = history.attempts.saturating_add(1);
        let delay = self.retry.delay_before_attempt_ms(next_attempt);
        let is_over = is_sent_twice && history.since_first >= IN_DOUBT_RESEND_PERIOD_MAX;
        let Some(delay) = delay.filter(|_| !is_over) else {
            return NextAction::GiveUp(GiveUp::Exhausted);
        };
        let requested = report.wait.unwrap_or_default();
        let delay = Duration::from_millis(delay).max(requested);
        NextAction::Later(match is_sent_twice {
            true => delay
                .max(IN_DOUBT_RESEND_DELAY_MIN)
                .max(history.since_first),
            false => delay,
        })
    }

    /// Returns the action after an attempt that was aborted by shutdown. The next leader retries immediately, unless
    /// the delivery is in doubt.
    pub(super) fn after_shutdown(&self, is_in_doubt: bool) -> NextAction {
        NextAction::Later(match (is_in_doubt, self.detects_duplicates) {
            (false, _) => Duration::ZERO,
            (true, true) => Duration::from_secs(self.retry.min_delay_target_secs.into()),
            (true, false) => IN_DOUBT_RESEND_DELAY_MIN,
        })
    }
}

/// Builds the retry schedule for a subscription with this protocol and effective retry policy.
pub(super) fn schedule(protocol: SubscriptionProtocol, retry: RetryPolicy) -> Schedule {
    Schedule {
        retry,
        detects_duplicates: protocol.is_http(),
    }
}

/// Returns the fixed retry policy of a protocol. For `http` and `https`, whose policy is configurable, it is AWS's
/// default.
pub(super) fn fixed_policy(protocol: SubscriptionProtocol) -> RetryPolicy {
    match protocol {
        SubscriptionProtocol::Http | SubscriptionProtocol::Https => RetryPolicy::HTTP_DEFAULT,
        SubscriptionProtocol::Sqs
        | SubscriptionProtocol::Lambda
        | SubscriptionProtocol::Firehose => RetryPolicy::AWS_MANAGED,
        SubscriptionProtocol::Email
        | SubscriptionProtocol::EmailJson
        | SubscriptionProtocol::Sms
        | SubscriptionProtocol::Application => RetryPolicy::CUSTOMER_MANAGED,
    }
}

#[cfg(test)]
mod tests {
    use crate::codec::{
        BackoffFunction, EffectiveDeliveryPolicy, SubscriptionAttributes, TopicDeliveryPolicy,
    };
    use levada_types::limits::DELIVERY_RETRY_SECS_MAX;
    use proptest::prelude::*;

    use super::*;

    fn http(retry: RetryPolicy) -> Schedule {
        Schedule {
            retry,
            detects_duplicates: true,
        }
    }

    fn attempt_history(attempts: u32) -> AttemptHistory {
        AttemptHistory {
            attempts,
            since_first: Duration::ZERO,
        }
    }

    fn delays(policy: &RetryPolicy) -> Vec<Duration> {
        let failed = Report::retry(Some(503), "busy");
        let mut delays = Vec::new();
        for attempts in 1.. {
            match http(*policy).next(attempt_history(attempts), &failed) {
                NextAction::Later(delay) => delays.push(delay),
                other => {
                    assert_eq!(other, NextAction::GiveUp(GiveUp::Exhausted));
                    break;
                }
            }
        }
        delays
    }

    #[test]
    fn delivery_result_determines_delete_retry_or_give_up() {
        let schedule = http(RetryPolicy::HTTP_DEFAULT);
        let next = |attempts, report: Report| schedule.next(attempt_history(attempts), &report);
        assert_eq!(next(1, Report::delivered(Some(200), "")), NextAction::Done);
        assert_eq!(
            next(1, Report::permanent_failure(Some(403), "")),
            NextAction::GiveUp(GiveUp::Rejected)
        );
        let busy = NextAction::Later(SOCKET_BUSY_DELAY);
        assert_eq!(next(1, Report::not_tried("busy")), busy);
        // A message that was not attempted is never abandoned, however often it was claimed.
        assert_eq!(next(1000, Report::not_tried("busy")), busy);
        let twenty = NextAction::Later(Duration::from_secs(20));
        for attempt in 1..=3 {
            assert_eq!(next(attempt, Report::retry(None, "")), twenty);
        }
        for attempt in [4, u32::MAX] {
            assert_eq!(
                next(attempt, Report::retry(None, "")),
                NextAction::GiveUp(GiveUp::Exhausted)
            );
        }
    }

    #[test]
    fn retry_after_extends_the_delay() {
        let schedule = http(RetryPolicy::HTTP_DEFAULT);
        let retry_after =
            |secs| Report::retry(Some(429), "").with_wait(Some(Duration::from_secs(secs)));
        let later = |secs| NextAction::Later(Duration::from_secs(secs));
        assert_eq!(
            schedule.next(attempt_history(1), &retry_after(90)),
            later(90)
        );
        // The policy's own delay is the minimum.
        assert_eq!(
            schedule.next(attempt_history(1), &retry_after(1)),
            later(20)
        );
        let given_up = NextAction::GiveUp(GiveUp::Exhausted);
        assert_eq!(
            schedule.next(attempt_history(4), &retry_after(90)),
            given_up
        );
    }

    fn in_doubt_report() -> Report {
        Report {
            verdict: Verdict::InDoubt,
            ..Report::retry(None, "silent")
        }
    }

    /// Covers a server that accepts each message without confirming it in time, after a short and after a long
    /// time-out.
    #[test]
    fn in_doubt_messages_are_resent_only_a_few_times() {
        for protocol in [
            SubscriptionProtocol::Email,
            SubscriptionProtocol::Sms,
            SubscriptionProtocol::Lambda,
        ] {
            let schedule = schedule(protocol, fixed_policy(protocol));
            for attempt_secs in [15, 780] {
                let mut history = attempt_history(0);
                let waits: Vec<Duration> = std::iter::from_fn(|| {
                    history.attempts += 1;
                    history.since_first += Duration::from_secs(attempt_secs);
                    match schedule.next(history, &in_doubt_report()) {
                        NextAction::Later(wait) => {
                            history.since_first += wait;
                            Some(wait)
                        }
                        _ => None,
                    }
                })
                .collect();
                assert!((4..=8).contains(&waits.len()), "{waits:?}");
                assert!(waits.iter().all(|wait| *wait >= IN_DOUBT_RESEND_DELAY_MIN));
                assert!(waits.is_sorted());
            }
            // A message that was certainly not received gets no extra delay.
            let soon = schedule.next(attempt_history(1), &Report::retry(None, ""));
            assert!(matches!(soon, NextAction::Later(wait) if wait < IN_DOUBT_RESEND_DELAY_MIN));
            assert_eq!(
                schedule.after_shutdown(false),
                NextAction::Later(Duration::ZERO)
            );
            assert_eq!(
                schedule.after_shutdown(true),
                NextAction::Later(IN_DOUBT_RESEND_DELAY_MIN)
            );
        }
        let http = http(RetryPolicy::HTTP_DEFAULT);
        let by_policy = NextAction::Later(Duration::from_secs(20));
        assert_eq!(http.next(attempt_history(1), &in_doubt_report()), by_policy);
        assert_eq!(http.after_shutdown(true), by_policy);
    }

    #[test]
    fn non_http_retry_policies_match_aws_documentation() {
        let attempts = |protocol| delays(&fixed_policy(protocol)).len() + 1;
        assert_eq!(attempts(SubscriptionProtocol::Http), 4);
        assert_eq!(attempts(SubscriptionProtocol::Lambda), 100_016);
        assert_eq!(attempts(SubscriptionProtocol::Email), 51);
        let lambda = delays(&fixed_policy(SubscriptionProtocol::Firehose));
        assert_eq!(lambda[..3], [Duration::ZERO; 3]);
        assert_eq!(lambda[3..5], [Duration::from_secs(1); 2]);
        assert_eq!(*lambda.last().unwrap(), Duration::from_secs(20));
    }

    /// Returns the effective policy of a subscription with this delivery policy, or `None` if it is rejected.
    fn effective(text: &str) -> Option<RetryPolicy> {
        let stored = [("DeliveryPolicy".to_owned(), text.to_owned())];
        let stored = stored.iter().map(|(name, value)| (name, value));
        let subscription_policy = SubscriptionAttributes::from_stored(stored).delivery_policy?;
        let policy =
            EffectiveDeliveryPolicy::new(&TopicDeliveryPolicy::default(), &subscription_policy);
        Some(policy.retry)
    }

    proptest! {
        /// The delays of an accepted policy sum to at most AWS's limit, and each phase has the configured number of
        /// retries. A rejected policy would exceed the limit.
        #[test]
        fn accepted_retry_policy_stays_within_total_delay_limit(
            min in 1u32..=60, more in 0u32..=300, no in 0u32..=20, min_delay_retries in 0u32..=20, backoff_retries in 0u32..=40,
            max_delay_retries in 0u32..=20, function in 0usize..4,
        ) {
            let policy = RetryPolicy {
                min_delay_target_secs: min,
                max_delay_target_secs: min + more,
                num_retries: no + min_delay_retries + backoff_retries + max_delay_retries,
                num_no_delay_retries: no,
                num_min_delay_retries: min_delay_retries,
                num_max_delay_retries: max_delay_retries,
                backoff_function: BackoffFunction::ALL[function],
            };
            let text = serde_json::json!({"healthyRetryPolicy": {
                "minDelayTarget": policy.min_delay_target_secs,
                "maxDelayTarget": policy.max_delay_target_secs,
                "numRetries": policy.num_retries,
                "numNoDelayRetries": no,
                "numMinDelayRetries": min_delay_retries,
                "numMaxDelayRetries": max_delay_retries,
                "backoffFunction": policy.backoff_function.as_str(),
            }});
            let delays = delays(&policy);
            let sum: Duration = delays.iter().sum();
            let bound = Duration::from_secs(u64::from(DELIVERY_RETRY_SECS_MAX));
            let accepted = (sum <= bound).then_some(policy);
            prop_assert_eq!(effective(&text.to_string()), accepted, "{:?}", sum);

            prop_assert_eq!(delays.len() as u32, policy.num_retries);
            let (min, max) = (Duration::from_secs(min.into()), Duration::from_secs((min + more).into()));
            let (no, min_delay_retries) = (no as usize, min_delay_retries as usize);
            prop_assert!(delays[..no].iter().all(Duration::is_zero));
            prop_assert!(delays[no..no + min_delay_retries].iter().all(|delay| *delay == min));
            let before_max = delays.len() - max_delay_retries as usize;
            prop_assert!(delays[before_max..].iter().all(|delay| *delay == max));
            prop_assert!(delays[no + min_delay_retries..before_max].iter().all(|delay| (min..=max).contains(delay)));
            prop_assert!(delays.is_sorted());
        }
    }
}
