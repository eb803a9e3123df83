//! Combines many fragments into one non-fragmented MP4 file, which any player supports.
//!
//! The sample tables precede the data, so fragments are read twice: once to index their frames, and once to write their
//! data. Only the tables are retained in between.

use bytes::Bytes;

use crate::matroska::Frame;

use super::Codecs;
use super::boxes::{put, put_full, u32s};
use super::movie::{MOVIE_SCALE, MovieTrack, put_movie};
use super::samples::{Sample, samples};

/// Builds the sample tables of an MP4 file.
#[derive(Debug)]
pub struct Clip {
    codecs: Codecs,
    /// The samples added so far, by track.
    samples: Vec<Vec<Sample>>,
    /// For each fragment, how many samples and bytes each track has in it.
    chunks: Vec<Vec<(u32, u64)>>,
}

impl Clip {
    /// Creates an empty clip for fragments with these codecs.
    pub fn new(codecs: Codecs) -> Self {
        Self {
            samples: vec![Vec::new(); codecs.tracks.len()],
            chunks: Vec::new(),
            codecs,
        }
    }

    /// Adds the frames of the next fragment, which starts at `at_ms`. A fragment that overlaps the previous one is
    /// shifted after it.
    pub fn push(&mut self, frames: &[Frame], at_ms: u64) {
        let mut chunk = Vec::new();
        for (track, listed) in self.codecs.tracks.iter().zip(&mut self.samples) {
            let (mut samples, data) = samples(track, frames, at_ms);
            if let (Some(last), Some(first)) = (listed.last_mut(), samples.first()) {
                let mut next = first.decoded_at;
                if next <= last.decoded_at {
                    next = last.decoded_at + u64::from(last.duration.max(1));
                    let late = next - first.decoded_at;
                    for sample in &mut samples {
                        sample.decoded_at += late;
                    }
                }
                // Extend the last frame over any gap, so that the tracks stay synchronized.
                last.duration = u32::try_from(next - last.decoded_at).unwrap_or(u32::MAX);
            }
            chunk.push((
                samples.len() as u32,
                data.iter().map(|data| data.len() as u64).sum(),
            ));
            listed.extend(samples);
        }
        self.chunks.push(chunk);
    }

    /// The total size of the frame data.
    pub fn data_bytes(&self) -> u64 {
        self.chunks.iter().flatten().map(|(_, bytes)| bytes).sum()
    }

    /// The bytes of the file that precede the frame data.
    pub fn head(&self) -> Bytes {
        let mut out = Vec::new();
        put(&mut out, b"ftyp", |out| {
            out.extend_from_slice(b"isom\0\0\x02\0isomiso2mp41");
        });
        // The tables contain the offsets of the data after them. Their size does not depend on those offsets.
        let before = out.len();
        self.put_tables(&mut out, 0);
        let data_at = out.len() as u64 + 8;
        out.truncate(before);
        self.put_tables(&mut out, data_at);
        let size = u32::try_from(self.data_bytes() + 8).unwrap_or(u32::MAX);
        u32s(&mut out, &[size]);
        out.extend_from_slice(b"mdat");
        out.into()
    }

    /// The data of a fragment, given the same frames in the same order as to [`push`](Self::push).
    pub fn data<'a>(&'a self, frames: &'a [Frame]) -> impl Iterator<Item = Bytes> + 'a {
        self.codecs.tracks.iter().flat_map(move |track| {
            let frames = frames
                .iter()
                .filter(move |frame| frame.track == track.track);
            frames.map(|frame| frame.data.clone())
        })
    }

    fn put_tables(&self, out: &mut Vec<u8>, data_at: u64) {
        let tables: Vec<_> = (0..self.codecs.tracks.len())
            .map(|track| move |out: &mut Vec<u8>| self.put_samples(out, track, data_at))
            .collect();
        let start_us = |track: usize| -> Option<u128> {
            let first = self.samples[track].first()?;
            let scale = self.codecs.tracks[track].scale;
            Some(u128::from(first.decoded_at) * 1_000_000 / u128::from(scale))
        };
        let starts: Vec<_> = (0..tables.len()).map(start_us).collect();
        let start = starts.iter().flatten().min().copied().unwrap_or(0);
        let mut listed = Vec::new();
        for (track_index, track) in self.codecs.tracks.iter().enumerate() {
            let Some(starts_us) = starts[track_index] else {
                continue;
            };
            let samples = &self.samples[track_index];
            let starts_at = (starts_us - start) * u128::from(MOVIE_SCALE) / 1_000_000;
            listed.push(MovieTrack {
                track,
                starts_at: u32::try_from(starts_at).unwrap_or(u32::MAX),
                duration: samples
                    .iter()
                    .map(|sample| u64::from(sample.duration))
                    .sum(),
                tables: &tables[track_index],
            });
        }
        put_movie(out, &listed, false);
    }

    fn put_samples(&self, out: &mut Vec<u8>, track: usize, data_at: u64) {
        let samples = &self.samples[track];
        put_full(out, b"stts", 0, 0, |out| {
            put_runs(out, samples.iter().map(|sample| sample.duration))
        });
        if samples.iter().any(|sample| sample.composition_offset != 0) {
            put_full(out, b"ctts", 1, 0, |out| {
                put_runs(
                    out,
                    samples
                        .iter()
                        .map(|sample| sample.composition_offset.cast_unsigned()),
                );
            });
        }
        if self.codecs.tracks[track].picture.is_some() {
            put_full(out, b"stss", 0, 0, |out| {
                let keys = (1..).zip(samples).filter(|(_, sample)| sample.is_key);
                let keys: Vec<u32> = keys.map(|(number, _)| number).collect();
                u32s(out, &[keys.len() as u32]);
                u32s(out, &keys);
            });
        }
        let (mut counts, mut offsets) = (Vec::new(), Vec::new());
        let mut at = data_at;
        for chunk in &self.chunks {
            for (track_index, (count, bytes)) in chunk.iter().enumerate() {
                if track_index == track && *count > 0 {
                    counts.push(*count);
                    offsets.push(u32::try_from(at).unwrap_or(u32::MAX));
                }
                at += bytes;
            }
        }
        put_full(out, b"stsc", 0, 0, |out| {
            u32s(out, &[counts.len() as u32]);
            for (number, count) in (1..).zip(&counts) {
                u32s(out, &[number, *count, 1]);
            }
        });
        put_full(out, b"stsz", 0, 0, |out| {
            u32s(out, &[0, samples.len() as u32]);
            for sample in samples {
                u32s(out, &[sample.bytes]);
            }
        });
        put_full(out, b"stco", 0, 0, |out| {
            u32s(out, &[offsets.len() as u32]);
            u32s(out, &offsets);
        });
    }
}

/// Writes the values with run-length encoding.
fn put_runs(out: &mut Vec<u8>, values: impl Iterator<Item = u32>) {
    let mut runs: Vec<(u32, u32)> = Vec::new();
    for value in values {
        match runs.last_mut() {
            Some((count, last)) if *last == value => *count += 1,
            _ => runs.push((1, value)),
        }
    }
    u32s(out, &[runs.len() as u32]);
    for (count, value) in runs {
        u32s(out, &[count, value]);
    }
}
