//! Implements openraft's log storage for one group, on top of the node's shared log.
//!
//! All groups share one log and one writer (`levada_storage::log`). This adapter stores the vote and the purge marker,
//! and encodes and decodes entries. Raft indexes start at 0 and log store indexes at 1, so that "truncate everything"
//! can be expressed as an index.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use levada_storage::log::{LogEntry, LogStore, StateKey};
use levada_types::PartitionId;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use prost::Message as _;
use tokio::sync::oneshot;

use crate::codec::{self, Entry, LogId, Vote};
use crate::commit_guard::{CommitGuard, conflicts};
use crate::config::TypeConfig;
use crate::proto;

/// Maximum bytes of entries in one read for replication. At least one entry is always read.
const READ_BYTES_MAX: usize = 1024 * 1024;

const VOTE: StateKey = StateKey::VOTE;
const PURGED: StateKey = StateKey::PURGED;

/// One group's log. Clones share it.
#[derive(Clone)]
pub(crate) struct GroupLog {
    partition: PartitionId,
    store: Arc<LogStore>,
    guard: Option<Arc<CommitGuard>>,
    /// Whether a read has failed for a reason other than damage. openraft retains only the text of such an error.
    pub(crate) has_system_error: Arc<AtomicBool>,
}

impl GroupLog {
    pub(crate) fn new(partition: PartitionId, store: Arc<LogStore>) -> Self {
        Self {
            partition,
            store,
            guard: None,
            has_system_error: Arc::default(),
        }
    }

    /// Reports appends and commits to the guard.
    pub(crate) fn with_guard(mut self, guard: Arc<CommitGuard>) -> Self {
        self.guard = Some(guard);
        self
    }

    /// Whether this log contains an entry. `None` if the entry's index is purged, and the ID of the last purged entry
    /// neither confirms nor rules out the entry.
    pub(crate) fn contains(&self, id: &LogId) -> io::Result<Option<bool>> {
        let entry = self
            .entries(id.index, id.index.saturating_add(1), usize::MAX)?
            .pop();
        Ok(match (entry, self.purged()?) {
            (Some(entry), _) if entry.log_id.index == id.index => Some(entry.log_id == *id),
            (_, Some(purged)) if purged.index >= id.index && !conflicts(&purged, id) => {
                (purged.leader_id == id.leader_id).then_some(true)
            }
            _ => Some(false),
        })
    }

    pub(crate) fn read_state<M: prost::Message + Default>(
        &self,
        key: StateKey,
        what: &str,
    ) -> io::Result<Option<M>> {
        self.store
            .state(self.partition, key)
            .map(|b| codec::decode(b, what))
            .transpose()
    }

    /// The last entry, purged or not.
    pub(crate) fn last(&self) -> io::Result<Option<LogId>> {
        let last = match self.store.bounds(self.partition) {
            Some((_, last)) => self
                .entries(last - 1, last, usize::MAX)?
                .pop()
                .map(|e| e.log_id),
            None => None,
        };
        Ok(last.max(self.purged()?))
    }

    /// Completes a purge that was interrupted after its marker was written. Otherwise the log would reject the entries
    /// after the marker, because they would leave a gap.
    pub(crate) fn finish_purge(&self) -> io::Result<()> {
        if let Some(through) = self.purged()? {
            self.store.purge_through(self.partition, through.index + 1);
        }
        Ok(())
    }

    pub(crate) async fn put(&self, key: StateKey, value: Bytes) -> io::Result<()> {
        let (tx, rx) = oneshot::channel();
        self.store
            .put_state(self.partition, key, value, completion_callback(tx));
        wait_for_flush(rx).await
    }

    /// The ID of the last purged entry.
    fn purged(&self) -> io::Result<Option<LogId>> {
        let id: Option<proto::LogId> = self.read_state(PURGED, "purge mark")?;
        Ok(id.as_ref().map(codec::log_id_from_proto))
    }

    fn entries(&self, start: u64, end: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let range = start.saturating_add(1)..end.saturating_add(1);
        let raw = self.store.read(self.partition, range, bytes_max);
        let raw = raw.inspect_err(|error| {
            self.has_system_error
                .fetch_or(!levada_storage::is_damage(error), Ordering::Relaxed);
        })?;
        raw.into_iter()
            .map(|e| codec::entry_from_bytes(e.bytes))
            .collect()
    }
}

type CompletionCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

fn completion_callback(tx: oneshot::Sender<io::Result<()>>) -> CompletionCallback {
    Box::new(move |result| {
        // The receiver is dropped only if the group has shut down.
        let _ = tx.send(result);
    })
}

async fn wait_for_flush(rx: oneshot::Receiver<io::Result<()>>) -> io::Result<()> {
    rx.await
        .unwrap_or_else(|_| Err(io::Error::other("the Raft log writer has stopped")))
}

impl RaftLogReader<TypeConfig> for GroupLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let start = match range.start_bound() {
            Bound::Included(i) => *i,
            Bound::Excluded(i) => *i + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(i) => *i + 1,
            Bound::Excluded(i) => *i,
            Bound::Unbounded => u64::MAX,
        };
        // The log store limits the size of one read, so loop until the range is complete. openraft would treat any
        // missing entries as applied.
        let mut entries = Vec::new();
        let mut next = start;
        while next < end {
            let chunk = self.entries(next, end, usize::MAX)?;
            let Some(last) = chunk.last() else { break };
            next = last.log_id.index + 1;
            entries.extend(chunk);
        }
        Ok(entries)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        let vote: Option<proto::Vote> = self.read_state(VOTE, "vote")?;
        Ok(vote.as_ref().map(codec::vote_from_proto))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        // Reads inline even if that blocks on the disk: if this yields, a restarted group may never elect a leader (ADR
        // 47).
        self.entries(start, end, READ_BYTES_MAX)
    }
}

impl RaftLogStorage<TypeConfig> for GroupLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        Ok(LogState {
            last_purged_log_id: self.purged()?,
            last_log_id: self.last()?,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.put(VOTE, codec::vote_to_proto(vote).encode_to_vec().into())
            .await
    }

    /// `read_committed` is not implemented, because a restarted replica learns the commit index from its leader.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        if let Some((guard, committed)) = self.guard.as_ref().zip(committed) {
            guard.record_commit(committed);
        }
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        if let Some(guard) = &self.guard {
            guard.record_append();
        }
        let entries = entries
            .into_iter()
            .map(|e| LogEntry {
                index: e.log_id.index + 1,
                bytes: codec::entry_bytes(&e),
            })
            .collect();
        self.store.append(
            self.partition,
            entries,
            Box::new(move |result| callback.io_completed(result)),
        );
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let (tx, rx) = oneshot::channel();
        self.store.truncate_after(
            self.partition,
            last.map_or(0, |id| id.index + 1),
            completion_callback(tx),
        );
        wait_for_flush(rx).await
    }

    async fn purge(&mut self, through: LogId) -> io::Result<()> {
        // The marker is written first, so that a crash cannot leave a log that starts after it. `finish_purge`
        // completes a purge that was interrupted between the two steps.
        self.put(
            PURGED,
            codec::log_id_to_proto(&through).encode_to_vec().into(),
        )
        .await?;
        self.store.purge_through(self.partition, through.index + 1);
        Ok(())
    }
}
