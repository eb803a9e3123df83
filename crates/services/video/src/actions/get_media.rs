//! GetMedia and GetMediaForFragmentList: each fragment is sent as a complete Matroska stream with AWS's tags.
//!
//! A live reader gets each fragment as soon as it is committed. Fragments are streamed part by part.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::RouteError;
use levada_host::Failure;
use levada_host::web::response::{self, FrameSender, Frames};
use levada_media::matroska::{
    CONTINUATION_TOKEN, FRAGMENT_NUMBER, MILLIS_BEHIND_NOW, PRODUCER_TIMESTAMP, SERVER_TIMESTAMP,
    tags,
};
use levada_shapes::Timestamp;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tracing::debug;

use super::call::Call;
use crate::errors::{invalid_argument, too_many_readers};
use crate::limits::SEND_TIMEOUT;
use crate::shapes::{
    GetMediaForFragmentListInput, GetMediaInput, StartSelector, StartSelectorType,
};
use crate::store::{Clock, Fragment, FragmentNumber, ReadError, Recording};

const QUEUED_PARTS_MAX: usize = 1;

/// The response ends if no fragment arrives for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(100);

enum Selection {
    /// Follows the stream from a position.
    From(u64),
    Numbers(Vec<FragmentNumber>),
}

/// Why a response ends.
enum End {
    Done,
    /// The client stalled, or a fragment could not be read.
    Aborted,
    Disconnected,
}

impl Call<'_> {
    pub(super) async fn get_media(&self, input: GetMediaInput) -> Result<Frames, Failure> {
        let recording = self.open(input.stream_name, input.stream_arn).await?;
        let position = start_position(&recording, input.start_selector).await?;
        self.send(recording, Selection::From(position)).await
    }

    pub(super) async fn get_fragments(
        &self,
        input: GetMediaForFragmentListInput,
    ) -> Result<Frames, Failure> {
        let recording = self.open(input.stream_name, input.stream_arn).await?;
        // Unknown numbers are skipped, like those of expired fragments.
        let numbers = input
            .fragments
            .iter()
            .filter_map(|number| number.parse().ok());
        self.send(recording, Selection::Numbers(numbers.collect()))
            .await
    }

    async fn send(&self, recording: Recording, selection: Selection) -> Result<Frames, Failure> {
        let permit = self.store.reader_permit().ok_or_else(too_many_readers)?;
        // Fail before the response starts, because afterwards it can only be aborted. A client that resumes at an
        // unreadable fragment thus learns the cause.
        if let Err(ReadError::Route(error @ RouteError::TierUnreadable(_))) =
            read_first(&recording, &selection).await
        {
            return Err(error.into());
        }
        let (sender, frames) = response::frames(QUEUED_PARTS_MAX);
        let revoked = self.until_revoked(&recording);
        let reader = Reader {
            recording,
            header: None,
            _permit: permit,
        };
        tokio::spawn(reader.run(
            selection,
            sender,
            self.host.process.watch_draining(),
            revoked,
        ));
        Ok(frames)
    }
}

/// Checks that the first selected fragment is readable.
async fn read_first(recording: &Recording, selection: &Selection) -> Result<(), ReadError> {
    let fragment = match selection {
        Selection::From(position) => recording.next(*position, Duration::ZERO).await?,
        Selection::Numbers(numbers) => match numbers.first() {
            Some(number) => recording.find(*number).await?,
            None => None,
        },
    };
    if let Some(fragment) = fragment {
        recording.header(&fragment).await?;
        let mut parts = recording.parts(&fragment);
        while parts.next().await?.is_some() {}
    }
    Ok(())
}

async fn start_position(recording: &Recording, selector: StartSelector) -> Result<u64, Failure> {
    let (kind, after) = (
        selector.start_selector_type,
        selector.after_fragment_number.as_deref(),
    );
    // The wording is AWS's.
    let missing = |member: &str, parent: &str| {
        invalid_argument(format!(
            "{member} must be specified for {parent} : StartSelector(startSelectorType={kind}, afterFragmentNumber={}, startTimestamp=null, continuationToken=null)",
            after.unwrap_or("null"),
        ))
    };
    let start_ms = selector.start_timestamp.map(Timestamp::as_millis);
    let start_ms = || start_ms.ok_or_else(|| missing("Start Timestamp", "StartSelector"));
    Ok(match kind {
        StartSelectorType::Earliest => recording.positions().await?.start,
        StartSelectorType::Now => recording.positions().await?.end,
        StartSelectorType::FragmentNumber => {
            let number = after
                .ok_or_else(|| missing("FRAGMENT_NUMBER", "startSelector"))?
                .parse();
            let number = number.map_err(|_| invalid_argument("AfterFragmentNumber is invalid."))?;
            recording.position_after(number).await?
        }
        StartSelectorType::ContinuationToken => {
            let token = selector
                .continuation_token
                .ok_or_else(|| missing("ContinuationToken", "StartSelector"))?;
            let number = token
                .parse()
                .map_err(|_| invalid_argument("Illegal embedded sign character"))?;
            recording.position_after(number).await?
        }
        StartSelectorType::ServerTimestamp => {
            recording.position_at(Clock::Server, start_ms()?).await?
        }
        StartSelectorType::ProducerTimestamp => {
            recording.position_at(Clock::Producer, start_ms()?).await?
        }
    })
}

