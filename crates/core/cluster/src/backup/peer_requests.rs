//! Serves partition snapshots to a backup coordinator that has no replica of them.

use std::sync::Arc;

use bytes::Bytes;
use levada_replica::Group;
use levada_router::PeerRequest;
use levada_router::method::malformed;
use levada_router::proto::backup_request::Kind;
use levada_router::proto::{BackupReply, BackupRequest};
use levada_rpc::RemoteError;
use prost::Message as _;

use super::session::{close_session, open_local_session, read_session};
use crate::Cluster;
use crate::operations::OperationError;

/// Handles a request from a backup coordinator that has no replica of the partition.
pub(crate) async fn handle_request(
    cluster: &Cluster,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = BackupRequest::decode(peer_request.body).map_err(malformed)?;
    let (router, partition) = (&cluster.router, peer_request.partition);
    let group = router.route(partition).and_then(|route| route.group());
    let reply = match (group, request.kind) {
        (Some(group), Some(kind)) => execute(cluster, group, kind).await,
        _ => Err(OperationError::Rejected(format!(
            "{} no longer has a replica of {partition}; try again",
            router.node()
        ))),
    };
    let reply = reply.unwrap_or_else(|error| BackupReply {
        error: error.to_string(),
        ..BackupReply::default()
    });
    Ok(reply.encode_to_vec().into())
}

async fn execute(
    cluster: &Cluster,
    group: Arc<Group>,
    kind: Kind,
) -> Result<BackupReply, OperationError> {
    Ok(match kind {
        Kind::Watermarks(_) => BackupReply::default(),
        Kind::Open(request) => {
            let opened = open_local_session(cluster, group, request.cut()).await?;
            BackupReply {
                session: opened.session,
                applied_index: opened.applied_index,
                rows: opened.rows as u64,
                blocks: opened.blocks as u64,
                ..BackupReply::default()
            }
        }
        Kind::Read(read) => {
            let (rows, blocks) = (read.rows_from as usize, read.blocks_from as usize);
            let chunk = read_session(cluster, read.session, rows, blocks).await?;
            BackupReply {
                chunk: chunk.0,
                ..BackupReply::default()
            }
        }
        Kind::Close(close) => {
            close_session(cluster, close.session).await;
            BackupReply::default()
        }
    })
}
