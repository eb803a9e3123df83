//! The errors of calls and streams.

use crate::limits::BODY_BYTES_MAX;

/// The [`RemoteError`] codes that this crate generates. Handlers must use codes below [`code::RESERVED_MIN`].
pub mod code {
    /// The lowest code that is reserved for this crate.
    pub const RESERVED_MIN: u32 = 0xffff_ff00;
    /// The handler panicked, or exited without a response.
    pub const HANDLER_FAILED: u32 = 0xffff_ff01;
    /// A body was larger than [`crate::limits::BODY_BYTES_MAX`].
    pub const TOO_LARGE: u32 = 0xffff_ff02;
    /// The peer has reached its limit of concurrent calls on this link. Callers see it as
    /// [`super::CallError::Overloaded`].
    pub const OVERLOADED: u32 = 0xffff_ff03;
}

/// An error response from the peer's handler or from its RPC layer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the peer returned error {code}: {message}")]
pub struct RemoteError {
    /// The handler's error code, or one of [`code`].
    pub code: u32,
    /// A description of the error.
    pub message: String,
}

impl RemoteError {
    /// Creates an error with the given code and message.
    pub fn new(code: u32, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }
}

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// There is no link to the peer, or it broke before the response arrived.
    #[error("the peer cannot be reached (request {})", if *.sent { "may have arrived" } else { "not sent" })]
    Unreachable {
        /// Whether the call was sent. If false, the peer has certainly not received it.
        sent: bool,
    },
    /// No response arrived before the timeout. The peer may still have received the call.
    #[error("the request to the peer timed out")]
    TimedOut,
    /// The local queue or the peer is at capacity. The peer has certainly not started the call.
    #[error("too many requests to this peer are pending")]
    Overloaded,
    /// The body exceeds the frame size limit. Nothing was sent.
    #[error("the RPC request body ({bytes} bytes) exceeds the limit of {BODY_BYTES_MAX} bytes")]
    TooLarge {
        /// The body's size.
        bytes: usize,
    },
    /// The peer returned an error.
    #[error(transparent)]
    Remote(#[from] RemoteError),
}

/// Why an item could not be sent on a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Closed {
    /// The peer has dropped its receiver, or the link broke.
    #[error("the RPC stream is closed")]
    Ended,
    /// The item exceeds the frame size limit. It was not sent, and the stream remains open.
    #[error("the RPC stream item ({bytes} bytes) exceeds the limit of {BODY_BYTES_MAX} bytes")]
    TooLarge {
        /// The item's size.
        bytes: usize,
    },
}
