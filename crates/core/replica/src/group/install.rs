//! Installs a snapshot from a leader: one at a time, and only if the log does not reach its last entry.
//!
//! This avoids two bugs of openraft's 0.10 prereleases. They stop applying entries after a snapshot that ends within
//! the log (openraft issue 2170). They also purge the entries that a snapshot covers on receipt, although these may
//! still have to be applied while the previous snapshot is being installed (openraft issue 2116). See ADR 13.

use openraft::Snapshot;
use openraft::raft::{AppendEntriesRequest, AppendError};

use super::Group;
use crate::codec::Vote;
use crate::incoming_snapshots::ReceivedSnapshot;
use crate::snapshot::PartitionSnapshot;

impl Group {
    /// Installs the snapshot and returns the replica's current vote. After an error, the leader sends it again.
    pub(crate) async fn install(&self, received: ReceivedSnapshot) -> Result<Vote, String> {
        let ReceivedSnapshot { vote, meta, rows } = received;
        let _permit = self.installs.acquire().await.map_err(|e| e.to_string())?;
        // Try an empty AppendEntries request first. If the log has the snapshot's last entry, the request commits the
        // entries up to it, and the snapshot is not needed.
        let last = meta.last_log_id;
        let append = AppendEntriesRequest {
            vote,
            prev_log_id: last,
            entries: Vec::new(),
            leader_commit: last,
        };
        let append = self
            .guard
            .admit(append)
            .ok_or("the snapshot lacks entries that this replica has committed")?;
        let response = self.raft.append_entries(append).await;
        match response.map_err(|e| e.to_string())? {
            Err(AppendError::Conflict { .. }) => {}
            Err(AppendError::HigherVote(higher)) => return Ok(higher),
            Ok(_) => return Ok(vote),
        }
        let (applied, saved_meta) = (self.applied.clone(), meta.clone());
        let saved = self
            .applied
            .host
            .blocking
            .run(move || applied.save_snapshot(&saved_meta, rows));
        let partition = saved.await.flatten().map_err(|e| e.to_string())?;
        let snapshot = PartitionSnapshot::Incoming(Box::new(partition));
        let installed = self
            .raft
            .install_full_snapshot(vote, Snapshot { meta, snapshot })
            .await;
        installed.map(|reply| reply.vote).map_err(|e| e.to_string())
    }
}
