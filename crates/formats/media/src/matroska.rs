//! Matroska, the container format of PutMedia and GetMedia.
//!
//! [`Splitter`] incrementally splits a body into a header and fragments. To return a fragment as GetMedia does, write
//! the header, [`tags`], the fragment's bytes and [`tags`] again. The result is a valid stream, and so is a
//! concatenation of several.

mod cluster;
mod ebml;
mod fragment;
mod header;
mod input;
mod splitter;
mod tags;
#[cfg(test)]
pub(crate) mod test_support;

pub use cluster::{Frame, frames};
pub use header::{Header, Kind, Track};
pub use splitter::{Piece, SplitError, Splitter};
pub use tags::{
    CONTINUATION_TOKEN, FRAGMENT_NUMBER, MILLIS_BEHIND_NOW, PRODUCER_TIMESTAMP, SERVER_TIMESTAMP,
    tags,
};

/// The input is not valid Matroska, or uses an unsupported feature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unreadable(&'static str);

impl From<ebml::Malformed> for Unreadable {
    fn from(_: ebml::Malformed) -> Self {
        Self("the stream contains a malformed Matroska element")
    }
}
