//! The delivery settings of one subscription, from its row and its topic's.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use levada_broker::Topic;
use levada_engine::Subscription;

use crate::codec::{
    EffectiveDeliveryPolicy, RetryPolicy, SubscriptionAttributes, SubscriptionProtocol,
    TopicAttributes,
};
use crate::deliver::schedule::{fixed_policy, schedule};
use crate::deliver::worker::WorkerSettings;

/// The attribute with the delivery policy, of topics and of subscriptions.
const POLICY: &str = "DeliveryPolicy";
/// The content type for protocols without a policy, which do not use it.
const NO_CONTENT_TYPE: &str = "";

/// The settings that a worker runs with. When they change, a new worker is started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Settings {
    protocol: SubscriptionProtocol,
    retry: RetryPolicy,
    receives_per_second: Option<NonZeroU32>,
    /// The content type of HTTP posts.
    pub(super) content_type: String,
}

impl Settings {
    /// Computes a subscription's settings. Its rate limit is divided among the partitions of its delivery queue.
    pub(super) fn of(topic: &Topic, row: &Subscription, partition_count: usize) -> Self {
        let of_topic = topic.row.attributes.get(POLICY);
        Self::by(
            &row.protocol,
            row.attribute(POLICY),
            of_topic.map(|text| &**text),
            partition_count,
        )
    }

    fn by(
        protocol: &str,
        own: Option<&str>,
        of_topic: Option<&str>,
        partition_count: usize,
    ) -> Self {
        // A protocol that only a newer version knows is not delivered here.
        let protocol = SubscriptionProtocol::from_name(protocol);
        let protocol = protocol.unwrap_or(SubscriptionProtocol::Firehose);
        if !protocol.is_http() {
            return Self {
                protocol,
                retry: fixed_policy(protocol),
                receives_per_second: None,
                content_type: NO_CONTENT_TYPE.to_owned(),
            };
        }
        let own = SubscriptionAttributes::from_stored(&only(own)).delivery_policy;
        let of_topic = TopicAttributes::from_stored(&only(of_topic)).delivery_policy;
        let policy =
            EffectiveDeliveryPolicy::of(&of_topic.unwrap_or_default(), &own.unwrap_or_default());
        let partition_count = u32::try_from(partition_count.max(1)).unwrap_or(1);
        let per_partition = |rate: u32| NonZeroU32::new((rate / partition_count).max(1));
        Self {
            protocol,
            retry: policy.retry,
            receives_per_second: policy
                .throttle
                .and_then(|throttle| per_partition(throttle.max_receives_per_second)),
            content_type: policy.request.header_content_type,
        }
    }

    /// The settings in the form that a worker takes.
    pub(super) fn worker(&self) -> WorkerSettings {
        WorkerSettings {
            receives_per_second: self.receives_per_second,
            ..WorkerSettings::new(schedule(self.protocol, self.retry))
        }
    }
}

/// Returns an attribute map with only the delivery policy, because other attributes are slow to parse.
fn only(policy: Option<&str>) -> BTreeMap<String, String> {
    let policy = policy.map(|text| (POLICY.to_owned(), text.to_owned()));
    policy.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OF_TOPIC: &str = r#"{"http":{"defaultHealthyRetryPolicy":{"numRetries":7},"defaultThrottlePolicy":{"maxReceivesPerSecond":10},"defaultRequestPolicy":{"headerContentType":"application/json"}}}"#;

    #[test]
    fn subscription_policy_overrides_topic_policy() {
        let own =
            r#"{"healthyRetryPolicy":{"minDelayTarget":1,"maxDelayTarget":1,"numRetries":2}}"#;
        let own = Settings::by("http", Some(own), Some(OF_TOPIC), 3);
        assert_eq!(own.retry.num_retries, 2);
        assert_eq!(own.receives_per_second.map(NonZeroU32::get), Some(3));
        assert_eq!(own.content_type, "application/json");
        let of_topic = Settings::by("https", None, Some(OF_TOPIC), 1);
        assert_eq!(of_topic.retry.num_retries, 7);
        let rate = of_topic.worker().receives_per_second;
        assert_eq!(rate.map(NonZeroU32::get), Some(10));
        assert_eq!(
            Settings::by("http", None, None, 1).retry,
            RetryPolicy::HTTP_DEFAULT
        );
    }

    #[test]
    fn non_http_protocols_have_fixed_policies() {
        let settings = Settings::by("lambda", None, Some(OF_TOPIC), 1);
        assert_eq!(settings.retry, RetryPolicy::AWS_MANAGED);
        assert_eq!(settings.receives_per_second, None);
    }
}
