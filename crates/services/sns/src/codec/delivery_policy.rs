//! Delivery policies: a JSON attribute of a topic or subscription that sets the retries, rate limit and content type of
//! HTTP deliveries.
//!
//! AWS returns a policy in a normalized form, which [`TopicDeliveryPolicy::to_text`] and [`DeliveryPolicy::to_text`]
//! produce. The effective policy is computed per section: the subscription's, else the topic's, else AWS's default.
//! [`RetryPolicy`] computes the delays.

use levada_wire::names::parse_bool;
use serde::Serialize;
use serde_json::Value;

use super::RetryPolicy;
use super::attribute_error::{AttributeError, object};
use super::delivery_sections::{
    CONTENT_TYPE_DEFAULT, NAME, RequestPolicy, RetryPolicyInput, ThrottlePolicy, invalid_member,
    members, section,
};

/// A subscription's delivery policy, as set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeliveryPolicy {
    /// The retry policy.
    pub healthy_retry_policy: Option<RetryPolicyInput>,
    /// The rate limit.
    pub throttle_policy: Option<ThrottlePolicy>,
    /// The content type.
    pub request_policy: Option<RequestPolicy>,
}

/// A subscription's policy as AWS serializes it, with null for unset sections.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SubscriptionText<'a> {
    healthy_retry_policy: Option<RetryPolicyInput>,
    sickly_retry_policy: Option<()>,
    throttle_policy: Option<ThrottlePolicy>,
    request_policy: Option<&'a RequestPolicy>,
    guaranteed: bool,
}

impl SubscriptionText<'_> {
    fn text(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

impl DeliveryPolicy {
    /// Parses the attribute value.
    pub(super) fn parse(text: &str) -> Result<Self, AttributeError> {
        let map = object(NAME, text)?;
        members(
            "",
            &map,
            &[
                "healthyRetryPolicy",
                "sicklyRetryPolicy",
                "throttlePolicy",
                "requestPolicy",
                "guaranteed",
            ],
        )?;
        let retry = section(&map, "healthyRetryPolicy")?;
        let throttle = section(&map, "throttlePolicy")?;
        let request = section(&map, "requestPolicy")?;
        Ok(Self {
            healthy_retry_policy: retry
                .map(|m| RetryPolicyInput::parse("healthyRetryPolicy", m, true))
                .transpose()?,
            throttle_policy: throttle
                .map(|m| ThrottlePolicy::parse("throttlePolicy", m))
                .transpose()?
                .flatten(),
            request_policy: request
                .map(|m| RequestPolicy::parse("requestPolicy", m))
                .transpose()?
                .flatten(),
        })
    }

    /// Formats the policy as `GetSubscriptionAttributes` returns it.
    pub fn to_text(&self) -> String {
        let retry = self.healthy_retry_policy.map(|input| input.effective());
        SubscriptionText {
            healthy_retry_policy: retry.as_ref().map(RetryPolicyInput::full),
            sickly_retry_policy: None,
            throttle_policy: self.throttle_policy,
            request_policy: self.request_policy.as_ref(),
            guaranteed: false,
        }
        .text()
    }
}

/// A topic's delivery policy, as set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicDeliveryPolicy {
    /// The default retry policy of subscriptions.
    pub default_healthy_retry_policy: Option<RetryPolicyInput>,
    /// Whether the policies of subscriptions are ignored.
    pub disable_subscription_overrides: bool,
    /// The default rate limit of each subscription.
    pub default_throttle_policy: Option<ThrottlePolicy>,
    /// The default content type of subscriptions.
    pub default_request_policy: Option<RequestPolicy>,
}

#[derive(Serialize)]
struct TopicText<'a> {
    http: TopicHttpText<'a>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TopicHttpText<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    default_healthy_retry_policy: Option<RetryPolicyInput>,
    disable_subscription_overrides: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    default_throttle_policy: Option<ThrottlePolicy>,
    #[serde(skip_serializing_if = "Option::is_none")]
    default_request_policy: Option<&'a RequestPolicy>,
}

