//! Estimates the memory that a request takes once it is decoded, without decoding it.
//!
//! Routing rejects what exceeds a limit; the gateway reserves the estimate, which bounds concurrent requests.

use crate::error::AwsError;
use crate::protocol::tree::{Counts, TREE_BYTES_MAX};

/// Estimated memory of a DynamoDB request's values. One item of 400 KiB always fits, and so does a batch of a million scalars.
const ATTRIBUTE_BYTES_MAX: usize = 96 << 20;
/// One byte of CBOR can encode a value, which takes up to this many bytes in a tree.
const CBOR_EXPANSION: usize = 64;
/// Handlers hold up to this many copies of a decoded request.
const COPIES: usize = 3;

/// What a body is decoded into.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decoded {
    /// Bytes, or structures whose lists and maps have their own limits.
    Flat,
    /// A tree of values, from JSON.
    JsonTree,
    /// A tree of values, from CBOR. The decoder enforces the limit of its size.
    CborTree,
    /// DynamoDB's attribute values.
    Attributes,
}

impl Decoded {
    /// The memory for a handler's copies of the decoded body; 0 if it is flat.
    pub(crate) fn bytes(self, body: &[u8]) -> Result<usize, AwsError> {
        let (bytes, bytes_max) = match self {
            Self::Flat => return Ok(0),
            Self::CborTree => return Ok((body.len() * CBOR_EXPANSION).min(TREE_BYTES_MAX)),
            Self::JsonTree => (Counts::scan(body).tree_bytes(), TREE_BYTES_MAX),
            Self::Attributes => (Counts::scan(body).attribute_bytes(), ATTRIBUTE_BYTES_MAX),
        };
        if bytes > bytes_max {
            let message =
                "The request has too many objects and values. Split it into smaller requests.";
            return Err(AwsError::validation_exception(message.to_owned()));
        }
        Ok((bytes + body.len()) * COPIES)
    }
}
