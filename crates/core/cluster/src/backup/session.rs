//! The sessions of a full backup, each of which holds a partition snapshot while the client fetches it.

use std::sync::Arc;

use levada_replica::{Group, proto};
use levada_types::{PartitionId, boxed};
use prost::Message as _;

use super::capture::{Capture, Chunk, OpenedSnapshot};
use super::session_table::{SESSIONS_MAX, SessionData};
use super::{cut, remote};
use crate::Cluster;
use crate::operations::{OperationError, Operator};

/// The target size of a snapshot chunk. No row or block is added to a chunk that has reached it.
const CHUNK_BYTES: usize = 1024 * 1024;

impl Operator {
    /// The numbers of all partitions, according to the current catalog.
    #[boxed]
    pub async fn backup_partitions(&self) -> Result<Vec<u32>, OperationError> {
        let router = &self.cluster.router;
        router.catch_up_catalog().await.map_err(|error| {
            OperationError::Rejected(format!(
                "cannot verify that this node is up to date: {error}. Run `levada doctor` to find the cause, \
                 then try again, or use --endpoint to back up from another node"
            ))
        })?;
        Ok(router.routes().iter().map(|r| r.partition().0).collect())
    }

    /// Takes the consistent cut for a full backup, and returns its ID.
    #[boxed]
    pub async fn backup_cut(&self) -> Result<u64, OperationError> {
        let id = rand::random::<u32>().into();
        cut::take(&self.cluster, id).await?;
        Ok(id)
    }

    /// Opens a snapshot of a partition in the consistent cut with the ID `cut`.
    #[boxed]
    pub async fn backup_open(
        &self,
        partition: PartitionId,
        cut: u64,
    ) -> Result<OpenedSnapshot, OperationError> {
        let (router, state) = (&self.cluster.router, &self.cluster.state);
        let unknown = || OperationError::NotFound(format!("{partition} does not exist"));
        let route = router.route(partition).ok_or_else(unknown)?;
        let node = state.cuts.take_holder_node(cut, partition)?;
        if let Some(group) = route.group().filter(|_| node == router.node()) {
            return open_local_session(&self.cluster, group, cut).await;
        }
        let mut opened = remote::open(router, node, partition, cut).await?;
        let data = SessionData::Remote(node, opened.session);
        opened.session = self
            .cluster
            .state
            .backups
            .open(partition, cut, data)
            .ok_or_else(too_many_sessions_error)?;
        Ok(opened)
    }

    /// The next chunk of a snapshot, after its first `rows_from` rows and `blocks_from` blocks.
    #[boxed]
    pub async fn backup_read(
        &self,
        session: u32,
        rows_from: usize,
        blocks_from: usize,
    ) -> Result<Chunk, OperationError> {
        read_session(&self.cluster, session, rows_from, blocks_from).await
    }

    /// Ends a session and drops its snapshot.
    #[boxed]
    pub async fn backup_close(&self, session: u32) {
        close_session(&self.cluster, session).await;
    }
}

fn too_many_sessions_error() -> OperationError {
    OperationError::Rejected(format!(
        "other backups are already reading {SESSIONS_MAX} partitions, which is the limit; wait for them to finish, or use --endpoint to back up from another node"
    ))
}

/// Takes a snapshot of the local replica, and opens a session for it.
pub(super) async fn open_local_session(
    cluster: &Cluster,
    group: Arc<Group>,
    cut: u64,
) -> Result<OpenedSnapshot, OperationError> {
    let partition = group.id();
    let capture = Capture::select(cluster, group, cut)?;
    let (frozen, payloads) = capture.freeze(&cluster.router).await?;
    let rows = frozen.rows.clone();
    let verify = move || levada_engine::Partition::restore(partition, rows).map(drop);
    let state = cluster
        .router
        .records()
        .blocking
        .run(verify)
        .await
        .map_err(|e| OperationError::Rejected(e.to_string()))?;
    state.map_err(|e| {
        OperationError::Rejected(format!(
            "the snapshot of {partition} failed verification: {e}; this is a bug in Levada"
        ))
    })?;

    let (applied_index, rows, blocks) =
        (frozen.applied_index, frozen.rows.len(), payloads.ids.len());
    let data = SessionData::Local(frozen, Arc::new(payloads));
    let session = cluster
        .state
        .backups
        .open(partition, cut, data)
        .ok_or_else(too_many_sessions_error)?;
    Ok(OpenedSnapshot {
        session,
        applied_index,
        rows,
        blocks,
    })
}

/// Ends a session, including its counterpart on another member if the snapshot is there.
pub(super) async fn close_session(cluster: &Cluster, session: u32) {
    if let Some((partition, SessionData::Remote(node, number))) =
        cluster.state.backups.close(session)
    {
        remote::close(&cluster.router, node, partition, number).await;
    }
}

/// Reads the next chunk of a snapshot, from this node or from the member that holds it.
pub(super) async fn read_session(
    cluster: &Cluster,
    session: u32,
    rows_from: usize,
    blocks_from: usize,
) -> Result<Chunk, OperationError> {
    let (partition, cut, data) = cluster.state.backups.get(session).ok_or_else(|| {
        OperationError::NotFound(
            "the backup session expired after being idle for too long; start the backup again"
                .into(),
        )
    })?;
    cluster.state.cuts.renew(cut);
    let (frozen, payloads) = match data {
        SessionData::Local(frozen, payloads) => (frozen, payloads),
        SessionData::Remote(node, number) => {
            let from = (rows_from, blocks_from);
            return remote::read(&cluster.router, node, partition, number, from).await;
        }
    };
    let router = &cluster.router;
    let group = router.route(partition).and_then(|route| route.group());
    let group = group.ok_or_else(|| {
        OperationError::Rejected(format!(
            "{} no longer has a replica of {partition}; try again",
            router.node()
        ))
    })?;
    let mut chunk = proto::SnapshotChunk::default();
    let mut bytes = 0;
    for (key, value) in frozen.rows.iter().skip(rows_from) {
        if bytes >= CHUNK_BYTES {
            break;
        }
        bytes += key.len() + value.len();
        chunk.rows.push(proto::Row {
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
            .map_err(OperationError::Rejected)?;
        bytes += block.encoded_len();
        chunk.blocks.push(block);
        if id.piece > 0 {
            // Stop after a piece of a tiered object, because a second download could exceed the request's timeout.
            break;
        }
    }
    Ok(Chunk(chunk.encode_to_vec().into()))
}
