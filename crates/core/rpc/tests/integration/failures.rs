//! Tests of calls to a peer that crashes, pauses, restarts or does not exist.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::common::*;
use bytes::Bytes;
use levada_rpc::{CallError, Class, Closed, PeerState};
use tokio::net::TcpListener;

/// Returns an address on which nothing listens.
async fn closed_port() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
    listener.local_addr().expect("addr")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_server_fails_calls_and_streams_immediately() {
    let handler = Handler::new();
    let node = Node::new(handler.clone()).await;
    let peer = peers().get(&node.addr.to_string());
    let opened = peer.open(Class::Raft, STREAM_STALL, 0).await;
    let (sender, mut receiver) = opened.expect("opened");
    let call = |class| peer.call(class, STALL, 0, Bytes::new(), TIMEOUT);
    let calls = async { tokio::join!(call(Class::Raft), call(Class::Request), call(Class::Bulk)) };
    let kill = async {
        handler.wait_for_stalled_calls(3).await;
        node.kill();
    };
    let (responses, ()) = tokio::join!(calls, kill);
    let unreachable = Err(CallError::Unreachable { sent: true });
    let expected = (unreachable.clone(), unreachable.clone(), unreachable);
    assert_eq!(responses, expected);
    assert_eq!(receiver.next().await, None);
    assert_eq!(sender.send(Bytes::new()).await, Err(Closed::Ended));
    wait_for_state(&peer, PeerState::Refused).await;

    let response = call(Class::Raft).await;
    assert_eq!(response, Err(CallError::Unreachable { sent: false }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_reconnects_after_server_restart() {
    let node = Node::new(Handler::new()).await;
    let addr = node.addr;
    let peer = peers().get(&addr.to_string());
    let response = peer.call(Class::Raft, ECHO, 0, Bytes::new(), TIMEOUT);
    assert_eq!(response.await, Ok(Bytes::new()));
    node.kill();
    wait_for_state(&peer, PeerState::Refused).await;
    let _node = Node::start(addr, Handler::new()).await;
    wait_for_state(&peer, PeerState::Up).await;
    let response = peer.call(Class::Request, ECHO, 0, Bytes::new(), TIMEOUT);
    assert_eq!(response.await, Ok(Bytes::new()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_call_to_closed_port_returns_unreachable() {
    let peer = peers().get(&closed_port().await.to_string());
    let response = peer.call(Class::Request, ECHO, 0, Bytes::new(), TIMEOUT);
    assert_eq!(response.await, Err(CallError::Unreachable { sent: false }));
    assert_eq!(*peer.state().borrow(), PeerState::Refused);
    let opened = peer.open(Class::Bulk, STREAM_ECHO, 0).await;
    assert!(matches!(
        opened,
        Err(CallError::Unreachable { sent: false })
    ));

    let nonsense = peers().get("not an address");
    wait_for_state(&nonsense, PeerState::Unreachable).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_that_accepts_but_never_responds_is_reported_as_silent() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
    let peer = peers().get(&listener.local_addr().expect("addr").to_string());
    let at = Instant::now();
    let response = peer.call(Class::Request, ECHO, 0, Bytes::new(), TIMEOUT);
    assert_eq!(response.await, Err(CallError::Unreachable { sent: false }));
    assert_eq!(*peer.state().borrow(), PeerState::Silent);
    let took = at.elapsed();
    assert!(took >= Duration::from_millis(600), "{took:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_peer_is_reported_as_silent_until_it_responds_again() {
    let node = Node::new(Handler::new()).await;
    let proxy = Proxy::to(node.addr).await;
    let peer = peers().get(&proxy.addr.to_string());
    wait_for_state(&peer, PeerState::Up).await;
    for _ in 0..2 {
        let at = Instant::now();
        proxy.paused.send_replace(true);
        let call = peer.call(Class::Request, ECHO, 0, Bytes::new(), TIMEOUT);
        let silence = async {
            wait_for_state(&peer, PeerState::Silent).await;
            let took = at.elapsed();
            proxy.paused.send_replace(false);
            took
        };
        let (response, took) = tokio::join!(call, silence);
        assert!(took >= Duration::from_millis(300), "{took:?}");
        // The call in flight completes late, and the peer is up again.
        assert_eq!(response, Ok(Bytes::new()));
        wait_for_state(&peer, PeerState::Up).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_peer_stays_up() {
    let node = Node::new(Handler::new()).await;
    let peer = peers().get(&node.addr.to_string());
    wait_for_state(&peer, PeerState::Up).await;
    let mut state = peer.state();
    state.mark_unchanged();
    // The absence of a change can only be observed by waiting.
    let quiet = tokio::time::timeout(Duration::from_millis(1_500), state.changed()).await;
    assert!(quiet.is_err(), "{:?}", *state.borrow());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_closes_links_without_waiting_for_stalled_calls() {
    let handler = Handler::new();
    let node = Node::new(handler.clone()).await;
    let peer = peers().get(&node.addr.to_string());
    let stalled = peer.call(Class::Raft, STALL, 0, Bytes::new(), TIMEOUT);
    let stop = async {
        handler.wait_for_stalled_calls(1).await;
        node.stop().await;
    };
    let (response, ()) = tokio::join!(stalled, stop);
    assert_eq!(response, Err(CallError::Unreachable { sent: true }));
    wait_for_state(&peer, PeerState::Refused).await;
    handler.wait_for_stalled_calls(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removing_a_peer_fails_its_calls() {
    let handler = Handler::new();
    let node = Node::new(handler.clone()).await;
    let peers = peers();
    let address = node.addr.to_string();
    let peer = peers.get(&address);
    let stalled = peer.call(Class::Raft, STALL, 0, Bytes::new(), TIMEOUT);
    let remove = async {
        handler.wait_for_stalled_calls(1).await;
        peers.remove(&address);
    };
    let (response, ()) = tokio::join!(stalled, remove);
    assert_eq!(response, Err(CallError::Unreachable { sent: true }));
    wait_for_state(&peer, PeerState::Unreachable).await;
    handler.wait_for_stalled_calls(0).await;
    let again = peers.get(&address);
    let response = again.call(Class::Raft, ECHO, 0, Bytes::new(), TIMEOUT);
    assert_eq!(response.await, Ok(Bytes::new()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropping_pool_and_last_peer_handle_closes_the_connection() {
    let node = Node::new(Handler::new()).await;
    let pool = peers();
    let peer = pool.get(&node.addr.to_string());
    let opened = peer.open(Class::Bulk, STREAM_ECHO, 0).await;
    let (sender, mut receiver) = opened.expect("opened");
    drop(pool);
    sender.send(Bytes::from_static(b"up")).await.expect("sent");
    assert_eq!(receiver.next().await, Some(Bytes::from_static(b"up")));
    drop(peer);
    assert_eq!(receiver.next().await, None);
    assert!(sender.is_closed());
}
