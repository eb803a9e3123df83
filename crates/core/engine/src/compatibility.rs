//! Detects data that was written by a newer version and that this version does not support.
//!
//! Protobuf silently drops unknown fields and commands, so replicas of different versions would derive different states
//! from the same log. All versions encode by the same rules, so a dropped field makes the re-encoded message shorter
//! than the original. Proposals and snapshot rows are checked this way.

use bytes::Bytes;
use prost::Message;
use thiserror::Error;

use crate::format::FORMAT;
use crate::proto::{Proposal, command};

/// A log entry was written by a newer version, or is malformed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "the Raft log contains an unsupported command from a newer version of Levada; upgrade this node to at least the version that the other nodes run ({0})"
)]
pub struct UnsupportedEntry(String);

/// Decodes the proposal in a Raft entry.
///
/// # Errors
/// [`UnsupportedEntry`] if the proposal cannot be fully decoded. Applying the rest would diverge from the other
/// replicas.
pub fn read_proposal(encoded: Bytes) -> Result<Proposal, UnsupportedEntry> {
    let length = encoded.len();
    let proposal = Proposal::decode(encoded).map_err(|e| UnsupportedEntry(e.to_string()))?;
    let raised = proposal.commands.iter().find_map(|c| match &c.kind {
        Some(command::Kind::RaiseFormat(raise)) if raise.format > FORMAT => Some(raise.format),
        _ => None,
    });
    if let Some(format) = raised {
        return Err(UnsupportedEntry(format!(
            "the log entry upgrades the data format to version {format}"
        )));
    }
    if is_fully_decoded(&proposal, length) {
        return Ok(proposal);
    }
    Err(UnsupportedEntry(format!(
        "recognized {} of the command's {length} bytes",
        proposal.encoded_len()
    )))
}

/// Whether a message that was decoded from `length` bytes has lost no unknown fields.
pub(crate) fn is_fully_decoded(message: &impl Message, length: usize) -> bool {
    message.encoded_len() == length
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::{Command, Purge, RaiseFormat};

    fn proposal() -> Vec<u8> {
        let command = Command {
            kind: Some(command::Kind::Purge(Purge::default())),
        };
        Proposal {
            origin: 7,
            sequence: 1,
            commands: vec![command],
            ..Proposal::default()
        }
        .encode_to_vec()
    }

    #[test]
    fn proposal_from_this_version_is_accepted() {
        assert!(read_proposal(proposal().into()).is_ok());
        assert!(read_proposal(Bytes::new()).is_ok());
    }

    #[test]
    fn upgrade_to_unsupported_format_is_rejected() {
        let raise = |format| {
            let kind = Some(command::Kind::RaiseFormat(RaiseFormat { format }));
            let commands = vec![Command { kind }];
            Proposal {
                commands,
                ..Proposal::default()
            }
            .encode_to_vec()
        };
        assert!(read_proposal(raise(FORMAT).into()).is_ok());
        let error = read_proposal(raise(FORMAT + 1).into()).unwrap_err();
        assert!(error.to_string().contains("a newer version"), "{error}");
    }

    #[test]
    fn unknown_command_or_field_is_rejected() {
        // Field 2,000 with an empty message, which is how a later version would add a command to `Command.kind`.
        let unknown = [0x82, 0x7d, 0x00];
        let mut with_command = proposal();
        // Field 4 of a proposal is `commands`.
        with_command.extend([0x22, unknown.len() as u8]);
        with_command.extend(unknown);
        assert_eq!(
            Proposal::decode(&*with_command).unwrap().commands.len(),
            2,
            "it decodes as an extra command without a kind"
        );
        let mut with_field = proposal();
        with_field.extend(unknown);
        for encoded in [with_command, with_field, vec![0xff]] {
            let error = read_proposal(encoded.into()).unwrap_err().to_string();
            assert!(error.contains("a newer version"), "{error}");
        }
    }
}
