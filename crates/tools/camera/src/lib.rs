//! Brings what a camera or a file shows into a video stream, by way of ffmpeg. Nothing is encoded anew that a browser can play.
//!
//! It is a client of AWS's API and knows nothing of how a broker works. A fragment stays in memory until a majority of the nodes has
//! it: when a node dies, another one is given what was not there yet. So a fragment may come twice, with the same time.
//!
//! - `source` has ffmpeg read the camera, and cuts what it gives into fragments.
//! - `api` finds the video stream, or makes it; `connection` is one PutMedia.
//! - `put` connects the two, for as long as it takes. `limits` has every bound.

mod api;
mod connection;
mod limits;
mod put;
mod source;

pub use api::Nodes;
pub use put::{Config, PutError, put};
pub use source::SourceError;
