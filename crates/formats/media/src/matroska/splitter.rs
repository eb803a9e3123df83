//! Cuts the body of a PutMedia into its header and its fragments, while it comes.
//!
//! Of a fragment nothing is kept but the bytes before its first frame. What is kept whole (the header, tags) is bounded.

use bytes::{Bytes, BytesMut};

use super::ebml::{HEAD_BYTES_MAX, Head, Malformed, head, id, number, put, unsigned};
use super::fragment::{Fragment, Frame};
use super::header::{self, SCALE_DEFAULT_NS, Track};
use super::input::Input;
use super::tags::{Meaning, meaning};

/// The most that a header may have, of all that is kept of it.
const HEADER_BYTES_MAX: usize = 1 << 20;
/// The most that a producer's tags for one fragment may have.
const TAGS_BYTES_MAX: usize = 64 << 10;
/// The most that a cluster may have before its first frame.
const LEAD_BYTES_MAX: usize = 64 << 10;
/// AWS takes no more.
const TRACKS_MAX: usize = 3;
/// An element's head, a track's number, a time, flags and the count of laced frames.
const PEEK_BYTES: usize = HEAD_BYTES_MAX + 8 + 4;

/// A part of a body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    /// All that stands before the first fragment and is needed to read any: EBML, the beginning of a Segment without a size, Info,
    /// Tracks and the producer's Tags. Write it as it is before a fragment, and that is a valid stream. It comes once,
    /// and again if the body begins another segment with another header.
    Header(Bytes),
    /// A fragment has begun: its first frame is there.
    FragmentBegins {
        /// The cluster's, as the producer counts.
        timecode_ms: u64,
    },
    /// The fragment's next bytes, as they came. Together they are one whole Cluster, with the Tags before it that the producer gave
    /// to this fragment. Some producers leave the Cluster without a size: then it ends with these bytes, or where an
    /// element follows that can be in no Cluster, such as Tags or an EBML header.
    Data(Bytes),
    /// The fragment has come to its end.
    FragmentEnds {
        /// From its first frame to the end of its last; of the video, if there is any.
        duration_ms: u64,
        /// Whether its video can be played from here: the first frame needs none before it.
        keyframe_first: bool,
        /// Of all tracks.
        frames: u32,
    },
}

/// Why a body is not taken further.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SplitError {
    /// It ended, and more should have come.
    #[error("the video stream ended in the middle of a fragment")]
    Truncated,
    /// More than the splitter was made for.
    #[error("a video fragment exceeds the limit of {bytes_max} bytes")]
    TooLarge {
        /// What would have been taken.
        bytes_max: usize,
    },
    /// More than AWS takes.
    #[error("a fragment is longer than {} seconds", super::fragment::SPAN_MS_MAX / 1000)]
    TooLong,
    /// Fragments come in the order of their times.
    #[error(
        "fragments are out of order: the fragment at {timecode_ms} ms starts before the previous one"
    )]
    OutOfOrder {
        /// Where it begins.
        timecode_ms: u64,
    },
    /// Not what a producer may send.
    #[error("invalid or unsupported Matroska (MKV) data: {0}")]
    Malformed(&'static str),
    /// Tags of more than 64 KiB for one fragment.
    #[error("a fragment has too many tags")]
    TooManyTags,
    /// Nobody could play it.
    #[error("a frame references track {track}, which is not declared in the Matroska header")]
    UnknownTrack {
        /// Its number.
        track: u64,
    },
    /// More than AWS takes.
    #[error("the video stream has more than {TRACKS_MAX} tracks")]
    TooManyTracks,
}

impl SplitError {
    /// What AWS gives as `ErrorId` and as `ErrorCode` in the acknowledgement.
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

/// What becomes of the next bytes.
#[derive(Debug)]
enum Next {
    /// They are an element's head.
    Element,
    /// So many are of no use.
    Skip(u64),
    /// So many are of the fragment.
    Pass(u64),
    /// They are the content of an element that is looked at as a whole.
    Keep { id: u32, bytes: usize },
}

/// Cuts a body into pieces while it comes.
///
/// A fragment ends with its Cluster, or with the producer's tag `AWS_KINESISVIDEO_END_OF_FRAGMENT`. A Cluster without frames is none.
/// After an error the splitter is of no more use: it gives the same again.
#[derive(Debug)]
pub struct Splitter {
    fragment_bytes_max: usize,
    input: Input,
    next: Next,
    kept: BytesMut,
    /// What was gathered of the next header; none behind it.
    header: Option<Vec<u8>>,
    header_given: Bytes,
    scale_ns: u64,
    tracks: Vec<Track>,
    /// The producer's, for the next fragment.
    tags: Vec<u8>,
    fragment: Option<Fragment>,
    timecode_ms: u64,
    pieces: Vec<Piece>,
    failed: Option<SplitError>,
}

impl Splitter {
    /// For one body, with fragments of `fragment_bytes_max` bytes at most.
    pub fn new(fragment_bytes_max: usize) -> Self {
        Self {
            fragment_bytes_max,
            input: Input::default(),
            next: Next::Element,
            kept: BytesMut::new(),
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

    /// What comes of the body's next bytes. Pieces that stand before an error are given first, and the error by the next call.
    pub fn push(&mut self, bytes: Bytes) -> Result<Vec<Piece>, SplitError> {
        self.input.push(bytes);
        self.run(Self::steps)
    }

    /// The body has ended, as its producer wanted.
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
                Next::Keep { id, bytes } => {
                    let (id, size) = (*id, *bytes);
                    while self.kept.len() < size {
                        let Some(bytes) = self.input.take((size - self.kept.len()) as u64) else {
                            return Ok(());
                        };
                        self.kept.extend_from_slice(&bytes);
                    }
                    let content = self.kept.split().freeze();
                    self.next = Next::Element;
                    self.kept_element(id, &content)?;
                }
            }
        }
    }

