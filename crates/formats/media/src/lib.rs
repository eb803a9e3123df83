//! Converts video and audio between the container formats of cameras and players, without transcoding.
//!
//! [`matroska`] splits a producer's stream into fragments as it arrives, and parses stored fragments. [`mp4`]
//! repackages the frames as segments or as one file. [`hls`] builds the playlists for segments.
//!
//! This crate must not know about storage, callers or time: it has no I/O and no clock. All input is untrusted, so the
//! crate never panics, and its allocations are proportional to the input size.

pub mod hls;
pub mod matroska;
pub mod mp4;
