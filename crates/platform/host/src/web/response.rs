//! Builds HTTP responses: encoded API responses with AWS's headers, and admin pages.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::vec;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use hyper::body::{Body, Frame, SizeHint};
use levada_types::AccountId;
use levada_wire::{Encoded, Protocol};
use thiserror::Error;
use tokio::sync::mpsc;

use crate::limits::H2_CHUNK_BYTES_MAX;
use crate::quotas::Quotas;
use crate::web::memory::Share;
use crate::web::rate_limiter::RateLimiter;
use levada_wire::message::UuidText;

/// The response type that hyper sends.
pub type HttpResponse = Response<ResponseBody>;

/// The body of a response.
#[derive(Debug)]
pub enum ResponseBody {
    /// A body that is complete before it is sent.
    Buffered(Chunks),
    /// A streaming body.
    Stream(Frames),
}

/// The chunks of a buffered body. Each is freed once it is sent.
#[derive(Debug)]
pub struct Chunks {
    first: Option<Bytes>,
    rest: vec::IntoIter<Bytes>,
    bytes_left: u64,
    /// The maximum size of a chunk that is passed to the connection.
    chunk_bytes_max: usize,
    on_progress: fn(),
}

/// The last chunk of a large response. It releases the memory reservation once it has been sent.
struct Counted {
    bytes: Bytes,
    _share: Share,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Chunks {
    fn new(first: Bytes, rest: Vec<Bytes>) -> Self {
        let bytes = first.len() + rest.iter().map(Bytes::len).sum::<usize>();
        Self {
            first: Some(first),
            rest: rest.into_iter(),
            bytes_left: bytes as u64,
            chunk_bytes_max: usize::MAX,
            on_progress: || {},
        }
    }

    fn hold(&mut self, share: Share) {
        let last = self.rest.as_mut_slice().last_mut();
        if let Some(last) = last.or(self.first.as_mut()) {
            let bytes = std::mem::take(last);
            *last = Bytes::from_owner(Counted {
                bytes,
                _share: share,
            });
        }
    }

    fn next(&mut self) -> Option<Bytes> {
        if self.bytes_left == 0 {
            return None;
        }
        let mut chunk = self.first.take().or_else(|| self.rest.next())?;
        if chunk.len() > self.chunk_bytes_max {
            let rest = chunk.split_off(self.chunk_bytes_max);
            // The tail is copied. Otherwise a client that does not read it would keep the whole buffer alive.
            self.first = Some(if rest.len() > self.chunk_bytes_max {
                rest
            } else {
                Bytes::copy_from_slice(&rest)
            });
        }
        self.bytes_left -= chunk.len() as u64;
        Some(chunk)
    }
}

/// The frames of a streaming response. The response ends when their sender is dropped.
#[derive(Debug)]
pub struct Frames {
    frames: mpsc::Receiver<Bytes>,
    is_aborted: Arc<AtomicBool>,
    /// Keeps the request in flight until the response ends.
    request_guard: Option<Box<dyn Any + Send + Sync>>,
    rate_limiter: Option<RateLimiter>,
    /// A frame that is waiting for the rate limiter.
    delayed: Option<Bytes>,
}

impl Frames {
    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if self.delayed.is_none() {
            self.delayed = ready!(self.frames.poll_recv(cx));
        }
        if let (Some(rate_limiter), Some(frame)) = (&mut self.rate_limiter, &self.delayed) {
            ready!(rate_limiter.poll_ready(cx));
            rate_limiter.charge(frame.len());
        }
        Poll::Ready(self.delayed.take())
    }
}

/// The sending half of a streaming response.
#[derive(Debug)]
pub struct FrameSender {
    /// The channel for the frames.
    pub frames: mpsc::Sender<Bytes>,
    is_aborted: Arc<AtomicBool>,
}

impl FrameSender {
    /// Aborts the response instead of ending it normally.
    pub fn abort(self) {
        self.is_aborted.store(true, Ordering::Release);
    }
}

/// Creates a streaming body that buffers at most `waiting_max` frames.
pub fn frames(waiting_max: usize) -> (FrameSender, Frames) {
    let (sender, receiver) = mpsc::channel(waiting_max);
    let is_aborted = Arc::new(AtomicBool::new(false));
    let frames = Frames {
        frames: receiver,
        is_aborted: Arc::clone(&is_aborted),
        request_guard: None,
        rate_limiter: None,
        delayed: None,
    };
    let sender = FrameSender {
        frames: sender,
        is_aborted,
    };
    (sender, frames)
}

/// The client did not read for too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the client stopped reading the response")]
pub struct Stalled;

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Stalled;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Stalled>>> {
        match self.get_mut() {
            Self::Buffered(chunks) => {
                (chunks.on_progress)();
                Poll::Ready(chunks.next().map(|chunk| Ok(Frame::data(chunk))))
            }
            Self::Stream(stream) => Poll::Ready(match ready!(stream.poll_next(cx)) {
                Some(frame) => Some(Ok(Frame::data(frame))),
                None => stream
                    .is_aborted
                    .load(Ordering::Acquire)
                    .then_some(Err(Stalled)),
            }),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Buffered(chunks) => chunks.bytes_left == 0,
            Self::Stream(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Buffered(chunks) => SizeHint::with_exact(chunks.bytes_left),
            Self::Stream(_) => SizeHint::default(),
        }
    }
}

