//! Partitions that are frozen at this node while the maker of a backup fetches them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use levada_replica::{Frozen, Group, proto};
use levada_router::{REFERENCE_MARKER, Router};
use levada_types::{NodeId, PartitionId, boxed};
use prost::Message as _;

use super::capture::{Chunk, Opened};
use super::payloads::Payloads;
use super::{Seen, remote};
use crate::Cluster;
use crate::operations::{OperationError, Operator};

/// Limit of partitions that are frozen at one time: each holds its rows in memory.
const SESSIONS_MAX: usize = 4;
/// A session without requests for this long is dropped.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// A chunk is full when it has gathered this many bytes.
const CHUNK_BYTES: usize = 1024 * 1024;

/// The frozen partitions.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<Table>);

#[derive(Default)]
struct Table {
    last: u32,
    open: BTreeMap<u32, Session>,
}

struct Session {
    partition: PartitionId,
    held: Held,
    used: Instant,
}

/// Where the frozen partition is.
#[derive(Clone)]
enum Held {
    Here(Arc<Frozen>, Arc<Payloads>),
    /// At another member, with that member's session number.
    At(NodeId, u32),
}

impl Sessions {
    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(|e| e.into_inner())
    }

    fn open(&self, partition: PartitionId, held: Held) -> Option<u32> {
        let mut table = self.lock();
        table
            .open
            .retain(|_, session| session.used.elapsed() < IDLE_MAX);
        if table.open.len() >= SESSIONS_MAX {
            return None;
        }
        table.last = table.last.wrapping_add(1);
        let number = table.last;
        let session = Session {
            partition,
            held,
            used: Instant::now(),
        };
        table.open.insert(number, session);
        Some(number)
    }

    fn get(&self, number: u32) -> Option<(PartitionId, Held)> {
        let mut table = self.lock();
        let session = table.open.get_mut(&number)?;
        session.used = Instant::now();
        Some((session.partition, session.held.clone()))
    }

    fn close(&self, number: u32) -> Option<(PartitionId, Held)> {
        let closed = self.lock().open.remove(&number);
        closed.map(|session| (session.partition, session.held))
    }
}

impl Operator {
    /// The transfers that every partition has seen by now.
    #[boxed]
    pub async fn backup_begin(&self) -> Result<BTreeMap<u32, Seen>, OperationError> {
        let mut all = BTreeMap::new();
        for route in self.cluster.router.routes() {
            let seen = match route.serving_group() {
                Some(group) => seen_here(&self.cluster.router, &group).await?,
                None => remote::seen(&self.cluster.router, &route).await?,
            };
            all.insert(route.partition().0, seen);
        }
        Ok(all)
    }

    /// Freezes a partition, with all that was acknowledged before the call.
    #[boxed]
    pub async fn backup_open(&self, partition: PartitionId) -> Result<Opened, OperationError> {
        let router = &self.cluster.router;
        let unknown = || OperationError::Unknown(format!("{partition} does not exist"));
        let route = router.route(partition).ok_or_else(unknown)?;
        if let Some(group) = route.serving_group() {
            return open_here(&self.cluster, group).await;
        }
        let (node, mut opened) = remote::open(router, &route).await?;
        let held = Held::At(node, opened.session);
        opened.session = self
            .cluster
            .state
            .backups
            .open(partition, held)
            .ok_or_else(too_many)?;
        Ok(opened)
    }

    /// The next chunk of a frozen partition, after its first `rows_from` rows and `blocks_from` blocks.
    #[boxed]
    pub async fn backup_read(
        &self,
        session: u32,
        rows_from: usize,
        blocks_from: usize,
    ) -> Result<Chunk, OperationError> {
        read_session(&self.cluster, session, rows_from, blocks_from).await
    }

    /// Ends a session and drops its frozen partition.
    #[boxed]
    pub async fn backup_close(&self, session: u32) {
        close_session(&self.cluster, session).await;
    }
}

fn too_many() -> OperationError {
    OperationError::Refused(format!(
        "other backups are already reading {SESSIONS_MAX} partitions, which is the limit; wait for them to finish, or use --endpoint to back up from another node"
    ))
}

/// Waits until this node's copy has all that was acknowledged before the call.
pub(super) async fn catch_up(router: &Router, group: &Group) -> Result<(), OperationError> {
    let caught_up = router.catch_up(group).await;
    caught_up.map_err(|e| {
        let partition = group.id();
        OperationError::Refused(format!(
            "cannot verify that this node's replica of {partition} is up to date: {e}. Run `levada doctor` to find the cause, then try again, or use --endpoint to back up from another node"
        ))
    })
}

