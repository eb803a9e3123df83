//! A command that is pre-encoded for inclusion in a proposal.
//!
//! The caller encodes a command while its payloads are still in that CPU core's cache. The proposal queue only
//! concatenates the bytes, and a caller that may need to retry retains the bytes instead of a copy of the command.

use bytes::Bytes;
use levada_types::ResourceId;
use prost::Message as _;

use crate::proto::{Command, FencedSend, Proposal, command};

/// The field number of `commands` in [`Proposal`], where it is the last field.
const COMMANDS_FIELD: u32 = 4;

/// One command, encoded. Clones share the bytes.
#[derive(Clone, Debug)]
pub struct EncodedCommand {
    bytes: Bytes,
    summary: CommandSummary,
}

/// The properties that the proposal queue uses to batch a command.
#[derive(Clone, Copy, Debug)]
enum CommandSummary {
    Send { queue: ResourceId, messages: usize },
    Receive,
    Delete,
    Other,
}

impl From<command::Kind> for EncodedCommand {
    fn from(kind: command::Kind) -> Self {
        let summary = match &kind {
            command::Kind::Send(send)
            | command::Kind::FencedSend(FencedSend {
                send: Some(send), ..
            }) => CommandSummary::Send {
                queue: ResourceId(send.queue),
                messages: send.messages.len(),
            },
            command::Kind::Receive(_) => CommandSummary::Receive,
            command::Kind::Delete(_) => CommandSummary::Delete,
            _ => CommandSummary::Other,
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
    /// The command's size in a proposal, in bytes.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// The queue and the number of messages, if the command is a send.
    pub const fn as_send(&self) -> Option<(ResourceId, usize)> {
        match self.summary {
            CommandSummary::Send { queue, messages } => Some((queue, messages)),
            CommandSummary::Receive | CommandSummary::Delete | CommandSummary::Other => None,
        }
    }

    /// Whether the command is a receive.
    pub const fn is_receive(&self) -> bool {
        matches!(self.summary, CommandSummary::Receive)
    }

    /// Whether the command deletes received messages.
    pub const fn is_delete(&self) -> bool {
        matches!(self.summary, CommandSummary::Delete)
    }

    /// Encodes `proposal`, with `commands` appended to its own commands.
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
    fn joined_commands_equal_the_encoded_proposal() {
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
            acknowledged_through: 299,
            commands: Vec::new(),
        };
        let joined = EncodedCommand::join(&kinds.clone().map(Into::into), &proposal);
        proposal.commands = kinds.map(|kind| Command { kind: Some(kind) }).into();
        assert_eq!(joined, proposal.encode_to_vec());
    }
}
