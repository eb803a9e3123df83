//! Graceful shutdown: long polls return, requests finish, and connections close.

use std::time::Duration;

use crate::front::support::{Client, Front};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_ends_long_polls_with_an_empty_response() {
    let front = Front::with_node().await;
    let mut client = front.connect().await;
    client.call("CreateQueue", r#"{"QueueName":"q"}"#).await;
    let address = front.listening.local_address();
    let poll = tokio::spawn(async move {
        let mut client = Client::connect(address).await;
        client
            .call(
                "ReceiveMessage",
                r#"{"QueueUrl":"http://h/000000000000/q","WaitTimeSeconds":20}"#,
            )
            .await
    });
    // The poll is in flight once the second connection is open and has no response.
    while front.metrics.connections() < 2 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    front.listening.stop(Duration::from_secs(5)).await;
    let response = poll.await.unwrap();
    assert_eq!((response.status, response.body.as_str()), (200, "{}"));
    assert!(
        client.read_response().await.is_none(),
        "an idle connection is closed"
    );
    assert!(
        tokio::net::TcpStream::connect(address).await.is_err(),
        "the port is closed"
    );
}

#[tokio::test]
async fn shutdown_closes_a_connection_with_an_incomplete_request() {
    let front = Front::without_node().await;
    let mut client = front.connect().await;
    client
        .send("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 50\r\n\r\nAction=")
        .await;
    while front.metrics.connections() < 1 {
        tokio::task::yield_now().await;
    }
    front.listening.stop(Duration::from_millis(100)).await;
    assert!(client.read_response().await.is_none());
    while front.metrics.connections() > 0 {
        tokio::task::yield_now().await;
    }
}
