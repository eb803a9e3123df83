//! PutMedia: a long-lived upload whose fragments are acknowledged as they arrive.
//!
//! The body is not read while a part is being stored, which applies backpressure. After reconnecting, a producer resends the
//! fragments that were not acknowledged as persisted.

use std::future::poll_fn;
use std::ops::ControlFlow;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::BodyExt as _;
use hyper::body::{Frame, Incoming};
use levada_broker::RouteError;
use levada_host::Failure;
use levada_host::ports::{Metric, Metrics};
use levada_host::quotas::Quotas;
use levada_host::web::body::linger;
use levada_host::web::rate_limiter::RateLimiter;
use levada_host::web::response::{self, FrameSender, Frames};
use levada_media::matroska::{Piece, Splitter};
use levada_wire::AwsError;
use serde::Serialize;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::call::Call;
use crate::limits::{FRAGMENT_BYTES_MAX, SEND_TIMEOUT};
use crate::model::StreamKey;
use crate::shapes::{ErrorKind, FragmentTimecodeType, PutMediaInput};
use crate::store::{
    Fragment, FragmentNumber, FragmentSummary, Lease, RecordError, Recorder, Recording,
};

const QUEUED_ACKS_MAX: usize = 64;

const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const IDLE_ACK_INTERVAL: Duration = Duration::from_secs(10);
/// The idle timeout during a takeover or shutdown.
const CLOSING_IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// How far in the future a producer timestamp may be.
const TIMESTAMP_LEAD_MS_MAX: u64 = 86_400_000;
/// The clock skew that [`timecode_origin`] tolerates.
const CLOCK_SKEW_MS: u64 = 1_000;
/// The earliest valid producer timestamp: the year 2000. Earlier ones come from a clock that was never set.
const TIMESTAMP_MS_MIN: u64 = 946_684_800_000;

/// The `ErrorId` and `ErrorCode` of an acknowledgement.
type AckError = (u16, &'static str);

/// One line of the response.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Ack<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    error_code: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_id: Option<u16>,
    event_type: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    fragment_number: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fragment_timecode: Option<u64>,
}

impl Call<'_> {
    /// Starts the upload. A rejected call leaves `body` in place.
    ///
    /// Amazon's producers send no data until they get a response. A client that expects `100 Continue` gets it only when its
    /// body is read, so its first chunk is read before responding.
    pub(crate) async fn put_media(
        &self,
        input: PutMediaInput,
        body: &mut Option<Incoming>,
        expects_continue: bool,
    ) -> Result<Frames, Failure> {
        let host = self.host;
        let recording = self.open(input.stream_name, input.stream_arn).await?;
        self.host
            .quotas
            .admit_write("kinesisvideo", self.caller, recording.key.account, 0)
            .await?;
        let permit = self.store.producer_permit().ok_or_else(|| {
            ErrorKind::ConnectionLimitExceeded
                .error("This node has too many producers. Retry, or use another node.")
        })?;
        let start_ms = match (input.fragment_timecode_type, input.producer_start_timestamp) {
            (Some(FragmentTimecodeType::Absolute), _) => 0,
            (_, Some(start)) => start.as_millis(),
            (_, None) => host.now_ms(),
        };
        let Some(mut body) = body.take() else {
            return Err(AwsError::internal_failure().into());
        };
        let mut revoked = self.until_revoked(&recording);
        let first = if expects_continue {
            let first = tokio::select! {
                first = timeout(IDLE_TIMEOUT, body.frame()) => first,
                failure = &mut revoked => return Err(failure),
            };
            let first = first.ok().flatten().and_then(Result::ok);
            first.and_then(|frame| frame.into_data().ok())
        } else {
            Some(Bytes::new())
        };
        let (sender, frames) = response::frames(QUEUED_ACKS_MAX);
        let producer = Producer {
            draining: host.process.watch_draining(),
            recording: recording.clone(),
            metrics: host.ports.metrics.clone(),
            quotas: host.quotas.clone(),
            pacer: RateLimiter::new(&host.quotas, self.caller.account),
            acks: sender,
            splitter: Splitter::new(FRAGMENT_BYTES_MAX),
            start_ms,
            is_first: true,
            open: None,
            is_closing: false,
            _permit: permit,
        };
        let store = self.store.clone();
        tokio::spawn(async move {
            let lease = tokio::select! {
                lease = store.acquire_lease(&recording.key) => lease,
                _ = &mut revoked => return,
            };
            producer.run(lease, first, body, revoked).await;
        });
        Ok(frames)
    }
}

struct Producer {
    draining: watch::Receiver<bool>,
    recording: Recording,
    metrics: Option<std::sync::Arc<dyn Metrics>>,
    quotas: Quotas,
    pacer: RateLimiter,
    acks: FrameSender,
    splitter: Splitter,
    /// The time of timecode 0.
    start_ms: u64,
    is_first: bool,
    /// The timecode and number of the fragment being received.
    open: Option<(u64, FragmentNumber)>,
    /// Set by a takeover or shutdown: the connection closes after the open fragment.
    is_closing: bool,
    _permit: OwnedSemaphorePermit,
}

