//! Tests HTTP delivery to endpoints that succeed, fail, stall, stream endlessly or redirect.

use std::time::Duration;

use http::Method;
use levada_outbound::limits::{RESPONSE_BYTES_MAX, RETRY_AFTER_MAX, STALE_CONNECTION_WINDOW};
use levada_outbound::{Call, Client, GuardSettings, Origin, Verdict, Version};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;
use crate::mock_server::{
    HttpVersion, Identity, MockServer, Reply, client, guarded, short_timeout_client,
};

impl Post {
    async fn send(&self, client: &Client, health: EndpointHealth) -> Report {
        match self.request(health) {
            Ok(request) => request.send(client, self.body.clone()).await,
            Err(report) => report,
        }
    }
}

fn post(url: String) -> Post {
    Post {
        url,
        kind: PostKind::Notification,
        message_id: "165545c9-2a5c-472c-8df2-7ff2be2b3b1b".to_owned(),
        topic_arn: "arn:aws:sns:us-west-2:123456789012:MyTopic".to_owned(),
        subscription_arn: Some("arn:aws:sns:us-west-2:123456789012:MyTopic:2bcf".to_owned()),
        raw: false,
        content_type: "text/plain; charset=UTF-8".to_owned(),
        body: Bytes::from_static(b"{}"),
    }
}

async fn send(client: &Client, url: String) -> Report {
    post(url).send(client, EndpointHealth::Healthy).await
}

#[tokio::test]
async fn notification_request_headers_match_aws() {
    let server = MockServer::plain(|_| Reply::text(200, "thanks")).await;
    let client = client(&[]);
    let delivered = send(&client, server.url("/hook?a=b")).await;
    assert_eq!(delivered, Report::delivered(Some(200), "thanks"));
    let confirmation = Post {
        kind: PostKind::SubscriptionConfirmation,
        subscription_arn: None,
        raw: true,
        content_type: "application/json".to_owned(),
        ..post(server.url("/"))
    };
    let confirmed = confirmation.send(&client, EndpointHealth::Failing).await;
    assert_eq!(confirmed.verdict, Verdict::Delivered);
    assert_eq!(server.connections(), 1);

    let seen = server.requests();
    assert_eq!((&*seen[0].method, &*seen[0].uri), ("POST", "/hook?a=b"));
    let host = server.address.to_string();
    for (name, value) in [
        ("host", &*host),
        ("x-amz-sns-message-type", "Notification"),
        (
            "x-amz-sns-message-id",
            "165545c9-2a5c-472c-8df2-7ff2be2b3b1b",
        ),
        (
            "x-amz-sns-topic-arn",
            "arn:aws:sns:us-west-2:123456789012:MyTopic",
        ),
        (
            "x-amz-sns-subscription-arn",
            "arn:aws:sns:us-west-2:123456789012:MyTopic:2bcf",
        ),
        ("user-agent", "Amazon Simple Notification Service Agent"),
        ("content-type", "text/plain; charset=UTF-8"),
        ("accept-encoding", "gzip,deflate"),
        ("content-length", "2"),
    ] {
        assert_eq!(seen[0].header(name), Some(value), "{name}");
    }
    assert_eq!(seen[0].header("x-amz-sns-rawdelivery"), None);
    assert_eq!(seen[0].header("authorization"), None);
    assert_eq!(
        seen[1].header("x-amz-sns-message-type"),
        Some("SubscriptionConfirmation")
    );
    assert_eq!(seen[1].header("x-amz-sns-subscription-arn"), None);
    assert_eq!(seen[1].header("x-amz-sns-rawdelivery"), Some("true"));
    assert_eq!(
        seen[1].header("content-type"),
        Some("text/plain; charset=UTF-8")
    );
}

#[tokio::test]
async fn status_codes_are_classified_as_on_aws() {
    let server = MockServer::plain(|seen| Reply::status(seen.uri[1..].parse().unwrap())).await;
    let client = client(&[]);
    for (status, verdict) in [
        (200, Verdict::Delivered),
        (204, Verdict::Delivered),
        (299, Verdict::Delivered),
        (301, Verdict::PermanentFailure),
        (304, Verdict::PermanentFailure),
        (400, Verdict::PermanentFailure),
        (401, Verdict::PermanentFailure),
        (403, Verdict::PermanentFailure),
        (404, Verdict::PermanentFailure),
        (408, Verdict::PermanentFailure),
        (410, Verdict::PermanentFailure),
        (429, Verdict::Retry),
        (500, Verdict::Retry),
        (502, Verdict::Retry),
        (503, Verdict::Retry),
        (599, Verdict::Retry),
    ] {
        let report = send(&client, server.url(&format!("/{status}"))).await;
        assert_eq!(report.verdict, verdict, "{status}");
        assert_eq!(report.status, Some(status));
    }
}

