//! The protocol between a function supervisor and a node: length-prefixed messages on one connection that all of the
//! supervisor's processes share.
//!
//! The two sides may run different versions, so field numbers are never reused. An empty message is a heartbeat.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use prost::Message;
use thiserror::Error;

/// The size of the length prefix.
const HEAD_BYTES: usize = 4;
/// The maximum message size: an event or a response of 6 MiB, plus a margin for later versions.
const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A supervisor's report about one process. Without an `id`, it means that the process is ready for an event.
#[derive(Clone, PartialEq, Message)]
pub struct ProcessReport {
    /// The process number, starting at 1. 0 in a heartbeat.
    #[prost(uint32, tag = "1")]
    pub process: u32,
    /// The ID of the completed invocation. The process is ready for the next one.
    #[prost(string, tag = "2")]
    pub id: String,
    /// Whether the invocation failed.
    #[prost(bool, tag = "3")]
    pub is_error: bool,
    /// The function's response, or its error.
    #[prost(bytes = "bytes", tag = "4")]
    pub payload: Bytes,
    /// The tail of the invocation's log.
    #[prost(bytes = "bytes", tag = "5")]
    pub log: Bytes,
    /// The process accepts no more invocations.
    #[prost(bool, tag = "6")]
    pub is_leaving: bool,
    /// The process is running an invocation that it received on another connection.
    #[prost(bool, tag = "7")]
    pub is_busy: bool,
    /// In a heartbeat: the processes that a function host has started for the function.
    #[prost(uint32, tag = "8")]
    pub hosted_processes: u32,
}

/// A node's message that assigns an invocation to a process.
#[derive(Clone, PartialEq, Message)]
pub struct Assignment {
    /// The process number. 0 in a heartbeat.
    #[prost(uint32, tag = "1")]
    pub process: u32,
    /// The invocation ID.
    #[prost(string, tag = "2")]
    pub id: String,
    /// The function's timeout.
    #[prost(uint64, tag = "3")]
    pub timeout_ms: u64,
    /// The ARN that was invoked.
    #[prost(string, tag = "4")]
    pub function_arn: String,
    /// The caller's client context, in base64.
    #[prost(string, optional, tag = "5")]
    pub client_context: Option<String>,
    /// The event.
    #[prost(bytes = "bytes", tag = "6")]
    pub event: Bytes,
    /// Acknowledges that the process has left. No further messages follow for it.
    #[prost(bool, tag = "7")]
    pub has_left: bool,
    /// `VERSION:DIGEST` of the settings that the process must have been started with.
    #[prost(string, tag = "8")]
    pub config_tag: String,
    /// The trace header.
    #[prost(string, tag = "9")]
    pub trace: String,
}

/// The received bytes are not a valid message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("malformed message between a function supervisor and a node")]
pub struct InvalidMessage;

/// Writes a message with its length prefix.
pub fn write(message: &impl Message, to: &mut BytesMut) {
    let length = message.encoded_len();
    to.reserve(HEAD_BYTES + length);
    to.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    // Encoding cannot fail, because the buffer grows.
    let _ = message.encode(to);
}

/// Buffers received bytes and splits them into messages.
#[derive(Debug, Default)]
pub struct Reader(BytesMut);

impl Reader {
    /// Appends received bytes.
    pub fn push(&mut self, data: &[u8]) {
        self.0.extend_from_slice(data);
    }

    /// The length of the next message, once its prefix has arrived.
    pub fn length(&self) -> Option<usize> {
        let head = self.0.first_chunk::<HEAD_BYTES>()?;
        usize::try_from(u32::from_be_bytes(*head)).ok()
    }

    /// Returns the next message, if it has arrived completely.
    ///
    /// # Errors
    /// The message is too long or malformed.
    pub fn message<M: Message + Default>(&mut self) -> Result<Option<M>, InvalidMessage> {
        let Some(length) = self.length() else {
            return Ok(None);
        };
        if length > MESSAGE_BYTES_MAX {
            return Err(InvalidMessage);
        }
        if self.0.len() < HEAD_BYTES + length {
            return Ok(None);
        }
        self.0.advance(HEAD_BYTES);
        let message = self.0.split_to(length).freeze();
        M::decode(message).map(Some).map_err(|_| InvalidMessage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_reassembled_from_any_chunking() {
        let one = ProcessReport {
            process: 3,
            id: "a".to_owned(),
            payload: Bytes::from_static(b"null"),
            ..ProcessReport::default()
        };
        let mut bytes = BytesMut::new();
        for message in [&one, &ProcessReport::default(), &one] {
            write(message, &mut bytes);
        }
        for piece in [1, 7, bytes.len()] {
            let (mut reader, mut read) = (Reader::default(), Vec::new());
            for data in bytes.chunks(piece) {
                reader.push(data);
                while let Some(message) = reader.message::<ProcessReport>().unwrap() {
                    read.push(message);
                }
            }
            assert_eq!(read, [one.clone(), ProcessReport::default(), one.clone()]);
        }
    }

    #[test]
    fn oversized_or_malformed_message_is_rejected() {
        for bytes in [&b"GET / HTTP/1.1"[..], &[0, 0, 0, 1, 0xFF]] {
            let mut reader = Reader::default();
            reader.push(bytes);
            assert_eq!(reader.message::<ProcessReport>(), Err(InvalidMessage));
        }
    }
}
