//! The tasks of HTTP/2 requests. One whose answer is not taken ends, and its memory with it: on the socket other answers may
//! move all the while, so that the connection does not look stalled.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use hyper::rt::Executor;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::limits::WRITE_STALL_SECS_MAX;

tokio::task_local! {
    /// Whether the client took a part of the answer since this was last looked at.
    static HAS_MOVED: Cell<bool>;
}

/// Runs requests of HTTP/2 connections.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Streams;

impl<F> Executor<F> for Streams
where
    F: Future + Send + 'static,
    F::Output: Send,
{
    fn execute(&self, stream: F) {
        tokio::spawn(HAS_MOVED.scope(Cell::new(false), until_stalled(stream)));
    }
}

/// The next part of an answer is asked for: the client took those before. Outside of such a task nobody looks.
pub(crate) fn note_move() {
    let _ = HAS_MOVED.try_with(|moved| moved.set(true));
}

/// Runs a request to its end, or until the client has taken nothing of the answer for too long. Dropped, it is reset.
async fn until_stalled(stream: impl Future) {
    const STALL_MAX: Duration = Duration::from_secs(WRITE_STALL_SECS_MAX as u64);
    let mut stream = pin!(stream);
    // There is none for an answer that leaves at once.
    let mut timer: Option<Pin<Box<Sleep>>> = None;
    poll_fn(|cx| {
        if stream.as_mut().poll(cx).is_ready() {
            return Poll::Ready(());
        }
        if HAS_MOVED.with(Cell::take) {
            let end = Instant::now() + STALL_MAX;
            match &mut timer {
                Some(timer) => timer.as_mut().reset(end),
                None => timer = Some(Box::pin(sleep_until(end))),
            }
        }
        match &mut timer {
            Some(timer) => timer.as_mut().poll(cx),
            None => Poll::Pending,
        }
    })
    .await;
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    async fn seconds(stream: impl Future) -> u64 {
        let begun = Instant::now();
        HAS_MOVED
            .scope(Cell::new(false), until_stalled(stream))
            .await;
        begun.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_ends_when_its_answer_is_not_taken() {
        assert_eq!(
            seconds(sleep(Duration::from_secs(500))).await,
            500,
            "a poll"
        );
        let stalled = async {
            note_move();
            std::future::pending::<()>().await;
        };
        assert_eq!(seconds(stalled).await, 30);
        let slow = async {
            for _ in 0..10 {
                note_move();
                sleep(Duration::from_secs(20)).await;
            }
        };
        assert_eq!(seconds(slow).await, 200);
    }
}
