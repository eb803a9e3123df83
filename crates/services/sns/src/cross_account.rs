//! Decides by a queue's policy whether a topic of another account may send to it.
//!
//! A policy is not evaluated for each message: the verdict is cached with the subscription until the queue changes, or
//! for a second if it depends on the time.

use std::sync::{Mutex, PoisonError};

use levada_broker::{Queue, Topic};
use levada_policy::iam::{self, Outcome, Policy};
use levada_types::QueueId;
use tracing::info;

/// The service principal that sends for topics. Source: SNS's guide, "Subscribing an Amazon SQS queue to an Amazon SNS
/// topic".
const SNS_PRINCIPAL: &str = "sns.amazonaws.com";
/// Condition keys that can change a verdict as time passes, though queue and topic stay the same.
const TIME_KEYS: [&str; 2] = ["aws:currenttime", "aws:epochtime"];
/// How long a verdict is cached that depends on the time.
const TIMED_VERDICT_MS: u64 = 1_000;

/// Whether a queue's policy lets a topic of another account send to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Verdict {
    allows: bool,
    /// It may change as time passes, though queue and topic stay the same.
    depends_on_time: bool,
}

/// Whether a topic may send to a queue: always within one account, else by the queue's policy.
fn verdict(topic: &Topic, topic_arn: &str, queue: &Queue, now_ms: u64) -> Verdict {
    let always = |allows| Verdict {
        allows,
        depends_on_time: false,
    };
    if topic.account == queue.account {
        return always(true);
    }
    let policy = queue.attributes.get("Policy");
    let Some(policy) = policy.and_then(|text| Policy::parse(text).ok()) else {
        return always(false);
    };
    let (region, account, name) = (&queue.region, queue.account, &queue.name);
    let partition = region.partition();
    let request = iam::Request {
        caller: iam::Caller::Service(SNS_PRINCIPAL),
        action: "sqs:SendMessage",
        resource: &format!("arn:{partition}:sqs:{region}:{account}:{name}"),
        context: &context_of_topic(topic, topic_arn, queue, now_ms),
    };
    Verdict {
        allows: policy.evaluate(&request).outcome == Outcome::Allow,
        depends_on_time: TIME_KEYS.iter().any(|key| policy.looks_at(key)),
    }
}

/// The condition keys of what a topic sends to a queue.
fn context_of_topic(topic: &Topic, topic_arn: &str, queue: &Queue, now_ms: u64) -> iam::Context {
    let (source, owner) = (topic.account.to_string(), queue.account.to_string());
    let to = (&*owner, queue.region.as_str());
    let mut context = iam::Context::of_service(SNS_PRINCIPAL, to, (&source, topic_arn), now_ms);
    context.insert("aws:SourceOwner", source);
    context
}

/// Whether a topic may send to a queue: always within one account, else by the queue's policy.
pub(crate) fn topic_may_send(topic: &Topic, queue: &Queue, now_ms: u64) -> bool {
    // Checked first to save making the ARN.
    topic.account == queue.account || verdict(topic, &topic.arn(), queue, now_ms).allows
}

/// The last verdict of a queue's policy on a subscription's topic.
#[derive(Debug, Default)]
pub(crate) struct VerdictCache(Mutex<Option<CachedVerdict>>);

#[derive(Clone, Copy, Debug)]
struct CachedVerdict {
    queue: QueueId,
    version: u64,
    verdict: Verdict,
    at_ms: u64,
}

impl CachedVerdict {
    fn holds(&self, queue: &Queue, now_ms: u64) -> bool {
        (self.queue, self.version) == (queue.id, queue.version)
            && (!self.verdict.depends_on_time || now_ms.abs_diff(self.at_ms) < TIMED_VERDICT_MS)
    }
}

impl VerdictCache {
    /// As [`topic_may_send`]; a refusal is logged when it is new.
    pub(crate) fn may_send(&self, topic: &Topic, queue: &Queue, now_ms: u64) -> bool {
        if topic.account == queue.account {
            return true;
        }
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cached) = cache.as_ref().filter(|cached| cached.holds(queue, now_ms)) {
            return cached.verdict.allows;
        }
        let topic_arn = topic.arn();
        let verdict = verdict(topic, &topic_arn, queue, now_ms);
        let is_news = cache.as_ref().is_none_or(|cached| cached.verdict.allows);
        if !verdict.allows && is_news {
            info!(
                topic = topic_arn,
                queue = %queue.name,
                account = %queue.account,
                "the queue's policy denies delivery from a topic in another account"
            );
        }
        *cache = Some(CachedVerdict {
            queue: queue.id,
            version: queue.version,
            verdict,
            at_ms: now_ms,
        });
        verdict.allows
    }
}

#[cfg(test)]
mod tests {
    use levada_engine::proto::{QueueRow, TopicRow};

    use super::*;

    const NOW_MS: u64 = 1_767_225_600_000;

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

    fn allowing(condition: &str) -> String {
        format!(
            r#"{{"Statement": {{"Effect": "Allow", "Principal": {{"Service": "sns.amazonaws.com"}}, "Action": "SQS:SendMessage",
                "Resource": "arn:aws:sqs:eu-west-3:444455556666:orders", "Condition": {condition}}}}}"#
        )
    }

    #[test]
    fn a_queue_of_another_account_is_asked() {
        let theirs = topic("111122223333");
        assert!(!topic_may_send(&theirs, &queue(1, None), NOW_MS));
        assert!(!topic_may_send(
            &theirs,
            &queue(1, Some("no policy")),
            NOW_MS
        ));
        assert!(topic_may_send(
            &theirs,
            &queue(1, Some(&allowing("{}"))),
            NOW_MS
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
            let asked = queue(1, Some(&allowing(condition)));
            assert_eq!(
                topic_may_send(&theirs, &asked, NOW_MS),
                allows,
                "{condition}"
            );
        }
        // Within one account no policy is needed.
        assert!(topic_may_send(
            &topic("444455556666"),
            &queue(1, None),
            NOW_MS
        ));
    }

    #[test]
    fn what_was_said_is_kept_for_one_version() {
        let (theirs, cache) = (topic("111122223333"), VerdictCache::default());
        let open = allowing("{}");
        assert!(cache.may_send(&theirs, &queue(1, Some(&open)), NOW_MS));
        // The policy is not read again, as the queue's version is the same.
        assert!(cache.may_send(&theirs, &queue(1, None), NOW_MS));
        assert!(!cache.may_send(&theirs, &queue(2, None), NOW_MS));
        assert!(cache.may_send(&theirs, &queue(3, Some(&open)), NOW_MS));
        let of_that_name = Queue {
            id: QueueId(2),
            ..queue(3, None)
        };
        assert!(!cache.may_send(&theirs, &of_that_name, NOW_MS));
    }

    #[test]
    fn what_depends_on_the_time_is_kept_for_a_second() {
        let theirs = topic("111122223333");
        let cached = |policy: &str| {
            let cache = VerdictCache::default();
            assert!(cache.may_send(&theirs, &queue(1, Some(policy)), NOW_MS));
            cache.0.into_inner().unwrap().unwrap()
        };
        let timed = allowing(r#"{"NumericGreaterThan": {"aws:EpochTime": "1"}}"#);
        for (policy, holds_longer) in [(allowing("{}"), true), (timed, false)] {
            let cached = cached(&policy);
            let asked = queue(1, Some(&policy));
            assert!(cached.holds(&asked, cached.at_ms + TIMED_VERDICT_MS - 1));
            assert_eq!(
                cached.holds(&asked, cached.at_ms + TIMED_VERDICT_MS),
                holds_longer
            );
        }
    }
}