#[tokio::test]
async fn retry_after_header_sets_capped_retry_delay() {
    let server = MockServer::plain(|seen| {
        let (status, after) = seen.uri[1..].split_once('/').unwrap();
        let after = after.replace("%20", " ");
        Reply::Whole(
            status.parse().unwrap(),
            vec![("retry-after", after)],
            String::new(),
        )
    })
    .await;
    let client = client(&[]);
    let secs = |secs| Some(Duration::from_secs(secs));
    let soon = httpdate::fmt_http_date(std::time::SystemTime::now() + Duration::from_secs(600));
    for (status, after, wait) in [
        (429, "7", secs(7)),
        (503, "120", secs(120)),
        (503, "999999", Some(RETRY_AFTER_MAX)),
        (503, "Fri,%2031%20Dec%201999%2023:59:59%20GMT", secs(0)),
        (429, "soon", None),
        (500, "7", secs(7)),
        (500, "-1", None),
        (200, "7", None),
    ] {
        let report = send(&client, server.url(&format!("/{status}/{after}"))).await;
        assert_eq!(report.wait, wait, "{status} {after}");
    }
    let dated = server.url(&format!("/429/{}", soon.replace(' ', "%20")));
    let wait = send(&client, dated).await.wait.unwrap();
    assert!((500..=600).contains(&wait.as_secs()), "{wait:?}");
}

/// The server responds to one request, holds the next for a while, and then closes the connection without responding.
#[tokio::test]
async fn request_is_not_resent_if_connection_closes_late() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let served = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut read = [0; 4096];
        assert!(stream.read(&mut read).await.unwrap() > 0);
        let response = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
        stream.write_all(response).await.unwrap();
        assert!(stream.read(&mut read).await.unwrap() > 0);
        tokio::time::sleep(STALE_CONNECTION_WINDOW + Duration::from_millis(100)).await;
        drop(stream);
        // The client does not connect again.
        let again = tokio::time::timeout(Duration::from_millis(300), listener.accept());
        again.await.is_err()
    });
    let client = client(&[]);
    assert_eq!(send(&client, url.clone()).await.verdict, Verdict::Delivered);
    assert_eq!(send(&client, url).await.verdict, Verdict::Retry);
    assert!(served.await.unwrap());
}

#[tokio::test]
async fn hanging_or_stalled_endpoint_times_out_as_retryable() {
    let server = MockServer::plain(|seen| match &*seen.uri {
        "/hang" => Reply::Hang,
        _ => Reply::Stalled,
    })
    .await;
    let client = short_timeout_client();
    for path in ["/hang", "/stall"] {
        let report = send(&client, server.url(path)).await;
        assert_eq!(
            (report.verdict, report.status),
            (Verdict::Retry, None),
            "{path}"
        );
        assert!(
            report.detail.contains("did not respond within"),
            "{report:?}"
        );
    }
    // Connections that hang are not used again.
    assert_eq!(server.connections(), 2);
    assert_eq!(client.sockets().in_use(), 0);
}

#[tokio::test]
async fn endless_response_is_truncated_at_limit() {
    let server = MockServer::plain(|_| Reply::Endless).await;
    let client = client(&[]);
    let endpoint = Endpoint::parse(&server.url("/")).unwrap();
    let call = Call {
        endpoint: &endpoint,
        origin: Origin::User,
        health: EndpointHealth::Healthy,
        version: Version::Http1,
        identity_key: None,
        method: Method::POST,
        headers: HeaderMap::new(),
        body: Bytes::new(),
    };
    let response = client.call(call).await.unwrap();
    assert_eq!(response.body.len(), RESPONSE_BYTES_MAX);
    assert_eq!(response.report().verdict, Verdict::Delivered);
    send(&client, server.url("/")).await;
    assert_eq!(server.connections(), 2);
}

#[tokio::test]
async fn redirects_are_not_followed() {
    let elsewhere = MockServer::plain(|_| Reply::status(200)).await;
    let to = elsewhere.url("/");
    let server = MockServer::plain(move |_| {
        Reply::Whole(307, vec![("location", to.clone())], String::new())
    })
    .await;
    let report = send(&client(&[]), server.url("/")).await;
    assert_eq!(
        (report.verdict, report.status),
        (Verdict::PermanentFailure, Some(307))
    );
    assert_eq!(elsewhere.connections(), 0);
}

#[tokio::test]
async fn untrusted_or_mismatched_server_certificate_fails_delivery() {
    let (ours, theirs) = (Identity::new(), Identity::new());
    let server = MockServer::tls(HttpVersion::Http1, &ours, None, |_| Reply::status(200)).await;
    let rejected = send(&client(&[&theirs]), server.tls_url("/")).await;
    assert_eq!(rejected.verdict, Verdict::Retry);
    assert!(
        rejected
            .detail
            .contains("TLS handshake with localhost failed"),
        "{rejected:?}"
    );
    assert!(server.requests().is_empty());
    let trusted = client(&[&theirs, &ours]);
    let delivered = send(&trusted, server.tls_url("/")).await;
    assert_eq!(delivered.verdict, Verdict::Delivered, "{delivered:?}");
    // The certificate does not cover the IP address.
    let by_address = format!("https://{}/", server.address);
    let rejected = send(&trusted, by_address).await;
    assert_eq!(rejected.verdict, Verdict::Retry);
    assert_eq!(server.requests().len(), 1);
}

