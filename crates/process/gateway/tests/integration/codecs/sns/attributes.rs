//! Attributes of topics and subscriptions: valid values, error messages, and how they are returned.

use std::collections::BTreeMap;

use levada_sns::codec::{
    DeliveryPolicy, FilterPolicyScope, ManagementRequest, SubscriptionArn, SubscriptionAttributes,
    SubscriptionCounts, SubscriptionProperties, SubscriptionProtocol, TopicArn, TopicAttributes,
    TopicDeliveryPolicy,
};

use super::{QUEUE, SUBSCRIPTION, TOPIC, form, management_request, outcome, post};

const FIFO_TOPIC: &str = "arn:aws:sns:us-east-1:000000000001:orders.fifo";

fn set(topic: &str, name: &str, value: &str) -> String {
    let members = [
        ("TopicArn", topic),
        ("AttributeName", name),
        ("AttributeValue", value),
    ];
    outcome("SetTopicAttributes", &members)
}

fn create(name: &str, attributes: &[(&str, &str)]) -> String {
    let keys: Vec<(String, String)> = (1..=attributes.len())
        .map(|n| {
            (
                format!("Attributes.entry.{n}.key"),
                format!("Attributes.entry.{n}.value"),
            )
        })
        .collect();
    let mut members = vec![("Name", name)];
    for ((key, value), (attribute, text)) in keys.iter().zip(attributes) {
        members.extend([(&**key, *attribute), (&**value, *text)]);
    }
    outcome("CreateTopic", &members)
}

fn subscribe(protocol: &str, endpoint: &str, name: &str, value: &str) -> String {
    let members = [
        ("TopicArn", TOPIC),
        ("Protocol", protocol),
        ("Endpoint", endpoint),
        ("Attributes.entry.1.key", name),
        ("Attributes.entry.1.value", value),
    ];
    outcome("Subscribe", &members)
}

fn set_subscription(name: &str, value: &str) -> String {
    let members = [
        ("SubscriptionArn", SUBSCRIPTION),
        ("AttributeName", name),
        ("AttributeValue", value),
    ];
    outcome("SetSubscriptionAttributes", &members)
}

