//! Computes the decoding and presentation times of a track's frames.
//!
//! Matroska stores only presentation times, with frames in decoding order. The sorted presentation times therefore
//! serve as decoding times. Without B-frames, the two are equal.

use bytes::Bytes;

use crate::matroska::Frame;

use super::codecs::{Mp4Track, ticks};

/// An MP4 sample, with times in its track's ticks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sample {
    pub(super) decoded_at: u64,
    /// The presentation time minus the decoding time.
    pub(super) composition_offset: i32,
    pub(super) duration: u32,
    pub(super) bytes: u32,
    pub(super) is_key: bool,
}

/// The frames of one track in a fragment that begins at `at_ms`, and their data.
pub(super) fn samples(track: &Mp4Track, frames: &[Frame], at_ms: u64) -> (Vec<Sample>, Vec<Bytes>) {
    let base_ns = i128::from(at_ms) * 1_000_000;
    let of_track = || frames.iter().filter(|frame| frame.track == track.track);
    let mut presented_at: Vec<u64> = Vec::new();
    for frame in of_track() {
        let stated = frame.at_ns.map(|at_ns| {
            let at_ns = u64::try_from((base_ns + i128::from(at_ns)).max(0)).unwrap_or(u64::MAX);
            ticks(at_ns, track.scale)
        });
        let duration = track.frame_ticks.unwrap_or(0);
        let expected = presented_at
            .last()
            .map(|last| last.saturating_add(duration));
        presented_at.push(match (stated, expected) {
            // Timestamps are rounded to milliseconds, and audio would crackle if its frames overlapped by the rounding
            // error.
            (Some(stated), Some(expected))
                if track.picture.is_some() || stated.abs_diff(expected) > duration / 2 =>
            {
                stated
            }
            (stated, expected) => expected.or(stated).unwrap_or(0),
        });
    }
    let mut decoded = presented_at.clone();
    decoded.sort_unstable();
    let mut samples: Vec<Sample> = Vec::with_capacity(presented_at.len());
    let mut data = Vec::with_capacity(presented_at.len());
    for (index, frame) in of_track().enumerate() {
        let decoded_at = decoded[index];
        let duration = match decoded.get(index + 1) {
            Some(next) => next - decoded_at,
            None => last_frame_duration(track, frame, samples.last()),
        };
        samples.push(Sample {
            decoded_at,
            composition_offset: i32::try_from(
                i128::from(presented_at[index]) - i128::from(decoded_at),
            )
            .unwrap_or(0),
            duration: u32::try_from(duration).unwrap_or(u32::MAX),
            // A fragment is held in memory, and is smaller than 4 GiB.
            bytes: u32::try_from(frame.data.len()).unwrap_or(u32::MAX),
            is_key: frame.is_key,
        });
        data.push(frame.data.clone());
    }
    (samples, data)
}

/// The duration of the last frame: the specified one, or else that of the previous frame, or else 1/25 second.
fn last_frame_duration(track: &Mp4Track, frame: &Frame, before: Option<&Sample>) -> u64 {
    let stated = frame.duration_ns.map(|ns| ticks(ns, track.scale));
    track
        .frame_ticks
        .or(stated)
        .or(before.map(|before| before.duration.into()))
        .filter(|ticks| *ticks > 0)
        .unwrap_or(u64::from(track.scale / 25))
}
