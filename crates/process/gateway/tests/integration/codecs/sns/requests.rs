//! Requests as botocore writes them, and which service a request is for.

use std::collections::BTreeSet;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Uri, header};
use levada_sns::codec::{self as sns, ManagementRequest};
use levada_sqs::codec as sqs;
use levada_wire::Protocol;

use super::{SUBSCRIPTION, TOPIC, management_request, post, recorded, request};
use crate::codecs::support::{Call, Incoming, addressee, decode};

/// `tests/data/sns/requests.txt` has the expected decoding of the recorded requests. To update it after an intended
/// change, set `WIRE_TRANSCRIPT` to the path to write.
#[test]
fn every_recorded_request_decodes_as_expected() {
    let mut transcript = String::new();
    let mut seen = BTreeSet::new();
    for case in recorded() {
        let incoming = post(case.body.clone());
        assert_eq!(
            (incoming.protocol, incoming.action),
            (Protocol::Query, &*case.action)
        );
        let read = request(incoming);
        assert_eq!(read.action().name(), case.action);
        assert_eq!(read.validate(), Ok(()), "{}", case.action);
        let by_url = decode(
            &Method::GET,
            &format!("/?{}", case.body).parse().unwrap(),
            &HeaderMap::new(),
            &Bytes::new(),
        );
        assert_eq!(format!("{:?}", request(by_url)), format!("{read:?}"));
        transcript += &match read {
            sns::Request::Management(read) => format!("{read:?}\n"),
            read => format!("{read:#?}\n"),
        };
        seen.insert(case.action);
    }
    if let Some(path) = std::env::var_os("WIRE_TRANSCRIPT") {
        std::fs::write(path, &transcript).unwrap();
    }
    let all: BTreeSet<String> = sns::Action::ALL.iter().map(|a| a.name().into()).collect();
    assert_eq!(seen, all);
    assert_eq!(all.len(), 42);
    let expected = include_str!("../data/sns/requests.txt");
    for (line, (got, expected)) in transcript.lines().zip(expected.lines()).enumerate() {
        assert_eq!(got, expected, "line {}", line + 1);
    }
    assert_eq!(transcript.len(), expected.len());
}