struct Reader {
    recording: Recording,
    /// The last header and its id.
    header: Option<(u64, Bytes)>,
    _permit: OwnedSemaphorePermit,
}

impl Reader {
    async fn run(
        mut self,
        selection: Selection,
        sender: FrameSender,
        mut draining: watch::Receiver<bool>,
        revoked: BoxFuture<'static, Failure>,
    ) {
        let end = tokio::select! {
            end = self.push(selection, &sender) => end,
            _ = revoked => End::Aborted,
            _ = draining.wait_for(|draining| *draining) => End::Aborted,
            () = sender.frames.closed() => End::Disconnected,
        };
        if matches!(end, End::Aborted) {
            sender.abort();
        }
    }

    async fn push(&mut self, selection: Selection, sender: &FrameSender) -> End {
        let mut position = match selection {
            Selection::From(position) => position,
            Selection::Numbers(numbers) => {
                for number in numbers {
                    let found = self.recording.find(number).await;
                    let sent = match found {
                        Ok(Some(fragment)) => self.send(&fragment, sender).await,
                        Ok(None) => Ok(()),
                        Err(_) => Err(End::Aborted),
                    };
                    if let Err(end) = sent {
                        return end;
                    }
                }
                return End::Done;
            }
        };
        let mut deadline = tokio::time::Instant::now() + IDLE_TIMEOUT;
        loop {
            let wait = deadline.saturating_duration_since(tokio::time::Instant::now());
            let fragment = match self.recording.next(position, wait).await {
                Ok(Some(fragment)) => fragment,
                Ok(None) => return End::Done,
                // Probably a leader election, which the client need not notice.
                Err(error) if !wait.is_zero() => {
                    debug!(stream = %self.recording.key, %error, "failed to read a fragment; retrying");
                    tokio::time::sleep(RETRY_DELAY).await;
                    continue;
                }
                Err(_) => return End::Aborted,
            };
            if let Err(end) = self.send(&fragment, sender).await {
                return end;
            }
            position = fragment.position + 1;
            deadline = tokio::time::Instant::now() + IDLE_TIMEOUT;
        }
    }

    /// Skips a fragment that expired before any of it was sent.
    async fn send(&mut self, fragment: &Fragment, sender: &FrameSender) -> Result<(), End> {
        let mut parts = self.recording.parts(fragment);
        let (header, first) = match (self.header(fragment).await, parts.next().await) {
            (Ok(header), Ok(Some(first))) => (header, first),
            (Err(ReadError::Expired), _) | (_, Err(ReadError::Expired) | Ok(None)) => {
                return Ok(());
            }
            _ => return Err(End::Aborted),
        };
        let (number, seconds) = (fragment.number.to_string(), |ms: u64| {
            format!("{}.{:03}", ms / 1_000, ms % 1_000)
        });
        let leading_tags = tags(&[
            (FRAGMENT_NUMBER, &number),
            (SERVER_TIMESTAMP, &seconds(fragment.server_ms)),
            (PRODUCER_TIMESTAMP, &seconds(fragment.producer_ms)),
        ]);
        for piece in [header, leading_tags, first] {
            send(sender, piece).await?;
        }
        while let Some(part) = parts.next().await.map_err(|_| End::Aborted)? {
            send(sender, part).await?;
        }
        let behind_ms = self.recording.now_ms().saturating_sub(fragment.server_ms);
        let trailing_tags = tags(&[
            (MILLIS_BEHIND_NOW, &behind_ms.to_string()),
            (CONTINUATION_TOKEN, &number),
        ]);
        send(sender, trailing_tags).await
    }

    async fn header(&mut self, fragment: &Fragment) -> Result<Bytes, ReadError> {
        let id = fragment.header_id();
        if let Some((_, header)) = self.header.as_ref().filter(|(cached, _)| *cached == id) {
            return Ok(header.clone());
        }
        let header = self.recording.header(fragment).await?;
        self.header = Some((id, header.clone()));
        Ok(header)
    }
}

async fn send(sender: &FrameSender, piece: Bytes) -> Result<(), End> {
    let sent = sender.frames.send_timeout(piece, SEND_TIMEOUT).await;
    sent.map_err(|error| match error {
        tokio::sync::mpsc::error::SendTimeoutError::Timeout(_) => End::Aborted,
        tokio::sync::mpsc::error::SendTimeoutError::Closed(_) => End::Disconnected,
    })
}
