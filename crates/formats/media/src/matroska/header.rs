//! The stream metadata that precedes the first cluster.

use bytes::Bytes;

use super::Unreadable;
use super::ebml::{Elements, Malformed, float, id, unsigned};

/// The default timestamp scale, in nanoseconds per tick.
pub(super) const SCALE_DEFAULT_NS: u64 = 1_000_000;

/// The type of a track.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    /// A video track.
    Video {
        /// The width in pixels.
        width: u32,
        /// The height in pixels.
        height: u32,
    },
    /// An audio track.
    Audio {
        /// Samples per second.
        rate: f64,
        /// The number of channels.
        channels: u32,
    },
    /// Subtitles and the like.
    Other,
}

/// A track of a stream.
#[derive(Debug, Clone, PartialEq)]
pub struct Track {
    /// The number by which blocks refer to the track.
    pub number: u64,
    /// The type of the track.
    pub kind: Kind,
    /// Matroska's name of the format, such as `V_MPEG4/ISO/AVC`.
    pub codec: String,
    /// The decoder's initialization data. It may be empty.
    pub codec_private: Bytes,
    /// The default frame duration in nanoseconds, if specified.
    pub frame_ns: Option<u64>,
    /// Whether the container compresses or encrypts the frames.
    pub has_content_encoding: bool,
}

impl Track {
    /// Whether this is a video track.
    pub const fn is_video(&self) -> bool {
        matches!(self.kind, Kind::Video { .. })
    }
}

/// The header of a stream, as [`Piece::Header`](super::Piece::Header) gives it.
#[derive(Debug, Clone, PartialEq)]
pub struct Header {
    /// Nanoseconds per tick.
    pub scale_ns: u64,
    /// The tracks, in stream order.
    pub tracks: Vec<Track>,
}

impl Header {
    /// Reads a header.
    pub fn parse(header: &[u8]) -> Result<Self, Unreadable> {
        let mut read = Self {
            scale_ns: SCALE_DEFAULT_NS,
            tracks: Vec::new(),
        };
        for element in Elements(header) {
            // The Segment has an unknown size, so the rest of the header is its content.
            let (id::SEGMENT, segment) = element? else {
                continue;
            };
            for element in Elements(segment) {
                match element? {
                    (id::INFO, info) => read.scale_ns = scale_ns(info)?,
                    (id::TRACKS, content) => read.tracks = tracks(content)?,
                    _ => {}
                }
            }
        }
        Ok(read)
    }
}

/// Parses the timestamp scale from the content of an Info element.
pub(super) fn scale_ns(info: &[u8]) -> Result<u64, Malformed> {
    for element in Elements(info) {
        if let (id::TIMESTAMP_SCALE, content) = element? {
            return unsigned(content)
                .ok()
                .filter(|scale| (1..=1_000_000_000).contains(scale))
                .ok_or(Malformed);
        }
    }
    Ok(SCALE_DEFAULT_NS)
}

/// The tracks, from the content of a Tracks element.
pub(super) fn tracks(content: &[u8]) -> Result<Vec<Track>, Malformed> {
    let mut tracks = Vec::new();
    for element in Elements(content) {
        if let (id::TRACK_ENTRY, entry) = element? {
            tracks.push(track(entry)?);
        }
    }
    Ok(tracks)
}

fn track(entry: &[u8]) -> Result<Track, Malformed> {
    let mut number = None;
    let mut track = Track {
        number: 0,
        kind: Kind::Other,
        codec: String::new(),
        codec_private: Bytes::new(),
        frame_ns: None,
        has_content_encoding: false,
    };
    let (mut kind, mut video, mut audio) = (0, &[][..], &[][..]);
    for element in Elements(entry) {
        match element? {
            (id::TRACK_NUMBER, content) => number = Some(unsigned(content)?),
            (id::TRACK_TYPE, content) => kind = unsigned(content)?,
            (id::DEFAULT_DURATION, content) => {
                track.frame_ns = Some(unsigned(content)?).filter(|ns| *ns > 0);
            }
            (id::CODEC_ID, content) => {
                let text = String::from_utf8_lossy(content);
                text.trim_end_matches('\0').clone_into(&mut track.codec);
            }
            (id::CODEC_PRIVATE, content) => track.codec_private = Bytes::copy_from_slice(content),
            (id::CONTENT_ENCODINGS, content) => track.has_content_encoding = !content.is_empty(),
            (id::VIDEO, content) => video = content,
            (id::AUDIO, content) => audio = content,
            _ => {}
        }
    }
    track.number = number.ok_or(Malformed)?;
    track.kind = match kind {
        1 => video_kind(video)?,
        2 => audio_kind(audio)?,
        _ => Kind::Other,
    };
    Ok(track)
}

fn video_kind(content: &[u8]) -> Result<Kind, Malformed> {
    let (mut width, mut height) = (0, 0);
    for element in Elements(content) {
        let (id, content) = element?;
        let side = match id {
            id::PIXEL_WIDTH => &mut width,
            id::PIXEL_HEIGHT => &mut height,
            _ => continue,
        };
        *side = u32::try_from(unsigned(content)?).map_err(|_| Malformed)?;
    }
    Ok(Kind::Video { width, height })
}

fn audio_kind(content: &[u8]) -> Result<Kind, Malformed> {
    // Matroska's defaults.
    let (mut rate, mut channels) = (8000.0, 1);
    for element in Elements(content) {
        match element? {
            (id::SAMPLING_FREQUENCY, content) => rate = float(content)?,
            (id::CHANNELS, content) => {
                channels = u32::try_from(unsigned(content)?).map_err(|_| Malformed)?;
            }
            _ => {}
        }
    }
    Ok(Kind::Audio { rate, channels })
}
