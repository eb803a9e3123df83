//! Decides by a queue's policy whether a topic may send to it.
//!
//! A policy is not evaluated for each message: the verdict is cached with the subscription until the queue changes, or
//! for one second if the policy has a time condition.

use std::sync::{Mutex, PoisonError};

use levada_broker::{Queue, Topic};
use levada_host::auth::access::Access;
use levada_host::delivery::{DeliveryError, Sender, TargetInfo};
use levada_types::ResourceId;

pub(crate) const SENDER: Sender = Sender {
    accepts_owner_grant: true,
    ..Sender::with_principal("sns", "sns.amazonaws.com")
};
/// Condition keys that can change a verdict as time passes, though queue and topic stay the same.
const TIME_CONDITION_KEYS: [&str; 2] = ["aws:currenttime", "aws:epochtime"];
/// How long a verdict is cached if the policy has a time condition.
const TIME_DEPENDENT_VERDICT_TTL_MS: u64 = 1_000;

/// Checks that the queue's policy allows the topic to send, by the same rules as for other services' deliveries.
pub(crate) fn check(access: &Access, topic: &Topic, queue: &Queue) -> Result<(), DeliveryError> {
    SENDER.check_policy(
        access,
        topic.account,
        &topic.arn(),
        &TargetInfo::of_queue(queue),
    )
}

pub(crate) fn topic_may_send(access: &Access, topic: &Topic, queue: &Queue) -> bool {
    check(access, topic, queue).is_ok()
}

/// The last verdict of a queue's policy on a subscription's topic.
#[derive(Debug, Default)]
pub(crate) struct VerdictCache(Mutex<Option<CachedVerdict>>);

#[derive(Clone, Copy, Debug)]
struct CachedVerdict {
    queue: ResourceId,
    version: u64,
    allows: bool,
    depends_on_time: bool,
    at_ms: u64,
}

impl CachedVerdict {
    fn is_still_valid(&self, queue: &Queue, now_ms: u64) -> bool {
        (self.queue, self.version) == (queue.id, queue.version)
            && (!self.depends_on_time
                || now_ms.abs_diff(self.at_ms) < TIME_DEPENDENT_VERDICT_TTL_MS)
    }
}

impl VerdictCache {
    /// Like [`topic_may_send`], but cached.
    pub(crate) fn may_send(
        &self,
        access: &Access,
        topic: &Topic,
        queue: &Queue,
        now_ms: u64,
    ) -> bool {
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cached) = cache.filter(|cached| cached.is_still_valid(queue, now_ms)) {
            return cached.allows;
        }
        let policy = queue
            .attributes
            .get("Policy")
            .and_then(|text| access.policies.parsed(text));
        let allows = (policy.is_none() && topic.account == queue.account)
            || topic_may_send(access, topic, queue);
        let depends_on_time = policy
            .is_some_and(|policy| TIME_CONDITION_KEYS.iter().any(|key| policy.depends_on(key)));
        *cache = Some(CachedVerdict {
            queue: queue.id,
            version: queue.version,
            allows,
            depends_on_time,
            at_ms: now_ms,
        });
        allows
    }
}

#[cfg(test)]
mod tests {
    use levada_engine::proto::{QueueRow, TopicRow};
    use levada_types::Timestamp;
    use levada_types::clock::Clock;

    use super::*;

    const NOW_MS: u64 = 1_767_225_600_000;

    fn access() -> Access {
        Access::new(Clock::new(|| Timestamp::from_millis(NOW_MS)), [].into(), 0)
    }

    fn topic(account: &str) -> Topic {
        let row = TopicRow {
            account: account.to_owned(),
            region: "eu-west-1".to_owned(),
            name: "events".to_owned(),
            ..TopicRow::default()
        };
        Topic::from_row(row).unwrap()
    }

    fn queue(version: u64, policy: Option<&str>) -> Queue {
        let policy = policy.map(|text| ("Policy".to_owned(), text.to_owned()));
        let row = QueueRow {
            queue: 1,
            version,
            account: "444455556666".to_owned(),
            region: "eu-west-3".to_owned(),
            name: "orders".to_owned(),
            attributes: policy.into_iter().collect(),
            ..QueueRow::default()
        };
        Queue::from_row(&row).unwrap()
    }