/// The transfers that the copy here has seen by now.
pub(super) async fn seen_here(router: &Router, group: &Group) -> Result<Seen, OperationError> {
    catch_up(router, group).await?;
    Ok(Seen {
        acknowledged: group.read(acknowledged_in),
        applied: BTreeMap::new(),
    })
}

/// Freezes the copy here and opens a session for it.
pub(super) async fn open_here(
    cluster: &Cluster,
    group: Arc<Group>,
) -> Result<Opened, OperationError> {
    let partition = group.id();
    catch_up(&cluster.router, &group).await?;
    let frozen = tokio::task::spawn_blocking(move || {
        let frozen = group.freeze()?;
        // The transfers must be those of the frozen state, not of the live one: they are read back from its rows.
        let state = levada_engine::Partition::restore(group.id(), frozen.rows.iter().cloned());
        Some((frozen, state))
    })
    .await
    .map_err(|e| OperationError::Refused(e.to_string()))?;
    let (frozen, state) = frozen.ok_or_else(|| {
        OperationError::Refused(format!(
            "{partition} is not initialized yet; try again in a moment"
        ))
    })?;
    let state = state.map_err(|e| {
        OperationError::Refused(format!(
            "the snapshot of {partition} failed verification: {e}; this is a bug in Levada"
        ))
    })?;
    let (seen, payloads) = (seen_in(&state), Payloads::of(&state));
    let (applied_index, rows, blocks) =
        (frozen.applied_index, frozen.rows.len(), payloads.ids.len());
    let held = Held::Here(Arc::new(frozen), Arc::new(payloads));
    let session = cluster
        .state
        .backups
        .open(partition, held)
        .ok_or_else(too_many)?;
    Ok(Opened {
        session,
        applied_index,
        rows,
        blocks,
        seen,
    })
}

/// Ends a session, at whichever member the partition is frozen.
pub(super) async fn close_session(cluster: &Cluster, session: u32) {
    if let Some((partition, Held::At(node, number))) = cluster.state.backups.close(session) {
        remote::close(&cluster.router, node, partition, number).await;
    }
}

/// The next chunk of a frozen partition, from whichever member it is frozen at.
pub(super) async fn read_session(
    cluster: &Cluster,
    session: u32,
    rows_from: usize,
    blocks_from: usize,
) -> Result<Chunk, OperationError> {
    let (partition, held) = cluster.state.backups.get(session).ok_or_else(|| {
        OperationError::Unknown(
            "the backup session expired after being idle for too long; start the backup again"
                .into(),
        )
    })?;
    let (frozen, payloads) = match held {
        Held::Here(frozen, payloads) => (frozen, payloads),
        Held::At(node, number) => {
            let from = (rows_from, blocks_from);
            return remote::read(&cluster.router, node, partition, number, from).await;
        }
    };
    let router = &cluster.router;
    let group = router.route(partition).and_then(|route| route.group());
    let group = group.ok_or_else(|| {
        OperationError::Refused(format!(
            "{} no longer has a replica of {partition}; try again",
            router.node()
        ))
    })?;
    let mut part = proto::SnapshotPart::default();
    let mut bytes = 0;
    for (key, value) in frozen.rows.iter().skip(rows_from) {
        if bytes >= CHUNK_BYTES {
            break;
        }
        bytes += key.len() + value.len();
        part.rows.push(proto::Row {
            key: key.clone(),
            value: value.clone(),
        });
    }
    for id in payloads.ids.iter().skip(blocks_from) {
        if bytes >= CHUNK_BYTES {
            break;
        }
        let block = payloads
            .read(router, &group, *id)
            .await
            .map_err(OperationError::Refused)?;
        bytes += block.encoded_len();
        part.blocks.push(block);
        if id.piece > 0 {
            // One download for each request, which has a timeout.
            break;
        }
    }
    Ok(Chunk(part.encode_to_vec().into()))
}

pub(super) fn seen_in(state: &levada_engine::Partition) -> Seen {
    Seen {
        acknowledged: acknowledged_in(state),
        applied: by_number(state.inbox_applied()),
    }
}

fn acknowledged_in(state: &levada_engine::Partition) -> BTreeMap<u32, u64> {
    let Some(catalog) = state.catalog() else {
        return by_number(state.outbox_acknowledged());
    };
    catalog
        .values(REFERENCE_MARKER, "", None, usize::MAX)
        .into_iter()
        .filter_map(|(partition, marker)| Some((partition.parse().ok()?, marker.version)))
        .collect()
}

fn by_number(numbers: BTreeMap<PartitionId, u64>) -> BTreeMap<u32, u64> {
    numbers.into_iter().map(|(p, n)| (p.0, n)).collect()
}
