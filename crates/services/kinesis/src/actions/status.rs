//! Converts a stream's stored status to the API's.

use levada_engine::proto::{self, StreamRow};

use crate::codec::StreamStatus;

/// A stream's status.
pub(super) fn status_of(row: &StreamRow) -> StreamStatus {
    match row.status() {
        proto::StreamStatus::Creating => StreamStatus::Creating,
        proto::StreamStatus::Active => StreamStatus::Active,
        proto::StreamStatus::Updating => StreamStatus::Updating,
        proto::StreamStatus::Deleting => StreamStatus::Deleting,
    }
}
