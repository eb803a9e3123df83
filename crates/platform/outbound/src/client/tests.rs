//! Tests the reuse of HTTP/2 connections.

use super::*;
use crate::limits::SHARED_CONNECTIONS_MAX;
use crate::mock_server::{MockServer, Reply, client, short_timeout_client};

/// Sends a request as the given identity, and returns its status.
async fn send_as(client: &Client, url: &str, identity_key: usize) -> Result<StatusCode, CallError> {
    let endpoint = Endpoint::parse(url).unwrap();
    let mut name = [0; 32];
    name[..8].copy_from_slice(&identity_key.to_be_bytes());
    let response = client.call(Call {
        endpoint: &endpoint,
        origin: Origin::Operator,
        health: EndpointHealth::Healthy,
        version: Version::Http2,
        identity_key: Some(name),
        method: Method::POST,
        headers: HeaderMap::new(),
        body: Bytes::new(),
    });
    Ok(response.await?.status)
}

#[tokio::test]
async fn connection_with_timed_out_request_is_not_reused() {
    let server = MockServer::plain_http2(|seen| match seen.uri.ends_with("/hang") {
        true => Reply::Hang,
        false => Reply::status(200),
    })
    .await;
    let client = short_timeout_client();
    for (path, connections) in [("/", 1), ("/", 1), ("/hang", 1), ("/", 2), ("/", 2)] {
        let result = send_as(&client, &server.url(path), 0).await;
        assert_eq!(result.is_ok(), path == "/", "{result:?}");
        assert_eq!(server.connections(), connections, "{path}");
    }
}

#[tokio::test]
async fn each_identity_has_a_connection_and_lru_is_evicted() {
    let server = MockServer::plain_http2(|_| Reply::status(200)).await;
    let (client, url) = (client(&[]), server.url("/"));
    for identity_key in 0..=SHARED_CONNECTIONS_MAX {
        send_as(&client, &url, identity_key).await.unwrap();
        // Identity 0 is used constantly, so its connection is never evicted.
        send_as(&client, &url, 0).await.unwrap();
    }
    let all = SHARED_CONNECTIONS_MAX + 1;
    assert_eq!(server.connections(), all);
    send_as(&client, &url, all - 1).await.unwrap();
    assert_eq!(server.connections(), all);
    send_as(&client, &url, 1).await.unwrap();
    assert_eq!(server.connections(), all + 1);
}