/// A response with a buffered body.
fn buffered(first: Bytes, rest: Vec<Bytes>) -> HttpResponse {
    Response::new(ResponseBody::Buffered(Chunks::new(first, rest)))
}

/// A streaming response.
pub fn stream(frames: Frames, content_type: &'static str, request_id: &UuidText) -> HttpResponse {
    let mut response = Response::new(ResponseBody::Stream(frames));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    if let Ok(id) = HeaderValue::from_bytes(request_id.as_str().as_bytes()) {
        headers.insert(REQUEST_ID, id);
    }
    response
}

/// Attaches a memory reservation, which is released once the response is sent.
pub fn with_memory_share(mut response: HttpResponse, share: Option<Share>) -> HttpResponse {
    if let (ResponseBody::Buffered(chunks), Some(share)) = (response.body_mut(), share) {
        chunks.hold(share);
    }
    response
}

/// Counts a response against an account's byte rate. A stream is slowed to that rate.
pub fn meter(response: &mut HttpResponse, quotas: &Quotas, account: AccountId) {
    match response.body_mut() {
        ResponseBody::Buffered(chunks) => quotas.charge_bytes(account, chunks.bytes_left),
        ResponseBody::Stream(frames) => {
            frames.rate_limiter = Some(RateLimiter::new(quotas, account))
        }
    }
}

/// Attaches a guard that keeps the request in flight while the response streams, so that its connection does not count
/// as idle.
pub fn with_request_guard(
    mut response: HttpResponse,
    request_guard: impl Any + Send + Sync,
) -> HttpResponse {
    if let ResponseBody::Stream(frames) = response.body_mut() {
        frames.request_guard = Some(Box::new(request_guard));
    }
    response
}

/// Splits the body into HTTP/2 frames. `on_progress` is called whenever the connection accepts a chunk.
pub fn chunked_for_h2(mut response: HttpResponse, on_progress: fn()) -> HttpResponse {
    if let ResponseBody::Buffered(chunks) = response.body_mut() {
        chunks.chunk_bytes_max = H2_CHUNK_BYTES_MAX;
        chunks.on_progress = on_progress;
    }
    response
}

/// Converts the response to a GET into the response to a HEAD.
pub fn without_body(response: HttpResponse) -> HttpResponse {
    let bytes = response.body().size_hint().exact();
    let mut response =
        response.map(|_| ResponseBody::Buffered(Chunks::new(Bytes::new(), Vec::new())));
    if let Some(bytes) = bytes {
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_LENGTH, HeaderValue::from(bytes));
    }
    response
}

/// Adds the body's checksum, with which DynamoDB clients detect a corrupt response.
pub fn with_crc32(mut response: HttpResponse, crc32: u32) -> HttpResponse {
    response
        .headers_mut()
        .insert(CRC32, HeaderValue::from(crc32));
    response
}

const SMITHY_PROTOCOL: HeaderName = HeaderName::from_static("smithy-protocol");
const CRC32: HeaderName = HeaderName::from_static("x-amz-crc32");
const REQUEST_ID: HeaderName = HeaderName::from_static("x-amzn-requestid");
const QUERY_ERROR: HeaderName = HeaderName::from_static("x-amzn-query-error");

/// A response in one of AWS's protocols.
pub fn encoded(encoded: Encoded, request_id: &UuidText) -> HttpResponse {
    let mut response = buffered(encoded.body, encoded.rest);
    *response.status_mut() =
        StatusCode::from_u16(encoded.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let headers = response.headers_mut();
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static(encoded.content_type),
    );
    if encoded.content_type == Protocol::RpcCbor.content_type() {
        headers.insert(SMITHY_PROTOCOL, HeaderValue::from_static("rpc-v2-cbor"));
    }
    if let Ok(id) = HeaderValue::from_bytes(request_id.as_str().as_bytes()) {
        headers.insert(REQUEST_ID, id);
    }
    for (name, value) in encoded.headers {
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    if let Some(error) = encoded
        .query_error
        .and_then(|e| HeaderValue::try_from(e).ok())
    {
        headers.insert(QUERY_ERROR, error);
    }
    response
}

/// Closes the connection after the response, because the rest of the request will not be read.
pub fn closing(mut response: HttpResponse) -> HttpResponse {
    response
        .headers_mut()
        .insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}

/// The media type of plain text pages.
pub const TEXT: &str = "text/plain; charset=utf-8";

/// A page for operators.
pub fn page(
    status: StatusCode,
    content_type: &'static str,
    text: impl Into<Bytes>,
) -> HttpResponse {
    let mut response = buffered(text.into(), Vec::new());
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// An error of an endpoint outside AWS's protocols.
pub fn json_error(status: StatusCode, message: &str) -> HttpResponse {
    let body = serde_json::json!({ "error": message }).to_string();
    page(status, "application/json", body)
}
