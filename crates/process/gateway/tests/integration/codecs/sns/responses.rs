//! Encoding of SNS responses. `tests/data/sns/responses.txt` has the expected bytes; botocore 1.44.8 parsed the
//! intended values from each. To update it after an intended change, set `WIRE_TRANSCRIPT` to the path to write.

use std::collections::BTreeMap;

use levada_sns::codec::{self as sns, ManagementResponse as R, *};
use levada_sqs::codec::BatchResultErrorEntry;
use levada_types::Timestamp;
use levada_wire::protocol::encode_error;
use levada_wire::{AwsError, Fault, Protocol};
use serde_json::{Map, Value};

use super::{QUEUE, SUBSCRIPTION, TOPIC};

const REQUEST_ID: &str = "6fde8d1e-52cd-4581-8cd9-c512f4c64223";
const APPLICATION: &str = "arn:aws:sns:us-east-1:000000000001:app/GCM/phones";
const ENDPOINT: &str =
    "arn:aws:sns:us-east-1:000000000001:endpoint/GCM/phones/80289ba6-0fd4-4079-afb4-ce8c8260f0ca";
const MESSAGE_ID: &str = "0b1e7f0c-1111-4222-8333-444455556666";

fn pairs(list: &[(&str, &str)]) -> BTreeMap<String, String> {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    list.iter().map(owned).collect()
}

fn attributes() -> BTreeMap<String, String> {
    pairs(&[("DisplayName", ""), ("Policy", "{\"a\":\"<b> & 'c'\"}\r\n")])
}

fn next() -> Option<String> {
    Some("bmV4dA==".to_owned())
}

fn subscriptions() -> ListSubscriptionsResponse {
    let one = |arn: &str, protocol: &str, endpoint: &str| Subscription {
        subscription_arn: arn.into(),
        owner: "000000000001".into(),
        protocol: protocol.into(),
        endpoint: endpoint.into(),
        topic_arn: TOPIC.into(),
    };
    ListSubscriptionsResponse {
        subscriptions: vec![
            one(SUBSCRIPTION, "sqs", QUEUE),
            one(Subscription::PENDING, "http", "http://a/?b&c=<d>"),
        ],
        next_token: next(),
    }
}

fn batch() -> PublishBatchResponse {
    let entry = |id: &str, sequence_number: Option<&str>| PublishBatchResultEntry {
        id: id.into(),
        message_id: MESSAGE_ID.into(),
        sequence_number: sequence_number.map(str::to_owned),
    };
    PublishBatchResponse {
        successful: vec![entry("e0", Some("10000000000000003000")), entry("e1", None)],
        failed: vec![BatchResultErrorEntry::internal("e2")],
    }
}

fn topic_responses() -> Vec<R> {
    vec![
        R::AddPermission(()),
        R::ConfirmSubscription(ConfirmSubscriptionResponse {
            subscription_arn: SUBSCRIPTION.into(),
        }),
        R::CreateTopic(CreateTopicResponse {
            topic_arn: TOPIC.into(),
        }),
        R::DeleteTopic(()),
        R::GetDataProtectionPolicy(GetDataProtectionPolicyResponse {
            data_protection_policy: Some("{\"Name\":\"p\"}".into()),
        }),
        R::GetSubscriptionAttributes(GetSubscriptionAttributesResponse {
            attributes: attributes(),
        }),
        R::GetTopicAttributes(GetTopicAttributesResponse {
            attributes: attributes(),
        }),
        R::ListSubscriptions(subscriptions()),
        R::ListSubscriptionsByTopic(ListSubscriptionsResponse {
            subscriptions: Vec::new(),
            next_token: None,
        }),
        R::ListTagsForResource(ListTagsForResourceResponse {
            tags: vec![Tag {
                key: "team".into(),
                value: "a & b".into(),
            }],
        }),
        R::ListTopics(ListTopicsResponse {
            topics: [TOPIC.into(), format!("{TOPIC}.fifo")]
                .map(|topic_arn| Topic { topic_arn })
                .into(),
            next_token: next(),
        }),
        R::PutDataProtectionPolicy(()),
        R::RemovePermission(()),
        R::SetSubscriptionAttributes(()),
        R::SetTopicAttributes(()),
        R::Subscribe(SubscribeResponse {
            subscription_arn: PENDING_CONFIRMATION.into(),
        }),
        R::TagResource(TagResourceResponse {}),
        R::Unsubscribe(()),
        R::UntagResource(UntagResourceResponse {}),
    ]
}

