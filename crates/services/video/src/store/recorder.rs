//! Stores the header and the fragments of one PutMedia connection.
//!
//! Readers see a fragment only after [`Recorder::commit`].

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use levada_broker::RouteError;
use levada_types::boxed;
use prost::Message as _;
use thiserror::Error;
use tokio::time::Instant;

use super::fragment::{Entry, Fragment};
use super::fragment_number::FragmentNumber;
use super::reader::Recording;
use crate::limits::{HEADER_BYTES_MAX, HEADER_RENEWAL_INTERVAL, PART_BYTES_MAX};
use crate::model::VideoStream;

/// The partition key of header records.
const HEADER_KEY: &str = "header";
/// How long to wait for another connection's index entry to reach the local replica.
const ENTRY_WAIT_MAX: Duration = Duration::from_secs(1);

#[derive(Debug, Error)]
pub(crate) enum RecordError {
    #[error("the Matroska header exceeds {HEADER_BYTES_MAX} bytes")]
    HeaderTooLong,
    #[error("media data arrived before the Matroska header")]
    NoHeader,
    #[error(transparent)]
    Route(#[from] RouteError),
}

/// What is known about a fragment once it is complete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FragmentSummary {
    pub(crate) duration_ms: u64,
    pub(crate) frames: u32,
    pub(crate) starts_with_key_frame: bool,
}

#[derive(Debug)]
pub(crate) struct Recorder {
    recording: Recording,
    header: Option<Header>,
    open: Option<OpenFragment>,
    newest: Option<Fragment>,
    is_displaced: bool,
}

#[derive(Debug)]
struct Header {
    bytes: Bytes,
    position: u64,
    /// The position at which the connection first stored its header. Renewals store further copies.
    session: u64,
    deadline: Instant,
    fragments: u32,
}

#[derive(Debug)]
struct OpenFragment {
    number: FragmentNumber,
    producer_ms: u64,
    timecode_ms: u64,
    buffer: BytesMut,
    bytes: u64,
    /// The positions of the first and last part.
    parts: Option<(u64, u64)>,
}

impl Recorder {
    #[boxed]
    pub(crate) async fn new(recording: Recording) -> Result<Self, RecordError> {
        let newest = recording.latest(1).await?.pop();
        Ok(Self {
            recording,
            header: None,
            open: None,
            newest,
            is_displaced: false,
        })
    }

    /// Whether a newer connection has written to the stream.
    pub(crate) const fn is_displaced(&self) -> bool {
        self.is_displaced
    }

    /// The stream's last fragment, as far as this connection knows.
    pub(crate) const fn newest(&self) -> Option<&Fragment> {
        self.newest.as_ref()
    }

    /// The current retention period; 0 if the stream was deleted.
    pub(crate) fn retention_hours(&self) -> u32 {
        let Recording { store, key, .. } = &self.recording;
        let row = VideoStream::find(store.broker(), key);
        row.map_or(0, |row| row.retention_hours)
    }

    /// Stores the header for the fragments that follow.
    #[boxed]
    pub(crate) async fn header(&mut self, bytes: Bytes) -> Result<(), RecordError> {
        if bytes.len() > HEADER_BYTES_MAX {
            return Err(RecordError::HeaderTooLong);
        }
        self.header = Some(self.put_header(bytes, None).await?);
        Ok(())
    }

    async fn put_header(&self, bytes: Bytes, session: Option<u64>) -> Result<Header, RouteError> {
        let Recording { store, log, .. } = &self.recording;
        let partition_key = HEADER_KEY.to_owned();
        let position = log
            .put_media(store.broker(), partition_key, bytes.clone())
            .await?;
        Ok(Header {
            bytes,
            position,
            session: session.unwrap_or(position),
            deadline: Instant::now() + HEADER_RENEWAL_INTERVAL,
            fragments: 0,
        })
    }

