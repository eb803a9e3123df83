//! The state of one link, on either side: the outgoing queue, the calls in flight, and the open streams. `dial` and
//! `serve` pass it the frames that arrive.
//!
//! No lock is held across a wait, and no frame from a peer can cause a panic.

use std::collections::HashMap;
use std::collections::HashSet;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use bytes::Bytes;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::error::{CallError, RemoteError, code};
use crate::limits::{CALLS_MAX, STREAM_WINDOW_UNITS, STREAMS_MAX};
use crate::outbox::{FrameSource, Outbox};
use crate::proto::{Frame, FrameKind, Frames};
use crate::roster::Roster;
use crate::stream::{StreamReceiver, StreamSender};

type CallResult = Result<Bytes, CallError>;

#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) outbox: Outbox,
    next_call: AtomicU64,
    calls: Mutex<Calls>,
    streams: Mutex<Streams>,
}

#[derive(Debug, Default)]
struct Calls {
    waiting: HashMap<u64, oneshot::Sender<CallResult>>,
    ended: bool,
}

#[derive(Debug, Default)]
struct Streams {
    open: HashMap<u64, OpenStream>,
    ended: bool,
}

/// The open directions of a stream. The entry is removed when both are closed.
#[derive(Debug)]
struct OpenStream {
    /// The channel to the local receiver, until the peer closes the stream or the receiver is dropped. Its capacity
    /// equals the window, because each item takes at least one unit.
    inbound: Option<mpsc::Sender<Bytes>>,
    /// The flow control credit for sending to the peer. `None` once the peer has stopped the stream or the local sender
    /// is dropped.
    credit: Option<Arc<Semaphore>>,
}

/// Why a stream could not be registered.
#[derive(Debug)]
pub(crate) enum OpenStreamError {
    TooMany,
    Ended,
    /// The peer has reused the number of an open stream.
    NumberInUse,
}

impl AsRef<Outbox> for Link {
    fn as_ref(&self) -> &Outbox {
        &self.outbox
    }
}

