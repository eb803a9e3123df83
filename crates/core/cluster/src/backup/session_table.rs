//! The open sessions of full backups on this node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use levada_replica::FrozenState;
use levada_types::{NodeId, PartitionId};

use super::payloads::Payloads;

/// Maximum number of concurrent sessions. Each holds a partition's rows in memory.
pub(super) const SESSIONS_MAX: usize = 4;
/// A session without requests for this long is dropped.
const SESSION_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The open sessions of full backups.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<SessionTable>);

#[derive(Default)]
struct SessionTable {
    last_session_id: u32,
    open: BTreeMap<u32, Session>,
}

struct Session {
    partition: PartitionId,
    cut: u64,
    data: SessionData,
    last_used: Instant,
}

/// The location of a session's snapshot.
#[derive(Clone)]
pub(super) enum SessionData {
    Local(Arc<FrozenState>, Arc<Payloads>),
    /// The snapshot is on another member. Holds that member's node ID and session ID.
    Remote(NodeId, u32),
}

impl Sessions {
    fn lock(&self) -> MutexGuard<'_, SessionTable> {
        self.0.lock().unwrap_or_else(|e| e.into_inner())
    }

    pub(super) fn open(&self, partition: PartitionId, cut: u64, data: SessionData) -> Option<u32> {
        let mut table = self.lock();
        table
            .open
            .retain(|_, session| session.last_used.elapsed() < SESSION_IDLE_TIMEOUT);
        if table.open.len() >= SESSIONS_MAX {
            return None;
        }
        table.last_session_id = table.last_session_id.wrapping_add(1);
        let number = table.last_session_id;
        let session = Session {
            partition,
            cut,
            data,
            last_used: Instant::now(),
        };
        table.open.insert(number, session);
        Some(number)
    }

    pub(super) fn get(&self, number: u32) -> Option<(PartitionId, u64, SessionData)> {
        let mut table = self.lock();
        let session = table.open.get_mut(&number)?;
        session.last_used = Instant::now();
        Some((session.partition, session.cut, session.data.clone()))
    }

    pub(super) fn close(&self, number: u32) -> Option<(PartitionId, SessionData)> {
        let closed = self.lock().open.remove(&number);
        closed.map(|session| (session.partition, session.data))
    }
}
