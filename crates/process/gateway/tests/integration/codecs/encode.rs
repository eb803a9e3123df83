//! Encoding of SQS responses. `tests/data/responses.txt` has the expected bytes; botocore's parsers (1.43.11 for JSON,
//! 1.29.165 for Query) read the same values from both protocols. To update it after an intended change, set
//! `WIRE_TRANSCRIPT` to the path to write.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use levada_sqs::codec::{self as sqs, *};
use levada_types::Timestamp;
use levada_wire::protocol::encode_error;
use levada_wire::{AwsError, Encoded, Fault, Protocol};
use serde_json::json;

use crate::codecs::support::decode;

const REQUEST_ID: &str = "6fde8d1e-52cd-4581-8cd9-c512f4c64223";
const URL: &str = "http://localhost:4566/000000000001/a";

fn text(body: &Bytes) -> &str {
    std::str::from_utf8(body).unwrap()
}

fn stored() -> StoredMessage {
    let body = r#"{
        "QueueUrl": "/000000000001/q", "MessageBody": "<b>&amp; \"é\" 🦀\r\n\t]]></b>",
        "MessageGroupId": "g", "MessageDeduplicationId": "d",
        "MessageAttributes": {
            "trace.id": {"DataType": "String", "StringValue": "a<b>&\"é🦀\r"},
            "trace.raw": {"DataType": "Binary.png", "BinaryValue": "AAH+/w=="},
            "n": {"DataType": "Number", "StringValue": "-12.5e3"}
        },
        "MessageSystemAttributes": {"AWSTraceHeader": {"DataType": "String", "StringValue": "Root=1-5759e988"}}
    }"#;
    match Request::from_json(Action::SendMessage, body.as_bytes()).unwrap() {
        Request::SendMessage(send) => send.into_stored("AIDAEXAMPLE"),
        other => panic!("{other:?}"),
    }
}

fn received(receive: ReceiveMessageRequest) -> ReceivedMessage {
    let properties = MessageProperties {
        message_id: "0b1e7f0c-1111-4222-8333-444455556666".into(),
        receipt_handle: "AQAAAAMAAAAAAAAABwAAAQAAAAAAAAAAApzIUEM".into(),
        sent_at: Timestamp::from_millis(1_700_000_000_123),
        receive_count: 2,
        first_received_at: Timestamp::from_millis(1_700_000_000_456),
        sequence: Some(77),
        dead_letter_source: Some("arn:aws:sqs:us-east-1:000000000001:source.fifo".into()),
    };
    ReceivedMessage::new(stored(), properties, &receive.selection())
}

fn receive(system: &[&str], user: &[&str]) -> ReceiveMessageRequest {
    let owned = |names: &[&str]| names.iter().map(|n| (*n).to_owned()).collect();
    ReceiveMessageRequest {
        message_system_attribute_names: owned(system),
        message_attribute_names: owned(user),
        ..ReceiveMessageRequest::default()
    }
}

fn sent() -> SendMessageResponse {
    SendMessageResponse {
        md5_of_message_body: Md5::compute(b"hello"),
        md5_of_message_attributes: Some(Md5::compute(b"attributes")),
        md5_of_message_system_attributes: Some(Md5::compute(b"system")),
        message_id: "0b1e7f0c-1111-4222-8333-444455556666".into(),
        sequence_number: Some("18000000000000000077".into()),
    }
}

fn failed() -> Vec<BatchResultErrorEntry> {
    let rejected = SqsError::receipt_handle_is_invalid("<x>");
    vec![
        BatchResultErrorEntry::from_error("e2", &rejected),
        BatchResultErrorEntry::internal("e3"),
    ]
}

fn ids() -> Vec<IdEntry> {
    vec![IdEntry { id: "e0".into() }, IdEntry { id: "e1".into() }]
}

fn task() -> ListMessageMoveTasksResultEntry {
    ListMessageMoveTasksResultEntry {
        task_handle: Some("aGFuZGxl".into()),
        status: "RUNNING".into(),
        source_arn: "arn:aws:sqs:us-east-1:000000000001:dead".into(),
        destination_arn: Some("arn:aws:sqs:us-east-1:000000000001:a".into()),
        max_number_of_messages_per_second: Some(500),
        approximate_number_of_messages_moved: 1,
        approximate_number_of_messages_to_move: Some(2),
        failure_reason: None,
        started_timestamp: 1_700_000_000_123,
    }
}

