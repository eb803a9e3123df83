//! Sends video from a camera or a file to a video stream, using ffmpeg. Media that browsers can play is not re-encoded.
//!
//! This crate is only a client of AWS's API. A fragment stays in memory until a majority of the nodes has it, and is
//! resent to another node after a failure. A fragment may therefore arrive twice with the same timestamp.
//!
//! - `source` runs ffmpeg and splits its output into fragments.
//! - `api` finds or creates the video stream; `connection` is one PutMedia request.
//! - `put` connects the two and retries. `limits` has all limits.

mod api;
mod connection;
mod limits;
mod put;
mod source;

pub use api::Nodes;
pub use put::{Config, PutError, put};
pub use source::SourceError;
