//! Incrementally splits a PutMedia body into its header and fragments.
//!
//! Only the bytes before a fragment's first frame are buffered. Elements that are buffered completely (the header and
//! tags) have size limits.

use bytes::{Bytes, BytesMut};

use super::ebml::{HEAD_BYTES_MAX, Head, Malformed, head, id, number, put, unsigned};
use super::fragment::{Fragment, Frame};
use super::header::{self, SCALE_DEFAULT_NS, Track};
use super::input::Input;
use super::tags::{TagKind, classify};

/// The maximum total size of the retained header elements.
const HEADER_BYTES_MAX: usize = 1 << 20;
/// The maximum size of a producer's tags for one fragment.
const TAGS_BYTES_MAX: usize = 64 << 10;
/// The maximum size of a cluster's content before its first frame.
const LEAD_BYTES_MAX: usize = 64 << 10;
/// AWS's limit.
const TRACKS_MAX: usize = 3;
/// Enough for an element header, a track number, a timestamp, flags and a lace count.
const PEEK_BYTES: usize = HEAD_BYTES_MAX + 8 + 4;

/// An output of the splitter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    /// Everything that is needed to read a fragment: EBML, the start of a Segment of unknown size, Info, Tracks and the
    /// producer's Tags. These bytes followed by a fragment are a valid stream. The header is emitted once, and again if
    /// the body starts a new segment with a different header.
    Header(Bytes),
    /// The first frame of a fragment has arrived.
    FragmentStart {
        /// The cluster's timestamp on the producer's timeline.
        timecode_ms: u64,
    },
    /// The next bytes of the fragment, unmodified. Together they form one Cluster, preceded by the producer's Tags for
    /// this fragment. Some producers omit the Cluster's size. It then ends with these bytes, or at the next element
    /// that cannot be in a Cluster, such as Tags or an EBML header.
    Data(Bytes),
    /// The fragment is complete.
    FragmentEnd {
        /// The time from the first frame to the end of the last. The video track is used if there is one.
        duration_ms: u64,
        /// Whether the video starts with a keyframe.
        keyframe_first: bool,
        /// The number of frames in all tracks.
        frames: u32,
    },
}

/// The reason that a body is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SplitError {
    /// The body ended unexpectedly.
    #[error("the video stream ended in the middle of a fragment")]
    Truncated,
    /// A fragment exceeds the splitter's size limit.
    #[error("a video fragment exceeds the limit of {bytes_max} bytes")]
    TooLarge {
        /// The size limit.
        bytes_max: usize,
    },
    /// A fragment's duration exceeds AWS's limit.
    #[error("a fragment is longer than {} seconds", super::fragment::SPAN_MS_MAX / 1000)]
    TooLong,
    /// A fragment starts before the previous one.
    #[error(
        "fragments are out of order: the fragment at {timecode_ms} ms starts before the previous one"
    )]
    OutOfOrder {
        /// The fragment's timestamp.
        timecode_ms: u64,
    },
    /// The body is not valid producer input.
    #[error("invalid or unsupported Matroska (MKV) data: {0}")]
    Malformed(&'static str),
    /// Tags of more than 64 KiB for one fragment.
    #[error("a fragment has too many tags")]
    TooManyTags,
    /// A frame refers to a track that is not in the header.
    #[error("a frame references track {track}, which is not declared in the Matroska header")]
    UnknownTrack {
        /// The track number.
        track: u64,
    },
    /// The number of tracks exceeds AWS's limit.
    #[error("the video stream has more than {TRACKS_MAX} tracks")]
    TooManyTracks,
}

impl SplitError {
    /// The `ErrorId` and `ErrorCode` of AWS's acknowledgement.
    pub fn id_and_code(&self) -> (u16, &'static str) {
        match self {
            Self::Truncated => (4000, "STREAM_READ_ERROR"),
            Self::TooLarge { .. } => (4001, "MAX_FRAGMENT_SIZE_REACHED"),
            Self::TooLong => (4002, "MAX_FRAGMENT_DURATION_REACHED"),
            Self::OutOfOrder { .. } => (4004, "FRAGMENT_TIMECODE_LESSER_THAN_PREVIOUS"),
            Self::Malformed(_) => (4006, "INVALID_MKV_DATA"),
            Self::TooManyTags => (4009, "FRAGMENT_METADATA_LIMIT_REACHED"),
            Self::UnknownTrack { .. } => (4010, "TRACK_NUMBER_MISMATCH"),
            Self::TooManyTracks => (4012, "MORE_THAN_ALLOWED_TRACKS_FOUND"),
        }
    }
}

