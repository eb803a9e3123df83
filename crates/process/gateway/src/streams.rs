//! Runs the tasks of HTTP/2 requests, and ends a request whose client stops reading its response, which frees its
//! memory. The connection's stall timeout cannot detect this, because other responses may still make progress on the
//! same socket.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use hyper::rt::Executor;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::limits::WRITE_STALL_SECS_MAX;

tokio::task_local! {
    /// Whether the client has read part of the response since the last check.
    static HAS_PROGRESSED: Cell<bool>;
}

/// The executor for the requests of HTTP/2 connections.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Streams;

impl<F> Executor<F> for Streams
where
    F: Future + Send + 'static,
    F::Output: Send,
{
    fn execute(&self, stream: F) {
        tokio::spawn(HAS_PROGRESSED.scope(Cell::new(false), until_stalled(stream)));
    }
}

/// Records that hyper polled the next chunk of a response, so the client has read the earlier ones. Has no effect
/// outside an HTTP/2 request's task.
pub(crate) fn record_progress() {
    let _ = HAS_PROGRESSED.try_with(|moved| moved.set(true));
}

/// Runs a request until it completes, or until the client has not read the response for too long. Dropping the request
/// resets its stream.
async fn until_stalled(stream: impl Future) {
    const STALL_MAX: Duration = Duration::from_secs(WRITE_STALL_SECS_MAX as u64);
    let mut stream = pin!(stream);
    // Created lazily, because most responses are sent immediately.
    let mut timer: Option<Pin<Box<Sleep>>> = None;
    poll_fn(|cx| {
        if stream.as_mut().poll(cx).is_ready() {
            return Poll::Ready(());
        }
        if HAS_PROGRESSED.with(Cell::take) {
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
        let started = Instant::now();
        HAS_PROGRESSED
            .scope(Cell::new(false), until_stalled(stream))
            .await;
        started.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn stream_ends_when_the_client_stops_reading_its_response() {
        assert_eq!(
            seconds(sleep(Duration::from_secs(500))).await,
            500,
            "a long poll is not a stall"
        );
        let stalled = async {
            record_progress();
            std::future::pending::<()>().await;
        };
        assert_eq!(seconds(stalled).await, 30);
        let slow = async {
            for _ in 0..10 {
                record_progress();
                sleep(Duration::from_secs(20)).await;
            }
        };
        assert_eq!(seconds(slow).await, 200);
    }
}
