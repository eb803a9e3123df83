//! A handler with a few methods, a server that can be killed, and a proxy that can be paused.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use levada_rpc::{
    Caller, Identity, PeerHandler, PeerOptions, PeerServer, PeerState, Peers, RemoteError,
    StreamReceiver, StreamSender,
};
use levada_types::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{oneshot, watch};

/// Returns the body immediately.
pub(crate) const ECHO: u32 = 1;
/// Returns the body after yielding once, so that the server spawns a task.
pub(crate) const ECHO_AFTER_YIELD: u32 = 2;
/// Never responds.
pub(crate) const STALL: u32 = 3;
/// Returns error 7 with the body as its message.
pub(crate) const FAIL: u32 = 4;
/// Panics at the first poll.
pub(crate) const PANIC: u32 = 5;
/// Returns a body whose size is the `partition` argument.
pub(crate) const SIZED_RESPONSE: u32 = 6;
/// Returns the [`Caller`] as text.
pub(crate) const CALLER: u32 = 8;
/// Panics after the task was spawned.
pub(crate) const PANIC_LATER: u32 = 9;
/// Stream method: echoes each item.
pub(crate) const STREAM_ECHO: u32 = 20;
/// Stream method: neither receives nor sends.
pub(crate) const STREAM_STALL: u32 = 21;
/// Stream method: echoes one item, dropping its receiver first and its sender afterwards.
pub(crate) const STREAM_ECHO_ONCE: u32 = 22;
/// Stream method: sends items as fast as possible until the peer stops it.
pub(crate) const STREAM_FLOOD: u32 = 23;

/// A timeout that is long enough even on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(crate) struct Handler {
    /// Number of `STALL` calls in progress.
    pub(crate) stalled: watch::Sender<usize>,
    pub(crate) stalled_max: AtomicUsize,
    pub(crate) streams_ended: watch::Sender<usize>,
}

impl Handler {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            stalled: watch::Sender::new(0),
            stalled_max: AtomicUsize::new(0),
            streams_ended: watch::Sender::new(0),
        })
    }

    pub(crate) async fn wait_for_stalled_calls(&self, count: usize) {
        wait_until(self.stalled.subscribe(), |now| *now == count).await;
    }
}

/// Waits until a watched value satisfies a condition.
pub(crate) async fn wait_until<T: Clone + std::fmt::Debug>(
    mut watch: watch::Receiver<T>,
    expected: impl FnMut(&T) -> bool,
) {
    let found = tokio::time::timeout(TIMEOUT, watch.wait_for(expected)).await;
    let found = found.is_ok_and(|found| found.is_ok());
    if !found {
        let last = watch.borrow().clone();
        panic!("timed out; the last value was {last:?}");
    }
}

struct StalledCallGuard(watch::Sender<usize>);