    /// Starts a fragment, abandoning any uncommitted one.
    #[boxed]
    pub(crate) async fn start_fragment(
        &mut self,
        producer_ms: u64,
        timecode_ms: u64,
    ) -> Result<FragmentNumber, RecordError> {
        let header = self.header.as_ref().ok_or(RecordError::NoHeader)?;
        if Instant::now() >= header.deadline {
            let (bytes, session) = (header.bytes.clone(), header.session);
            self.header = Some(self.put_header(bytes, Some(session)).await?);
        }
        let header = self.header.as_mut().ok_or(RecordError::NoHeader)?;
        let number = FragmentNumber {
            header: header.position,
            count: header.fragments,
        };
        header.fragments += 1;
        self.open = Some(OpenFragment {
            number,
            producer_ms,
            timecode_ms,
            buffer: BytesMut::new(),
            bytes: 0,
            parts: None,
        });
        Ok(number)
    }

    /// Appends to the open fragment, and stores each part as it fills.
    #[boxed]
    pub(crate) async fn write(&mut self, mut data: Bytes) -> Result<(), RecordError> {
        while !data.is_empty() {
            let open = self.open.as_mut().ok_or(RecordError::NoHeader)?;
            let capacity = PART_BYTES_MAX - open.buffer.len();
            open.buffer
                .extend_from_slice(&data.split_to(capacity.min(data.len())));
            if open.buffer.len() == PART_BYTES_MAX {
                self.put_part().await?;
            }
        }
        Ok(())
    }

    async fn put_part(&mut self) -> Result<(), RecordError> {
        let open = self.open.as_mut().ok_or(RecordError::NoHeader)?;
        if open.buffer.is_empty() {
            return Ok(());
        }
        let part = std::mem::take(&mut open.buffer).freeze();
        let bytes = part.len() as u64;
        let Recording { store, log, .. } = &self.recording;
        let put = log.put_media(store.broker(), open.number.partition_key(), part);
        let position = put.await?;
        open.bytes += bytes;
        let first = open.parts.map_or(position, |(first, _)| first);
        open.parts = Some((first, position));
        Ok(())
    }

    /// Completes the open fragment. Returns once a majority has stored it and its index entry.
    #[boxed]
    pub(crate) async fn commit(
        &mut self,
        summary: FragmentSummary,
    ) -> Result<Fragment, RecordError> {
        self.put_part().await?;
        let open = self.open.take().ok_or(RecordError::NoHeader)?;
        let header = self.header.as_ref().ok_or(RecordError::NoHeader)?;
        let (first, last) = open.parts.ok_or(RecordError::NoHeader)?;
        let previous = self.newest.as_ref();
        let run = previous.filter(|previous| previous.producer_ms <= open.producer_ms);
        let entry = Entry {
            header: open.number.header,
            count: open.number.count,
            producer_ms: open.producer_ms,
            duration_ms: summary.duration_ms,
            bytes: open.bytes,
            first,
            last,
            frames: summary.frames,
            starts_with_key_frame: summary.starts_with_key_frame,
            session: header.session,
            run: run.map_or(0, |previous| previous.run),
            timecode_ms: open.timecode_ms,
        };
        let session = header.session;
        let Recording { store, log, .. } = &self.recording;
        let put = log.put_entry(store.broker(), entry.encode_to_vec().into());
        let position = put.await?;
        let expected = previous.map_or(position, |previous| previous.position + 1);
        if position > expected {
            self.detect_takeover(expected, position, session).await;
        }
        let fragment = Fragment {
            number: open.number,
            position,
            producer_ms: open.producer_ms,
            timecode_ms: open.timecode_ms,
            server_ms: self.recording.now_ms(),
            duration_ms: summary.duration_ms,
            bytes: open.bytes,
            frames: summary.frames,
            starts_with_key_frame: summary.starts_with_key_frame,
            session,
            first,
            last,
            run: if entry.run == 0 { position } else { entry.run },
        };
        self.newest = Some(fragment.clone());
        Ok(fragment)
    }

    /// Checks whether the entries that another node wrote in `from..end` belong to a newer connection.
    async fn detect_takeover(&mut self, mut from: u64, end: u64, session: u64) {
        while from < end {
            let Ok(Some(other)) = self.recording.next(from, ENTRY_WAIT_MAX).await else {
                return;
            };
            self.is_displaced |= other.session > session;
            from = other.position + 1;
        }
    }
}
