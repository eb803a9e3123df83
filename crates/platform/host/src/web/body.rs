//! Reads a request body into one buffer, with limits on its length, memory and time.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use bytes::{Bytes, BytesMut};
use http::request::Parts;
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame, Incoming};
use levada_capacity::{Permit, Work};
use levada_wire::ApiRoute;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::limits::{BODY_READ_MAX, BODY_RESERVATION_MAX, BODY_RESERVE_BYTES_MAX, LINGER_MAX};
use crate::web::memory::{Full, RequestBudget, Share};

/// Why a body could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyError {
    /// It exceeds the service's size limit.
    TooLong,
    /// It did not arrive in time.
    TooSlow,
    /// The connection broke, the framing is invalid, or the client aborted.
    Incomplete,
    /// Other bodies have exhausted the memory budget.
    MemoryExhausted,
}

impl From<Full> for BodyError {
    fn from(_: Full) -> Self {
        Self::MemoryExhausted
    }
}

/// A body, with its share of the memory budget.
#[derive(Debug)]
pub struct Collected {
    /// The bytes.
    pub bytes: Bytes,
    _share: Option<Share>,
}

/// Reads a whole body of at most `bytes_max` bytes. A body with a larger `Content-Length` is not read at all. A large one
/// is not read until there is memory for it, except with HTTP/2, where it would hold up the other streams.
pub async fn collect(
    mut body: Incoming,
    budget: RequestBudget<'_>,
    bytes_max: usize,
) -> Result<Collected, BodyError> {
    if body.is_end_stream() {
        return Ok(Collected {
            bytes: Bytes::new(),
            _share: None,
        });
    }
    let content_length = body.size_hint().exact();
    let content_length = content_length.map(|n| usize::try_from(n).unwrap_or(usize::MAX));
    if content_length.is_some_and(|n| n > bytes_max) {
        return Err(BodyError::TooLong);
    }
    let mut counted = Counted::new(budget);
    if let Some(bytes) = content_length.filter(|bytes| !budget.is_small(*bytes) && !budget.is_h2())
    {
        counted.share = Some(Box::pin(budget.wait(bytes)).await?);
        (counted.bytes, counted.reserved_until) =
            (bytes, Some(Instant::now() + BODY_RESERVATION_MAX));
    }
    let first = match try_first_frame(&mut body).await? {
        Some(bytes) if content_length == Some(bytes.len()) => {
            counted.grow_to(bytes.len())?;
            return Ok(Collected {
                bytes,
                _share: counted.share,
            });
        }
        first => first.unwrap_or_default(),
    };
    let rest = read(body, first, content_length, bytes_max, &mut counted);
    let bytes = tokio::time::timeout(BODY_READ_MAX, rest)
        .await
        .map_err(|_| BodyError::TooSlow)??;
    Ok(Collected {
        bytes,
        _share: counted.share,
    })
}

/// Reads the body of an API call, and reserves the memory that handling the call takes until the permit is dropped.
pub async fn collect_call(
    route: &ApiRoute,
    head: &Parts,
    body: Incoming,
    budget: RequestBudget<'_>,
    bytes_max: usize,
) -> Result<(Collected, Option<Permit>), BodyError> {
    let body = collect(body, budget, bytes_max).await?;
    let bytes = if head.headers.contains_key(http::header::CONTENT_ENCODING) {
        // A few kilobytes can expand to megabytes. Other tasks run between such bodies, so a burst cannot occupy every thread.
        static DECOMPRESSING: Mutex<()> = Mutex::const_new(());
        let _guard = DECOMPRESSING.lock().await;
        tokio::task::yield_now().await;
        route.working_bytes(head, &body.bytes)
    } else {
        route.working_bytes(head, &body.bytes)
    };
    let reserved = budget.reserve(Work::Requests, bytes).await?;
    Ok((body, reserved))
}

/// Discards a streaming body for a while, so that its client can read the error before the connection is reset.
pub async fn linger(mut body: Incoming) {
    let rest = async { while let Some(Ok(_)) = body.frame().await {} };
    let _ = tokio::time::timeout(LINGER_MAX, rest).await;
}

/// The bytes of a body that have been charged to the budget.
struct Counted<'a> {
    budget: RequestBudget<'a>,
    share: Option<Share>,
    bytes: usize,
    /// Set while `bytes` is the declared length.
    reserved_until: Option<Instant>,
}

impl<'a> Counted<'a> {
    const fn new(budget: RequestBudget<'a>) -> Self {
        Self {
            budget,
            share: None,
            bytes: 0,
            reserved_until: None,
        }
    }

    /// Raises the charge to a total of `bytes`.
    fn grow_to(&mut self, bytes: usize) -> Result<(), Full> {
        if self.budget.is_small(bytes) || bytes <= self.bytes {
            return Ok(());
        }
        let more = self.budget.take(bytes - self.bytes)?;
        self.bytes = bytes;
        match &mut self.share {
            Some(share) => share.join(more),
            None => self.share = Some(more),
        }
        Ok(())
    }

    /// Waits for the next frame of a body of which `arrived` bytes have been read.
    async fn next_frame(
        &mut self,
        body: &mut Incoming,
        arrived: usize,
    ) -> Option<hyper::Result<Frame<Bytes>>> {
        if let Some(until) = self.reserved_until {
            if let Ok(frame) = tokio::time::timeout_at(until, body.frame()).await {
                return frame;
            }
            (self.share, self.bytes, self.reserved_until) =
                (Some(self.budget.charge(arrived)), arrived, None);
        }
        body.frame().await
    }
}

/// Returns the data that arrived with the head. That is nearly always the whole body, so nothing is copied and no timer
/// is set.
async fn try_first_frame(body: &mut Incoming) -> Result<Option<Bytes>, BodyError> {
    let frame = poll_fn(|cx| match Pin::new(&mut *body).poll_frame(cx) {
        Poll::Ready(frame) => Poll::Ready(frame),
        Poll::Pending => Poll::Ready(None),
    });
    match frame.await {
        Some(frame) => Ok(frame.map_err(|_| BodyError::Incomplete)?.into_data().ok()),
        None => Ok(None),
    }
}

async fn read(
    mut body: Incoming,
    first: Bytes,
    content_length: Option<usize>,
    bytes_max: usize,
    counted: &mut Counted<'_>,
) -> Result<Bytes, BodyError> {
    let reserve = content_length.unwrap_or(0).min(BODY_RESERVE_BYTES_MAX);
    let mut bytes = BytesMut::with_capacity(reserve.max(first.len()));
    counted.grow_to(first.len())?;
    bytes.extend_from_slice(&first);
    drop(first);
    while let Some(frame) = counted.next_frame(&mut body, bytes.len()).await {
        let Ok(data) = frame.map_err(|_| BodyError::Incomplete)?.into_data() else {
            continue;
        };
        if bytes.len() + data.len() > bytes_max {
            return Err(BodyError::TooLong);
        }
        counted.grow_to(bytes.len() + data.len())?;
        bytes.extend_from_slice(&data);
    }
    // An HTTP/2 client can reset its stream with `NO_ERROR`. The body is then truncated without an error.
    if content_length.is_some_and(|n| n != bytes.len()) {
        return Err(BodyError::Incomplete);
    }
    Ok(bytes.freeze())
}
