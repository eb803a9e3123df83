//! Tests of the server against peers that violate the protocol.

use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tonic::Code;

use super::*;
use crate::error::{RemoteError, code};
use crate::limits::{BODY_BYTES_MAX, STREAM_WINDOW_UNITS};
use crate::link::frame;
use crate::proto::peer_client::PeerClient;
use crate::proto::{Frame, FrameKind};
use crate::stream::{StreamReceiver, StreamSender};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Echoes calls, and keeps streams open without using them.
struct Echo;

impl PeerHandler for Echo {
    fn call(
        &self,
        _from: Caller,
        _method: u32,
        _partition: u32,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, RemoteError>> {
        std::future::ready(Ok(body)).boxed()
    }

    fn stream(
        &self,
        _from: Caller,
        _method: u32,
        _partition: u32,
        inbound: StreamReceiver,
        outbound: StreamSender,
    ) -> BoxFuture<'static, ()> {
        async move {
            let _held = (inbound, outbound);
            std::future::pending::<()>().await;
        }
        .boxed()
    }
}

/// Starts a server. Dropping the returned sender stops it.
async fn serve() -> (SocketAddr, oneshot::Sender<()>) {
    serve_with_limits(Connections::default()).await
}

async fn serve_with_limits(connections: Connections) -> (SocketAddr, oneshot::Sender<()>) {
    let server = PeerServer::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await;
    let mut server = server.expect("bound");
    server.connections = connections;
    let addr = server.local_addr();
    let (running, ended) = oneshot::channel();
    tokio::spawn(server.serve(Arc::new(Echo), async {
        let _ = ended.await;
    }));
    (addr, running)
}

/// A link whose frames the test itself writes and reads.
struct RawLink {
    out: mpsc::Sender<Frames>,
    inbound: Streaming<Frames>,
}