    fn policy_with_condition(condition: &str) -> String {
        format!(
            r#"{{"Statement": {{"Effect": "Allow", "Principal": {{"Service": "sns.amazonaws.com"}}, "Action": "SQS:SendMessage",
                "Resource": "arn:aws:sqs:eu-west-3:444455556666:orders", "Condition": {condition}}}}}"#
        )
    }

    #[test]
    fn cross_account_queue_policy_is_evaluated() {
        let theirs = topic("111122223333");
        assert!(!topic_may_send(&access(), &theirs, &queue(1, None)));
        assert!(!topic_may_send(
            &access(),
            &theirs,
            &queue(1, Some("no policy"))
        ));
        assert!(topic_may_send(
            &access(),
            &theirs,
            &queue(1, Some(&policy_with_condition("{}")))
        ));
        for (condition, allows) in [
            (
                r#"{"ArnEquals": {"aws:SourceArn": "arn:aws:sns:eu-west-1:111122223333:events"}}"#,
                true,
            ),
            (
                r#"{"ArnEquals": {"aws:SourceArn": "arn:aws:sns:eu-west-1:111122223333:event"}}"#,
                false,
            ),
            (
                r#"{"StringEquals": {"aws:SourceAccount": "111122223333", "aws:ResourceAccount": "444455556666"}}"#,
                true,
            ),
            (
                r#"{"StringEquals": {"aws:RequestedRegion": "eu-west-1"}}"#,
                false,
            ),
            (r#"{"Bool": {"aws:SecureTransport": "true"}}"#, true),
            (r#"{"Null": {"aws:PrincipalAccount": "false"}}"#, false),
        ] {
            let target = queue(1, Some(&policy_with_condition(condition)));
            assert_eq!(
                topic_may_send(&access(), &theirs, &target),
                allows,
                "{condition}"
            );
        }
        // Within one account no policy is needed.
        assert!(topic_may_send(
            &access(),
            &topic("444455556666"),
            &queue(1, None)
        ));
    }

    #[test]
    fn verdict_is_cached_per_queue_version() {
        let (theirs, cache) = (topic("111122223333"), VerdictCache::default());
        let open = policy_with_condition("{}");
        assert!(cache.may_send(&access(), &theirs, &queue(1, Some(&open)), NOW_MS));
        // The policy is not read again, as the queue's version is the same.
        assert!(cache.may_send(&access(), &theirs, &queue(1, None), NOW_MS));
        assert!(!cache.may_send(&access(), &theirs, &queue(2, None), NOW_MS));
        assert!(cache.may_send(&access(), &theirs, &queue(3, Some(&open)), NOW_MS));
        let of_that_name = Queue {
            id: ResourceId(2),
            ..queue(3, None)
        };
        assert!(!cache.may_send(&access(), &theirs, &of_that_name, NOW_MS));
    }

    #[test]
    fn time_dependent_verdict_is_cached_for_one_second() {
        let theirs = topic("111122223333");
        let cached = |policy: &str| {
            let cache = VerdictCache::default();
            assert!(cache.may_send(&access(), &theirs, &queue(1, Some(policy)), NOW_MS));
            cache.0.into_inner().unwrap().unwrap()
        };
        let timed = policy_with_condition(r#"{"NumericGreaterThan": {"aws:EpochTime": "1"}}"#);
        for (policy, holds_longer) in [(policy_with_condition("{}"), true), (timed, false)] {
            let cached = cached(&policy);
            let target = queue(1, Some(&policy));
            assert!(
                cached.is_still_valid(&target, cached.at_ms + TIME_DEPENDENT_VERDICT_TTL_MS - 1)
            );
            assert_eq!(
                cached.is_still_valid(&target, cached.at_ms + TIME_DEPENDENT_VERDICT_TTL_MS),
                holds_longer
            );
        }
    }
}