impl Drop for StalledCallGuard {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

impl PeerHandler for Handler {
    fn call(
        &self,
        from: Caller,
        method: u32,
        partition: u32,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, RemoteError>> {
        match method {
            ECHO => std::future::ready(Ok(body)).boxed(),
            ECHO_AFTER_YIELD => async move {
                tokio::task::yield_now().await;
                Ok(body)
            }
            .boxed(),
            STALL => {
                let stalled = self.stalled.clone();
                stalled.send_modify(|count| *count += 1);
                self.stalled_max
                    .fetch_max(*stalled.borrow(), Ordering::Relaxed);
                let stalled = StalledCallGuard(stalled);
                async move {
                    let _stalled = stalled;
                    std::future::pending().await
                }
                .boxed()
            }
            FAIL => {
                let message = String::from_utf8_lossy(&body).into_owned();
                std::future::ready(Err(RemoteError::new(7, message))).boxed()
            }
            PANIC => async { panic!("intentional test panic") }.boxed(),
            PANIC_LATER => async {
                tokio::task::yield_now().await;
                panic!("intentional test panic")
            }
            .boxed(),
            SIZED_RESPONSE => {
                std::future::ready(Ok(Bytes::from(vec![7; partition as usize]))).boxed()
            }
            CALLER => std::future::ready(Ok(Bytes::from(format!("{from:?}")))).boxed(),
            other => panic!("no method {other}"),
        }
    }

    fn stream(
        &self,
        _from: Caller,
        method: u32,
        _partition: u32,
        mut inbound: StreamReceiver,
        outbound: StreamSender,
    ) -> BoxFuture<'static, ()> {
        let ended = self.streams_ended.clone();
        async move {
            match method {
                STREAM_ECHO => {
                    while let Some(item) = inbound.next().await {
                        if outbound.send(item).await.is_err() {
                            break;
                        }
                    }
                }
                STREAM_STALL => std::future::pending().await,
                STREAM_ECHO_ONCE => {
                    let item = inbound.next().await;
                    drop(inbound);
                    if let Some(item) = item {
                        let _ = outbound.send(item).await;
                    }
                }
                STREAM_FLOOD => {
                    let mut number = 0_u64;
                    while outbound
                        .send(Bytes::copy_from_slice(&number.to_be_bytes()))
                        .await
                        .is_ok()
                    {
                        number += 1;
                    }
                }
                other => panic!("no stream {other}"),
            }
            ended.send_modify(|count| *count += 1);
        }
        .boxed()
    }
}

/// A server with its own runtime, so that it can be killed like a process.
pub(crate) struct Node {
    pub(crate) addr: SocketAddr,
    runtime: Option<tokio::runtime::Runtime>,
    shutdown: Option<oneshot::Sender<()>>,
    served: Option<oneshot::Receiver<()>>,
}

impl Node {
    pub(crate) async fn start(listen: SocketAddr, handler: Arc<Handler>) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("a runtime");
        let (shutdown, stop) = oneshot::channel();
        let (bound, addr) = oneshot::channel();
        let (done, served) = oneshot::channel();
        runtime.spawn(async move {
            let server = loop {
                // The port of a killed server is free once its last socket is closed.
                match PeerServer::bind(listen).await {
                    Ok(server) => break server,
                    Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::AddrInUse),
                }
                tokio::task::yield_now().await;
            };
            let _ = bound.send(server.local_addr());
            server
                .serve(handler, async {
                    let _ = stop.await;
                })
                .await;
            let _ = done.send(());
        });
        Self {
            addr: addr.await.expect("bound"),
            runtime: Some(runtime),
            shutdown: Some(shutdown),
            served: Some(served),
        }
    }

    pub(crate) async fn new(handler: Arc<Handler>) -> Self {
        Self::start(SocketAddr::from(([127, 0, 0, 1], 0)), handler).await
    }

    /// Drops every task and socket immediately.
    pub(crate) fn kill(mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }

    /// Shuts down cleanly. Returns when the server has ended.
    pub(crate) async fn stop(mut self) {
        drop(self.shutdown.take());
        if let Some(served) = self.served.take() {
            served.await.expect("served to the end");
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

pub(crate) fn peers() -> Peers {
    let me = Identity {
        node: NodeId(41),
        cluster: Arc::new(AtomicU64::new(9)),
    };
    Peers::new(me, PeerOptions::default())
}

pub(crate) async fn wait_for_state(peer: &levada_rpc::Peer, expected: PeerState) {
    wait_until(peer.state(), |state| *state == expected).await;
}

/// A TCP proxy between a caller and a server. While it is paused no bytes pass, and the connections stay open.
pub(crate) struct Proxy {
    pub(crate) addr: SocketAddr,
    pub(crate) paused: watch::Sender<bool>,
}

impl Proxy {
    pub(crate) async fn to(server: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let addr = listener.local_addr().expect("addr");
        let paused = watch::Sender::new(false);
        let watch = paused.clone();
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let Ok(far) = TcpStream::connect(server).await else {
                    continue;
                };
                let (near_in, near_out) = near.into_split();
                let (far_in, far_out) = far.into_split();
                tokio::spawn(forward_bytes(near_in, far_out, watch.subscribe()));
                tokio::spawn(forward_bytes(far_in, near_out, watch.subscribe()));
            }
        });
        Self { addr, paused }
    }
}

async fn forward_bytes(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut paused: watch::Receiver<bool>,
) {
    let mut buffer = vec![0; 64 * 1024];
    while let Ok(count) = from.read(&mut buffer).await {
        if count == 0 || paused.wait_for(|paused| !paused).await.is_err() {
            return;
        }
        if to.write_all(&buffer[..count]).await.is_err() {
            return;
        }
    }
}