impl TopicDeliveryPolicy {
    /// Parses the attribute value. Returns `None` for an empty policy.
    pub(super) fn parse(text: &str) -> Result<Option<Self>, AttributeError> {
        let map = object(NAME, text)?;
        members("", &map, &["http"])?;
        let Some(http) = section(&map, "http")? else {
            return Ok(None);
        };
        members(
            "http",
            http,
            &[
                "defaultHealthyRetryPolicy",
                "defaultSicklyRetryPolicy",
                "disableSubscriptionOverrides",
                "defaultThrottlePolicy",
                "defaultRequestPolicy",
            ],
        )?;
        let retry = section(http, "defaultHealthyRetryPolicy")?;
        let throttle = section(http, "defaultThrottlePolicy")?;
        let request = section(http, "defaultRequestPolicy")?;
        let disable_subscription_overrides = match http.get("disableSubscriptionOverrides") {
            None | Some(Value::Null) => false,
            Some(Value::Bool(flag)) => *flag,
            Some(other) => other.as_str().and_then(parse_bool).ok_or_else(|| {
                let reason = "must be true or false";
                invalid_member("http", "disableSubscriptionOverrides", reason)
            })?,
        };
        Ok(Some(Self {
            default_healthy_retry_policy: retry
                .map(|m| RetryPolicyInput::parse("http.defaultHealthyRetryPolicy", m, false))
                .transpose()?,
            disable_subscription_overrides,
            default_throttle_policy: throttle
                .map(|m| ThrottlePolicy::parse("http.defaultThrottlePolicy", m))
                .transpose()?
                .flatten(),
            default_request_policy: request
                .map(|m| RequestPolicy::parse("http.defaultRequestPolicy", m))
                .transpose()?
                .flatten(),
        }))
    }

    /// Formats the `DeliveryPolicy` attribute of `GetTopicAttributes`.
    pub fn to_text(&self) -> String {
        self.to_json(
            self.default_healthy_retry_policy,
            self.default_request_policy.as_ref(),
        )
    }

    /// Formats the `EffectiveDeliveryPolicy` attribute of `GetTopicAttributes`.
    pub fn to_effective_text(&self) -> String {
        let effective = EffectiveDeliveryPolicy::new(self, &DeliveryPolicy::default());
        self.to_json(
            Some(RetryPolicyInput::full(&effective.retry)),
            Some(&effective.request),
        )
    }

    fn to_json(&self, retry: Option<RetryPolicyInput>, request: Option<&RequestPolicy>) -> String {
        let text = TopicText {
            http: TopicHttpText {
                default_healthy_retry_policy: retry,
                disable_subscription_overrides: self.disable_subscription_overrides,
                default_throttle_policy: self.default_throttle_policy,
                default_request_policy: request,
            },
        };
        serde_json::to_string(&text).unwrap_or_default()
    }
}

/// The policy that applies to a subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectiveDeliveryPolicy {
    /// The retry policy.
    pub retry: RetryPolicy,
    /// The rate limit; `None` means unlimited.
    pub throttle: Option<ThrottlePolicy>,
    /// The content type.
    pub request: RequestPolicy,
}

impl EffectiveDeliveryPolicy {
    /// Combines the policies of a topic and a subscription. Pass an empty policy for one that is not set.
    pub fn new(topic: &TopicDeliveryPolicy, subscription: &DeliveryPolicy) -> Self {
        let none = DeliveryPolicy::default();
        let subscription_policy = if topic.disable_subscription_overrides {
            &none
        } else {
            subscription
        };
        let retry = subscription_policy
            .healthy_retry_policy
            .or(topic.default_healthy_retry_policy);
        let request = subscription_policy
            .request_policy
            .as_ref()
            .or(topic.default_request_policy.as_ref());
        Self {
            retry: retry.unwrap_or_default().effective(),
            throttle: subscription_policy
                .throttle_policy
                .or(topic.default_throttle_policy),
            request: request.cloned().unwrap_or_else(|| RequestPolicy {
                header_content_type: CONTENT_TYPE_DEFAULT.to_owned(),
            }),
        }
    }