impl From<Malformed> for SplitError {
    fn from(_: Malformed) -> Self {
        Self::Malformed("a Matroska element is malformed")
    }
}

/// How the next bytes are handled.
#[derive(Debug)]
enum Next {
    /// Parse an element header.
    Element,
    /// Discard this many bytes.
    Skip(u64),
    /// Emit this many bytes as fragment data.
    Pass(u64),
    /// Buffer an element's content, so that it can be parsed as a whole.
    Buffer { id: u32, bytes: usize },
}

/// Incrementally splits a body into pieces.
///
/// A fragment ends with its Cluster, or with the producer's tag `AWS_KINESISVIDEO_END_OF_FRAGMENT`. A Cluster without
/// frames is not a fragment. After an error, every call returns the same error.
#[derive(Debug)]
pub struct Splitter {
    fragment_bytes_max: usize,
    input: Input,
    next: Next,
    buffer: BytesMut,
    /// The header that is being collected, or `None` once it is complete.
    header: Option<Vec<u8>>,
    header_given: Bytes,
    scale_ns: u64,
    tracks: Vec<Track>,
    /// The producer's tags for the next fragment.
    tags: Vec<u8>,
    fragment: Option<Fragment>,
    timecode_ms: u64,
    pieces: Vec<Piece>,
    failed: Option<SplitError>,
}

impl Splitter {
    /// Creates a splitter for one body, with fragments of at most `fragment_bytes_max` bytes.
    pub fn new(fragment_bytes_max: usize) -> Self {
        Self {
            fragment_bytes_max,
            input: Input::default(),
            next: Next::Element,
            buffer: BytesMut::new(),
            header: None,
            header_given: Bytes::new(),
            scale_ns: SCALE_DEFAULT_NS,
            tracks: Vec::new(),
            tags: Vec::new(),
            fragment: None,
            timecode_ms: 0,
            pieces: Vec::new(),
            failed: None,
        }
    }

    /// Processes the next bytes of the body. If pieces precede an error, they are returned first, and the next call
    /// returns the error.
    pub fn push(&mut self, bytes: Bytes) -> Result<Vec<Piece>, SplitError> {
        self.input.push(bytes);
        self.run(Self::steps)
    }

    /// Signals that the producer ended the body normally.
    pub fn finish(&mut self) -> Result<Vec<Piece>, SplitError> {
        self.run(|splitter| {
            if splitter.fragment.is_none() {
                return Ok(());
            }
            if !matches!(splitter.next, Next::Element) || !splitter.input.is_empty() {
                return Err(SplitError::Truncated);
            }
            splitter.end_fragment()
        })
    }