#[test]
fn empty_list_parameter_is_decoded_as_an_empty_list() {
    let body = "Action=TagResource&Version=2010-03-31&ResourceArn=arn%3Aaws%3Asns%3Aus-east-1%3A000000000001%3Aorders&Tags=";
    match management_request(post(body)) {
        ManagementRequest::TagResource(read) => assert!(read.tags.is_empty()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn incomplete_collections_are_accepted() {
    let read = |action, members: &[_]| management_request(post(super::form(action, members)));
    let members = [
        ("Name", "a"),
        ("Attributes.entry.1.key", "DisplayName"),
        ("Attributes.entry.2.value", "no key"),
    ];
    match read("CreateTopic", &members) {
        ManagementRequest::CreateTopic(read) => {
            assert_eq!(
                read.attributes,
                Some([("DisplayName".into(), String::new())].into())
            );
        }
        other => panic!("{other:?}"),
    }
    match read("GetSMSAttributes", &[("attributes", "DefaultSMSType")]) {
        ManagementRequest::GetSMSAttributes(read) => {
            assert_eq!(read.attributes.unwrap(), ["DefaultSMSType"]);
        }
        other => panic!("{other:?}"),
    }
}

fn unsigned(query: &str) -> Incoming {
    let uri = format!("/?{query}").parse().unwrap();
    decode(&Method::GET, &uri, &HeaderMap::new(), &Bytes::new())
}

fn signed(service: &str, body: &'static str) -> Incoming {
    let headers = signature(service);
    let body = Bytes::from_static(body.as_bytes());
    decode(&Method::POST, &Uri::from_static("/"), &headers, &body)
}

fn signature(service: &str) -> HeaderMap {
    let value = format!(
        "AWS4-HMAC-SHA256 Credential=k/20260101/us-east-1/{service}/aws4_request, SignedHeaders=host, Signature=00"
    );
    let value = HeaderValue::from_bytes(value.as_bytes()).unwrap();
    HeaderMap::from_iter([(header::AUTHORIZATION, value)])
}

#[test]
fn version_parameter_selects_the_service() {
    for action in ["AddPermission", "RemovePermission"] {
        let of = |version: &str| unsigned(&format!("Action={action}&Version={version}")).service;
        assert_eq!(of("2010-03-31"), &levada_sns::codec::API);
        assert_eq!(of("2012-11-05"), &levada_sqs::codec::API);
        // Older SQS versions and invalid versions are routed to SQS.
        assert_eq!(of("2009-02-01"), &levada_sqs::codec::API);
        assert_eq!(of("x"), &levada_sqs::codec::API);
    }
    // The version takes precedence over the signature's scope.
    let body = "Action=AddPermission&Version=2010-03-31&Label=l";
    assert_eq!(signed("sqs", body).service, &levada_sns::codec::API);
    let sqs = signed("sqs", "Action=ListQueues&Version=2012-11-05");
    assert_eq!(sqs.service, &levada_sqs::codec::API);
    assert!(matches!(
        sqs.call,
        Ok(Call::Sqs(sqs::Request::ListQueues(_)))
    ));
}

#[test]
fn signature_scope_selects_the_service_without_a_version() {
    assert_eq!(
        signed("sns", "Action=AddPermission").service,
        &levada_sns::codec::API
    );
    assert_eq!(
        signed("sqs", "Action=AddPermission").service,
        &levada_sqs::codec::API
    );
    let topics = signed("sns", "Action=ListTopics");
    assert!(matches!(
        topics.call,
        Ok(Call::Sns(sns::Request::Management(
            ManagementRequest::ListTopics(_)
        )))
    ));
    assert_eq!(
        addressee(&signature("sns")),
        (Protocol::Query, &levada_sns::codec::API)
    );
    assert_eq!(
        addressee(&HeaderMap::new()),
        (Protocol::Query, &levada_sqs::codec::API)
    );
}

#[test]
fn unsigned_links_without_a_version_are_routed_to_sns() {
    let confirm = unsigned(&format!(
        "Action=ConfirmSubscription&TopicArn={TOPIC}&Token=abc"
    ));
    match management_request(confirm) {
        ManagementRequest::ConfirmSubscription(read) => {
            assert_eq!((&*read.topic_arn, &*read.token), (TOPIC, "abc"));
        }
        other => panic!("{other:?}"),
    }
    let end = unsigned(&format!(
        "Action=Unsubscribe&SubscriptionArn={SUBSCRIPTION}"
    ));
    match management_request(end) {
        ManagementRequest::Unsubscribe(read) => {
            assert_eq!(read.subscription_arn.unwrap(), SUBSCRIPTION);
        }
        other => panic!("{other:?}"),
    }
    let of_topic = unsigned(&format!("Action=RemovePermission&TopicArn={TOPIC}&Label=l"));
    assert_eq!(of_topic.service, &levada_sns::codec::API);
    assert_eq!(
        unsigned("Action=RemovePermission&Label=l").service,
        &levada_sqs::codec::API
    );
}

#[test]
fn unknown_action_gets_an_sns_error() {
    let unknown = unsigned("Action=ListQueues&Version=2010-03-31");
    assert_eq!(
        (unknown.service, unknown.action),
        (&levada_sns::codec::API, "")
    );
    let rejected = unknown.call.unwrap_err();
    assert_eq!(
        (rejected.query_code, rejected.status),
        ("InvalidAction", 400)
    );
    let missing = signed("sns", "Version=2010-03-31");
    assert_eq!(missing.service, &levada_sns::codec::API);
    assert_eq!(missing.call.unwrap_err().query_code, "MissingAction");
}
