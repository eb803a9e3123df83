//! HTTP/2 with prior knowledge on the same port.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;

use crate::front::support::{Front, STATUS_BYTES};

/// The flow-control window: the bytes that a client accepts without reading the response.
const WINDOW_BYTES: u32 = 65_535;

/// Opens a connection, which closes when its last sender is dropped.
async fn connect(front: &Front) -> SendRequest<Full<Bytes>> {
    let address = front.listening.local_address();
    let stream = TokioIo::new(TcpStream::connect(address).await.unwrap());
    let mut client = http2::Builder::new(TokioExecutor::new());
    client.initial_stream_window_size(WINDOW_BYTES);
    let (sender, connection) = client.handshake(stream).await.unwrap();
    tokio::spawn(connection);
    sender
}

#[tokio::test(start_paused = true)]
async fn unread_response_is_reset_and_the_connection_stays_usable() {
    let front = Front::without_node().await;
    let mut sender = connect(&front).await;
    let get = |path: &str| {
        http::Request::get(format!("http://here:1{path}"))
            .body(Full::default())
            .unwrap()
    };
    let taken = sender.send_request(get("/_levada/status")).await.unwrap();
    let body = taken.into_body().collect().await.unwrap().to_bytes();
    assert_eq!(body.len(), STATUS_BYTES);
    let unread = sender.send_request(get("/_levada/status")).await.unwrap();
    assert_eq!(unread.status(), 200);
    for _ in 0..4 {
        tokio::time::sleep(Duration::from_secs(10)).await;
        let other = sender.send_request(get("/health/live")).await.unwrap();
        assert_eq!(other.status(), 200);
    }
    let rest = unread.into_body().collect().await;
    assert!(rest.is_err(), "it was reset");
}

#[tokio::test]
async fn http2_with_prior_knowledge_is_accepted() {
    let front = Front::without_node().await;
    let mut sender = connect(&front).await;
    let request = |path: &str, body: &'static str| {
        http::Request::post(format!("http://queues:1{path}"))
            .header("x-amz-target", "AmazonSQS.Nothing")
            .body(Full::new(Bytes::from_static(body.as_bytes())))
            .unwrap()
    };
    // Several concurrent requests on one connection.
    let responses: Vec<_> = (0..8)
        .map(|_| sender.send_request(request("/", "{}")))
        .collect();
    for response in responses {
        let response = response.await.unwrap();
        assert_eq!(
            (response.version(), response.status().as_u16()),
            (http::Version::HTTP_2, 400)
        );
        let body = response.into_body().collect().await.unwrap().to_bytes();
        assert!(String::from_utf8_lossy(&body).contains("UnknownOperationException"));
    }
    let head_bomb = http::Request::get("http://queues:1/")
        .header("x", "y".repeat(200_000))
        .body(Full::default())
        .unwrap();
    let rejected = sender.send_request(head_bomb).await;
    assert!(rejected.is_err() || rejected.is_ok_and(|response| response.status() == 431));
}
