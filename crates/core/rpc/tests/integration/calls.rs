//! Tests of calls over real sockets: responses, errors, size limits, concurrency limits and cancellation.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::common::*;
use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt};
use levada_rpc::limits::{BODY_BYTES_MAX, CALLS_MAX};
use levada_rpc::{CallError, Class, RemoteError, code};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_succeed_in_every_traffic_class() {
    let node = Node::new(Handler::new()).await;
    let peer = peers().get(&node.addr.to_string());
    for class in Class::ALL {
        for method in [ECHO, ECHO_AFTER_YIELD] {
            let body = Bytes::from_static(b"water");
            let response = peer.call(class, method, 3, body.clone(), TIMEOUT).await;
            assert_eq!(response, Ok(body));
        }
        let who = peer.call(class, CALLER, 0, Bytes::new(), TIMEOUT).await;
        let expected = format!("Caller {{ node: NodeId(41), cluster: 9, class: {class:?} }}");
        assert_eq!(who, Ok(Bytes::from(expected)));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handler_errors_and_panics_return_remote_errors() {
    let node = Node::new(Handler::new()).await;
    let peer = peers().get(&node.addr.to_string());
    let body = Bytes::from_static(b"no such shard");
    let response = peer.call(Class::Request, FAIL, 0, body, TIMEOUT).await;
    let expected = CallError::Remote(RemoteError::new(7, "no such shard"));
    assert_eq!(response, Err(expected));
    for method in [PANIC, PANIC_LATER] {
        let response = peer
            .call(Class::Request, method, 0, Bytes::new(), TIMEOUT)
            .await;
        let expected = RemoteError::new(code::HANDLER_FAILED, "the RPC request handler failed");
        assert_eq!(response, Err(CallError::Remote(expected)));
    }
    let body = Bytes::from_static(b"still here");
    let response = peer.call(Class::Request, ECHO, 0, body.clone(), TIMEOUT);
    assert_eq!(response.await, Ok(body));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn body_size_limit_rejects_only_larger_bodies() {
    let node = Node::new(Handler::new()).await;
    let peer = peers().get(&node.addr.to_string());
    let largest = Bytes::from(vec![5; BODY_BYTES_MAX]);
    let response = peer.call(Class::Bulk, ECHO, 0, largest.clone(), TIMEOUT);
    assert!(response.await == Ok(largest));

    let bytes = BODY_BYTES_MAX + 1;
    let larger = Bytes::from(vec![5; bytes]);
    let error = peer
        .call(Class::Bulk, ECHO, 0, larger.clone(), TIMEOUT)
        .await
        .expect_err("too large");
    assert_eq!(error, CallError::TooLarge { bytes });
    let expected_message =
        "the RPC request body (16777217 bytes) exceeds the limit of 16777216 bytes";
    assert_eq!(error.to_string(), expected_message);

    let size = u32::try_from(bytes).expect("fits");
    let response = peer.call(Class::Bulk, SIZED_RESPONSE, size, Bytes::new(), TIMEOUT);
    let expected_message = "the RPC response (16777217 bytes) exceeds the limit of 16777216 bytes";
    let expected = RemoteError::new(code::TOO_LARGE, expected_message);
    assert_eq!(response.await, Err(CallError::Remote(expected)));

    let (sender, mut receiver) = peer
        .open(Class::Bulk, STREAM_ECHO, 0)
        .await
        .expect("opened");
    let error = sender.send(larger).await;
    assert_eq!(error, Err(levada_rpc::Closed::TooLarge { bytes }));
    // The stream remains usable.
    sender
        .send(Bytes::from_static(b"small"))
        .await
        .expect("sent");
    assert_eq!(receiver.next().await, Some(Bytes::from_static(b"small")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_thousand_concurrent_calls_succeed_or_return_overloaded() {
    let node = Node::new(Handler::new()).await;
    let peer = peers().get(&node.addr.to_string());
    // Connect with a first call, so that the concurrent calls do not wait for the dial.
    let first = peer.call(Class::Raft, ECHO, 0, Bytes::new(), TIMEOUT);
    assert_eq!(first.await, Ok(Bytes::new()));
    for class in Class::ALL {
        let mut calls: FuturesUnordered<_> = (0..10_000_u32)
            .map(|number| {
                let (peer, method) = (&peer, [ECHO, ECHO_AFTER_YIELD][number as usize % 2]);
                async move {
                    let body = Bytes::copy_from_slice(&number.to_be_bytes());
                    let response = peer
                        .call(class, method, number, body.clone(), TIMEOUT)
                        .await;
                    (body, response)
                }
            })
            .collect();
        let mut completed = 0;
        while let Some((body, response)) = calls.next().await {
            match response {
                Ok(response) => {
                    assert_eq!(response, body);
                    completed += 1;
                }
                Err(CallError::Overloaded) => assert_eq!(class, Class::Request),
                Err(error) => panic!("{error}"),
            }
        }
        let min = if class == Class::Request {
            8_000
        } else {
            10_000
        };
        assert!(completed >= min, "{completed} of {class:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_beyond_the_in_flight_limit_return_overloaded() {
    let handler = Handler::new();
    let node = Node::new(handler.clone()).await;
    let peers = peers();
    let peer = peers.get(&node.addr.to_string());
    // All calls use one connection, because the limit is per connection.
    let mut calls: FuturesUnordered<_> = (0..CALLS_MAX + 100)
        .map(|_| peer.call(Class::Raft, STALL, 0, Bytes::new(), TIMEOUT))
        .collect();
    let mut overloaded = 0;
    while overloaded < 100 {
        let response = calls.next().await;
        assert_eq!(response, Some(Err(CallError::Overloaded)));
        overloaded += 1;
    }
    tokio::select! {
        response = calls.next() => panic!("{response:?}"),
        () = handler.wait_for_stalled_calls(CALLS_MAX) => {}
    }
    // Dropping the calls cancels them at the peer.
    drop(calls);
    handler.wait_for_stalled_calls(0).await;
    assert_eq!(handler.stalled_max.load(Ordering::Relaxed), CALLS_MAX);
    let response = peer.call(Class::Raft, ECHO, 0, Bytes::new(), TIMEOUT);
    assert_eq!(response.await, Ok(Bytes::new()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timed_out_call_is_cancelled_on_the_peer() {
    let handler = Handler::new();
    let node = Node::new(handler.clone()).await;
    let peer = peers().get(&node.addr.to_string());
    let short = Duration::from_millis(50);
    let first = peer.call(Class::Request, ECHO, 0, Bytes::new(), TIMEOUT);
    assert_eq!(first.await, Ok(Bytes::new()));
    let response = peer.call(Class::Request, STALL, 0, Bytes::new(), short);
    assert_eq!(response.await, Err(CallError::TimedOut));
    handler.wait_for_stalled_calls(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bulk_traffic_does_not_block_raft_calls() {
    let node = Node::new(Handler::new()).await;
    let peer = peers().get(&node.addr.to_string());
    let large = Bytes::from(vec![5; BODY_BYTES_MAX]);
    let mut bulk: FuturesUnordered<_> = (0..24)
        .map(|_| peer.call(Class::Bulk, ECHO, 0, large.clone(), TIMEOUT))
        .collect();
    // When the first bulk call returns, the last is far from complete.
    let first = bulk.next().await.expect("a call");
    assert!(first.is_ok());
    let raft = async {
        for _ in 0..20 {
            let response = peer.call(Class::Raft, ECHO, 0, Bytes::new(), TIMEOUT);
            assert_eq!(response.await, Ok(Bytes::new()));
        }
    };
    tokio::pin!(raft);
    loop {
        tokio::select! {
            biased;
            () = &mut raft => break,
            response = bulk.next() => assert!(response.is_some_and(|response| response.is_ok())),
        }
    }
    assert!(
        !bulk.is_empty(),
        "the Raft calls finished after the bulk calls"
    );
}
