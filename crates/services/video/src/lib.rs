//! Amazon Kinesis Video Streams: ingestion, storage, retrieval and HLS playback of video.

// The futures of the handlers are deeply nested types.
#![recursion_limit = "256"]

mod actions;
mod admin;
mod errors;
mod limits;
mod model;
mod playback;
mod resource_types;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;
mod store;

pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Video};