fn platform_responses() -> Vec<R> {
    vec![
        R::CreatePlatformApplication(CreatePlatformApplicationResponse {
            platform_application_arn: APPLICATION.into(),
        }),
        R::CreatePlatformEndpoint(CreateEndpointResponse {
            endpoint_arn: ENDPOINT.into(),
        }),
        R::DeleteEndpoint(()),
        R::DeletePlatformApplication(()),
        R::GetEndpointAttributes(GetEndpointAttributesResponse {
            attributes: pairs(&[("Enabled", "true"), ("Token", "t")]),
        }),
        R::GetPlatformApplicationAttributes(GetPlatformApplicationAttributesResponse {
            attributes: pairs(&[("Enabled", "true")]),
        }),
        R::ListEndpointsByPlatformApplication(ListEndpointsByPlatformApplicationResponse {
            endpoints: vec![Endpoint {
                endpoint_arn: ENDPOINT.into(),
                attributes: pairs(&[("Enabled", "true")]),
            }],
            next_token: next(),
        }),
        R::ListPlatformApplications(ListPlatformApplicationsResponse {
            platform_applications: vec![PlatformApplication {
                platform_application_arn: APPLICATION.into(),
                attributes: pairs(&[("Enabled", "true")]),
            }],
            next_token: None,
        }),
        R::SetEndpointAttributes(()),
        R::SetPlatformApplicationAttributes(()),
    ]
}

fn phone_responses() -> Vec<R> {
    let number = || "+15551234567".to_owned();
    vec![
        R::CheckIfPhoneNumberIsOptedOut(CheckIfPhoneNumberIsOptedOutResponse {
            is_opted_out: true,
        }),
        R::CreateSMSSandboxPhoneNumber(CreateSMSSandboxPhoneNumberResult {}),
        R::DeleteSMSSandboxPhoneNumber(DeleteSMSSandboxPhoneNumberResult {}),
        R::GetSMSAttributes(GetSMSAttributesResponse {
            attributes: pairs(&[("DefaultSMSType", "Promotional")]),
        }),
        R::GetSMSSandboxAccountStatus(GetSMSSandboxAccountStatusResult {
            is_in_sandbox: false,
        }),
        R::ListOriginationNumbers(ListOriginationNumbersResult {
            phone_numbers: vec![PhoneNumberInformation {
                created_at: Some(Timestamp::from_millis(1_335_920_066_655)),
                phone_number: Some(number()),
                status: Some("ACTIVE".into()),
                iso2_country_code: Some("US".into()),
                route_type: Some(RouteType::Transactional),
                number_capabilities: Some(vec![NumberCapability::Sms, NumberCapability::Voice]),
            }],
            next_token: next(),
        }),
        R::ListPhoneNumbersOptedOut(ListPhoneNumbersOptedOutResponse {
            phone_numbers: vec![number()],
            next_token: next(),
        }),
        R::ListSMSSandboxPhoneNumbers(ListSMSSandboxPhoneNumbersResult {
            phone_numbers: vec![SMSSandboxPhoneNumber {
                phone_number: Some(number()),
                status: Some(SMSSandboxPhoneNumberVerificationStatus::Verified),
            }],
            next_token: None,
        }),
        R::OptInPhoneNumber(OptInPhoneNumberResponse {}),
        R::SetSMSAttributes(SetSMSAttributesResponse {}),
        R::VerifySMSSandboxPhoneNumber(VerifySMSSandboxPhoneNumberResult {}),
    ]
}

fn all_responses() -> Vec<Response> {
    let mut all = vec![
        Response::Publish(PublishResponse {
            message_id: MESSAGE_ID.into(),
            sequence_number: Some("10000000000000003000".into()),
        }),
        Response::PublishBatch(batch()),
    ];
    for group in [topic_responses(), platform_responses(), phone_responses()] {
        all.extend(group.into_iter().map(Response::Management));
    }
    all
}