#[test]
fn topic_attributes_are_accepted_only_within_their_limits() {
    let role = "arn:aws:iam::000000000001:role/r";
    let hundred = "é".repeat(100);
    let policy = r#"{"Statement":{"Effect":"Allow","Action":"SNS:Publish"}}"#;
    for (topic, name, good, bad) in [
        (TOPIC, "DisplayName", &*hundred, &*format!("{hundred}a")),
        (TOPIC, "DisplayName", "", "a\nb"),
        (TOPIC, "MaximumMessageSize", "1024", "1023"),
        (TOPIC, "MaximumMessageSize", "1048576", "1048577"),
        (TOPIC, "MaximumMessageSize", "2048", "+2048"),
        (TOPIC, "SignatureVersion", "1", "0"),
        (TOPIC, "SignatureVersion", "2", "3"),
        (TOPIC, "TracingConfig", "PassThrough", "passthrough"),
        (TOPIC, "TracingConfig", "Active", ""),
        (FIFO_TOPIC, "TracingConfig", "Active", "active"),
        (TOPIC, "Policy", policy, ""),
        (TOPIC, "HTTPSuccessFeedbackRoleArn", role, "r"),
        (
            TOPIC,
            "SQSFailureFeedbackRoleArn",
            "",
            "arn:aws:iam::1:role/r",
        ),
        (TOPIC, "LambdaSuccessFeedbackSampleRate", "0", "-1"),
        (TOPIC, "FirehoseSuccessFeedbackSampleRate", "100", "101"),
        (TOPIC, "ApplicationSuccessFeedbackSampleRate", "5", ""),
        (FIFO_TOPIC, "ContentBasedDeduplication", "True", "yes"),
        (
            FIFO_TOPIC,
            "FifoThroughputScope",
            "MessageGroup",
            "messageGroup",
        ),
        (FIFO_TOPIC, "FifoThroughputScope", "Topic", "x"),
        (
            FIFO_TOPIC,
            "ArchivePolicy",
            r#"{"MessageRetentionPeriod":1}"#,
            r#"{"MessageRetentionPeriod":0}"#,
        ),
        (
            FIFO_TOPIC,
            "ArchivePolicy",
            r#"{"MessageRetentionPeriod":"365"}"#,
            r#"{"MessageRetentionPeriod":366}"#,
        ),
        (FIFO_TOPIC, "ArchivePolicy", "{}", r#"{"Days":1}"#),
        (TOPIC, "DeliveryPolicy", "{}", "[]"),
        (TOPIC, "DeliveryPolicy", "", "x"),
    ] {
        assert_eq!(set(topic, name, good), "ok", "{name} {good}");
        let rejected = set(topic, name, bad);
        assert!(
            rejected.starts_with("InvalidParameter: Invalid parameter: "),
            "{rejected}"
        );
    }
    // A KMS key is checked only when it is used.
    for key in ["alias/aws/sns", "anything", ""] {
        assert_eq!(set(TOPIC, "KmsMasterKeyId", key), "ok");
    }
    assert_eq!(
        set(TOPIC, "SignatureVersion", "3"),
        "InvalidParameter: Invalid parameter: SignatureVersion: Invalid value [3]. Must be 1 or 2."
    );
    assert_eq!(
        create("a", &[("SignatureVersion", "3")]),
        "InvalidParameter: Invalid parameter: Attributes Reason: SignatureVersion: Invalid value [3]. Must be 1 or 2."
    );
}

#[test]
fn unknown_and_immutable_topic_attributes_are_rejected() {
    let unknown = "InvalidParameter: Invalid parameter: AttributeName";
    for name in [
        "Owner",
        "TopicArn",
        "FifoTopic",
        "displayName",
        "",
        "HTTPSSuccessFeedbackRoleArn",
    ] {
        assert_eq!(set(TOPIC, name, "false"), unknown, "{name}");
    }
    for name in [
        "ContentBasedDeduplication",
        "FifoThroughputScope",
        "ArchivePolicy",
    ] {
        assert_eq!(set(TOPIC, name, "true"), unknown, "{name}");
        let created = create("a", &[(name, "true")]);
        let expected = format!(
            "InvalidParameter: Invalid parameter: Attributes Reason: Unknown attribute {name}"
        );
        assert_eq!(created, expected);
    }
    let fifo = [("FifoTopic", "true"), ("ContentBasedDeduplication", "true")];
    assert_eq!(create("a.fifo", &fifo), "ok");
}

fn topic(attributes: &[(&str, &str)]) -> TopicAttributes {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let map: BTreeMap<String, String> = attributes.iter().map(owned).collect();
    TopicAttributes::from_stored(&map)
}

fn changes(topic: &str, name: &str, value: &str) -> TopicAttributes {
    let members = [
        ("TopicArn", topic),
        ("AttributeName", name),
        ("AttributeValue", value),
    ];
    match management_request(post(form("SetTopicAttributes", &members))) {
        ManagementRequest::SetTopicAttributes(set) => set.changes().unwrap(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn topic_description_matches_the_aws_recording() {
    let arn = TopicArn::parse(FIFO_TOPIC, "TopicArn").unwrap();
    let counts = SubscriptionCounts {
        confirmed: 2,
        pending: 1,
        deleted: 0,
    };
    let attributes = topic(&[
        ("FifoTopic", "true"),
        ("DisplayName", "TestTopic"),
        ("SignatureVersion", "2"),
    ]);
    let map = attributes.describe(&arn, &counts, None);
    let names: Vec<&str> = map.keys().map(String::as_str).collect();
    assert_eq!(
        names,
        [
            "ContentBasedDeduplication",
            "DisplayName",
            "EffectiveDeliveryPolicy",
            "FifoTopic",
            "Owner",
            "Policy",
            "SignatureVersion",
            "SubscriptionsConfirmed",
            "SubscriptionsDeleted",
            "SubscriptionsPending",
            "TopicArn",
        ]
    );
    assert_eq!(map["ContentBasedDeduplication"], "false");
    assert_eq!(map["SubscriptionsPending"], "1");
    assert_eq!(map["Owner"], "000000000001");
    assert_eq!(
        map["EffectiveDeliveryPolicy"],
        r#"{"http":{"defaultHealthyRetryPolicy":{"minDelayTarget":20,"maxDelayTarget":20,"numRetries":3,"numMaxDelayRetries":0,"numNoDelayRetries":0,"numMinDelayRetries":0,"backoffFunction":"linear"},"disableSubscriptionOverrides":false,"defaultRequestPolicy":{"headerContentType":"text/plain; charset=UTF-8"}}}"#
    );
    let plain = topic(&[]).describe(&arn, &counts, None);
    assert!(!plain.contains_key("ContentBasedDeduplication"));
}

#[test]
fn topic_attributes_can_be_set_and_removed() {
    let retries = r#"{"http":{"defaultHealthyRetryPolicy":{"minDelayTarget":5,"maxDelayTarget":6,"numRetries":1}}}"#;
    let mut now = topic(&[("DisplayName", "x"), ("KmsMasterKeyId", "k")]);
    now = now.with(&changes(TOPIC, "DeliveryPolicy", retries));
    assert_eq!(
        now.verbatim["DeliveryPolicy"],
        r#"{"http":{"defaultHealthyRetryPolicy":{"minDelayTarget":5,"maxDelayTarget":6,"numRetries":1},"disableSubscriptionOverrides":false}}"#
    );
    now = now.with(&changes(
        TOPIC,
        "DeliveryPolicy",
        r#"{"http":{"defaultHealthyRetryPolicy":null}}"#,
    ));
    assert_eq!(
        now.verbatim["DeliveryPolicy"],
        r#"{"http":{"disableSubscriptionOverrides":false}}"#
    );
    for nothing in ["", "{}", r#"{"http":null}"#] {
        let none = now.with(&changes(TOPIC, "DeliveryPolicy", nothing));
        assert_eq!(none.verbatim.get("DeliveryPolicy"), None, "{nothing}");
    }
    now = now.with(&changes(TOPIC, "DeliveryPolicy", ""));
    now = now.with(&changes(TOPIC, "KmsMasterKeyId", ""));
    now = now.with(&changes(TOPIC, "DisplayName", ""));
    assert_eq!(
        now.verbatim,
        BTreeMap::from([("DisplayName".into(), String::new())])
    );
    now = now.with(&changes(TOPIC, "MaximumMessageSize", "2048"));
    assert_eq!(now.properties().maximum_message_size_bytes, 2048);
    assert_eq!(topic(&[]).properties().maximum_message_size_bytes, 262_144);
    assert_eq!((now.signature_version(), now.policy()), (1, None));
    let archived = changes(
        FIFO_TOPIC,
        "ArchivePolicy",
        r#"{"MessageRetentionPeriod":"30"}"#,
    );
    assert_eq!(archived.archive_retention_days, Some(30));
}

#[test]
fn requested_attributes_are_compared_with_an_existing_topic() {
    let existing = topic(&[("DisplayName", "x"), ("FifoTopic", "true")]);
    assert!(!topic(&[]).differs_from(&existing));
    assert!(!topic(&[("DisplayName", "x")]).differs_from(&existing));
    assert!(!topic(&[("ContentBasedDeduplication", "false")]).differs_from(&existing));
    assert!(topic(&[("DisplayName", "y")]).differs_from(&existing));
    assert!(topic(&[("ContentBasedDeduplication", "true")]).differs_from(&existing));
}

#[test]
fn invalid_subscription_attributes_get_the_errors_recorded_from_aws() {
    let invalid = "InvalidParameter: Invalid parameter: ";
    let among = format!("{invalid}Attributes Reason: ");
    assert_eq!(
        subscribe("sqs", QUEUE, "RawMessageDelivery", "wrongvalue"),
        format!("{among}RawMessageDelivery: Invalid value [wrongvalue]. Must be true or false.")
    );
    assert_eq!(
        set_subscription("RawMessageDelivery", ""),
        format!("{invalid}RawMessageDelivery: Invalid value []. Must be true or false.")
    );
    assert_eq!(
        set_subscription("fake-attribute", "x"),
        format!("{invalid}AttributeName")
    );
    assert_eq!(
        set_subscription("RedrivePolicy", r#"{"deadLetterTargetArn":"fake"}"#),
        format!("{invalid}RedrivePolicy: deadLetterTargetArn is an invalid arn")
    );
    assert_eq!(
        set_subscription("RedrivePolicy", "{invalidjson}"),
        format!(
            "{invalid}RedrivePolicy: failed to parse JSON. Unexpected character ('i' (code 105)): was expecting double-quote to start field name\n at [Source: REDACTED (`StreamReadFeature.INCLUDE_SOURCE_IN_LOCATION` disabled); line: 1, column: 2]"
        )
    );
    let both =
        r#"{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000001:d","maxReceiveCount":5}"#;
    assert_eq!(
        subscribe("sqs", QUEUE, "RedrivePolicy", both),
        format!("{among}RedrivePolicy: invalid JSON. Attribute maxReceiveCount is unknown.")
    );
    assert_eq!(
        subscribe("sqs", QUEUE, "FilterPolicyScope", "x"),
        format!(
            "{among}FilterPolicyScope: Invalid value [x]. Please use either MessageBody or MessageAttributes"
        )
    );
    let lambda = "arn:aws:lambda:us-east-1:000000000001:function:f";
    assert_eq!(
        subscribe("lambda", lambda, "RawMessageDelivery", "true"),
        format!("{among}Delivery protocol [lambda] does not support raw message delivery.")
    );
    assert_eq!(
        subscribe("lambda", lambda, "RawMessageDelivery", "false"),
        "ok"
    );
}

#[test]
fn valid_subscription_attributes_are_accepted() {
    let dead = r#"{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000001:d"}"#;
    for (name, value) in [
        ("RawMessageDelivery", "true"),
        ("FilterPolicy", r#"{"a":["b"]}"#),
        ("FilterPolicy", "{}"),
        ("FilterPolicy", ""),
        ("FilterPolicyScope", "MessageBody"),
        ("RedrivePolicy", dead),
        ("RedrivePolicy", "{}"),
        ("RedrivePolicy", ""),
        ("SubscriptionRoleArn", "arn:aws:iam::000000000001:role/r"),
        (
            "DeliveryPolicy",
            r#"{"requestPolicy":{"headerContentType":"text/csv"}}"#,
        ),
    ] {
        assert_eq!(set_subscription(name, value), "ok", "{name} {value}");
        assert_eq!(subscribe("sqs", QUEUE, name, value), "ok", "{name} {value}");
    }
    let replay = r#"{"PointType":"Timestamp","StartingPoint":"2023-09-22T09:50:20.000Z","EndingPoint":"2023-09-22T10:50:20Z"}"#;
    assert_eq!(set_subscription("ReplayPolicy", replay), "ok");
    assert!(subscribe("sqs", QUEUE, "ReplayPolicy", replay).contains("only supported for FIFO"));
    for bad in [
        r#"{"PointType":"Beginning","StartingPoint":"2023-09-22T09:50:20.000Z"}"#,
        r#"{"PointType":"Timestamp"}"#,
        r#"{"PointType":"Timestamp","StartingPoint":"yesterday"}"#,
        r#"{"PointType":"Timestamp","StartingPoint":"2023-09-22T09:50:20.000Z","EndingPoint":"2023-09-22T09:50:20Z"}"#,
        r#"{"PointType":"Timestamp","StartingPoint":"2023-09-22T09:50:20.000Z","Speed":2}"#,
    ] {
        assert!(
            set_subscription("ReplayPolicy", bad).contains("ReplayPolicy: "),
            "{bad}"
        );
    }
    let stream = "arn:aws:firehose:us-east-1:000000000001:deliverystream/d";
    assert!(
        subscribe("firehose", stream, "RawMessageDelivery", "true").contains("SubscriptionRoleArn")
    );
    let role = "arn:aws:iam::000000000001:role/r";
    assert_eq!(
        subscribe("firehose", stream, "SubscriptionRoleArn", role),
        "ok"
    );
}

fn subscription(attributes: &[(&str, &str)]) -> SubscriptionAttributes {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let map: BTreeMap<String, String> = attributes.iter().map(owned).collect();
    SubscriptionAttributes::from_stored(&map)
}

#[test]
fn subscription_description_matches_the_aws_recording() {
    let arn = SubscriptionArn::parse(SUBSCRIPTION).unwrap();
    let described = |attributes: &[(&str, &str)], protocol, endpoint, confirmed| {
        let properties = SubscriptionProperties {
            protocol,
            endpoint,
            fifo_topic: false,
        };
        subscription(attributes).describe(
            &arn,
            &properties,
            confirmed,
            "000000000002".parse().unwrap(),
            &TopicDeliveryPolicy::default(),
            attributes
                .iter()
                .any(|(name, _)| *name == "ReplayPolicy")
                .then_some("Pending"),
        )
    };
    let queue = described(&[], SubscriptionProtocol::Sqs, QUEUE, Some(true));
    let names: Vec<&str> = queue.keys().map(String::as_str).collect();
    assert_eq!(
        names,
        [
            "ConfirmationWasAuthenticated",
            "Endpoint",
            "Owner",
            "PendingConfirmation",
            "Protocol",
            "RawMessageDelivery",
            "SubscriptionArn",
            "SubscriptionPrincipal",
            "TopicArn",
        ]
    );
    assert_eq!(queue["ConfirmationWasAuthenticated"], "true");
    assert_eq!(queue["PendingConfirmation"], "false");
    // The owner is the subscriber's account, which need not be the topic's.
    assert_eq!(queue["Owner"], "000000000002");
    assert_eq!(
        queue["SubscriptionPrincipal"],
        "arn:aws:iam::000000000002:root"
    );
    assert_eq!(queue["RawMessageDelivery"], "false");
    let replay = r#"{"PointType":"Timestamp","StartingPoint":"2023-09-22T09:50:20.000Z"}"#;
    let replayed = described(
        &[("ReplayPolicy", replay)],
        SubscriptionProtocol::Sqs,
        QUEUE,
        Some(true),
    );
    assert_eq!(replayed["ReplayPolicy"], replay);
    assert_eq!(replayed["ReplayStatus"], "Pending");
    let csv = r#"{"requestPolicy":{"headerContentType":"text/csv"}}"#;
    let web = described(
        &[("DeliveryPolicy", csv), ("RawMessageDelivery", "true")],
        SubscriptionProtocol::Http,
        "http://a/",
        None,
    );
    assert_eq!(web["PendingConfirmation"], "true");
    assert_eq!(
        web["DeliveryPolicy"],
        r#"{"healthyRetryPolicy":null,"sicklyRetryPolicy":null,"throttlePolicy":null,"requestPolicy":{"headerContentType":"text/csv"},"guaranteed":false}"#
    );
    assert_eq!(
        web["EffectiveDeliveryPolicy"],
        r#"{"healthyRetryPolicy":{"minDelayTarget":20,"maxDelayTarget":20,"numRetries":3,"numMaxDelayRetries":0,"numNoDelayRetries":0,"numMinDelayRetries":0,"backoffFunction":"linear"},"sicklyRetryPolicy":null,"throttlePolicy":null,"requestPolicy":{"headerContentType":"text/csv"},"guaranteed":false}"#
    );
}

#[test]
fn subscription_attributes_can_be_set_and_removed() {
    let properties = SubscriptionProperties {
        protocol: SubscriptionProtocol::Sqs,
        endpoint: "arn:aws:sqs:us-east-1:000000000001:q.fifo",
        fifo_topic: true,
    };
    let change = |name: &str, value: &str| {
        let members = [
            ("SubscriptionArn", SUBSCRIPTION),
            ("AttributeName", name),
            ("AttributeValue", value),
        ];
        match management_request(post(form("SetSubscriptionAttributes", &members))) {
            ManagementRequest::SetSubscriptionAttributes(set) => set.changes(&properties),
            other => panic!("{other:?}"),
        }
    };
    let mut now = subscription(&[]);
    now = now.with(&change("FilterPolicy", r#"{"a": ["b"]}"#).unwrap());
    assert_eq!(now.verbatim["FilterPolicy"], r#"{"a": ["b"]}"#);
    // A filter policy always has a scope.
    assert_eq!(now.verbatim["FilterPolicyScope"], "MessageAttributes");
    now = now.with(&change("FilterPolicyScope", "MessageBody").unwrap());
    assert_eq!(
        now.filter_policy_scope,
        Some(FilterPolicyScope::MessageBody)
    );
    now = now.with(&change("FilterPolicy", "{}").unwrap());
    assert_eq!(now.filter_policy, None);
    assert!(!now.is_raw());
    let rejected = change(
        "RedrivePolicy",
        r#"{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000001:d"}"#,
    );
    assert_eq!(
        rejected.unwrap_err().message,
        "Invalid parameter: RedrivePolicy: must use a FIFO queue as DLQ for a FIFO Subscription to a FIFO Topic."
    );
    let existing = subscription(&[("RawMessageDelivery", "true")]);
    assert!(!subscription(&[]).differs_from(&existing));
    assert!(!subscription(&[("RawMessageDelivery", "true")]).differs_from(&existing));
    assert!(subscription(&[("RawMessageDelivery", "false")]).differs_from(&existing));
    assert!(!subscription(&[("RawMessageDelivery", "false")]).differs_from(&subscription(&[])));
    let policy = DeliveryPolicy::default();
    assert!(
        policy
            .to_text()
            .starts_with(r#"{"healthyRetryPolicy":null"#)
    );
}
