//! A command in the form that it has in a proposal.
//!
//! Whoever makes a command encodes it, while its payloads are in that core's cache. A lane only joins the bytes, and a caller
//! that may have to send it again keeps them and no copy of the command.

use bytes::Bytes;
use levada_types::QueueId;
use prost::Message as _;

use crate::proto::{Command, FencedSend, Proposal, command};

/// The number of `commands` in [`Proposal`], where it is the last field.
const COMMANDS_FIELD: u32 = 4;

/// One command, encoded. Clones share the bytes.
#[derive(Clone, Debug)]
pub struct EncodedCommand {
    bytes: Bytes,
    summary: Summary,
}

/// The facts that a lane uses to batch a command.
#[derive(Clone, Copy, Debug)]
enum Summary {
    Send { queue: QueueId, messages: usize },
    Receive { has_attempt: bool },
    Delete,
    Other,
}

impl From<command::Kind> for EncodedCommand {
    fn from(kind: command::Kind) -> Self {
        let summary = match &kind {
            command::Kind::Send(send)
            | command::Kind::FencedSend(FencedSend {
                send: Some(send), ..
            }) => Summary::Send {
                queue: QueueId(send.queue),
                messages: send.messages.len(),
            },
            command::Kind::Receive(receive) => Summary::Receive {
                has_attempt: !receive.attempt.is_empty(),
            },
            command::Kind::Delete(_) => Summary::Delete,
            _ => Summary::Other,
        };
        let command = Command { kind: Some(kind) };
        let size = prost::encoding::message::encoded_len(COMMANDS_FIELD, &command);
        let mut bytes = Vec::with_capacity(size);
        prost::encoding::message::encode(COMMANDS_FIELD, &command, &mut bytes);
        let bytes = bytes.into();
        Self { bytes, summary }
    }
}

impl EncodedCommand {
    /// The bytes that it takes in a proposal.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// The queue and the number of messages, if the command is a send.
    pub const fn sends(&self) -> Option<(QueueId, usize)> {
        match self.summary {
            Summary::Send { queue, messages } => Some((queue, messages)),
            Summary::Receive { .. } | Summary::Delete | Summary::Other => None,
        }
    }

    /// Whether the command is a receive.
    pub const fn is_receive(&self) -> bool {
        matches!(self.summary, Summary::Receive { .. })
    }

    /// Whether the command is a receive with an attempt id.
    pub const fn has_attempt(&self) -> bool {
        matches!(self.summary, Summary::Receive { has_attempt: true })
    }

    /// Whether the command deletes received messages.
    pub const fn is_delete(&self) -> bool {
        matches!(self.summary, Summary::Delete)
    }

    /// Encodes `proposal` with `commands` behind those that it has.
    pub fn join(commands: &[Self], proposal: &Proposal) -> Bytes {
        let size = proposal.encoded_len() + commands.iter().map(Self::size).sum::<usize>();
        let mut bytes = Vec::with_capacity(size);
        proposal.encode_raw(&mut bytes);
        for command in commands {
            bytes.extend_from_slice(&command.bytes);
        }
        bytes.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::{NewMessage, Send, Tick};

    #[test]
    fn joined_commands_are_the_bytes_of_a_proposal_that_has_them() {
        let messages = [0, 100, 20_000].map(|bytes| NewMessage {
            payload: vec![7; bytes].into(),
            ..NewMessage::default()
        });
        let send = Send {
            messages: messages.into(),
            ..Send::default()
        };
        let kinds = [command::Kind::Tick(Tick {}), command::Kind::Send(send)];
        let mut proposal = Proposal {
            origin: u64::MAX,
            sequence: 300,
            answered_through: 299,
            commands: Vec::new(),
        };
        let joined = EncodedCommand::join(&kinds.clone().map(Into::into), &proposal);
        proposal.commands = kinds.map(|kind| Command { kind: Some(kind) }).into();
        assert_eq!(joined, proposal.encode_to_vec());
    }
}
