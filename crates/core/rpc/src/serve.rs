//! The server side of one link: reads its frames in order, passes calls and streams to the handler, and sends the
//! responses.
//!
//! A call whose response is ready immediately needs neither a task nor a table entry.

use std::collections::HashMap;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use futures::stream::Map;
use futures::{FutureExt, StreamExt as _};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};

use crate::error::{RemoteError, code};
use crate::handler::{Caller, PeerHandler};
use crate::identity::Class;
use crate::limits::{BODY_BYTES_MAX, CALLS_MAX, ERROR_BYTES_MAX, STREAMS_MAX};
use crate::link::{Link, OpenStreamError, OutgoingMessages, frame};
use crate::outbox::{Ended, FrameSource};
use crate::peer::Peers;
use crate::proto::{Frame, FrameKind, Frames};
use crate::relay;
use crate::roster::Remote;

/// The outgoing messages of a served link.
pub(crate) type ResponseStream = Map<OutgoingMessages, fn(Frames) -> Result<Frames, Status>>;

pub(crate) struct ServedLink {
    from: Caller,
    /// Identifies the caller's process. `None` if the caller's version is too old to send its identity.
    remote: Option<Remote>,
    peers: Option<Peers>,
    handler: Arc<dyn PeerHandler>,
    link: Arc<Link>,
    running: Arc<RunningCalls>,
    /// One permit for each call that the handler is working on.
    permits: Arc<Semaphore>,
    /// One permit for each stream that the handler is serving.
    streams: Arc<Semaphore>,
}

/// The tasks of calls in progress, by call number.
#[derive(Default)]
struct RunningCalls(Mutex<HashMap<u64, AbortHandle>>);

impl RunningCalls {
    fn lock(&self) -> MutexGuard<'_, HashMap<u64, AbortHandle>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ServedLink {
    pub(crate) fn new(
        from: Caller,
        remote: Option<Remote>,
        handler: Arc<dyn PeerHandler>,
    ) -> (Self, ResponseStream) {
        let (link, peers) = (Link::new(), handler.peers());
        let outgoing = OutgoingMessages {
            source: FrameSource(Arc::clone(&link)),
            roster: peers.as_ref().map(|peers| Arc::clone(peers.roster())),
        };
        let replies: ResponseStream = outgoing.map(Ok);
        let served = Self {
            from,
            remote,
            peers,
            handler,
            link,
            running: Arc::default(),
            permits: Arc::new(Semaphore::new(CALLS_MAX)),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
        };
        (served, replies)
    }

    /// Reads until the link ends or the server shuts down.
    pub(crate) async fn run(self, inbound: Streaming<Frames>, ending: CancellationToken) {
        let Caller { node, class, .. } = self.from;
        let class = class.name();
        tracing::debug!(%node, class, "a peer opened a connection");
        match ending.run_until_cancelled(self.read(inbound)).await {
            None => {
                self.link.outbox.finish();
                self.link.end_streams();
                return;
            }
            Some(Ok(())) => tracing::debug!(%node, class, "a peer closed its connection"),
            Some(Err(status)) => {
                tracing::debug!(%node, class, %status, "a peer's connection failed")
            }
        }
        self.link.end();
    }

