//! Matroska: what producers send with PutMedia, and what consumers read with GetMedia.
//!
//! [`Splitter`] cuts a body into a header and its fragments while it comes. To give a fragment back as GetMedia does, write the
//! header, [`tags`], the fragment's bytes, and [`tags`] again: each is a whole stream, and so are many behind one another.

mod cluster;
mod ebml;
mod fragment;
mod header;
mod input;
#[cfg(test)]
pub(crate) mod made;
mod splitter;
mod tags;

pub use cluster::{Frame, frames};
pub use header::{Header, Kind, Track};
pub use splitter::{Piece, SplitError, Splitter};
pub use tags::{
    CONTINUATION_TOKEN, ERROR_CODE, ERROR_ID, FRAGMENT_NUMBER, MILLIS_BEHIND_NOW,
    PRODUCER_TIMESTAMP, SERVER_TIMESTAMP, tags,
};

/// Bytes that are not Matroska, or none that is read here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unreadable(&'static str);

impl From<ebml::Malformed> for Unreadable {
    fn from(_: ebml::Malformed) -> Self {
        Self("the stream contains a malformed Matroska element")
    }
}