    /// Looks at the head of the next element, and says whether it was there.
    fn element(&mut self) -> Result<bool, SplitError> {
        let mut front = [0; PEEK_BYTES];
        let filled = self.input.peek(&mut front);
        let front = &front[..filled];
        let Some(head) = head(front)? else {
            return Ok(false);
        };
        if let Some(fragment) = &self.fragment {
            if fragment.holds(head.id) {
                return self.within(head, &front[head.bytes..]);
            }
            // Behind a Cluster without a size. Tags may stand between its frames: what they mean is known when they are there.
            if head.id != id::TAGS {
                self.end_fragment()?;
            }
        }
        self.input.skip(head.bytes);
        self.between(head, &front[..head.bytes])?;
        Ok(true)
    }

    /// An element that is in no Cluster.
    fn between(&mut self, head: Head, raw: &[u8]) -> Result<(), SplitError> {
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
                self.keep(head)
            }
            id::SEGMENT => {
                if let Some(header) = &mut self.header {
                    // Without a size: what will stand in it is another thing each time.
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
            id::INFO | id::TRACKS if before => self.keep(head),
            id::TRACKS => Err(SplitError::Malformed(
                "the tracks changed after the first fragment",
            )),
            id::TAGS => self.keep(head),
            // Places in a file, and what no player of a live stream needs.
            _ => {
                let size = head.size.ok_or(SplitError::Malformed(
                    "a Matroska element does not declare its size",
                ))?;
                self.next = Next::Skip(size);
                Ok(())
            }
        }
    }

    fn keep(&mut self, head: Head) -> Result<(), SplitError> {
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
                self.next = Next::Keep { id: head.id, bytes };
                Ok(())
            }
            _ => Err(error),
        }
    }

    /// An element that was kept whole is there.
    fn kept_element(&mut self, id: u32, content: &[u8]) -> Result<(), SplitError> {
        match id {
            id::INFO => self.scale_ns = header::scale_ns(content)?,
            id::TRACKS => {
                self.tracks = header::tracks(content)?;
                if self.tracks.len() > TRACKS_MAX {
                    return Err(SplitError::TooManyTracks);
                }
            }
            id::TAGS => match meaning(content)? {
                Meaning::Own => {}
                Meaning::Foreign => return Ok(()),
                Meaning::EndOfFragment => return self.end_fragment(),
            },
            _ => {}
        }
        put(self.header.as_mut().unwrap_or(&mut self.tags), id, content);
        Ok(())
    }

    /// A Cluster begins: what came before it is the header, if one was begun.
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

    /// An element of a Cluster, of which `content` has the beginning. Says whether enough of it was there.
    fn within(&mut self, head: Head, content: &[u8]) -> Result<bool, SplitError> {
        let Some(fragment) = &mut self.fragment else {
            return Ok(false);
        };
        let size = head.size.ok_or(SplitError::Malformed(
            "an element inside a Matroska Cluster does not declare its size",
        ))?;
        let wanted = match head.id {
            id::TIMESTAMP | id::BLOCK_DURATION => size.min(8),
            id::SIMPLE_BLOCK | id::BLOCK => size.min(12),
            _ => 0,
        } as usize;
        let Some(content) = content.get(..wanted) else {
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
                    self.pieces.push(Piece::FragmentBegins { timecode_ms });
                    self.pieces.push(Piece::Data(lead));
                }
            }
            id::BLOCK_DURATION => fragment.frame_lasts(unsigned(content)?),
            id::REFERENCE_BLOCK => fragment.frame_refers(),
            _ => {}
        }
        // A group's elements are looked at one by one.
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
            self.pieces.push(Piece::FragmentEnds {
                duration_ms,
                keyframe_first,
                frames,
            });
        }
        Ok(())
    }
}

/// What the first bytes of a block say of its frames, and the place of its track.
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
    let place = tracks
        .iter()
        .position(|known| known.number == track)
        .ok_or(SplitError::UnknownTrack { track })?;
    let frame = Frame {
        ticks: i16::from_be_bytes([*time_high, *time_low]),
        // In a group, what it refers to says that.
        key: !simple || flags & 0x80 != 0,
        count: laced + 1,
    };
    Ok((frame, place))
}

#[cfg(test)]
mod tests;