#[test]
fn responses_match_the_transcript_verified_with_botocore() {
    let all = all_responses();
    assert_eq!(all.len(), Action::ALL.len());
    let mut transcript = String::new();
    for response in all {
        let encoded = response.encode(Protocol::Query, REQUEST_ID);
        assert_eq!((encoded.status, &encoded.query_error), (200, &None));
        assert_eq!(encoded.content_type, "text/xml");
        transcript += std::str::from_utf8(&encoded.body).unwrap();
        transcript.push('\n');
    }
    if let Some(path) = std::env::var_os("WIRE_TRANSCRIPT_ANSWERS") {
        std::fs::write(path, &transcript).unwrap();
    }
    let expected = include_str!("../data/sns/responses.txt");
    for (line, (got, expected)) in transcript.lines().zip(expected.lines()).enumerate() {
        assert_eq!(got, expected, "line {}", line + 1);
    }
    assert_eq!(transcript.len(), expected.len());
}

#[test]
fn json_has_lists_as_arrays_and_maps_as_objects() {
    let all = all_responses();
    let mut members = Map::new();
    for response in all {
        let encoded = response.encode(Protocol::QueryJson, REQUEST_ID);
        let document: Map<String, Value> = serde_json::from_slice(&encoded.body).unwrap();
        let (root, body) = document.into_iter().next().unwrap();
        let action = root.strip_suffix("Response").unwrap();
        assert_eq!(body["ResponseMetadata"]["RequestId"], REQUEST_ID);
        members.insert(action.to_owned(), body[format!("{action}Result")].clone());
    }
    assert!(members["DeleteTopic"].is_null() && members["TagResource"].is_object());
    assert!(members["ListTopics"]["Topics"][0]["TopicArn"].is_string());
    assert!(members["GetTopicAttributes"]["Attributes"]["Policy"].is_string());
    assert!(members["ListPhoneNumbersOptedOut"]["phoneNumbers"][0].is_string());
    assert_eq!(members["CheckIfPhoneNumberIsOptedOut"]["isOptedOut"], true);
    let last_page = &members["ListSubscriptionsByTopic"];
    assert_eq!(last_page.get("NextToken"), Some(&Value::Null));
    assert_eq!(members["PublishBatch"]["Failed"][0]["SenderFault"], false);
}

#[test]
fn errors_match_the_responses_recorded_from_aws() {
    let error = AwsError::from(SnsError::topic_does_not_exist());
    let encoded = encode_error(&error, Protocol::Query, &levada_sns::codec::API, REQUEST_ID);
    assert_eq!((encoded.status, encoded.query_error), (404, None));
    assert_eq!(
        std::str::from_utf8(&encoded.body).unwrap(),
        "<?xml version=\"1.0\"?><ErrorResponse xmlns=\"http://sns.amazonaws.com/doc/2010-03-31/\"><Error>\
         <Type>Sender</Type><Code>NotFound</Code><Message>Topic does not exist</Message></Error>\
         <RequestId>6fde8d1e-52cd-4581-8cd9-c512f4c64223</RequestId></ErrorResponse>"
    );
}

#[test]
fn every_error_of_the_model_has_its_code_and_status() {
    let model: Vec<Value> = serde_json::from_str(include_str!("../data/sns/errors.json")).unwrap();
    let mut ours: Vec<(&str, u64)> = SnsErrorKind::ALL
        .iter()
        .map(|kind| (kind.code(), u64::from(kind.status())))
        .collect();
    for error in &model {
        let code = error["code"].as_str().unwrap();
        let status = error["status"].as_u64().unwrap();
        // An equivalent code, which more SDKs treat as retryable.
        let (code, status) = match code {
            "Throttled" => ("Throttling", 400),
            other => (other, status),
        };
        let at = ours.iter().position(|have| *have == (code, status));
        ours.remove(at.unwrap_or_else(|| panic!("{code} {status}")));
    }
    // This error comes from AWS's service framework, and is in no service's model.
    assert_eq!(ours, [("ValidationError", 400)]);
    for kind in SnsErrorKind::ALL {
        let error = AwsError::from(SnsError::new(*kind, "m"));
        let is_ours = *kind == SnsErrorKind::InternalError;
        assert_eq!(error.fault == Fault::Receiver, is_ours, "{kind:?}");
    }
}

#[test]
fn action_names_round_trip() {
    for action in sns::Action::ALL {
        assert_eq!(sns::Action::from_name(action.name()), Some(*action));
    }
}