type Responses = Vec<(&'static str, sqs::Response)>;

fn message_responses() -> Responses {
    use sqs::Response as R;
    let simple_send = SendMessageResponse {
        md5_of_message_attributes: None,
        md5_of_message_system_attributes: None,
        sequence_number: None,
        ..sent()
    };
    let batch = SendMessageBatchResponse {
        successful: vec![
            SendMessageBatchResultEntry {
                id: "e0".into(),
                sent: sent(),
            },
            SendMessageBatchResultEntry {
                id: "e1".into(),
                sent: simple_send.clone(),
            },
        ],
        failed: failed(),
    };
    vec![
        (
            "ChangeMessageVisibility",
            R::ChangeMessageVisibility(Empty {}),
        ),
        (
            "ChangeMessageVisibilityBatch",
            R::ChangeMessageVisibilityBatch(ChangeMessageVisibilityBatchResponse {
                successful: ids(),
                failed: failed(),
            }),
        ),
        ("DeleteMessage", R::DeleteMessage(Empty {})),
        (
            "DeleteMessageBatch",
            R::DeleteMessageBatch(DeleteMessageBatchResponse {
                successful: ids(),
                failed: Vec::new(),
            }),
        ),
        (
            "ReceiveMessage",
            R::ReceiveMessage(ReceiveMessageResponse {
                messages: vec![
                    received(receive(&["All"], &["All"])),
                    received(receive(&["SentTimestamp"], &["trace.*"])),
                    received(receive(&[], &[])),
                ],
            }),
        ),
        (
            "ReceiveMessage",
            R::ReceiveMessage(ReceiveMessageResponse::default()),
        ),
        ("SendMessage", R::SendMessage(sent())),
        ("SendMessage", R::SendMessage(simple_send)),
        ("SendMessageBatch", R::SendMessageBatch(batch)),
    ]
}

fn queue_responses() -> Responses {
    use sqs::Response as R;
    let attributes = vec![
        (
            QueueAttributeName::QueueArn,
            "arn:aws:sqs:us-east-1:000000000001:a".to_owned(),
        ),
        (
            QueueAttributeName::Policy,
            "{\"Statement\":[\"<&>\"]}".to_owned(),
        ),
    ];
    let tags = [
        ("a<".to_owned(), "1".to_owned()),
        ("b".to_owned(), String::new()),
    ];
    vec![
        ("AddPermission", R::AddPermission(Empty {})),
        (
            "CreateQueue",
            R::CreateQueue(CreateQueueResponse {
                queue_url: URL.into(),
            }),
        ),
        ("DeleteQueue", R::DeleteQueue(Empty {})),
        (
            "GetQueueAttributes",
            R::GetQueueAttributes(GetQueueAttributesResponse { attributes }),
        ),
        (
            "GetQueueAttributes",
            R::GetQueueAttributes(GetQueueAttributesResponse::default()),
        ),
        (
            "GetQueueUrl",
            R::GetQueueUrl(GetQueueUrlResponse {
                queue_url: URL.into(),
            }),
        ),
        (
            "ListDeadLetterSourceQueues",
            R::ListDeadLetterSourceQueues(ListDeadLetterSourceQueuesResponse {
                queue_urls: vec![URL.into(), format!("{URL}b")],
                next_token: Some("dA".into()),
            }),
        ),
        (
            "ListQueueTags",
            R::ListQueueTags(ListQueueTagsResponse { tags: tags.into() }),
        ),
        (
            "ListQueueTags",
            R::ListQueueTags(ListQueueTagsResponse::default()),
        ),
        (
            "ListQueues",
            R::ListQueues(ListQueuesResponse {
                queue_urls: vec![URL.into(), format!("{URL}b")],
                next_token: Some("dA".into()),
            }),
        ),
        ("ListQueues", R::ListQueues(ListQueuesResponse::default())),
        ("PurgeQueue", R::PurgeQueue(Empty {})),
        ("RemovePermission", R::RemovePermission(Empty {})),
        ("SetQueueAttributes", R::SetQueueAttributes(Empty {})),
        ("TagQueue", R::TagQueue(Empty {})),
        ("UntagQueue", R::UntagQueue(Empty {})),
    ]
}

fn task_responses() -> Responses {
    use sqs::Response as R;
    let done = ListMessageMoveTasksResultEntry {
        task_handle: None,
        status: "FAILED".into(),
        destination_arn: None,
        max_number_of_messages_per_second: None,
        approximate_number_of_messages_to_move: None,
        failure_reason: Some("AWS.SimpleQueueService.NonExistentQueue".into()),
        ..task()
    };
    vec![
        (
            "CancelMessageMoveTask",
            R::CancelMessageMoveTask(CancelMessageMoveTaskResponse {
                approximate_number_of_messages_moved: 9,
            }),
        ),
        (
            "ListMessageMoveTasks",
            R::ListMessageMoveTasks(ListMessageMoveTasksResponse {
                results: vec![task(), done],
            }),
        ),
        (
            "StartMessageMoveTask",
            R::StartMessageMoveTask(StartMessageMoveTaskResponse {
                task_handle: "aGFuZGxl".into(),
            }),
        ),
    ]
}

/// Sorted by name, like the transcript.
fn responses() -> Responses {
    let mut all = [message_responses(), queue_responses(), task_responses()].concat();
    all.sort_by_key(|(action, _)| *action);
    all
}

#[test]
fn responses_match_the_transcript_verified_with_botocore() {
    let mut transcript = String::new();
    for (action, response) in responses() {
        for protocol in [Protocol::Json10, Protocol::Query] {
            let encoded = response.encode(protocol, REQUEST_ID);
            assert_eq!((encoded.status, encoded.query_error), (200, None));
            assert_eq!(encoded.content_type, protocol.content_type());
            transcript += &format!(
                "== {action} {}\n{}\n",
                protocol.as_str(),
                text(&encoded.body)
            );
        }
    }
    if let Some(path) = std::env::var_os("WIRE_TRANSCRIPT") {
        std::fs::write(path, &transcript).unwrap();
    }
    let expected = include_str!("data/responses.txt");
    for (line, (got, expected)) in transcript.lines().zip(expected.lines()).enumerate() {
        assert_eq!(got, expected, "line {}", line + 1);
    }
    assert_eq!(transcript.len(), expected.len());
}

fn query_json(response: &sqs::Response) -> serde_json::Value {
    let encoded = response.encode(Protocol::QueryJson, REQUEST_ID);
    assert_eq!(encoded.content_type, "application/json");
    serde_json::from_slice(&encoded.body).unwrap()
}

#[test]
fn query_responses_can_be_encoded_as_json() {
    for (action, response) in responses() {
        let root = format!("{action}Response");
        let document = query_json(&response);
        assert_eq!(document.as_object().unwrap().len(), 1, "{document}");
        assert_eq!(
            document[&root]["ResponseMetadata"]["RequestId"], REQUEST_ID,
            "{document}"
        );
    }
    let sent = SendMessageResponse {
        md5_of_message_attributes: None,
        md5_of_message_system_attributes: None,
        sequence_number: None,
        message_id: "m".into(),
        ..sent()
    };
    let empty = sqs::Response::ReceiveMessage(ReceiveMessageResponse::default());
    let messages = vec![received(receive(&["SentTimestamp"], &["trace.*"]))];
    let one = sqs::Response::ReceiveMessage(ReceiveMessageResponse { messages });
    let queues = sqs::Response::ListQueues(ListQueuesResponse {
        queue_urls: vec![URL.into()],
        next_token: None,
    });
    for (response, expected) in [
        // These two are AWS's own responses, as clients receive them when they call SQS through API Gateway.
        (
            sqs::Response::SendMessage(sent),
            json!({"SendMessageResponse": {
                "SendMessageResult": {"MD5OfMessageAttributes": null, "MD5OfMessageBody": Md5::compute(b"hello"),
                    "MD5OfMessageSystemAttributes": null, "MessageId": "m", "SequenceNumber": null},
                "ResponseMetadata": {"RequestId": REQUEST_ID}}}),
        ),
        (
            empty,
            json!({"ReceiveMessageResponse": {
                "ReceiveMessageResult": {"messages": null}, "ResponseMetadata": {"RequestId": REQUEST_ID}}}),
        ),
        (
            queues,
            json!({"ListQueuesResponse": {
                "ListQueuesResult": {"queueUrls": [URL], "NextToken": null},
                "ResponseMetadata": {"RequestId": REQUEST_ID}}}),
        ),
    ] {
        assert_eq!(query_json(&response), expected);
    }
    let message =
        &query_json(&one)["ReceiveMessageResponse"]["ReceiveMessageResult"]["messages"][0];
    assert_eq!(message["Body"], "<b>&amp; \"é\" 🦀\r\n\t]]></b>");
    assert_eq!(
        message["Attributes"],
        json!([{"Name": "SentTimestamp", "Value": "1700000000123"}])
    );
    assert_eq!(
        message["MessageAttributes"],
        json!([{"Name": "trace.id", "Value": {"StringValue": "a<b>&\"é🦀\r", "DataType": "String"}},
            {"Name": "trace.raw", "Value": {"BinaryValue": "AAH+/w==", "DataType": "Binary.png"}}])
    );
}

#[test]
fn json_1_1_response_has_the_json_1_1_content_type() {
    let encoded = sqs::Response::PurgeQueue(Empty {}).encode(Protocol::Json11, REQUEST_ID);
    assert_eq!(encoded.content_type, "application/x-amz-json-1.1");
}

fn encoded(error: &AwsError, protocol: Protocol) -> Encoded {
    encode_error(error, protocol, &levada_sqs::codec::API, REQUEST_ID)
}

#[test]
fn errors_are_encoded_in_each_protocol() {
    let error = AwsError::from(SqsError::queue_does_not_exist());
    let json = encoded(&error, Protocol::QueryJson);
    assert_eq!(
        (json.status, json.content_type, json.query_error),
        (400, "application/json", None)
    );
    assert_eq!(
        text(&json.body),
        "{\"Error\":{\"Type\":\"Sender\",\"Code\":\"AWS.SimpleQueueService.NonExistentQueue\",\
         \"Message\":\"The specified queue does not exist for this wsdl version.\"},\
         \"RequestId\":\"6fde8d1e-52cd-4581-8cd9-c512f4c64223\"}"
    );
    let json = encoded(&error, Protocol::Json10);
    assert_eq!(
        text(&json.body),
        "{\"__type\":\"com.amazonaws.sqs#QueueDoesNotExist\",\"message\":\"The specified queue does not exist.\"}"
    );
    assert_eq!(
        json.query_error.as_deref(),
        Some("AWS.SimpleQueueService.NonExistentQueue;Sender")
    );
    assert_eq!(json.status, 400);
    let xml = encoded(&error, Protocol::Query);
    assert_eq!(xml.query_error, None);
    assert_eq!(
        text(&xml.body),
        "<?xml version=\"1.0\"?><ErrorResponse xmlns=\"http://queue.amazonaws.com/doc/2012-11-05/\"><Error>\
         <Type>Sender</Type><Code>AWS.SimpleQueueService.NonExistentQueue</Code>\
         <Message>The specified queue does not exist for this wsdl version.</Message><Detail/></Error>\
         <RequestId>6fde8d1e-52cd-4581-8cd9-c512f4c64223</RequestId></ErrorResponse>"
    );
    let serialization = encoded(&AwsError::serialization("bad"), Protocol::Json10);
    assert_eq!(
        text(&serialization.body),
        "{\"__type\":\"com.amazon.coral.service#SerializationException\",\"Message\":\"bad\"}"
    );
    let unknown = encoded(&AwsError::unknown_operation(), Protocol::Json10);
    assert_eq!(
        text(&unknown.body),
        "{\"__type\":\"com.amazon.coral.service#UnknownOperationException\"}"
    );
}

#[test]
fn every_error_code_has_the_expected_http_status() {
    for kind in SqsErrorKind::ALL {
        let error = AwsError::from(SqsError::new(*kind, "m"));
        assert_eq!(error.fault, Fault::Sender);
        let expected = match kind.query_code() {
            "OverLimit"
            | "RequestThrottled"
            | "InvalidSecurity"
            | "AccessDenied"
            | "KMS.OptInRequired"
            | "AWS.SimpleQueueService.PurgeQueueInProgress" => 403,
            "InvalidAddress" | "ReceiptHandleIsInvalid" | "ResourceNotFoundException" => 404,
            _ => 400,
        };
        assert_eq!(error.status, expected, "{kind:?}");
        let namespace = error.json_type.split_once('#').unwrap().0;
        assert!(["com.amazonaws.sqs", "com.amazon.coral.service"].contains(&namespace));
    }
    for (error, status, header) in [
        (
            AwsError::internal_failure(),
            500,
            "InternalFailure;Receiver",
        ),
        (
            AwsError::service_unavailable(),
            503,
            "ServiceUnavailable;Receiver",
        ),
        (
            AwsError::request_entity_too_large(9),
            413,
            "RequestEntityTooLarge;Sender",
        ),
        (AwsError::throttling(), 400, "Throttling;Sender"),
        (AwsError::request_timeout(), 400, "RequestTimeout;Sender"),
        (AwsError::access_denied("no"), 403, "AccessDenied;Sender"),
        (
            AwsError::missing_authentication_token(),
            403,
            "MissingAuthenticationToken;Sender",
        ),
        (
            AwsError::invalid_client_token_id(),
            403,
            "InvalidClientTokenId;Sender",
        ),
        (
            AwsError::signature_does_not_match(),
            403,
            "SignatureDoesNotMatch;Sender",
        ),
        (
            AwsError::incomplete_signature("no"),
            400,
            "IncompleteSignature;Sender",
        ),
    ] {
        let encoded = encoded(&error, Protocol::Json10);
        assert_eq!(
            (encoded.status, encoded.query_error.as_deref()),
            (status, Some(header))
        );
        assert_eq!(
            encode_error(&error, Protocol::Json10, &crate::codecs::support::STS, "id").query_error,
            None
        );
    }
}

/// The response to a request that is signed for `service`.
fn response_to(method: Method, uri: &'static str, service: &str) -> (u16, &'static str, String) {
    let value = format!(
        "AWS4-HMAC-SHA256 Credential=any/20260101/eu-west-3/{service}/aws4_request, SignedHeaders=host, Signature=00"
    );
    let header = (
        HeaderName::from_static("authorization"),
        value.parse().unwrap(),
    );
    let headers = HeaderMap::from_iter([header]);
    let incoming = decode(&method, &Uri::from_static(uri), &headers, &Bytes::new());
    let error = incoming.call.unwrap_err();
    let encoded = encode_error(&error, incoming.protocol, incoming.service, REQUEST_ID);
    let body = text(&encoded.body).to_owned();
    (encoded.status, encoded.content_type, body)
}

#[test]
fn unsupported_service_error_uses_the_protocol_of_that_service() {
    for (method, uri, service, status, content_type) in [
        (
            Method::GET,
            "/restapis",
            "apigateway",
            404,
            "application/json",
        ),
        (
            Method::POST,
            "/v1/describejobqueues",
            "batch",
            400,
            "application/json",
        ),
        // A REST path in the style of Lambda's.
        (
            Method::GET,
            "/2015-02-01/file-systems",
            "elasticfilesystem",
            404,
            "application/json",
        ),
        (
            Method::GET,
            "/2013-04-01/hostedzone",
            "route53",
            404,
            "text/xml",
        ),
        (
            Method::POST,
            "/?Action=DescribeInstances",
            "ec2",
            400,
            "text/xml",
        ),
    ] {
        let (got, kind, body) = response_to(method, uri, service);
        assert_eq!((got, kind), (status, content_type), "{service}: {body}");
        let words = format!("Levada does not serve {service}. Set Levada's endpoint");
        assert!(body.contains(&words), "{service}: {body}");
    }
    let (status, _, body) = response_to(Method::POST, "/?Action=Fly", "sqs");
    assert_eq!(status, 400);
    assert!(body.contains("The action Fly is not valid for this endpoint."));
}

#[test]
fn unsupported_service_error_explains_how_to_set_the_endpoint() {
    let message = |method: Method, uri: &'static str, header: &'static str, value: &'static str| {
        let header = (
            HeaderName::from_static(header),
            HeaderValue::from_static(value),
        );
        let headers = HeaderMap::from_iter([header]);
        let uri = Uri::from_static(uri);
        let incoming = decode(&method, &uri, &headers, &Bytes::from_static(b"{}"));
        let error = incoming.call.unwrap_err();
        let encoded = encode_error(&error, incoming.protocol, incoming.service, REQUEST_ID);
        (error.status, text(&encoded.body).to_owned())
    };
    let (status, body) = message(
        Method::POST,
        "/",
        "x-amz-target",
        "Logs_20140328.DescribeLogGroups",
    );
    assert_eq!(status, 400);
    assert!(body.contains("Levada does not serve Logs_20140328. Set Levada's endpoint"));
}
