//! The outgoing frames of one link: a queue bounded in frames and bytes, and the source from which
//! the connection takes the next HTTP/2 message.
//!
//! Frames are sent in the order of [`Outbox::push`]. Capacity is reserved before a frame is pushed, and released when
//! it is sent. Control frames (cancellations, credits, stream ends) need no reservation, because the number of calls
//! and streams already bounds them.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::limits::{
    BATCH_FRAMES_MAX, BATCH_TARGET_BYTES, OUTBOX_CAPACITY_UNITS, OUTBOX_FRAMES_MAX,
    OUTBOX_UNIT_BYTES,
};
use crate::proto::{Frame, Frames};

/// The link has ended.
#[derive(Debug)]
pub(crate) struct Ended;

/// Why capacity cannot be reserved: the queue is full, or the link has ended.
#[derive(Debug)]
pub(crate) enum ReserveError {
    Full,
    Ended,
}

/// Queue capacity reserved for one frame. It is released on drop, unless the frame is pushed.
#[derive(Debug)]
pub(crate) struct Reservation<'a>(SemaphorePermit<'a>);

#[derive(Debug, PartialEq, Eq)]
enum State {
    Open,
    /// Queued frames are still sent, but new ones are rejected.
    Draining,
    Ended,
}

#[derive(Debug)]
struct Queue {
    frames: VecDeque<QueuedFrame>,
    waker: Option<Waker>,
    state: State,
}

#[derive(Debug)]
struct QueuedFrame {
    frame: Frame,
    units: usize,
}

#[derive(Debug)]
pub(crate) struct Outbox {
    capacity: Semaphore,
    queue: Mutex<Queue>,
}

impl Outbox {
    pub(crate) fn new() -> Self {
        Self {
            capacity: Semaphore::new(OUTBOX_CAPACITY_UNITS),
            queue: Mutex::new(Queue {
                frames: VecDeque::new(),
                waker: None,
                state: State::Open,
            }),
        }
    }

