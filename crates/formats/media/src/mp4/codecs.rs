//! Maps Matroska tracks to MP4 sample entries and codec strings.

use crate::matroska::{Header, Kind, Track};

use super::Unplayable;
use super::boxes::{put, put_full, u16s, u32s};

/// The video timescale, in ticks per second.
const VIDEO_SCALE: u32 = 90_000;
/// Samples in a frame of AAC.
const AAC_SAMPLES: u64 = 1024;
/// The sample rates that have an AAC frequency index.
const AAC_RATES: [u32; 13] = [
    96_000, 88_200, 64_000, 48_000, 44_100, 32_000, 24_000, 22_050, 16_000, 12_000, 11_025, 8_000,
    7_350,
];

/// The MP4 description of a track.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Mp4Track {
    /// The track's index in the stream's header.
    pub(super) track: usize,
    /// Ticks per second.
    pub(super) scale: u32,
    /// The default frame duration in ticks. Audio frames always have this duration.
    pub(super) frame_ticks: Option<u64>,
    /// The width and height, or `None` for audio.
    pub(super) picture: Option<(u16, u16)>,
    /// The sample entry in `stsd`.
    entry: Vec<u8>,
    codec: String,
}

/// The playable tracks of a stream. A player can switch seamlessly between streams with equal values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Codecs {
    pub(super) tracks: Vec<Mp4Track>,
}

impl Codecs {
    /// Selects the first playable video track and the first playable audio track, and ignores the others.
    pub fn from_header(header: &Header) -> Result<Self, Unplayable> {
        let mut tracks = Vec::new();
        let (mut video, mut audio) = (false, false);
        for (track_index, track) in header.tracks.iter().enumerate() {
            let seen = match track.kind {
                Kind::Video { .. } => &mut video,
                Kind::Audio { .. } => &mut audio,
                Kind::Other => continue,
            };
            if !*seen && let Some(described) = describe(track_index, track)? {
                *seen = true;
                tracks.push(described);
            }
        }
        if tracks.is_empty() {
            let names: Vec<_> = header
                .tracks
                .iter()
                .map(|track| track.codec.as_str())
                .collect();
            return Err(Unplayable::Codec(names.join(", ")));
        }
        Ok(Self { tracks })
    }

    /// The codec string for players, such as `avc1.64001f,mp4a.40.2`.
    pub fn names(&self) -> String {
        let names: Vec<_> = self
            .tracks
            .iter()
            .map(|track| track.codec.as_str())
            .collect();
        names.join(",")
    }

    /// The width and height of the video, if there is any.
    pub fn picture(&self) -> Option<(u16, u16)> {
        self.tracks.iter().find_map(|track| track.picture)
    }
}

impl Mp4Track {
    /// Writes the sample entry, which configures the decoder.
    pub(super) fn put_entry(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.entry);
    }
}

/// Returns `None` if the track is not supported.
fn describe(track_index: usize, track: &Track) -> Result<Option<Mp4Track>, Unplayable> {
    let wrong = || Unplayable::CodecPrivate(track.number);
    let private = &track.codec_private[..];
    let describe = match track.codec.as_str() {
        _ if track.has_content_encoding => return Ok(None),
        "V_MPEG4/ISO/AVC" | "V_MPEG/ISO/AVC" => avc,
        "V_MPEGH/ISO/HEVC" | "V_MPEG/ISO/HEVC" => hevc,
        codec if codec == "A_AAC" || codec.starts_with("A_AAC/") => aac,
        _ => return Ok(None),
    };
    if private.is_empty() {
        return Err(Unplayable::NoCodecPrivate(track.number));
    }
    describe(track_index, track, private)
        .map(Some)
        .ok_or_else(wrong)
}

fn avc(track_index: usize, track: &Track, private: &[u8]) -> Option<Mp4Track> {
    let [1, profile, compatibility, level, _, ..] = *private else {
        return None;
    };
    let codec = format!("avc1.{profile:02x}{compatibility:02x}{level:02x}");
    picture(track_index, track, codec, b"avc1", b"avcC", private)
}

