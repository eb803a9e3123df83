//! Fragmented MP4: an initialization segment, followed by one media segment per fragment.

use bytes::Bytes;

use crate::matroska::Frame;

use super::Codecs;
use super::boxes::{put, put_full, u32s};
use super::movie::{MovieTrack, put_movie};
use super::samples::{Sample, samples};

/// The sample flags of a keyframe and of a dependent frame.
const KEY: u32 = 0x0200_0000;
const REFERS: u32 = 0x0101_0000;

/// Builds the initialization segment, which a player loads first.
pub fn init_segment(codecs: &Codecs) -> Bytes {
    let mut out = Vec::with_capacity(1024);
    put(&mut out, b"ftyp", |out| {
        out.extend_from_slice(b"iso5\0\0\x02\0iso5iso6mp41");
    });
    let tables = |out: &mut Vec<u8>| {
        put_full(out, b"stts", 0, 0, |out| u32s(out, &[0]));
        put_full(out, b"stsc", 0, 0, |out| u32s(out, &[0]));
        put_full(out, b"stsz", 0, 0, |out| u32s(out, &[0, 0]));
        put_full(out, b"stco", 0, 0, |out| u32s(out, &[0]));
    };
    let listed = codecs.tracks.iter().map(|track| MovieTrack {
        track,
        starts_at: 0,
        duration: 0,
        tables: &tables,
    });
    put_movie(&mut out, &listed.collect::<Vec<_>>(), true);
    out.into()
}

/// Builds the media segment for one fragment. It starts at `at_ms` on the player's timeline, and `sequence` must
/// increase with each segment.
pub fn media_segment(codecs: &Codecs, frames: &[Frame], at_ms: u64, sequence: u32) -> Bytes {
    let tracks: Vec<_> = (1..)
        .zip(&codecs.tracks)
        .map(|(number, track)| (number, samples(track, frames, at_ms)))
        .filter(|(_, (samples, _))| !samples.is_empty())
        .collect();
    let data_bytes: usize = tracks
        .iter()
        .flat_map(|(_, (_, data))| data)
        .map(Bytes::len)
        .sum();
    let mut out = Vec::with_capacity(data_bytes + 1024 + frames.len() * 16);
    // Each track's data offset is known only once `moof` is complete.
    let mut offset_fields = Vec::new();
    put(&mut out, b"moof", |out| {
        put_full(out, b"mfhd", 0, 0, |out| u32s(out, &[sequence]));
        for (number, (samples, _)) in &tracks {
            put(out, b"traf", |out| {
                // Data offsets are relative to the start of `moof`.
                put_full(out, b"tfhd", 0, 0x02_0000, |out| u32s(out, &[*number]));
                put_full(out, b"tfdt", 1, 0, |out| {
                    out.extend_from_slice(&samples[0].decoded_at.to_be_bytes());
                });
                offset_fields.push(put_run(out, samples));
            });
        }
    });
    let mut data_at = out.len() + 8;
    for (field_at, (_, (_, data))) in offset_fields.into_iter().zip(&tracks) {
        let offset = u32::try_from(data_at).unwrap_or(u32::MAX);
        out[field_at..field_at + 4].copy_from_slice(&offset.to_be_bytes());
        data_at += data.iter().map(Bytes::len).sum::<usize>();
    }
    put(&mut out, b"mdat", |out| {
        for frame in tracks.iter().flat_map(|(_, (_, data))| data) {
            out.extend_from_slice(frame);
        }
    });
    out.into()
}

/// Writes a track's `trun` box. Returns the position of its data offset field, which the caller fills in.
fn put_run(out: &mut Vec<u8>, samples: &[Sample]) -> usize {
    // The flags select a data offset and, per sample, the duration, size, flags and signed composition offset.
    let mut field_at = 0;
    put_full(out, b"trun", 1, 0x0F01, |out| {
        u32s(out, &[samples.len() as u32]);
        field_at = out.len();
        u32s(out, &[0]);
        for sample in samples {
            let flags = if sample.is_key { KEY } else { REFERS };
            u32s(
                out,
                &[
                    sample.duration,
                    sample.bytes,
                    flags,
                    sample.composition_offset.cast_unsigned(),
                ],
            );
        }
    });
    field_at
}
