//! Captures partitions of which the backup coordinator has no replica. Their leaders take the snapshots, and the
//! coordinator relays the data.

use std::time::Duration;

use levada_router::proto::backup_request::Kind;
use levada_router::proto::{self, BackupReply, BackupRequest};
use levada_router::{PartitionRoute, Router, method};
use levada_rpc::Class;
use levada_types::{NodeId, PartitionId};
use prost::Message as _;

use super::capture::{Chunk, OpenedSnapshot};
use crate::operations::OperationError;

/// Timeout of one request. A leader may first have to flush a lot of data to disk.
const RPC_TIMEOUT: Duration = Duration::from_secs(50);

async fn call(
    router: &Router,
    node: NodeId,
    partition: PartitionId,
    kind: Kind,
) -> Result<BackupReply, OperationError> {
    let fetch_error = |reason: String| {
        OperationError::Rejected(format!(
            "failed to fetch {partition} from {node}: {reason}; try again, or use --endpoint to back up from another node"
        ))
    };
    let peer = router
        .members()
        .peer(node)
        .ok_or_else(|| fetch_error("the node is not a cluster member".into()))?;
    let body = BackupRequest { kind: Some(kind) }.encode_to_vec().into();
    let reply = peer
        .call(Class::Bulk, method::BACKUP, partition.0, body, RPC_TIMEOUT)
        .await
        .map_err(|e| fetch_error(e.to_string()))?;
    let reply = BackupReply::decode(reply).map_err(|e| fetch_error(e.to_string()))?;
    if reply.error.is_empty() {
        Ok(reply)
    } else {
        Err(OperationError::Rejected(reply.error))
    }
}

pub(super) fn leader(route: &PartitionRoute) -> Result<NodeId, OperationError> {
    route.leader().ok_or_else(|| {
        OperationError::Rejected(format!(
            "{} currently has no leader; try again in a moment",
            route.partition()
        ))
    })
}

pub(super) async fn open(
    router: &Router,
    node: NodeId,
    partition: PartitionId,
    cut: u64,
) -> Result<OpenedSnapshot, OperationError> {
    let request = proto::BackupOpen {
        cut: Some(cut),
        allows_gaps: true,
    };
    let reply = call(router, node, partition, Kind::Open(request)).await?;
    Ok(OpenedSnapshot {
        session: reply.session,
        applied_index: reply.applied_index,
        rows: reply.rows as usize,
        blocks: reply.blocks as usize,
    })
}

pub(super) async fn read(
    router: &Router,
    node: NodeId,
    partition: PartitionId,
    session: u32,
    (rows_from, blocks_from): (usize, usize),
) -> Result<Chunk, OperationError> {
    let kind = Kind::Read(proto::BackupRead {
        session,
        rows_from: rows_from as u64,
        blocks_from: blocks_from as u64,
    });
    Ok(Chunk(call(router, node, partition, kind).await?.chunk))
}

pub(super) async fn close(router: &Router, node: NodeId, partition: PartitionId, session: u32) {
    let kind = Kind::Close(proto::BackupClose { session });
    // If the request fails, the session expires by itself.
    let _ = call(router, node, partition, kind).await;
}