enum Next {
    Data(Bytes),
    /// The body is complete.
    End,
    /// The connection failed, stalled or timed out.
    Disconnected,
}

impl Producer {
    async fn run(
        mut self,
        mut lease: Lease,
        first: Option<Bytes>,
        mut body: Incoming,
        revoked: BoxFuture<'static, Failure>,
    ) {
        let result = match Recorder::new(self.recording.clone()).await {
            Ok(mut recorder) => {
                let result = self.ingest(&mut recorder, &mut lease, first, &mut body);
                tokio::select! {
                    result = result => result,
                    // AWS has no error code for revoked access. This code makes the producer reconnect, and the next
                    // response gives the reason.
                    _ = revoked => Err((4003, "MAX_CONNECTION_DURATION_REACHED")),
                }
            }
            Err(error) => Err(ack_error(&error)),
        };
        drop(lease);
        if let Err(error) = result {
            let acknowledged = self.acknowledge("ERROR", Some(error)).await;
            // Dropping the sender ends the response.
            drop(self);
            if acknowledged.is_continue() {
                linger(body).await;
            }
        }
    }

    async fn ingest(
        &mut self,
        recorder: &mut Recorder,
        lease: &mut Lease,
        first: Option<Bytes>,
        body: &mut Incoming,
    ) -> Result<(), AckError> {
        let mut next = first.map_or(Next::End, Next::Data);
        loop {
            let (pieces, is_last) = match next {
                Next::Data(data) => {
                    self.pacer.charge(data.len());
                    (self.splitter.push(data), false)
                }
                Next::End => (self.splitter.finish(), true),
                Next::Disconnected => return Ok(()),
            };
            for piece in pieces.map_err(|error| error.id_and_code())? {
                if self.handle(recorder, lease, piece).await?.is_break() {
                    return Ok(());
                }
            }
            if is_last {
                return Ok(());
            }
            // Report an error that follows these pieces without waiting for more data.
            let trailing = self.splitter.push(Bytes::new());
            trailing.map_err(|error| error.id_and_code())?;
            next = self.next(lease, body).await;
        }
    }

    async fn next(&mut self, lease: &mut Lease, body: &mut Incoming) -> Next {
        let started = Instant::now();
        loop {
            if self.is_closing && self.open.is_none() {
                return Next::Disconnected;
            }
            let idle_timeout = if self.is_closing {
                CLOSING_IDLE_TIMEOUT
            } else {
                IDLE_TIMEOUT
            };
            let left = idle_timeout.saturating_sub(started.elapsed());
            if left.is_zero() {
                return Next::Disconnected;
            }
            let rate_limiter = &mut self.pacer;
            let throttled_read = async {
                poll_fn(|cx| rate_limiter.poll_ready(cx)).await;
                body.frame().await
            };
            tokio::select! {
                frame = throttled_read => match frame.map(|frame| frame.map(Frame::into_data)) {
                    Some(Ok(Ok(data))) => return Next::Data(data),
                    // HTTP trailers are ignored.
                    Some(Ok(Err(_))) => {}
                    Some(Err(_)) => return Next::Disconnected,
                    None => return Next::End,
                },
                () = lease.wait_until_displaced(), if !self.is_closing => self.is_closing = true,
                () = wait_for_drain(&mut self.draining), if !self.is_closing => self.is_closing = true,
                () = self.acks.frames.closed() => return Next::Disconnected,
                () = tokio::time::sleep(left.min(IDLE_ACK_INTERVAL)) => {
                    let is_over = started.elapsed() >= idle_timeout;
                    if is_over || self.acknowledge("IDLE", None).await.is_break() {
                        return Next::Disconnected;
                    }
                }
            }
        }
    }

