//! `DeleteStream`.

use super::shape::{stream_input, stream_shape};
use crate::codec::constraint::Constraints;

stream_input! {
    /// Deletes a stream and all that it holds.
    pub struct DeleteStreamRequest {
        /// Whether to deregister the stream's consumers. Otherwise a stream with consumers cannot be deleted.
        pub enforce_consumer_deletion: Option<bool>,
    }
}

stream_shape!(DeleteStreamRequest, |_request, _violations| {});