impl Link {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            outbox: Outbox::new(),
            next_call: AtomicU64::new(1),
            calls: Mutex::default(),
            streams: Mutex::default(),
        })
    }

    pub(crate) fn next_call(&self) -> u64 {
        self.next_call.fetch_add(1, Ordering::Relaxed)
    }

    /// Registers `call` as awaiting a response. Dropping the guard before the response arrives cancels the call on the
    /// peer.
    pub(crate) fn register_call(
        &self,
        call: u64,
    ) -> Result<(oneshot::Receiver<CallResult>, CallGuard<'_>), CallError> {
        let (sender, receiver) = oneshot::channel();
        let mut calls = lock(&self.calls);
        if calls.ended {
            return Err(CallError::Unreachable { sent: false });
        }
        if calls.waiting.len() >= CALLS_MAX {
            return Err(CallError::Overloaded);
        }
        calls.waiting.insert(call, sender);
        let waiting = CallGuard {
            link: self,
            call,
            is_complete: false,
        };
        Ok((receiver, waiting))
    }

    fn complete_call(&self, call: u64, response: CallResult) {
        let waiting = lock(&self.calls).waiting.remove(&call);
        if let Some(waiting) = waiting {
            // The caller may have just timed out.
            let _ = waiting.send(response);
        }
    }

    /// Handles the frame kinds that are the same on both sides. A frame for an unknown call or stream was in flight
    /// when that call or stream ended, and is dropped.
    pub(crate) fn handle_frame(self: &Arc<Self>, kind: FrameKind, frame: Frame) {
        match kind {
            FrameKind::Reply => self.complete_call(frame.call, Ok(frame.body)),
            FrameKind::Error => self.complete_call(frame.call, Err(remote_error(&frame))),
            FrameKind::StreamItem => self.handle_stream_item(frame.call, frame.body),
            FrameKind::StreamClose => self.update_stream(frame.call, |open| open.inbound = None),
            FrameKind::StreamStop => self.update_stream(frame.call, |open| {
                if let Some(credit) = open.credit.take() {
                    credit.close();
                }
            }),
            FrameKind::StreamCredit => self.update_stream(frame.call, |open| {
                if let Some(credit) = &open.credit {
                    let window = STREAM_WINDOW_UNITS as usize;
                    let missing = window.saturating_sub(credit.available_permits());
                    credit.add_permits(missing.min(frame.method as usize));
                }
            }),
            FrameKind::Unspecified
            | FrameKind::Call
            | FrameKind::StreamOpen
            | FrameKind::Ping
            | FrameKind::Pong
            | FrameKind::Cancel => {}
        }
    }

    fn handle_stream_item(&self, call: u64, body: Bytes) {
        let mut overrun = false;
        self.update_stream(call, |open| {
            if let Some(inbound) = &open.inbound
                && let Err(mpsc::error::TrySendError::Full(_)) = inbound.try_send(body)
            {
                open.inbound = None;
                overrun = true;
            }
        });
        if overrun {
            tracing::warn!(
                call,
                "closed an RPC stream because the peer exceeded its flow control window"
            );
            let _ = self.outbox.push_control(frame(call, FrameKind::StreamStop));
        }
    }

    fn update_stream(&self, call: u64, change: impl FnOnce(&mut OpenStream)) {
        let mut streams = lock(&self.streams);
        if let Some(open) = streams.open.get_mut(&call) {
            change(open);
            if open.inbound.is_none() && open.credit.is_none() {
                streams.open.remove(&call);
            }
        }
    }

    /// Creates the local sender and receiver of the stream `call`.
    pub(crate) fn open_stream(
        self: &Arc<Self>,
        call: u64,
    ) -> Result<(StreamSender, StreamReceiver), OpenStreamError> {
        let (inbound, items) = mpsc::channel(STREAM_WINDOW_UNITS as usize);
        let credit = Arc::new(Semaphore::new(STREAM_WINDOW_UNITS as usize));
        let mut streams = lock(&self.streams);
        if streams.ended {
            return Err(OpenStreamError::Ended);
        }
        if streams.open.len() >= STREAMS_MAX {
            return Err(OpenStreamError::TooMany);
        }
        if streams.open.contains_key(&call) {
            return Err(OpenStreamError::NumberInUse);
        }
        let open = OpenStream {
            inbound: Some(inbound),
            credit: Some(Arc::clone(&credit)),
        };
        streams.open.insert(call, open);
        drop(streams);
        Ok((
            StreamSender::new(Arc::clone(self), call, credit),
            StreamReceiver::new(Arc::clone(self), call, items),
        ))
    }

    /// Tells the peer that no more items will be sent. Called when the local `StreamSender` is dropped.
    pub(crate) fn close_stream(&self, call: u64) {
        let mut was_open = false;
        self.update_stream(call, |open| was_open = open.credit.take().is_some());
        if was_open {
            let _ = self
                .outbox
                .push_control(frame(call, FrameKind::StreamClose));
        }
    }

    /// Tells the peer to stop sending items. Called when the local `StreamReceiver` is dropped.
    pub(crate) fn stop_stream(&self, call: u64) {
        let mut was_open = false;
        self.update_stream(call, |open| was_open = open.inbound.take().is_some());
        if was_open {
            let _ = self.outbox.push_control(frame(call, FrameKind::StreamStop));
        }
    }

    /// Immediately fails every call and ends every stream. Idempotent.
    pub(crate) fn end(&self) {
        let unsent: HashSet<u64> = (self.outbox.end().into_iter())
            .filter(|frame| frame.kind == i32::from(FrameKind::Call))
            .map(|frame| frame.call)
            .collect();
        let waiting = {
            let mut calls = lock(&self.calls);
            calls.ended = true;
            std::mem::take(&mut calls.waiting)
        };
        for (call, waiting) in waiting {
            let sent = !unsent.contains(&call);
            let _ = waiting.send(Err(CallError::Unreachable { sent }));
        }
        self.end_streams();
    }

    /// Immediately ends every stream.
    pub(crate) fn end_streams(&self) {
        let open = {
            let mut streams = lock(&self.streams);
            streams.ended = true;
            std::mem::take(&mut streams.open)
        };
        // Close the senders first, so that a receiver that sees the end also finds its sender closed.
        for credit in open.values().filter_map(|open| open.credit.as_ref()) {
            credit.close();
        }
    }
}

/// The outgoing messages of a link. Each carries this node's current count of synced log writes.
pub(crate) struct OutgoingMessages {
    pub(crate) source: FrameSource<Link>,
    pub(crate) roster: Option<Arc<Roster>>,
}

impl futures::Stream for OutgoingMessages {
    type Item = Frames;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Frames>> {
        let add_write_count = |frames| Frames {
            writes: self.roster.as_ref().map_or(0, |roster| roster.writes()),
            ..frames
        };
        self.source
            .poll_frames(cx)
            .map(|frames| frames.map(add_write_count))
    }
}

/// Guards a call in flight. Dropping it cancels the call, unless the call has completed.
#[derive(Debug)]
pub(crate) struct CallGuard<'a> {
    link: &'a Link,
    call: u64,
    is_complete: bool,
}

impl CallGuard<'_> {
    /// Disarms the guard after the response has arrived.
    pub(crate) fn complete(mut self) {
        self.is_complete = true;
    }
}

impl Drop for CallGuard<'_> {
    fn drop(&mut self) {
        if self.is_complete {
            return;
        }
        let was_pending = lock(&self.link.calls).waiting.remove(&self.call).is_some();
        if was_pending {
            let cancel = frame(self.call, FrameKind::Cancel);
            let _ = self.link.outbox.push_control(cancel);
        }
    }
}

