//! Video and sound in the formats that cameras send and players want. Nothing is encoded anew.
//!
//! [`matroska`]: what producers send, cut into fragments while it comes, and what is read of a stored one. [`mp4`]: the same
//! frames for players, in segments or as one file. [`hls`]: the playlists that name segments.
//!
//! This crate must not know where fragments are kept, who asks for them or what time it is: it has no I/O and no clock.
//! All that it reads came from outside, so it never panics, and it allocates no more than some multiple of what it was given.

pub mod hls;
pub mod matroska;
pub mod mp4;
