//! Any invalid input gets an AWS error response or a closed connection, in bounded memory and time.

use levada_gateway::limits;
use tokio::io::AsyncWriteExt as _;

use crate::front::support::{Client, Front, json_call, query_call};

/// Each case has a request, the expected status, and text that the response's code or body must contain.
fn invalid_requests() -> Vec<(&'static str, String, u16, &'static str)> {
    let url = "http://here:1/000000000000/q";
    let target = |target: &str, body: &str| {
        let length = body.len();
        format!(
            "POST / HTTP/1.1\r\nHost: h\r\nX-Amz-Target: {target}\r\nContent-Length: {length}\r\n\r\n{body}"
        )
    };
    vec![
        ("broken JSON", json_call("SendMessage", r#"{"QueueUrl":"#), 400, "SerializationException"),
        ("a list", json_call("SendMessage", "[]"), 400, "SerializationException"),
        ("nothing", json_call("SendMessage", ""), 400, "SerializationException"),
        ("a wrong type", json_call("ReceiveMessage", r#"{"QueueUrl":"q","MaxNumberOfMessages":"1"}"#), 400, "SerializationException"),
        ("deep JSON", json_call("SendMessage", &"[".repeat(100_000)), 400, "SerializationException"),
        ("not UTF-8 in a header", target("AmazonSQS.\u{e9}", "{}"), 400, "UnknownOperationException"),
        ("no such action", json_call("SendMessages", "{}"), 400, "UnknownOperationException"),
        ("no such service", target("AmazonSNS.Publish", "{}"), 400, "UnknownOperationException"),
        ("no parameter", json_call("SendMessage", &format!(r#"{{"QueueUrl":"{url}"}}"#)), 400, "MissingParameter"),
        ("a bound", json_call("ReceiveMessage", &format!(r#"{{"QueueUrl":"{url}","MaxNumberOfMessages":11}}"#)), 400, "InvalidParameterValue"),
        ("an empty form", query_call(""), 400, "<Code>MissingAction</Code>"),
        ("a form without sense", query_call("Action=Sneeze&Version=2012-11-05"), 400, "<Code>InvalidAction</Code>"),
        ("a form of a thousand dots", query_call(&format!("Action=ListQueues&{}=1", "a.".repeat(1_000))), 400, "<Error>"),
        ("broken escapes", query_call("Action=ListQueues&QueueNamePrefix=%zz%%%"), 200, "<ListQueuesResponse"),
        ("an unsigned path", "GET /nobody HTTP/1.1\r\nHost: h\r\n\r\n".into(), 404, "<UnknownOperationException/>"),
        ("a strange method", "BREW / HTTP/1.1\r\nHost: h\r\n\r\n".into(), 404, "<UnknownOperationException/>"),
        (
            "a signature that breaks off",
            "GET /?Action=ListQueues HTTP/1.1\r\nHost: h\r\nAuthorization: AWS4-HMAC-SHA256 Credential=a\r\n\r\n".into(),
            400,
            "IncompleteSignature",
        ),
    ]
}

#[tokio::test]
async fn invalid_requests_are_rejected_in_the_callers_protocol() {
    let front = Front::with_node().await;
    let mut client = front.connect().await;
    for (what, request, status, words) in invalid_requests() {
        let response = client.exchange(&request).await;
        assert_eq!(response.status, status, "{what}: {response:?}");
        let known = response.body.contains(words) || response.head.contains(words);
        assert!(known, "{what}: {response:?}");
        assert_eq!(
            response.header("x-amzn-requestid").map(str::len),
            Some(36),
            "{what}"
        );
    }
    let counted: u64 = front
        .metrics
        .actions()
        .iter()
        .map(|a| a.outcomes.iter().sum::<u64>())
        .sum();
    assert_eq!(
        counted,
        invalid_requests().len() as u64,
        "on one connection, each counted once"
    );
}

#[tokio::test]
async fn calls_return_503_until_the_node_has_started() {
    let front = Front::without_node().await;
    let response = front.connect().await.call("ListQueues", "{}").await;
    assert_eq!(response.status, 503);
    assert_eq!(
        response.header("x-amzn-query-error"),
        Some("ServiceUnavailable;Receiver")
    );
    assert!(
        response.body.contains("ServiceUnavailableException"),
        "{response:?}"
    );
}

#[tokio::test]
async fn oversized_request_head_returns_431() {
    let front = Front::without_node().await;
    let mut bombs = vec![
        format!(
            "GET / HTTP/1.1\r\nHost: h\r\nX: {}\r\n\r\n",
            "x".repeat(limits::HEAD_BYTES_MAX)
        ),
        format!(
            "GET / HTTP/1.1\r\nHost: h\r\n{}\r\n",
            "a: b\r\n".repeat(5_000)
        ),
    ];
    bombs.push(format!(
        "GET /{} HTTP/1.1\r\nHost: h\r\n\r\n",
        "x".repeat(2 * limits::HEAD_BYTES_MAX)
    ));
    for bomb in bombs {
        let mut client = front.connect().await;
        // The server may close the connection before all of it is sent.
        let _ = client.stream.write_all(bomb.as_bytes()).await;
        let response = client.read_response().await;
        assert!(response.is_none_or(|response| matches!(response.status, 414 | 431)));
        assert!(
            client.read_response().await.is_none(),
            "and the connection is closed"
        );
    }
}

#[tokio::test]
async fn malformed_http_gets_an_error_response_before_the_connection_closes() {
    let front = Front::without_node().await;
    let too_many = format!("GET / HTTP/1.1\r\n{}\r\n", "a: b\r\n".repeat(150));
    for (what, bytes, status) in [
        ("no HTTP", "\0\x01\r\n\r\n", 400),
        (
            "a strange name of a header",
            "GET / HTTP/1.1\r\na\x01: b\r\n\r\n",
            400,
        ),
        (
            "two lengths",
            "POST / HTTP/1.1\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\n{}",
            400,
        ),
        ("too many headers", &*too_many, 431),
    ] {
        let response = front.connect().await.exchange(bytes).await;
        assert_eq!(response.status, status, "{what}");
    }
}

#[tokio::test]
async fn response_does_not_wait_for_an_incomplete_next_request() {
    let front = Front::without_node().await;
    let request = json_call("ListQueues", "{}");
    // Some clients send a stray line break after the body.
    for rest in ["\r\n", &request[..20]] {
        let mut client = front.connect().await;
        let pending = client.exchange(format!("{request}{rest}"));
        let response = tokio::time::timeout(std::time::Duration::from_secs(10), pending).await;
        assert_eq!(response.expect("a response").status, 503, "{rest:?}");
    }
}

#[tokio::test]
async fn body_with_an_oversized_content_length_is_not_read() {
    let front = Front::without_node().await;
    let mut client = front.connect().await;
    let length = 100 * 1024 * 1024;
    let head = format!(
        "POST / HTTP/1.1\r\nHost: h\r\nX-Amz-Target: AmazonSQS.SendMessage\r\nContent-Length: {length}\r\n\r\n"
    );
    let response = client.exchange(head).await;
    assert_eq!(
        (response.status, response.header("connection")),
        (413, Some("close")),
        "{response:?}"
    );
    assert!(response.body.contains("RequestEntityTooLarge"));
    assert!(client.read_response().await.is_none());
}

#[tokio::test]
async fn chunked_body_is_rejected_at_the_size_limit() {
    let front = Front::without_node().await;
    let mut client = front.connect().await;
    client
        .send("POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n")
        .await;
    let chunk = format!("10000\r\n{}\r\n", "x".repeat(0x10000));
    let mut sent = 0;
    while sent < 100 * 1024 * 1024 && client.stream.write_all(chunk.as_bytes()).await.is_ok() {
        sent += 0x10000;
    }
    assert!(sent < 64 * 1024 * 1024, "{sent} bytes were accepted");
    let response = client.read_response().await;
    assert!(response.is_none_or(|response| response.status == 413));
}

#[tokio::test]
async fn truncated_body_does_not_affect_other_clients() {
    let front = Front::without_node().await;
    for _ in 0..3 {
        let mut client = front.connect().await;
        client
            .send("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 50\r\n\r\nAction=")
            .await;
        client.stream.shutdown().await.unwrap();
        assert!(
            client
                .read_response()
                .await
                .is_none_or(|response| response.status == 400)
        );
    }
    assert_eq!(
        front.connect().await.call("Nothing", "{}").await.status,
        400
    );
}

#[tokio::test(start_paused = true)]
async fn slow_body_times_out() {
    let front = Front::without_node().await;
    let mut client = front.connect().await;
    client
        .send("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 50\r\n\r\nAction=")
        .await;
    // No more data is sent, so the paused clock advances to the next timer.
    let started = tokio::time::Instant::now();
    let response = client.read_response().await.unwrap();
    assert!(started.elapsed() >= limits::BODY_READ_MAX);
    assert_eq!(
        (response.status, response.header("connection")),
        (400, Some("close")),
        "{response:?}"
    );
    assert!(response.body.contains("RequestTimeout"));
}

#[tokio::test]
async fn body_of_several_mebibytes_is_read_completely() {
    let front = Front::without_node().await;
    let mut client = front.connect().await;
    let body = format!(
        r#"{{"QueueUrl":"http://h/000000000000/q","MessageBody":"{}"}}"#,
        "\\u0061".repeat(1_000_000)
    );
    let response = client.call("SendMessage", &body).await;
    assert_eq!(
        response.status, 503,
        "the body is read, and 503 means no node: {response:?}"
    );
}

#[tokio::test]
async fn non_http_traffic_is_rejected() {
    let front = Front::without_node().await;
    for bytes in [
        &b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc"[..],
        b"\0\0\0\0\r\n\r\n",
        b"GET /\r\n\r\n",
    ] {
        let mut client = front.connect().await;
        client.send(bytes).await;
        let _ = client.stream.shutdown().await;
        assert!(
            client
                .read_response()
                .await
                .is_none_or(|response| response.status == 400)
        );
    }
}

#[tokio::test]
async fn admin_pages_are_served_on_the_api_port() {
    let front = Front::without_node().await;
    let mut client: Client = front.connect().await;
    for (path, status, words) in [
        ("/health/live", 200, "live"),
        ("/health/ready", 503, "not yet"),
        ("/metrics", 200, "levada_ready 0"),
        ("/_levada/status", 200, "{}"),
    ] {
        let response = client
            .exchange(format!("GET {path} HTTP/1.1\r\nHost: h\r\n\r\n"))
            .await;
        assert_eq!(response.status, status, "{path}");
        assert!(response.body.contains(words), "{path}: {response:?}");
        let length = response.header("content-length").unwrap();
        client
            .send(format!("HEAD {path} HTTP/1.1\r\nHost: h\r\n\r\n"))
            .await;
        let head = client.head().await;
        assert_eq!(
            (head.status, head.header("content-length")),
            (status, Some(length))
        );
    }
}
