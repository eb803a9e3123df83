//! The two halves of a stream. A credit-based window bounds the items in flight in each direction, so a slow receiver
//! blocks only its own sender.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::Stream;
use tokio::sync::{Semaphore, mpsc};

use crate::error::Closed;
use crate::limits::{
    BODY_BYTES_MAX, CREDIT_RETURN_UNITS, STREAM_ITEM_UNITS_MAX, STREAM_UNIT_BYTES,
};
use crate::link::{Link, frame};
use crate::proto::{Frame, FrameKind};

/// The sending half of a stream. Dropping it signals the end of the stream to the peer.
#[derive(Debug)]
pub struct StreamSender {
    link: Arc<Link>,
    call: u64,
    credit: Arc<Semaphore>,
}

impl StreamSender {
    pub(crate) fn new(link: Arc<Link>, call: u64, credit: Arc<Semaphore>) -> Self {
        Self { link, call, credit }
    }

    /// Sends one item, in order. Waits while the peer's window or the link's queue is full. If the future is dropped,
    /// the item is either sent completely or not at all.
    ///
    /// # Errors
    /// [`Closed::Ended`] once the peer has dropped its receiver or the link broke,
    /// [`Closed::TooLarge`] if the item exceeds [`BODY_BYTES_MAX`].
    pub async fn send(&self, item: Bytes) -> Result<(), Closed> {
        let bytes = item.len();
        if bytes > BODY_BYTES_MAX {
            return Err(Closed::TooLarge { bytes });
        }
        let credit = (self.credit.acquire_many(units(bytes)).await).map_err(|_| Closed::Ended)?;
        let outbox = &self.link.outbox;
        let reservation = outbox.reserve(bytes).await.map_err(|_| Closed::Ended)?;
        let frame = Frame {
            body: item,
            ..frame(self.call, FrameKind::StreamItem)
        };
        outbox.push(reservation, frame).map_err(|_| Closed::Ended)?;
        credit.forget();
        Ok(())
    }

    /// Whether the peer has dropped its receiver, or the link broke.
    pub fn is_closed(&self) -> bool {
        self.credit.is_closed()
    }
}

impl Drop for StreamSender {
    fn drop(&mut self) {
        self.link.close_stream(self.call);
    }
}

/// The receiving half of a stream. Dropping it makes the peer stop sending.
#[derive(Debug)]
pub struct StreamReceiver {
    link: Arc<Link>,
    call: u64,
    items: mpsc::Receiver<Bytes>,
    /// Flow control units of received items that have not yet been returned to the sender as credit.
    consumed: u32,
}

impl StreamReceiver {
    pub(crate) fn new(link: Arc<Link>, call: u64, items: mpsc::Receiver<Bytes>) -> Self {
        Self {
            link,
            call,
            items,
            consumed: 0,
        }
    }

    /// Returns the next item in order, or `None` once the peer has dropped its sender or the link broke. Cancel safe.
    pub async fn next(&mut self) -> Option<Bytes> {
        std::future::poll_fn(|cx| self.poll_item(cx)).await
    }

    fn poll_item(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let item = ready!(self.items.poll_recv(cx));
        if let Some(item) = &item {
            self.consumed += units(item.len());
            if self.consumed >= CREDIT_RETURN_UNITS {
                let credit = Frame {
                    method: std::mem::take(&mut self.consumed),
                    ..frame(self.call, FrameKind::StreamCredit)
                };
                // Fails only if the link has closed, which ends the stream anyway.
                let _ = self.link.outbox.push_control(credit);
            }
        }
        Poll::Ready(item)
    }
}

impl Stream for StreamReceiver {
    type Item = Bytes;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        self.poll_item(cx)
    }
}

impl Drop for StreamReceiver {
    fn drop(&mut self) {
        self.link.stop_stream(self.call);
    }
}

/// The number of flow control units that an item of this size consumes.
fn units(bytes: usize) -> u32 {
    let units = u32::try_from(bytes.div_ceil(STREAM_UNIT_BYTES)).unwrap_or(u32::MAX);
    units.clamp(1, STREAM_ITEM_UNITS_MAX)
}
