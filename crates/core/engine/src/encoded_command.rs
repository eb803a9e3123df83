//! A command that is pre-encoded for inclusion in a proposal.
//!
//! The caller encodes a command while its payloads are still in that CPU core's cache. The proposal queue only
//! concatenates the bytes, and a caller that may need to retry retains the bytes instead of a copy of the command.

use bytes::Bytes;
use levada_types::ResourceId;
use prost::Message as _;

use crate::proto::{Command, FencedSend, Proposal, command, item_write};

/// The field number of `commands` in [`Proposal`], where it is the last field.
const COMMANDS_FIELD: u32 = 4;

/// One command, encoded. Clones share the bytes.
#[derive(Clone, Debug)]
pub struct EncodedCommand {
    bytes: Bytes,
    summary: CommandSummary,
    growth: Growth,
    expansion: usize,
}

/// How a command can enlarge the state. A node that is short of memory admits commands accordingly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Growth {
    /// It frees memory, or adds only what an admitted change requires. The broker admits changes to the catalog itself,
    /// because only the catalog knows their effect.
    None,
    /// It adds messages, records, items or blobs to the resource.
    Data(ResourceId),
    /// It passes on data that was already accepted, or its sender has declared that consumers depend on it.
    Essential,
}

impl Growth {
    /// Classifies a command. There is no wildcard arm, so that the compiler reports a new command.
    pub fn of(kind: &command::Kind) -> Self {
        use command::Kind;
        let data = |id| Self::Data(ResourceId(id));
        match kind {
            Kind::Send(send) => data(send.queue),
            Kind::FencedSend(fenced) => data(fenced.send.as_ref().map_or(0, |send| send.queue)),
            Kind::Fence(fence) => data(fence.queue),
            Kind::PutRecords(put) => data(put.log),
            Kind::Publish(publish) => data(publish.topic),
            Kind::WriteBlobs(blobs) if blobs.writes.iter().any(|write| write.value.is_some()) => {
                data(blobs.table)
            }
            Kind::WriteItems(items) => {
                use item_write::Action::{Put, Update};
                let mut writes = items.writes.iter();
                let adding = writes.find(|write| matches!(write.action, Some(Put(_) | Update(_))));
                adding.map_or(Self::None, |write| data(write.table))
            }
            Kind::Replay(replay) if !replay.messages.is_empty() => Self::Essential,
            Kind::ContinueFanOut(_) | Kind::Deliver(_) => Self::Essential,
            Kind::Catalog(_)
            | Kind::ChangeVisibility(_)
            | Kind::CompleteDeletion(_)
            | Kind::CompleteUpload(_)
            | Kind::ConfigureQueue(_)
            | Kind::ConfigureShard(_)
            | Kind::ConfigureTable(_)
            | Kind::ConfigureTopic(_)
            | Kind::Delete(_)
            | Kind::Delivered(_)
            | Kind::DropResource(_)
            | Kind::MoveOut(_)
            | Kind::Purge(_)
            | Kind::RaiseFormat(_)
            | Kind::Receive(_)
            | Kind::RemoveMessages(_)
            | Kind::Replay(_)
            | Kind::ResolveClaims(_)
            | Kind::RestoreRecords(_)
            | Kind::SealTails(_)
            | Kind::StartUpload(_)
            | Kind::Tick(_)
            | Kind::UncountReceives(_)
            | Kind::WriteBlobs(_) => Self::None,
        }
    }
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
        let growth = Growth::of(&kind);
        let command = Command { kind: Some(kind) };
        let size = prost::encoding::message::encoded_len(COMMANDS_FIELD, &command);
        let mut bytes = Vec::with_capacity(size);
        prost::encoding::message::encode(COMMANDS_FIELD, &command, &mut bytes);
        let bytes = bytes.into();
        Self {
            bytes,
            summary,
            growth,
            expansion: 1,
        }
    }
}

impl EncodedCommand {
    /// The command's size in a proposal, in bytes.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// How the command can enlarge the state.
    pub const fn growth(&self) -> Growth {
        self.growth
    }

    /// Declares that the command is needed to consume or administer data, so that a node rejects it last.
    #[must_use]
    pub fn essential(mut self) -> Self {
        if self.growth != Growth::None {
            self.growth = Growth::Essential;
        }
        self
    }

    /// Declares that the partition stores the command's data this many times.
    #[must_use]
    pub fn expanded(self, expansion: usize) -> Self {
        Self { expansion, ..self }
    }

    /// An estimate of the bytes that the command adds to a partition.
    pub fn footprint(&self) -> usize {
        self.size().saturating_mul(self.expansion)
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