fn hevc(track_index: usize, track: &Track, private: &[u8]) -> Option<Mp4Track> {
    // One byte of version; profile, compatibility, constraints, level.
    let [1, profile, a, b, c, d, constraints @ .., level] = private.get(..13)? else {
        return None;
    };
    let space = ["", "A", "B", "C"][usize::from(profile >> 6)];
    let tier = if profile & 0x20 == 0 { 'L' } else { 'H' };
    let compatible = u32::from_be_bytes([*a, *b, *c, *d]).reverse_bits();
    let mut codec = format!(
        "hvc1.{space}{}.{compatible:X}.{tier}{level}",
        profile & 0x1F
    );
    let given = constraints
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(0, |last| last + 1);
    for byte in &constraints[..given] {
        codec += &format!(".{byte:X}");
    }
    picture(track_index, track, codec, b"hvc1", b"hvcC", private)
}

fn picture(
    track_index: usize,
    track: &Track,
    codec: String,
    name: &[u8; 4],
    config: &[u8; 4],
    private: &[u8],
) -> Option<Mp4Track> {
    let Kind::Video { width, height } = track.kind else {
        return None;
    };
    let (width, height) = (u16::try_from(width).ok()?, u16::try_from(height).ok()?);
    let mut entry = Vec::new();
    put(&mut entry, name, |out| {
        // Reserved; which data reference.
        u16s(out, &[0, 0, 0, 1]);
        out.extend_from_slice(&[0; 16]);
        u16s(out, &[width, height]);
        // 72 dpi, horizontally and vertically.
        u32s(out, &[0x0048_0000, 0x0048_0000, 0]);
        // One frame per sample, no compressor name, 24-bit color.
        u16s(out, &[1]);
        out.extend_from_slice(&[0; 32]);
        u16s(out, &[24, 0xFFFF]);
        put(out, config, |out| out.extend_from_slice(private));
    });
    let frame_ticks = track
        .frame_ns
        .map(|ns| ticks(ns, VIDEO_SCALE))
        .filter(|ticks| *ticks > 0);
    Some(Mp4Track {
        track: track_index,
        scale: VIDEO_SCALE,
        frame_ticks,
        picture: Some((width, height)),
        entry,
        codec,
    })
}

fn aac(track_index: usize, track: &Track, private: &[u8]) -> Option<Mp4Track> {
    let Kind::Audio { channels, .. } = track.kind else {
        return None;
    };
    // Five bits for the audio object type, and four for the frequency index.
    let [first, second, ..] = *private else {
        return None;
    };
    let kind = first >> 3;
    let rate = usize::from((first & 0x07) << 1 | second >> 7);
    let rate = match (rate, private) {
        (15, [_, a, b, c, d, ..]) => {
            u32::from_be_bytes([0, a & 0x7F, *b, *c]) << 1 | u32::from(d >> 7)
        }
        (rate, _) => *AAC_RATES.get(rate)?,
    };
    // Object types above 30 use an escape code, and no camera sends them.
    if kind == 0 || kind == 31 || rate == 0 || private.len() > 64 {
        return None;
    }
    let mut entry = Vec::new();
    put(&mut entry, b"mp4a", |out| {
        u16s(out, &[0, 0, 0, 1]);
        u32s(out, &[0, 0]);
        u16s(out, &[u16::try_from(channels).unwrap_or(2), 16, 0, 0]);
        // A rate above 16 bits appears only in the decoder configuration.
        u32s(out, &[u32::from(u16::try_from(rate).unwrap_or(0)) << 16]);
        put_full(out, b"esds", 0, 0, |out| descriptors(out, private));
    });
    Some(Mp4Track {
        track: track_index,
        scale: rate,
        frame_ticks: Some(AAC_SAMPLES),
        picture: None,
        entry,
        codec: format!("mp4a.40.{kind}"),
    })
}

/// Writes the MPEG-4 descriptors for AAC. All sizes are below 128, because `private` has at most 64 bytes.
fn descriptors(out: &mut Vec<u8>, private: &[u8]) {
    let bytes = private.len() as u8;
    out.extend_from_slice(&[0x03, 23 + bytes, 0, 1, 0]);
    // An MPEG-4 audio stream, without a buffer size or bit rates.
    out.extend_from_slice(&[0x04, 15 + bytes, 0x40, 0x15]);
    out.extend_from_slice(&[0; 11]);
    out.extend_from_slice(&[0x05, bytes]);
    out.extend_from_slice(private);
    out.extend_from_slice(&[0x06, 1, 2]);
}

/// Converts nanoseconds to ticks.
pub(super) fn ticks(ns: u64, scale: u32) -> u64 {
    let ticks = (u128::from(ns) * u128::from(scale) + 500_000_000) / 1_000_000_000;
    u64::try_from(ticks).unwrap_or(u64::MAX)
}