    /// Formats the `EffectiveDeliveryPolicy` attribute of `GetSubscriptionAttributes`.
    pub fn to_text(&self) -> String {
        SubscriptionText {
            healthy_retry_policy: Some(RetryPolicyInput::full(&self.retry)),
            sickly_retry_policy: None,
            throttle_policy: self.throttle,
            request_policy: Some(&self.request),
            guaranteed: false,
        }
        .text()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::delivery_sections::CONTENT_TYPES;

    fn error_message(result: Result<impl std::fmt::Debug, AttributeError>) -> String {
        result
            .unwrap_err()
            .into_multi_attribute_error()
            .message
            .into_owned()
    }

    #[test]
    fn invalid_or_unknown_policy_sections_are_rejected() {
        let parse = |text: &str| DeliveryPolicy::parse(text);
        assert!(parse(r#"{"throttlePolicy":{"maxReceivesPerSecond":1}}"#).is_ok());
        assert!(error_message(parse(r#"{"throttlePolicy":{"maxReceivesPerSecond":0}}"#)).ends_with(
            "DeliveryPolicy: throttlePolicy.maxReceivesPerSecond must be greater than or equal to 1"
        ));
        for good in CONTENT_TYPES.iter().chain(&["text/plain; charset=UTF-8"]) {
            let text = format!("{{\"requestPolicy\":{{\"headerContentType\":\"{good}\"}}}}");
            assert!(parse(&text).is_ok(), "{good}");
        }
        for bad in ["", "image/png", "text/plain; a=\\r\\nb"] {
            let text = format!("{{\"requestPolicy\":{{\"headerContentType\":\"{bad}\"}}}}");
            assert!(
                error_message(parse(&text)).contains("not a supported content type"),
                "{bad}"
            );
        }
        assert!(
            parse(r#"{"healthyRetryPolicy":null,"sicklyRetryPolicy":null,"guaranteed":false}"#)
                .is_ok()
        );
        for (bad, reason) in [
            (r#"{"http":{}}"#, "Unexpected JSON member: http"),
            (
                r#"{"throttlePolicy":{"x":1}}"#,
                "Unexpected JSON member: throttlePolicy.x",
            ),
            (
                r#"{"throttlePolicy":1}"#,
                "throttlePolicy must be a JSON object",
            ),
            ("[]", "failed to parse JSON. Expected an object."),
        ] {
            let expected =
                format!("Invalid parameter: Attributes Reason: DeliveryPolicy: {reason}");
            assert_eq!(error_message(parse(bad)), expected, "{bad}");
        }
        let of_topic = |text: &str| error_message(TopicDeliveryPolicy::parse(text));
        assert!(of_topic(r#"{"healthyRetryPolicy":{}}"#).ends_with("member: healthyRetryPolicy"));
        assert!(
            of_topic(r#"{"http":{"disableSubscriptionOverrides":"yes"}}"#)
                .ends_with("http.disableSubscriptionOverrides must be true or false")
        );
        assert!(
            of_topic(r#"{"http":{"defaultHealthyRetryPolicy":{"numRetries":101}}}"#).ends_with(
                "http.defaultHealthyRetryPolicy.numRetries must be less than or equal to 100"
            )
        );
    }

    #[test]
    fn serialized_policies_match_aws_recordings() {
        let subscription_policy = DeliveryPolicy::parse(
            r#"{"healthyRetryPolicy":{"minDelayTarget":1,"maxDelayTarget":1,"numRetries":0},"throttlePolicy":{"maxReceivesPerSecond":1000}}"#,
        )
        .unwrap();
        let retries = r#"{"minDelayTarget":1,"maxDelayTarget":1,"numRetries":0,"numMaxDelayRetries":0,"numNoDelayRetries":0,"numMinDelayRetries":0,"backoffFunction":"linear"}"#;
        let text = |request: &str| {
            format!(
                r#"{{"healthyRetryPolicy":{retries},"sicklyRetryPolicy":null,"throttlePolicy":{{"maxReceivesPerSecond":1000}},"requestPolicy":{request},"guaranteed":false}}"#
            )
        };
        assert_eq!(subscription_policy.to_text(), text("null"));
        let topic = TopicDeliveryPolicy::parse(
            r#"{"http":{"defaultRequestPolicy":{"headerContentType":"application/json"}}}"#,
        )
        .unwrap()
        .unwrap();
        assert_eq!(
            topic.to_text(),
            r#"{"http":{"disableSubscriptionOverrides":false,"defaultRequestPolicy":{"headerContentType":"application/json"}}}"#
        );
        let effective = EffectiveDeliveryPolicy::new(&topic, &subscription_policy);
        assert_eq!(
            effective.to_text(),
            text(r#"{"headerContentType":"application/json"}"#)
        );
        // The serialized form round-trips.
        assert_eq!(
            DeliveryPolicy::parse(&subscription_policy.to_text())
                .unwrap()
                .to_text(),
            subscription_policy.to_text()
        );
        assert_eq!(
            TopicDeliveryPolicy::parse(&topic.to_text()),
            Ok(Some(topic))
        );
    }

    /// CloudFormation writes numbers and booleans as strings.
    #[test]
    fn numbers_and_booleans_are_accepted_as_strings() {
        let policy = |number: &str, flag: &str| {
            let text = format!(
                "{{\"http\":{{\"defaultThrottlePolicy\":{{\"maxReceivesPerSecond\":{number}}},\"disableSubscriptionOverrides\":{flag}}}}}"
            );
            TopicDeliveryPolicy::parse(&text)
        };
        assert_eq!(policy("\"7\"", "\"True\""), policy("7", "true"));
        assert!(policy("7", "true").is_ok());
        for (number, flag) in [("\"7.5\"", "true"), ("\"\"", "true"), ("7", "\"yes\"")] {
            assert!(policy(number, flag).is_err(), "{number} {flag}");
        }
    }

    #[test]
    fn topic_can_disable_subscription_overrides() {
        let topic = |disabled: bool| {
            TopicDeliveryPolicy::parse(&format!(
                "{{\"http\":{{\"defaultHealthyRetryPolicy\":{{\"numRetries\":7}},\"disableSubscriptionOverrides\":{disabled},\"defaultThrottlePolicy\":{{\"maxReceivesPerSecond\":5}}}}}}"
            ))
            .unwrap()
            .unwrap()
        };
        let subscription_policy = DeliveryPolicy::parse(
            r#"{"healthyRetryPolicy":{"minDelayTarget":1,"maxDelayTarget":2,"numRetries":9}}"#,
        )
        .unwrap();
        let allowed = EffectiveDeliveryPolicy::new(&topic(false), &subscription_policy);
        assert_eq!(
            (
                allowed.retry.num_retries,
                allowed.retry.max_delay_target_secs
            ),
            (9, 2)
        );
        let forbidden = EffectiveDeliveryPolicy::new(&topic(true), &subscription_policy);
        assert_eq!(
            (
                forbidden.retry.num_retries,
                forbidden.retry.max_delay_target_secs
            ),
            (7, 20)
        );
        for effective in [allowed, forbidden] {
            assert_eq!(effective.throttle.unwrap().max_receives_per_second, 5);
            assert_eq!(effective.request.header_content_type, CONTENT_TYPE_DEFAULT);
        }
        let none = EffectiveDeliveryPolicy::new(
            &TopicDeliveryPolicy::default(),
            &DeliveryPolicy::default(),
        );
        assert_eq!(none.retry, RetryPolicy::HTTP_DEFAULT);
        assert_eq!(none.throttle, None);
    }
}