    async fn handle(
        &mut self,
        recorder: &mut Recorder,
        lease: &Lease,
        piece: Piece,
    ) -> Result<ControlFlow<()>, AckError> {
        let to_ack = |error: RecordError| ack_error(&error);
        match piece {
            Piece::Header(header) => recorder.header(header).await.map_err(to_ack)?,
            Piece::FragmentStart { timecode_ms } => {
                let owner = self.recording.key.account;
                if !self.quotas.try_store(owner, 0).await {
                    self.quotas.reject_write(owner);
                    // This code makes the producer reconnect, and the response to that request reports the quota error.
                    return Err((5001, "ARCHIVAL_ERROR"));
                }
                if self.is_first {
                    self.is_first = false;
                    self.start_ms = timecode_origin(
                        self.start_ms,
                        timecode_ms,
                        recorder.newest(),
                        self.recording.now_ms(),
                    );
                }
                let producer_ms = self.start_ms.saturating_add(timecode_ms);
                if !(TIMESTAMP_MS_MIN..=self.recording.now_ms() + TIMESTAMP_LEAD_MS_MAX)
                    .contains(&producer_ms)
                {
                    return Err((4007, "INVALID_PRODUCER_TIMESTAMP"));
                }
                let number = recorder
                    .start_fragment(producer_ms, timecode_ms)
                    .await
                    .map_err(to_ack)?;
                self.open = Some((timecode_ms, number));
                return Ok(self.acknowledge("BUFFERING", None).await);
            }
            Piece::Data(data) => recorder.write(data).await.map_err(to_ack)?,
            Piece::FragmentEnd {
                duration_ms,
                keyframe_first,
                frames,
            } => {
                if self.acknowledge("RECEIVED", None).await.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
                let end = FragmentSummary {
                    duration_ms,
                    frames,
                    starts_with_key_frame: keyframe_first,
                };
                let fragment = recorder.commit(end).await.map_err(to_ack)?;
                self.record_metrics(fragment.bytes);
                // The retention period can change during the connection.
                let acknowledged = if recorder.retention_hours() > 0 {
                    self.acknowledge("PERSISTED", None).await
                } else {
                    ControlFlow::Continue(())
                };
                self.open = None;
                // The size is known only now. If the account is at its storage quota, the next fragment is rejected.
                let owner = self.recording.key.account;
                self.quotas.try_store(owner, fragment.bytes as usize).await;
                let is_last = self.is_closing || lease.is_displaced() || recorder.is_displaced();
                if acknowledged.is_break() || is_last {
                    return Ok(ControlFlow::Break(()));
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    #[expect(clippy::cast_precision_loss, reason = "bytes of a fragment")]
    fn record_metrics(&self, bytes: u64) {
        let StreamKey {
            account,
            region,
            name,
        } = &self.recording.key;
        let Some(metrics) = &self.metrics else { return };
        let dimension = ("StreamName", name.as_str());
        for (name, unit, value) in [
            ("PutMedia.IncomingBytes", "Bytes", bytes as f64),
            ("PutMedia.IncomingFragments", "Count", 1.0),
        ] {
            metrics.record(
                Metric {
                    account: *account,
                    region,
                    namespace: "AWS/KinesisVideo",
                    name,
                    unit,
                    dimension,
                },
                value,
                1.0,
            );
        }
    }

    /// Sends an acknowledgement for the open fragment. Breaks if the client is not reading.
    async fn acknowledge(&self, event: &str, error: Option<AckError>) -> ControlFlow<()> {
        let ack = Ack {
            error_code: error.map(|(_, code)| code),
            error_id: error.map(|(id, _)| id),
            event_type: event,
            fragment_number: self.open.map(|(_, number)| number.to_string()),
            fragment_timecode: self.open.map(|(timecode_ms, _)| timecode_ms),
        };
        let ack = serde_json::to_string(&ack).unwrap_or_default();
        let line = format!("{ack}\r\n").into();
        let sent = self.acks.frames.send_timeout(line, SEND_TIMEOUT).await;
        match sent {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    }
}

/// The time of timecode 0 for a connection whose first timecode is `first_ms`.
///
/// After reconnecting, Amazon's producer declares a new start time but continues its old timecodes, which would put fragments
/// in the future. In that case the previous origin is reused if it fits. Otherwise the first fragment gets the declared time.
fn timecode_origin(declared_ms: u64, first_ms: u64, newest: Option<&Fragment>, now_ms: u64) -> u64 {
    let latest_ms = now_ms + CLOCK_SKEW_MS;
    if first_ms == 0 || declared_ms.saturating_add(first_ms) <= latest_ms {
        return declared_ms;
    }
    let previous = newest.and_then(|newest| newest.producer_ms.checked_sub(newest.timecode_ms));
    let fits = |previous: &u64| {
        let begins_ms = previous.saturating_add(first_ms);
        begins_ms <= latest_ms && newest.is_some_and(|newest| newest.producer_ms <= begins_ms)
    };
    previous
        .filter(fits)
        .unwrap_or_else(|| declared_ms.saturating_sub(first_ms))
}

async fn wait_for_drain(draining: &mut watch::Receiver<bool>) {
    // The sender lives as long as the process.
    let _ = draining.wait_for(|draining| *draining).await;
}

fn ack_error(error: &RecordError) -> AckError {
    match error {
        RecordError::HeaderTooLong | RecordError::NoHeader => (4006, "INVALID_MKV_DATA"),
        RecordError::Route(RouteError::NoSuchStream) => (4008, "STREAM_NOT_ACTIVE"),
        RecordError::Route(error) => {
            warn!(%error, "failed to store a video fragment");
            (5001, "ARCHIVAL_ERROR")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_797_000_000_000;

    #[test]
    fn timecodes_after_a_reconnect_are_not_in_the_future() {
        let hour_ms = 3_600_000;
        assert_eq!(timecode_origin(NOW_MS, 0, None, NOW_MS), NOW_MS);
        // An upload of an older recording.
        let yesterday_ms = NOW_MS - 24 * hour_ms;
        assert_eq!(
            timecode_origin(yesterday_ms, 40, None, NOW_MS),
            yesterday_ms
        );
        // A producer that reconnects after an hour.
        assert_eq!(
            timecode_origin(NOW_MS, hour_ms, None, NOW_MS),
            NOW_MS - hour_ms
        );
        // A wrong clock is not corrected.
        let wrong_ms = NOW_MS + 400 * 24 * hour_ms;
        assert_eq!(timecode_origin(wrong_ms, 0, None, NOW_MS), wrong_ms);
    }
}