    async fn read(&self, mut inbound: Streaming<Frames>) -> Result<(), Status> {
        while let Some(frames) = inbound.message().await? {
            let roster = self.peers.as_ref().map(Peers::roster);
            if roster.is_some_and(|roster| !roster.accept_message(self.remote, frames.writes)) {
                return Ok(());
            }
            for frame in frames.frames {
                if self.handle_frame(frame).await.is_err() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    async fn handle_frame(&self, frame: Frame) -> Result<(), Ended> {
        match frame.kind() {
            FrameKind::Call => self.call(frame).await,
            FrameKind::StreamOpen => self.open(frame).await,
            FrameKind::Ping => self.send(self::frame(frame.call, FrameKind::Pong)).await,
            FrameKind::Cancel => {
                let task = self.running.lock().remove(&frame.call);
                if let Some(task) = task {
                    task.abort();
                }
                Ok(())
            }
            kind => {
                self.link.handle_frame(kind, frame);
                Ok(())
            }
        }
    }

    async fn call(&self, request: Frame) -> Result<(), Ended> {
        let call = request.call;
        if request.body.len() > BODY_BYTES_MAX {
            let error = RemoteError::new(
                code::TOO_LARGE,
                "the RPC request body exceeds the size limit",
            );
            return self.send(response_frame(call, Err(error))).await;
        }
        let Some(permit) = self.permit().await else {
            let error = RemoteError::new(code::OVERLOADED, "too many RPC requests are in progress");
            return self.send(response_frame(call, Err(error))).await;
        };
        let handling =
            (self.handler).call(self.from, request.method, request.partition, request.body);
        let mut handling = AssertUnwindSafe(handling).catch_unwind();
        let polled = handling.poll_unpin(&mut Context::from_waker(Waker::noop()));
        if let Poll::Ready(result) = polled {
            return self
                .send(response_frame(call, panic_to_error(result)))
                .await;
        }
        let (link, running) = (Arc::clone(&self.link), Arc::clone(&self.running));
        self.spawn(call, async move {
            let reply = response_frame(call, panic_to_error(handling.await));
            running.lock().remove(&call);
            let _ = send(&link, reply).await;
            drop(permit);
        });
        Ok(())
    }

    /// Acquires a permit for one more call. At the limit, `Class::Request` calls are rejected immediately; the other
    /// classes wait, which applies backpressure to their link.
    async fn permit(&self) -> Option<OwnedSemaphorePermit> {
        let permits = Arc::clone(&self.permits);
        if self.from.class == Class::Request {
            permits.try_acquire_owned().ok()
        } else {
            permits.acquire_owned().await.ok()
        }
    }

    /// Starts serving a stream. Its task is not aborted when the link breaks; it sees both halves close instead.
    async fn open(&self, open: Frame) -> Result<(), Ended> {
        let call = open.call;
        let Ok(permit) = Arc::clone(&self.streams).try_acquire_owned() else {
            return self.reject_stream(call).await;
        };
        let (outbound, inbound) = match self.link.open_stream(call) {
            Ok(stream) => stream,
            Err(OpenStreamError::Ended) => return Err(Ended),
            Err(OpenStreamError::NumberInUse) => return Ok(()),
            Err(OpenStreamError::TooMany) => return self.reject_stream(call).await,
        };
        let served = match &self.peers {
            Some(peers)
                if open.method == relay::TUNNEL_METHOD && peers.may_relay_for(self.from.node) =>
            {
                relay::serve(peers.clone(), inbound, outbound).boxed()
            }
            _ => (self.handler).stream(self.from, open.method, open.partition, inbound, outbound),
        };
        tokio::spawn(async move {
            if AssertUnwindSafe(served).catch_unwind().await.is_err() {
                tracing::error!("an RPC stream handler panicked");
            }
            drop(permit);
        });
        Ok(())
    }

    async fn reject_stream(&self, call: u64) -> Result<(), Ended> {
        self.send(frame(call, FrameKind::StreamStop)).await?;
        self.send(frame(call, FrameKind::StreamClose)).await
    }

    /// Spawns a task that the peer can cancel. The table stays locked until the task is inserted, so the task cannot
    /// try to remove its entry first.
    fn spawn(&self, call: u64, task: impl Future<Output = ()> + Send + 'static) {
        let mut running = self.running.lock();
        let task = tokio::spawn(task).abort_handle();
        running.insert(call, task);
    }

    async fn send(&self, frame: Frame) -> Result<(), Ended> {
        send(&self.link, frame).await
    }
}

impl Drop for ServedLink {
    fn drop(&mut self) {
        let running = std::mem::take(&mut *self.running.lock());
        for task in running.into_values() {
            task.abort();
        }
    }
}

async fn send(link: &Link, frame: Frame) -> Result<(), Ended> {
    let reservation = link.outbox.reserve(frame.body.len()).await?;
    link.outbox.push(reservation, frame)
}

fn panic_to_error(
    result: Result<Result<Bytes, RemoteError>, Box<dyn std::any::Any + Send>>,
) -> Result<Bytes, RemoteError> {
    result.unwrap_or_else(|_panic| {
        tracing::error!("an RPC request handler panicked");
        Err(RemoteError::new(
            code::HANDLER_FAILED,
            "the RPC request handler failed",
        ))
    })
}

/// Builds the response frame of a call. An oversized response becomes an error.
fn response_frame(call: u64, result: Result<Bytes, RemoteError>) -> Frame {
    let error = match result {
        Ok(body) if body.len() <= BODY_BYTES_MAX => {
            return Frame {
                body,
                ..frame(call, FrameKind::Reply)
            };
        }
        Ok(body) => RemoteError::new(
            code::TOO_LARGE,
            format!(
                "the RPC response ({} bytes) exceeds the limit of {BODY_BYTES_MAX} bytes",
                body.len()
            ),
        ),
        Err(error) => error,
    };
    // If the truncation splits a character, the caller decodes it as U+FFFD.
    let mut message = Bytes::from(error.message);
    message.truncate(ERROR_BYTES_MAX);
    Frame {
        method: error.code,
        body: message,
        ..frame(call, FrameKind::Error)
    }
}
