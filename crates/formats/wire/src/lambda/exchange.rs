//! What a supervisor of functions and a node say to each other over one connection for all of its processes: messages behind their lengths.
//!
//! Two versions read them: a number is never used for something else. An empty message says that its sender is there.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use prost::Message;
use thiserror::Error;

/// Bytes of a message's length.
const HEAD_BYTES: usize = 4;
/// Bytes of a message: an event or an answer of 6 MiB, with room for a later version.
const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// What a supervisor says of one of its processes. Without an id it is free for an event.
#[derive(Clone, PartialEq, Message)]
pub struct Said {
    /// The process, from 1. None: the supervisor is there.
    #[prost(uint32, tag = "1")]
    pub process: u32,
    /// The invocation that has ended. The process is free for the next one.
    #[prost(string, tag = "2")]
    pub id: String,
    /// It has failed.
    #[prost(bool, tag = "3")]
    pub is_error: bool,
    /// What it answered, or what is wrong.
    #[prost(bytes = "bytes", tag = "4")]
    pub payload: Bytes,
    /// The end of its log.
    #[prost(bytes = "bytes", tag = "5")]
    pub log: Bytes,
    /// The process takes no more.
    #[prost(bool, tag = "6")]
    pub is_leaving: bool,
    /// The process works on what it was given by another connection.
    #[prost(bool, tag = "7")]
    pub is_at_work: bool,
    /// In a heartbeat: the processes that a function host has started for the function.
    #[prost(uint32, tag = "8")]
    pub hosted_processes: u32,
}

/// What a node gives one of them to do.
#[derive(Clone, PartialEq, Message)]
pub struct Given {
    /// The process. None: the node is there.
    #[prost(uint32, tag = "1")]
    pub process: u32,
    /// The invocation.
    #[prost(string, tag = "2")]
    pub id: String,
    /// How much time the function has.
    #[prost(uint64, tag = "3")]
    pub timeout_ms: u64,
    /// What was invoked.
    #[prost(string, tag = "4")]
    pub function_arn: String,
    /// What the caller says of itself, in base64.
    #[prost(string, optional, tag = "5")]
    pub client_context: Option<String>,
    /// The event.
    #[prost(bytes = "bytes", tag = "6")]
    pub event: Bytes,
    /// Nothing more: the node knows that the process has left.
    #[prost(bool, tag = "7")]
    pub has_left: bool,
    /// `VERSION:DIGEST` of the settings that the process must have been started with. Empty from an older node.
    #[prost(string, tag = "8")]
    pub config_tag: String,
    /// The trace header. Empty from an older node.
    #[prost(string, tag = "9")]
    pub trace: String,
}

/// What comes is no such message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("malformed message between a function supervisor and a node")]
pub struct NoMessage;

/// Writes a message behind its length.
pub fn write(message: &impl Message, to: &mut BytesMut) {
    let length = message.encoded_len();
    to.reserve(HEAD_BYTES + length);
    to.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    // There is room.
    let _ = message.encode(to);
}

/// Bytes as they come, and the messages in them.
#[derive(Debug, Default)]
pub struct Reader(BytesMut);

impl Reader {
    /// More has come.
    pub fn push(&mut self, data: &[u8]) {
        self.0.extend_from_slice(data);
    }

    /// Bytes of the message that comes next, if that is known.
    pub fn length(&self) -> Option<usize> {
        let head = self.0.first_chunk::<HEAD_BYTES>()?;
        usize::try_from(u32::from_be_bytes(*head)).ok()
    }

    /// The next message, if it is whole.
    ///
    /// # Errors
    /// It is too long, or none.
    pub fn message<M: Message + Default>(&mut self) -> Result<Option<M>, NoMessage> {
        let Some(length) = self.length() else {
            return Ok(None);
        };
        if length > MESSAGE_BYTES_MAX {
            return Err(NoMessage);
        }
        if self.0.len() < HEAD_BYTES + length {
            return Ok(None);
        }
        self.0.advance(HEAD_BYTES);
        let message = self.0.split_to(length).freeze();
        M::decode(message).map(Some).map_err(|_| NoMessage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_come_in_any_pieces() {
        let one = Said {
            process: 3,
            id: "a".to_owned(),
            payload: Bytes::from_static(b"null"),
            ..Said::default()
        };
        let mut bytes = BytesMut::new();
        for message in [&one, &Said::default(), &one] {
            write(message, &mut bytes);
        }
        for piece in [1, 7, bytes.len()] {
            let (mut reader, mut read) = (Reader::default(), Vec::new());
            for data in bytes.chunks(piece) {
                reader.push(data);
                while let Some(message) = reader.message::<Said>().unwrap() {
                    read.push(message);
                }
            }
            assert_eq!(read, [one.clone(), Said::default(), one.clone()]);
        }
    }

    #[test]
    fn what_is_no_message_is_refused() {
        for bytes in [&b"GET / HTTP/1.1"[..], &[0, 0, 0, 1, 0xFF]] {
            let mut reader = Reader::default();
            reader.push(bytes);
            assert_eq!(reader.message::<Said>(), Err(NoMessage));
        }
    }
}