impl RawLink {
    async fn open(addr: SocketAddr, metadata: &[(&'static str, &str)]) -> Result<Self, Status> {
        let client = PeerClient::connect(format!("http://{addr}")).await;
        let mut client = client
            .expect("connected")
            .max_encoding_message_size(usize::MAX);
        let (out, source) = mpsc::channel(8);
        let source = stream::unfold(source, |mut source: mpsc::Receiver<Frames>| async move {
            Some((source.recv().await?, source))
        });
        let mut request = Request::new(source);
        for (key, value) in metadata {
            let value = value.parse().expect("metadata");
            request.metadata_mut().insert(*key, value);
        }
        let inbound = client.link(request).await?.into_inner();
        Ok(Self { out, inbound })
    }

    async fn open_valid(addr: SocketAddr) -> Self {
        let metadata = [(CLASS_KEY, "request"), (NODE_KEY, "1"), (CLUSTER_KEY, "2")];
        Self::open(addr, &metadata).await.expect("opened")
    }

    async fn send(&self, frames: Vec<Frame>) {
        self.out
            .send(Frames { frames, writes: 0 })
            .await
            .expect("open");
    }

    async fn next(&mut self) -> Result<Vec<Frame>, Status> {
        let message = tokio::time::timeout(TIMEOUT, self.inbound.message()).await;
        let frames = message.expect("in time")?;
        Ok(frames.map(|frames| frames.frames).unwrap_or_default())
    }

    async fn assert_echoes(&mut self, call: u64) {
        self.send(vec![frame(call, FrameKind::Call)]).await;
        assert_eq!(
            self.next().await.expect("frames"),
            [frame(call, FrameKind::Reply)]
        );
    }
}

#[tokio::test]
async fn link_with_missing_or_invalid_metadata_is_rejected() {
    let (addr, _running) = serve().await;
    let cases: [(&[(&'static str, &str)], &str); 4] = [
        (&[], "the gRPC metadata is missing levada-class"),
        (
            &[(CLASS_KEY, "urgent")],
            "the gRPC metadata value levada-class is not a valid traffic class",
        ),
        (
            &[(CLASS_KEY, "raft")],
            "the gRPC metadata is missing levada-node",
        ),
        (
            &[(CLASS_KEY, "raft"), (NODE_KEY, "1"), (CLUSTER_KEY, "-1")],
            "the gRPC metadata value levada-cluster is not a number",
        ),
    ];
    for (metadata, expected_message) in cases {
        let error = RawLink::open(addr, metadata).await.err().expect("rejected");
        assert_eq!(
            (error.code(), error.message()),
            (Code::InvalidArgument, expected_message)
        );
    }
}

#[tokio::test]
async fn invalid_frames_are_ignored() {
    let (addr, _running) = serve().await;
    let mut raw = RawLink::open_valid(addr).await;
    let kinds = [0, 2, 3, 5, 6, 8, 9, 10, 11, 99, -1];
    let garbage = |call| {
        kinds.map(|kind| Frame {
            call,
            kind,
            method: u32::MAX,
            partition: u32::MAX,
            body: Bytes::from_static(b"\xff\xfe"),
        })
    };
    raw.send(garbage(0).into()).await;
    // Send the invalid frames to an open stream, and again after they have closed it.
    raw.send(vec![
        frame(1, FrameKind::StreamOpen),
        frame(1, FrameKind::StreamOpen),
    ])
    .await;
    raw.send(garbage(1).into()).await;
    raw.send(garbage(1).into()).await;
    raw.assert_echoes(2).await;
    raw.send(Vec::new()).await;
    raw.assert_echoes(3).await;
}

#[tokio::test]
async fn ping_returns_pong() {
    let (addr, _running) = serve().await;
    let mut raw = RawLink::open_valid(addr).await;
    raw.send(vec![frame(4, FrameKind::Ping)]).await;
    assert_eq!(
        raw.next().await.expect("frames"),
        [frame(4, FrameKind::Pong)]
    );
}

#[tokio::test]
async fn stream_exceeding_its_window_is_stopped() {
    let (addr, _running) = serve().await;
    let mut raw = RawLink::open_valid(addr).await;
    raw.send(vec![frame(1, FrameKind::StreamOpen)]).await;
    let items = vec![frame(1, FrameKind::StreamItem); STREAM_WINDOW_UNITS as usize];
    raw.send(items).await;
    raw.assert_echoes(2).await;
    raw.send(vec![frame(1, FrameKind::StreamItem)]).await;
    assert_eq!(
        raw.next().await.expect("frames"),
        [frame(1, FrameKind::StreamStop)]
    );
    raw.assert_echoes(3).await;
}

#[tokio::test]
async fn oversized_body_fails_its_call_but_oversized_message_closes_the_link() {
    let (addr, _running) = serve().await;
    let mut raw = RawLink::open_valid(addr).await;
    let large = |bytes: usize| Frame {
        body: vec![0; bytes].into(),
        ..frame(1, FrameKind::Call)
    };
    raw.send(vec![large(BODY_BYTES_MAX + 1)]).await;
    let response = raw.next().await.expect("frames");
    assert_eq!(response.len(), 1);
    assert_eq!(
        (response[0].kind(), response[0].method),
        (FrameKind::Error, code::TOO_LARGE)
    );
    assert_eq!(
        response[0].body,
        "the RPC request body exceeds the size limit"
    );
    raw.assert_echoes(2).await;

    raw.send(vec![large(MESSAGE_BYTES_MAX + 1)]).await;
    let ended = raw.next().await;
    assert!(ended.is_ok_and(|frames| frames.is_empty()) || raw.inbound.message().await.is_err());
    RawLink::open_valid(addr).await.assert_echoes(1).await;
}

#[tokio::test]
async fn invalid_http2_closes_only_its_own_connection() {
    let (addr, _running) = serve().await;
    let mut good = RawLink::open_valid(addr).await;
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    for bytes in [
        &[0xff; 4096][..],
        b"GET / HTTP/1.1\r\n\r\n",
        &[preface, &[0xff; 4096][..]].concat(),
    ] {
        let mut raw = TcpStream::connect(addr).await.expect("connected");
        // The server may hang up before it has read everything.
        let _ = raw.write_all(bytes).await;
        let _ = raw.shutdown().await;
        let mut response = Vec::new();
        let ended = tokio::time::timeout(TIMEOUT, raw.read_to_end(&mut response)).await;
        assert!(ended.is_ok(), "the connection is still open");
    }
    good.assert_echoes(1).await;
}

const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// Waits until the server closes the connection.
async fn wait_for_close(mut raw: TcpStream) {
    let mut response = Vec::new();
    let ended = tokio::time::timeout(TIMEOUT, raw.read_to_end(&mut response)).await;
    assert!(ended.is_ok(), "the connection is still open");
}

#[tokio::test]
async fn only_connections_without_a_link_time_out() {
    const LINK_OPEN_TIMEOUT: Duration = Duration::from_millis(500);
    let (addr, _running) = serve_with_limits(Connections::new(8, LINK_OPEN_TIMEOUT)).await;
    let mut good = RawLink::open_valid(addr).await;
    let silent = TcpStream::connect(addr).await.expect("connected");
    let mut polite = TcpStream::connect(addr).await.expect("connected");
    polite.write_all(HTTP2_PREFACE).await.expect("written");
    tokio::join!(wait_for_close(silent), wait_for_close(polite));
    good.assert_echoes(1).await;
}

#[tokio::test]
async fn idle_connections_are_evicted_to_admit_a_peer() {
    let (addr, _running) = serve_with_limits(Connections::new(4, TIMEOUT * 2)).await;
    let mut first = RawLink::open_valid(addr).await;
    let mut idle_clients = Vec::new();
    for _ in 0..6 {
        idle_clients.push(TcpStream::connect(addr).await.expect("connected"));
    }
    let mut second = RawLink::open_valid(addr).await;
    second.assert_echoes(1).await;
    first.assert_echoes(1).await;
    // The oldest idle connection was closed to admit the peer.
    wait_for_close(idle_clients.remove(0)).await;
}
