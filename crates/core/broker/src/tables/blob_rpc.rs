//! The leader's side of reads from blob stores.

use bytes::Bytes;
use levada_engine::proto::{ListBlobs, MeasureBlobs, ReadChunk};
use levada_router::method::{self, malformed};
use levada_router::{PeerRequest, Router};
use levada_rpc::RemoteError;
use levada_types::ResourceId;
use prost::Message as _;

/// Handles a read of a partition that this node leads.
pub(super) async fn handle_request(
    router: &Router,
    request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let group = router.confirmed_leader_group(request.partition).await?;
    match request.method {
        method::LIST_BLOBS => {
            let request = ListBlobs::decode(request.body).map_err(malformed)?;
            Ok(group
                .read(|partition| partition.list_blobs(&request))
                .encode_to_vec()
                .into())
        }
        method::READ_CHUNK => {
            let ReadChunk { table, position } =
                ReadChunk::decode(request.body).map_err(malformed)?;
            let record = router
                .records()
                .record(&group, ResourceId(table), position)
                .await;
            Ok(record.unwrap_or_default().payload)
        }
        method::MEASURE_BLOBS => {
            let MeasureBlobs { tables } = MeasureBlobs::decode(request.body).map_err(malformed)?;
            let bytes: u64 = group.read(|partition| {
                tables
                    .iter()
                    .map(|id| partition.blob_bytes(ResourceId(*id)))
                    .sum()
            });
            Ok(bytes.encode_to_vec().into())
        }
        other => Err(malformed(format!("unknown blob RPC method: {other}"))),
    }
}
