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
const DELIVERY_POLICY_ATTRIBUTE: &str = "DeliveryPolicy";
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
    pub(super) fn new(topic: &Topic, row: &Subscription, partition_count: usize) -> Self {
        let topic_policy = topic.row.attributes.get(DELIVERY_POLICY_ATTRIBUTE);
        Self::from_policies(
            &row.protocol,
            row.attribute(DELIVERY_POLICY_ATTRIBUTE),
            topic_policy.map(|text| &**text),
            partition_count,
        )
    }

    fn from_policies(
        protocol: &str,
        subscription_policy: Option<&str>,
        topic_policy: Option<&str>,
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
        let subscription_policy =
            SubscriptionAttributes::from_stored(&policy_attribute(subscription_policy))
                .delivery_policy;
        let topic_policy =
            TopicAttributes::from_stored(&policy_attribute(topic_policy)).delivery_policy;
        let policy = EffectiveDeliveryPolicy::new(
            &topic_policy.unwrap_or_default(),
            &subscription_policy.unwrap_or_default(),
        );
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
fn policy_attribute(policy: Option<&str>) -> BTreeMap<String, String> {
    let policy = policy.map(|text| (DELIVERY_POLICY_ATTRIBUTE.to_owned(), text.to_owned()));
    policy.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPIC_POLICY: &str = r#"{"http":{"defaultHealthyRetryPolicy":{"numRetries":7},"defaultThrottlePolicy":{"maxReceivesPerSecond":10},"defaultRequestPolicy":{"headerContentType":"application/json"}}}"#;

    #[test]
    fn subscription_policy_overrides_topic_policy() {
        let subscription_policy =
            r#"{"healthyRetryPolicy":{"minDelayTarget":1,"maxDelayTarget":1,"numRetries":2}}"#;
        let subscription_policy =
            Settings::from_policies("http", Some(subscription_policy), Some(TOPIC_POLICY), 3);
        assert_eq!(subscription_policy.retry.num_retries, 2);
        assert_eq!(
            subscription_policy.receives_per_second.map(NonZeroU32::get),
            Some(3)
        );
        assert_eq!(subscription_policy.content_type, "application/json");
        let topic_policy = Settings::from_policies("https", None, Some(TOPIC_POLICY), 1);
        assert_eq!(topic_policy.retry.num_retries, 7);
        let rate = topic_policy.worker().receives_per_second;
        assert_eq!(rate.map(NonZeroU32::get), Some(10));
        assert_eq!(
            Settings::from_policies("http", None, None, 1).retry,
            RetryPolicy::HTTP_DEFAULT
        );
    }

    #[test]
    fn non_http_protocols_have_fixed_policies() {
        let settings = Settings::from_policies("lambda", None, Some(TOPIC_POLICY), 1);
        assert_eq!(settings.retry, RetryPolicy::AWS_MANAGED);
        assert_eq!(settings.receives_per_second, None);
    }
}