    fn run(
        &mut self,
        work: fn(&mut Self) -> Result<(), SplitError>,
    ) -> Result<Vec<Piece>, SplitError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        match work(self) {
            Err(error) if self.pieces.is_empty() => {
                self.failed = Some(error.clone());
                Err(error)
            }
            outcome => {
                self.failed = outcome.err();
                Ok(std::mem::take(&mut self.pieces))
            }
        }
    }

    fn steps(&mut self) -> Result<(), SplitError> {
        loop {
            match &mut self.next {
                Next::Element => {
                    if self.fragment.as_mut().is_some_and(Fragment::at_end) {
                        self.end_fragment()?;
                    }
                    if !self.element()? {
                        return Ok(());
                    }
                }
                Next::Skip(0) | Next::Pass(0) => self.next = Next::Element,
                Next::Skip(left) => {
                    let Some(bytes) = self.input.take(*left) else {
                        return Ok(());
                    };
                    *left -= bytes.len() as u64;
                }
                Next::Pass(left) => {
                    let Some(bytes) = self.input.take(*left) else {
                        return Ok(());
                    };
                    *left -= bytes.len() as u64;
                    self.pass(bytes)?;
                }
                Next::Buffer { id, bytes } => {
                    let (id, size) = (*id, *bytes);
                    while self.buffer.len() < size {
                        let Some(bytes) = self.input.take((size - self.buffer.len()) as u64) else {
                            return Ok(());
                        };
                        self.buffer.extend_from_slice(&bytes);
                    }
                    let content = self.buffer.split().freeze();
                    self.next = Next::Element;
                    self.buffered_element(id, &content)?;
                }
            }
        }
    }

    /// Parses the next element header. Returns false if more input is needed.
    fn element(&mut self) -> Result<bool, SplitError> {
        let mut front = [0; PEEK_BYTES];
        let filled = self.input.peek(&mut front);
        let front = &front[..filled];
        let Some(head) = head(front)? else {
            return Ok(false);
        };
        if let Some(fragment) = &self.fragment {
            if fragment.holds(head.id) {
                return self.cluster_element(head, &front[head.bytes..]);
            }
            // This element ends a Cluster of unknown size. Tags may also appear between frames, so they are classified
            // once they are buffered.
            if head.id != id::TAGS {
                self.end_fragment()?;
            }
        }
        self.input.skip(head.bytes);
        self.top_level_element(head, &front[..head.bytes])?;
        Ok(true)
    }

    /// Handles an element outside any Cluster.
    fn top_level_element(&mut self, head: Head, raw: &[u8]) -> Result<(), SplitError> {
        if self.header.is_none() && self.tracks.is_empty() && head.id != id::EBML {
            return Err(SplitError::Malformed(
                "the stream does not begin with an EBML header",
            ));
        }
        let before = self.header.is_some();
        match head.id {
            id::EBML => {
                self.header = Some(Vec::new());
                self.tracks = Vec::new();
                self.scale_ns = SCALE_DEFAULT_NS;
                self.start_buffering(head)
            }
            id::SEGMENT => {
                if let Some(header) = &mut self.header {
                    // Write an unknown size, because the Segment's content differs for each reader.
                    header.extend_from_slice(&id::SEGMENT.to_be_bytes());
                    header.extend_from_slice(&[0x01, 255, 255, 255, 255, 255, 255, 255]);
                }
                Ok(())
            }
            id::CLUSTER => {
                self.end_header()?;
                let mut lead = std::mem::take(&mut self.tags);
                lead.extend_from_slice(raw);
                self.fragment = Some(Fragment::new(head, lead, self.tracks.len()));
                Ok(())
            }
            id::INFO | id::TRACKS if before => self.start_buffering(head),
            id::TRACKS => Err(SplitError::Malformed(
                "the tracks changed after the first fragment",
            )),
            id::TAGS => self.start_buffering(head),
            // Skip seek indexes and other elements that live playback does not need.
            _ => {
                let size = head.size.ok_or(SplitError::Malformed(
                    "a Matroska element does not declare its size",
                ))?;
                self.next = Next::Skip(size);
                Ok(())
            }
        }
    }

    fn start_buffering(&mut self, head: Head) -> Result<(), SplitError> {
        let size = head.size.ok_or(SplitError::Malformed(
            "a Matroska element does not declare its size",
        ))?;
        let (held, bytes_max, error) = match &self.header {
            Some(header) => (
                header.len(),
                HEADER_BYTES_MAX,
                SplitError::Malformed("the Matroska header is too large"),
            ),
            None => (self.tags.len(), TAGS_BYTES_MAX, SplitError::TooManyTags),
        };
        match usize::try_from(size) {
            Ok(bytes) if bytes <= bytes_max - held.min(bytes_max) => {
                self.next = Next::Buffer { id: head.id, bytes };
                Ok(())
            }
            _ => Err(error),
        }
    }

    /// Handles an element whose content is completely buffered.
    fn buffered_element(&mut self, id: u32, content: &[u8]) -> Result<(), SplitError> {
        match id {
            id::INFO => self.scale_ns = header::scale_ns(content)?,
            id::TRACKS => {
                self.tracks = header::tracks(content)?;
                if self.tracks.len() > TRACKS_MAX {
                    return Err(SplitError::TooManyTracks);
                }
            }
            id::TAGS => match classify(content)? {
                TagKind::Producer => {}
                TagKind::Echoed => return Ok(()),
                TagKind::EndOfFragment => return self.end_fragment(),
            },
            _ => {}
        }
        put(self.header.as_mut().unwrap_or(&mut self.tags), id, content);
        Ok(())
    }

    /// Completes the pending header, if any, at the start of a Cluster.
    fn end_header(&mut self) -> Result<(), SplitError> {
        if let Some(header) = self.header.take() {
            if self.tracks.is_empty() {
                return Err(SplitError::Malformed(
                    "no tracks are declared before the first Cluster element",
                ));
            }
            if self.header_given != header {
                self.header_given = header.into();
                self.pieces.push(Piece::Header(self.header_given.clone()));
            }
        }
        Ok(())
    }

    /// Handles an element inside a Cluster, given the start of its content. Returns false if more input is needed.
    fn cluster_element(&mut self, head: Head, content: &[u8]) -> Result<bool, SplitError> {
        let Some(fragment) = &mut self.fragment else {
            return Ok(false);
        };
        let size = head.size.ok_or(SplitError::Malformed(
            "an element inside a Matroska Cluster does not declare its size",
        ))?;
        let is_needed = match head.id {
            id::TIMESTAMP | id::BLOCK_DURATION => size.min(8),
            id::SIMPLE_BLOCK | id::BLOCK => size.min(12),
            _ => 0,
        } as usize;
        let Some(content) = content.get(..is_needed) else {
            return Ok(false);
        };
        fragment.enter(&head, size)?;
        match head.id {
            id::TIMESTAMP => {
                if size > 8 {
                    return Err(Malformed.into());
                }
                let timecode_ms = fragment.set_time(unsigned(content)?, self.scale_ns)?;
                if timecode_ms < self.timecode_ms {
                    return Err(SplitError::OutOfOrder { timecode_ms });
                }
                self.timecode_ms = timecode_ms;
            }
            id::SIMPLE_BLOCK | id::BLOCK => {
                let (frame, track) = frame(content, head.id == id::SIMPLE_BLOCK, &self.tracks)?;
                if let Some((timecode_ms, lead)) = fragment.frame(frame, track)? {
                    self.pieces.push(Piece::FragmentStart { timecode_ms });
                    self.pieces.push(Piece::Data(lead));
                }
            }
            id::BLOCK_DURATION => fragment.set_frame_duration(unsigned(content)?),
            id::REFERENCE_BLOCK => fragment.mark_frame_dependent(),
            _ => {}
        }
        // The children of a BlockGroup are parsed individually.
        let inside = if head.id == id::BLOCK_GROUP { 0 } else { size };
        self.next = Next::Pass(head.bytes as u64 + inside);
        Ok(true)
    }

    fn pass(&mut self, bytes: Bytes) -> Result<(), SplitError> {
        let Some(fragment) = &mut self.fragment else {
            return Ok(());
        };
        if !fragment.count(bytes.len(), self.fragment_bytes_max) {
            return Err(SplitError::TooLarge {
                bytes_max: self.fragment_bytes_max,
            });
        }
        match fragment.lead(LEAD_BYTES_MAX, &bytes)? {
            true => {}
            false => self.pieces.push(Piece::Data(bytes)),
        }
        Ok(())
    }

    fn end_fragment(&mut self) -> Result<(), SplitError> {
        if let Some(fragment) = self.fragment.take()
            && let Some((duration_ms, keyframe_first, frames)) = fragment.end(&self.tracks)?
        {
            self.pieces.push(Piece::FragmentEnd {
                duration_ms,
                keyframe_first,
                frames,
            });
        }
        Ok(())
    }
}

/// Parses a block header. Returns the frame properties and the track index.
fn frame(content: &[u8], simple: bool, tracks: &[Track]) -> Result<(Frame, usize), SplitError> {
    let (track, bytes) = number(content)?.ok_or(Malformed)?;
    let [time_high, time_low, flags, rest @ ..] = &content[bytes..] else {
        return Err(Malformed.into());
    };
    let laced = if flags & 0x06 == 0 {
        0
    } else {
        u32::from(*rest.first().ok_or(Malformed)?)
    };
    let track_index = tracks
        .iter()
        .position(|known| known.number == track)
        .ok_or(SplitError::UnknownTrack { track })?;
    let frame = Frame {
        ticks: i16::from_be_bytes([*time_high, *time_low]),
        // In a BlockGroup, a ReferenceBlock marks a frame that is not a keyframe.
        key: !simple || flags & 0x80 != 0,
        count: laced + 1,
    };
    Ok((frame, track_index))
}

#[cfg(test)]
mod tests;
