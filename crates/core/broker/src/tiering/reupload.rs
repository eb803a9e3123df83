//! Rebuilds a damaged tiered object on its partition's leader, with the same bytes under the same key.
//!
//! This is possible because a replica retains an object's blocks until its first checkpoint after the upload.

use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use levada_engine::BlockRef;
use levada_engine::proto::TieredObject;
use levada_maintenance::fetch_from_peers;
use levada_maintenance::scrub::{BlockId, Verdict};
use levada_replica::{Group, block_id};
use levada_router::tier::{self, TierError};
use levada_router::{PeerRequest, method};
use levada_rpc::RemoteError;
use levada_types::{PartitionId, ResourceId};
use prost::Message as _;
use tokio::sync::oneshot;

use super::delete::delete_recreated;
use crate::broker::Broker;

/// Requests the repair of an object from its partition's leader.
pub(super) async fn request(broker: &Broker, object: &TieredObject, damage: &TierError) -> Verdict {
    let partition = PartitionId(object.partition);
    let response = (broker.router).query_leader(partition, method::REPAIR_OBJECT, object);
    match response.await {
        Ok(true) => {
            tracing::warn!(%damage, "the scrubber uploaded a damaged tiered object again");
            Verdict::Repaired
        }
        Ok(false) => Verdict::Lost(damage.to_string()),
        Err(error) => Verdict::Damaged(format!("{damage}; failed to repair it: {error}")),
    }
}

/// Handles a request to repair an object. Responds with `false` if no replica has the object's blocks.
pub(super) async fn handle_request(
    broker: Broker,
    request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let failed = |reason: String| RemoteError::new(method::TIER_UNREADABLE, reason);
    let object = TieredObject::decode(request.body).map_err(method::malformed)?;
    let group = broker
        .router
        .confirmed_leader_group(request.partition)
        .await?;
    let permit = broker.state.tiering.reupload.clone().try_lock_owned();
    let permit = permit.map_err(|_| failed("a repair is in progress".to_owned()))?;
    // The upload runs in its own task, because it can outlast the caller's timeout. The caller's retry then finds the
    // object intact.
    let (sender, result) = oneshot::channel();
    broker.router.clone().spawn(async move {
        let result = reupload(&broker, &group, object).await;
        drop(permit);
        drop(sender.send(result));
    });
    let result = result.await.map_err(|_| method::not_leader())?;
    Ok(result.map_err(failed)?.encode_to_vec().into())
}

async fn reupload(broker: &Broker, group: &Group, object: TieredObject) -> Result<bool, String> {
    // The objects of the cluster that this one was recovered from are read-only.
    if object.cluster != broker.cluster() {
        return Ok(false);
    }
    let (log, reader) = (ResourceId(object.log), broker.router.records());
    let mut records = Vec::new();
    while object.first + (records.len() as u64) <= object.last {
        let first = object.first + records.len() as u64;
        let id = block_id(group.id(), BlockRef { queue: log, first });
        match read_from_any_replica(broker, group, id).await? {
            Some(block) if !block.is_empty() => {
                records.extend(block.into_iter().map(|(_, record)| record));
            }
            _ => return Ok(false),
        }
    }
    let key = group
        .read(|p| p.object_key(log))
        .filter(|_| object.encrypted);
    let packed = reader
        .blocking
        .run(move || tier::pack(object, key, &records));
    let (rebuilt, bytes) = packed.await.map_err(|error| error.to_string())?;
    if rebuilt != object {
        return Ok(false);
    }
    let is_store_verified = broker.state.tiering.is_store_verified.load(Relaxed);
    let options = reader.tier.options.as_ref().filter(|_| is_store_verified);
    let options = options.ok_or("the partition's leader cannot use tiered storage")?;
    let mut result = tier::upload(&*options.store, &object, bytes).await;
    // The object may have expired meanwhile.
    if group.read(|p| p.tiered_object(log, object.first)) != Some(object) {
        result = delete_recreated(group, options, &object).await;
    }
    result.map(|()| true).map_err(|error| error.to_string())
}

async fn read_from_any_replica(
    broker: &Broker,
    group: &Group,
    id: BlockId,
) -> Result<Option<Vec<(u64, Bytes)>>, String> {
    let reader = broker.router.records();
    let blocks = reader.blocks.clone();
    if let Ok(Ok(block)) = reader.blocking.run(move || blocks.read_block(id)).await {
        return Ok(Some(block.to_vec()));
    }
    match fetch_from_peers(reader, group, id).await {
        Ok(block) => Ok(Some(block)),
        Err(fetch_error) if fetch_error.has_all_responses => Ok(None),
        Err(_) => Err("a replica that may have a copy is unreachable".to_owned()),
    }
}