#[tokio::test]
async fn blocked_addresses_are_rejected_on_every_connection() {
    let server = MockServer::plain(|_| Reply::status(200)).await;
    let strict = guarded(&[], GuardSettings::default(), Duration::from_secs(10));
    for url in [
        server.url("/"),
        format!("http://localhost:{}/", server.address.port()),
        format!("http://[::ffff:127.0.0.1]:{}/", server.address.port()),
    ] {
        let report = send(&strict, url).await;
        assert_eq!(
            (report.verdict, report.status),
            (Verdict::PermanentFailure, None)
        );
        assert!(report.detail.contains("a loopback address"), "{report:?}");
    }
    assert_eq!(server.connections(), 0);

    // An operator's address is allowed, but its connection is not reused for a user's endpoint.
    let endpoint = Endpoint::parse(&server.url("/")).unwrap();
    let call = Call {
        endpoint: &endpoint,
        origin: Origin::Operator,
        health: EndpointHealth::Healthy,
        version: Version::Http1,
        identity_key: None,
        method: Method::POST,
        headers: HeaderMap::new(),
        body: Bytes::new(),
    };
    strict.call(call).await.unwrap();
    let report = send(&strict, server.url("/")).await;
    assert_eq!(report.verdict, Verdict::PermanentFailure);
    assert_eq!(server.requests().len(), 1);

    // The cluster's own port is blocked, although loopback is allowed.
    let settings = GuardSettings {
        allow_loopback: true,
        own_ports: [server.address.port()].into(),
        ..GuardSettings::default()
    };
    let own = guarded(&[], settings, Duration::from_secs(10));
    let report = send(&own, server.url("/")).await;
    assert!(
        report.detail.contains("a port of this cluster"),
        "{report:?}"
    );
    assert_eq!(server.requests().len(), 1);
}

#[tokio::test]
async fn unreachable_endpoint_is_retried() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let report = send(&client(&[]), format!("http://{address}/")).await;
    assert_eq!(report.verdict, Verdict::Retry, "{report:?}");
    let report = send(&client(&[]), "http://no-such-host.invalid/".to_owned()).await;
    assert_eq!(report.verdict, Verdict::Retry, "{report:?}");
    let report = send(&client(&[]), "no url".to_owned()).await;
    assert_eq!(report.verdict, Verdict::PermanentFailure);
}

/// A server that sends these bytes to each connection's first request, and then closes the connection.
async fn closing_server(
    response: &'static [u8],
    connections: usize,
) -> (String, tokio::task::JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let task = tokio::spawn(async move {
        for _ in 0..connections {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut read = [0; 4096];
            let _ = stream.read(&mut read).await;
            stream.write_all(response).await.unwrap();
        }
    });
    (url, task)
}

#[tokio::test]
async fn closed_pooled_connection_does_not_fail_delivery() {
    let (url, served) = closing_server(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", 3).await;
    let client = client(&[]);
    for _ in 0..3 {
        let report = send(&client, url.clone()).await;
        assert_eq!(report.verdict, Verdict::Delivered, "{report:?}");
    }
    served.await.unwrap();
}

#[tokio::test]
async fn invalid_http_response_is_retried() {
    for response in [
        &b"SSH-2.0-OpenSSH_9.9\r\n"[..],
        b"",
        b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nshort",
    ] {
        let (url, _served) = closing_server(response, 1).await;
        let report = send(&client(&[]), url).await;
        assert_eq!(
            (report.verdict, report.status),
            (Verdict::Retry, None),
            "{report:?}"
        );
    }
}

#[tokio::test]
async fn credentials_are_sent_only_after_challenge() {
    let server = MockServer::plain(|seen| {
        let challenge = match &*seen.uri {
            "/basic" => "Basic realm=\"x\"",
            _ => "Digest realm=\"x\", nonce=\"n\", qop=\"auth\"",
        };
        let proved = seen.header("authorization").unwrap_or("");
        if proved == "Basic YW5uOnNlY3JldA==" || proved.starts_with("Digest username=\"ann\"") {
            return Reply::status(200);
        }
        Reply::Whole(
            401,
            vec![("www-authenticate", challenge.to_owned())],
            String::new(),
        )
    })
    .await;
    let client = client(&[]);
    let with = |user: &str, path: &str| format!("http://{user}{}{path}", server.address);
    for path in ["/basic", "/digest"] {
        let report = send(&client, with("ann:secret@", path)).await;
        assert_eq!(report.verdict, Verdict::Delivered, "{path}");
    }
    let wrong = send(&client, with("ann:wrong@", "/basic")).await;
    assert_eq!(
        (wrong.verdict, wrong.status),
        (Verdict::PermanentFailure, Some(401))
    );
    let anonymous = send(&client, with("", "/basic")).await;
    assert_eq!(
        (anonymous.verdict, anonymous.status),
        (Verdict::PermanentFailure, Some(401))
    );
    let seen = server.requests();
    assert_eq!(seen.len(), 7);
    assert_eq!(seen[0].header("authorization"), None);
    let debug = format!("{:?}", post(with("ann:secret@", "/")));
    assert!(!debug.contains("secret"), "{debug}");
}
