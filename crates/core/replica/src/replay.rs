//! Rebuilds a stopped replica's partition from its checkpoint and its whole log, without a Raft group.
//!
//! The commit index is not stored, and the leader may have acknowledged an entry before this replica learned that it was
//! committed. Every entry is therefore applied, including those that never reached a majority.

use std::io;

use levada_engine::{Effects, Partition, read_proposal};
use levada_storage::{CheckpointStore, LogStore, StateKey};
use levada_types::{NodeId, PartitionId};
use openraft::EntryPayload;

use crate::codec::{self, Entry, LogId};
use crate::machine::load_checkpoint;
use crate::proto;

/// Bytes of entries per read.
const READ_BATCH_BYTES: usize = 1 << 20;

/// Replays the log of a stopped replica on top of its checkpoint.
pub struct Replay<'a> {
    log: &'a LogStore,
    applied: Option<LogId>,
    /// The state after the entries applied so far.
    pub state: Partition,
    /// The term, leader and index of the replica's last entry. Raft would elect the replica with the greatest value.
    pub last: (u64, NodeId, u64),
    /// The last leader that the replica knew.
    pub leader: Option<NodeId>,
}

impl<'a> Replay<'a> {
    /// Loads the checkpoint. Returns `None` if the stores hold no entry of the partition.
    pub fn open(
        log: &'a LogStore,
        checkpoints: &CheckpointStore,
        id: PartitionId,
    ) -> io::Result<Option<Self>> {
        let loaded = load_checkpoint(checkpoints, log, id, &Default::default())?;
        let (state, applied) = loaded.map_or_else(
            || (Partition::new(id), None),
            |loaded| (loaded.state, loaded.last),
        );
        let newest = match log.bounds(id) {
            Some((_, last)) => entries(log, id, last - 1)?.pop(),
            None => None,
        };
        let vote = log
            .state(id, StateKey::VOTE)
            .map(|vote| codec::decode::<proto::Vote>(vote, "vote"))
            .transpose()?;
        // Entries that a snapshot has superseded are older than the checkpoint, whatever their index.
        let last = newest.map(|entry| entry.log_id).max(applied);
        Ok(last.map(|last| Self {
            log,
            applied,
            state,
            last: (
                last.leader_id.term,
                NodeId(last.leader_id.node_id),
                last.index,
            ),
            leader: vote
                .filter(|vote| vote.committed)
                .map(|vote| NodeId(vote.node)),
        }))
    }

    /// Applies the next few entries and returns their effects, or `None` after the last entry.
    pub fn apply_next_entries(&mut self) -> io::Result<Option<Effects>> {
        let next = self.applied.map_or(0, |id| id.index + 1);
        if next > self.last.2 {
            return Ok(None);
        }
        let entries = entries(self.log, self.state.id(), next)?;
        if entries.first().map(|entry| entry.log_id.index) != Some(next) {
            return Err(io::Error::other(format!("log entry {next} is missing")));
        }
        let mut effects = Effects::default();
        for entry in entries {
            self.applied = Some(entry.log_id);
            let EntryPayload::Normal(command) = entry.payload else {
                continue;
            };
            for proposal in command.proposals {
                let proposal = read_proposal(proposal).map_err(io::Error::other)?;
                self.state.apply(command.timestamp, proposal, &mut effects);
            }
        }
        Ok(Some(effects))
    }
}

fn entries(log: &LogStore, id: PartitionId, from: u64) -> io::Result<Vec<Entry>> {
    // Log store indexes start at 1, Raft indexes at 0.
    let read = log.read(id, from + 1..u64::MAX, READ_BATCH_BYTES)?;
    read.into_iter()
        .map(|entry| codec::entry_from_bytes(entry.bytes))
        .collect()
}