    /// Reserves capacity for a body of `bytes`. Waiters are served in FIFO order.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<Reservation<'_>, Ended> {
        match self.capacity.acquire_many(units(bytes)).await {
            Ok(permit) => Ok(Reservation(permit)),
            Err(_closed) => Err(Ended),
        }
    }

    pub(crate) fn try_reserve(&self, bytes: usize) -> Result<Reservation<'_>, ReserveError> {
        self.capacity
            .try_acquire_many(units(bytes))
            .map(Reservation)
            .map_err(|error| match error {
                tokio::sync::TryAcquireError::NoPermits => ReserveError::Full,
                tokio::sync::TryAcquireError::Closed => ReserveError::Ended,
            })
    }

    /// Queues a frame, using its reservation.
    pub(crate) fn push(&self, reservation: Reservation<'_>, frame: Frame) -> Result<(), Ended> {
        let units = reservation.0.num_permits();
        self.add(QueuedFrame { frame, units })?;
        reservation.0.forget();
        Ok(())
    }

    /// Queues a control frame without a reservation.
    pub(crate) fn push_control(&self, frame: Frame) -> Result<(), Ended> {
        self.add(QueuedFrame { frame, units: 0 })
    }

    fn add(&self, queued: QueuedFrame) -> Result<(), Ended> {
        let mut queue = self.lock();
        if queue.state != State::Open {
            return Err(Ended);
        }
        if queue.frames.len() >= OUTBOX_FRAMES_MAX {
            queue.state = State::Ended;
            self.capacity.close();
        } else {
            queue.frames.push_back(queued);
        }
        // The source registers its waker when it finds the queue empty. The first push wakes it, and frames pushed
        // before it runs join the same batch.
        let waker = queue.waker.take();
        drop(queue);
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(())
    }

    /// Stops accepting frames. Queued frames are still sent.
    pub(crate) fn finish(&self) {
        self.close(State::Draining);
    }

    /// Closes the queue immediately. Returns the frames that were not sent.
    pub(crate) fn end(&self) -> Vec<Frame> {
        self.close(State::Ended);
        let unsent = std::mem::take(&mut self.lock().frames);
        unsent.into_iter().map(|queued| queued.frame).collect()
    }

    fn close(&self, state: State) {
        self.capacity.close();
        let mut queue = self.lock();
        if queue.state != State::Ended {
            queue.state = state;
        }
        let waker = queue.waker.take();
        drop(queue);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    fn poll_batch(&self, cx: &mut Context<'_>) -> Poll<Option<Frames>> {
        let mut queue = self.lock();
        if queue.state == State::Ended {
            return Poll::Ready(None);
        }
        if queue.frames.is_empty() {
            if queue.state == State::Draining {
                return Poll::Ready(None);
            }
            if !queue
                .waker
                .as_ref()
                .is_some_and(|w| w.will_wake(cx.waker()))
            {
                queue.waker = Some(cx.waker().clone());
            }
            return Poll::Pending;
        }
        let mut frames = Vec::with_capacity(queue.frames.len().min(BATCH_FRAMES_MAX));
        let (mut bytes, mut units) = (0, 0);
        while frames.len() < BATCH_FRAMES_MAX && bytes < BATCH_TARGET_BYTES {
            let Some(queued) = queue.frames.pop_front() else {
                break;
            };
            bytes += queued.frame.body.len();
            units += queued.units;
            frames.push(queued.frame);
        }
        drop(queue);
        self.capacity.add_permits(units);
        Poll::Ready(Some(Frames { frames, writes: 0 }))
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn units(bytes: usize) -> u32 {
    // A body is at most BODY_BYTES_MAX, so this is far below OUTBOX_CAPACITY_UNITS.
    u32::try_from(1 + bytes / OUTBOX_UNIT_BYTES).unwrap_or(u32::MAX)
}

/// The source of a link's outgoing HTTP/2 messages. Dropping it closes the queue.
#[derive(Debug)]
pub(crate) struct FrameSource<T: AsRef<Outbox>>(pub(crate) Arc<T>);

impl<T: AsRef<Outbox>> FrameSource<T> {
    pub(crate) fn poll_frames(&self, cx: &mut Context<'_>) -> Poll<Option<Frames>> {
        self.0.as_ref().as_ref().poll_batch(cx)
    }
}

impl<T: AsRef<Outbox>> Drop for FrameSource<T> {
    fn drop(&mut self) {
        // Leave the frames in the queue, so that `Outbox::end` can report them as unsent.
        let outbox = self.0.as_ref().as_ref();
        outbox.close(State::Ended);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::link::frame;
    use crate::proto::FrameKind;

    impl AsRef<Outbox> for Outbox {
        fn as_ref(&self) -> &Outbox {
            self
        }
    }

    fn frame_with_size(call: u64, bytes: usize) -> Frame {
        Frame {
            body: vec![0; bytes].into(),
            ..frame(call, FrameKind::Call)
        }
    }

    fn add(outbox: &Outbox, call: u64, bytes: usize) {
        let reservation = outbox.try_reserve(bytes).expect("capacity");
        outbox
            .push(reservation, frame_with_size(call, bytes))
            .expect("open");
    }

    async fn next_batch(source: &FrameSource<Outbox>) -> Option<Vec<u64>> {
        let frames = std::future::poll_fn(|cx| source.poll_frames(cx)).await?;
        Some(frames.frames.iter().map(|frame| frame.call).collect())
    }

    #[tokio::test]
    async fn frames_are_batched_in_order_up_to_the_limits() {
        let outbox = Arc::new(Outbox::new());
        let source = FrameSource(Arc::clone(&outbox));
        for call in 0..BATCH_FRAMES_MAX as u64 + 2 {
            add(&outbox, call, 1);
        }
        let first = next_batch(&source).await.expect("frames");
        assert_eq!(first, (0..BATCH_FRAMES_MAX as u64).collect::<Vec<_>>());
        assert_eq!(next_batch(&source).await.expect("frames").len(), 2);

        for call in 0..3 {
            add(&outbox, call, BATCH_TARGET_BYTES / 2 + 1);
        }
        assert_eq!(next_batch(&source).await, Some(vec![0, 1]));
        assert_eq!(next_batch(&source).await, Some(vec![2]));
        assert_eq!(next_batch(&source).now_or_never(), None);
    }

    #[tokio::test]
    async fn reserved_capacity_is_released_after_frames_are_sent() {
        let outbox = Arc::new(Outbox::new());
        let source = FrameSource(Arc::clone(&outbox));
        for iteration in 0..3 {
            let bytes = [0, OUTBOX_UNIT_BYTES - 1, 16 * 1024 * 1024][iteration];
            let fit = OUTBOX_CAPACITY_UNITS / units(bytes) as usize;
            for call in 0..fit {
                add(&outbox, call as u64, bytes);
            }
            assert!(matches!(outbox.try_reserve(bytes), Err(ReserveError::Full)));
            assert!(outbox.reserve(bytes).now_or_never().is_none());
            let mut left = 0;
            while left < fit {
                left += next_batch(&source).await.expect("frames").len();
            }
            assert_eq!(outbox.capacity.available_permits(), OUTBOX_CAPACITY_UNITS);
        }
        // An unused reservation is released.
        drop(outbox.try_reserve(9));
        assert_eq!(outbox.capacity.available_permits(), OUTBOX_CAPACITY_UNITS);
    }

    #[tokio::test]
    async fn too_many_control_frames_close_the_link() {
        let outbox = Arc::new(Outbox::new());
        let source = FrameSource(Arc::clone(&outbox));
        for call in 0..OUTBOX_FRAMES_MAX as u64 + 1 {
            outbox
                .push_control(frame(call, FrameKind::Cancel))
                .expect("open");
        }
        assert!(outbox.push_control(frame(0, FrameKind::Cancel)).is_err());
        assert!(matches!(outbox.try_reserve(0), Err(ReserveError::Ended)));
        assert_eq!(next_batch(&source).await, None);
    }

    #[tokio::test]
    async fn graceful_close_sends_queued_frames_and_abort_returns_them() {
        let outbox = Arc::new(Outbox::new());
        let source = FrameSource(Arc::clone(&outbox));
        add(&outbox, 1, 1);
        outbox.finish();
        assert!(outbox.push_control(frame(2, FrameKind::Ping)).is_err());
        assert_eq!(next_batch(&source).await, Some(vec![1]));
        assert_eq!(next_batch(&source).await, None);

        let outbox = Arc::new(Outbox::new());
        let source = FrameSource(Arc::clone(&outbox));
        add(&outbox, 1, 1);
        let waiting = outbox.reserve(16 * 1024 * 1024);
        drop(source);
        assert!(waiting.await.is_err());
        let unsent = outbox.end();
        assert_eq!(unsent.len(), 1);
        assert!(outbox.end().is_empty());
    }
}