/// A frame without a body.
pub(crate) fn frame(call: u64, kind: FrameKind) -> Frame {
    Frame {
        call,
        kind: kind.into(),
        ..Frame::default()
    }
}

fn remote_error(frame: &Frame) -> CallError {
    if frame.method == code::OVERLOADED {
        return CallError::Overloaded;
    }
    let message = String::from_utf8_lossy(&frame.body);
    CallError::Remote(RemoteError::new(frame.method, message))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Closed;

    fn send(link: &Link, call: u64) {
        let reservation = link.outbox.try_reserve(0).expect("capacity");
        let frame = frame(call, FrameKind::Call);
        link.outbox.push(reservation, frame).expect("open");
    }

    #[tokio::test]
    async fn broken_link_reports_whether_each_call_was_sent() {
        let link = Link::new();
        let source = FrameSource(Arc::clone(&link));
        let (left, _left) = link.register_call(1).expect("registered");
        send(&link, 1);
        let frames = std::future::poll_fn(|cx| source.poll_frames(cx)).await;
        assert_eq!(frames.expect("frames").frames.len(), 1);
        let (stayed, _stayed) = link.register_call(2).expect("registered");
        send(&link, 2);
        // Simulates a broken connection, which drops the source of its outgoing frames.
        drop(source);
        link.end();
        let unreachable = |sent| Ok(Err(CallError::Unreachable { sent }));
        assert_eq!(left.await, unreachable(true));
        assert_eq!(stayed.await, unreachable(false));
        let late = link.register_call(3).expect_err("ended");
        assert_eq!(late, CallError::Unreachable { sent: false });
    }

    #[tokio::test]
    async fn only_abandoned_call_sends_a_cancel_frame() {
        let link = Link::new();
        let source = FrameSource(Arc::clone(&link));
        let (response, waiting) = link.register_call(1).expect("registered");
        link.handle_frame(FrameKind::Reply, frame(1, FrameKind::Reply));
        assert_eq!(response.await, Ok(Ok(Bytes::new())));
        waiting.complete();
        let (_response, waiting) = link.register_call(2).expect("registered");
        drop(waiting);
        // A late response is dropped.
        link.handle_frame(FrameKind::Reply, frame(2, FrameKind::Reply));
        let frames = std::future::poll_fn(|cx| source.poll_frames(cx)).await;
        let frames = frames.expect("frames").frames;
        assert_eq!(frames, [frame(2, FrameKind::Cancel)]);
    }

    #[tokio::test]
    async fn stream_window_is_enforced_despite_excess_credit() {
        let link = Link::new();
        let source = FrameSource(Arc::clone(&link));
        let (sender, mut receiver) = link.open_stream(5).expect("opened");
        let too_much = Frame {
            method: u32::MAX,
            ..frame(5, FrameKind::StreamCredit)
        };
        for _ in 0..3 {
            link.handle_frame(FrameKind::StreamCredit, too_much.clone());
        }
        for _ in 0..STREAM_WINDOW_UNITS {
            sender.send(Bytes::new()).await.expect("sent");
        }
        let beyond = futures::FutureExt::now_or_never(sender.send(Bytes::new()));
        assert_eq!(beyond, None);

        for _ in 0..=STREAM_WINDOW_UNITS {
            link.handle_frame(FrameKind::StreamItem, frame(5, FrameKind::StreamItem));
        }
        for _ in 0..STREAM_WINDOW_UNITS {
            assert_eq!(receiver.next().await, Some(Bytes::new()));
        }
        assert_eq!(receiver.next().await, None, "closed by the excess item");
        let frames = std::future::poll_fn(|cx| source.poll_frames(cx)).await;
        let frames = frames.expect("frames").frames;
        assert!(frames.contains(&frame(5, FrameKind::StreamStop)));

        link.handle_frame(FrameKind::StreamStop, frame(5, FrameKind::StreamStop));
        assert_eq!(sender.send(Bytes::new()).await, Err(Closed::Ended));
        assert!(lock(&link.streams).open.is_empty());
    }

    #[tokio::test]
    async fn open_stream_fails_at_limit_on_duplicate_number_and_after_close() {
        let link = Link::new();
        let streams: Vec<_> = (0..STREAMS_MAX as u64)
            .map(|call| link.open_stream(call).expect("opened"))
            .collect();
        assert!(matches!(
            link.open_stream(u64::MAX),
            Err(OpenStreamError::TooMany)
        ));
        drop(streams);
        assert!(lock(&link.streams).open.is_empty());
        let _open = link.open_stream(1).expect("opened");
        assert!(matches!(
            link.open_stream(1),
            Err(OpenStreamError::NumberInUse)
        ));
        link.end();
        assert!(matches!(link.open_stream(2), Err(OpenStreamError::Ended)));
    }
}
