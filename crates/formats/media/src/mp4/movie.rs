//! Writes the `moov` box, which describes the tracks of a fragmented or complete MP4 file.

use super::boxes::{put, put_full, u16s, u32s};
use super::codecs::Mp4Track;

/// The movie timescale, in ticks per second.
pub(super) const MOVIE_SCALE: u32 = 1000;

/// The identity transformation matrix.
const MATRIX: [u32; 9] = [0x0001_0000, 0, 0, 0, 0x0001_0000, 0, 0, 0, 0x4000_0000];

/// A track of a movie, with its samples.
pub(super) struct MovieTrack<'a> {
    pub(super) track: &'a Mp4Track,
    /// The start time in the movie's timescale.
    pub(super) starts_at: u32,
    /// The duration in the track's timescale.
    pub(super) duration: u64,
    /// Writes the sample tables in `stbl`.
    pub(super) tables: &'a dyn Fn(&mut Vec<u8>),
}

impl MovieTrack<'_> {
    /// The duration in the movie's timescale, excluding the start offset.
    fn duration_ms(&self) -> u32 {
        let ms = self.duration.saturating_mul(MOVIE_SCALE.into()) / u64::from(self.track.scale);
        u32::try_from(ms).unwrap_or(u32::MAX)
    }
}

/// Writes the `moov` box. With `in_segments`, it declares a fragmented movie without samples of its own.
pub(super) fn put_movie(out: &mut Vec<u8>, tracks: &[MovieTrack<'_>], in_segments: bool) {
    let ends_at = tracks
        .iter()
        .map(|track| track.starts_at.saturating_add(track.duration_ms()));
    let ends_at = ends_at.max().unwrap_or(0);
    put(out, b"moov", |out| {
        put_full(out, b"mvhd", 0, 0, |out| {
            // No creation or modification time, normal rate, full volume.
            u32s(
                out,
                &[0, 0, MOVIE_SCALE, ends_at, 0x0001_0000, 0x0100_0000, 0, 0],
            );
            u32s(out, &MATRIX);
            u32s(out, &[0, 0, 0, 0, 0, 0, tracks.len() as u32 + 1]);
        });
        for (number, track) in (1..).zip(tracks) {
            put(out, b"trak", |out| put_track(out, number, track));
        }
        if in_segments {
            put(out, b"mvex", |out| {
                for (number, _) in (1..).zip(tracks) {
                    put_full(out, b"trex", 0, 0, |out| u32s(out, &[number, 1, 0, 0, 0]));
                }
            });
        }
    });
}

fn put_track(out: &mut Vec<u8>, number: u32, listed: &MovieTrack<'_>) {
    let track = listed.track;
    let duration_ms = listed.duration_ms();
    let volume = if track.picture.is_some() { 0 } else { 0x0100 };
    // Enabled, in the movie.
    put_full(out, b"tkhd", 0, 3, |out| {
        let ends_at = listed.starts_at.saturating_add(duration_ms);
        u32s(out, &[0, 0, number, 0, ends_at, 0, 0]);
        u16s(out, &[0, 0, volume, 0]);
        u32s(out, &MATRIX);
        let (width, height) = track.picture.unwrap_or((0, 0));
        u32s(out, &[u32::from(width) << 16, u32::from(height) << 16]);
    });
    if listed.starts_at > 0 {
        put(out, b"edts", |out| {
            // An empty edit for the start offset, followed by the whole track.
            put_full(out, b"elst", 0, 0, |out| {
                u32s(out, &[2, listed.starts_at, u32::MAX, 0x0001_0000]);
                u32s(out, &[duration_ms, 0, 0x0001_0000]);
            });
        });
    }
    put(out, b"mdia", |out| {
        put_full(out, b"mdhd", 1, 0, |out| {
            u32s(out, &[0, 0, 0, 0, track.scale]);
            out.extend_from_slice(&listed.duration.to_be_bytes());
            // The undetermined language `und`, with five bits per letter.
            u16s(out, &[0x55C4, 0]);
        });
        let (kind, name) = match track.picture {
            Some(_) => (b"vide", b"video\0"),
            None => (b"soun", b"sound\0"),
        };
        put_full(out, b"hdlr", 0, 0, |out| {
            u32s(out, &[0]);
            out.extend_from_slice(kind);
            u32s(out, &[0, 0, 0]);
            out.extend_from_slice(name);
        });
        put(out, b"minf", |out| {
            match track.picture {
                Some(_) => put_full(out, b"vmhd", 0, 1, |out| u16s(out, &[0; 4])),
                None => put_full(out, b"smhd", 0, 0, |out| u16s(out, &[0; 2])),
            }
            put(out, b"dinf", |out| {
                put_full(out, b"dref", 0, 0, |out| {
                    u32s(out, &[1]);
                    // The media data is in this file.
                    put_full(out, b"url ", 0, 1, |_| {});
                });
            });
            put(out, b"stbl", |out| {
                put_full(out, b"stsd", 0, 0, |out| {
                    u32s(out, &[1]);
                    track.put_entry(out);
                });
                (listed.tables)(out);
            });
        });
    });
}
