//! Adds partitions to standard queues and topics as their load requires (ADR 91).
//!
//! Each leader measures only its own partition, and sends no requests until a resource needs another one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use levada_engine::proto::{AddPartitions, catalog};
use levada_replica::Group;
use levada_router::RouteError;
use levada_types::{PartitionId, ResourceId};

use crate::broker::Broker;

const MEASURE_INTERVAL: Duration = Duration::from_secs(5);
/// A queue or topic is busy if it stores this many messages in one partition within [`MEASURE_INTERVAL`].
const BUSY_MESSAGES_MIN: u64 = 500;
/// The queues of a partition gain no partitions until it stores this many messages within [`MEASURE_INTERVAL`].
const ACTIVE_MESSAGES_MIN: u64 = 100;
/// Lower bound of a message's size in the log. A leader uses it to skip a partition that has applied too few bytes to
/// be active.
const MESSAGE_BYTES_MIN: u64 = 16;
/// A queue or topic has at most this many partitions for each node in the cluster. Without the limit, more partitions
/// would be added whenever a leadership change leaves a node leading none of them.
const PARTITIONS_PER_NODE_MAX: usize = 2;
/// Maximum number of partitions of a resource, because a receive from an empty queue queries each of them.
const PARTITIONS_MAX: usize = 64;

/// Adds partitions to the queues and topics of a partition while this node leads it. Runs as long as the node has a
/// replica.
pub(crate) async fn run(broker: Broker, group: Arc<Group>) {
    let mut before: BTreeMap<ResourceId, u64> = BTreeMap::new();
    loop {
        let applied = group.applied_bytes();
        tokio::time::sleep(MEASURE_INTERVAL).await;
        let is_active = group.applied_bytes() - applied >= ACTIVE_MESSAGES_MIN * MESSAGE_BYTES_MIN;
        if !is_active || !group.is_leader() || broker.router.members().count() < 2 {
            before.clear();
            continue;
        }
        let now: BTreeMap<ResourceId, u64> =
            group.read(|partition| partition.records_appended().collect());
        let stored = now.iter().filter_map(|(id, appended)| {
            let messages = appended.saturating_sub(*before.get(id)?);
            (messages > 0).then_some((*id, messages))
        });
        let stored: Vec<_> = stored.collect();
        if stored.iter().map(|(_, messages)| messages).sum::<u64>() >= ACTIVE_MESSAGES_MIN {
            scale_out(&broker, group.id(), &stored).await;
        }
        before = now;
    }
}

/// Adds partitions to the resources that have `stored` messages in the partition `source`.
async fn scale_out(broker: &Broker, source: PartitionId, stored: &[(ResourceId, u64)]) {
    let router = &broker.router;
    let max = PARTITIONS_MAX.min(router.members().count() * PARTITIONS_PER_NODE_MAX);
    // While a node is drained or faulty, its partitions have temporary leaders.
    let has_usual_leaders = router.ineligible_leaders().is_empty();
    let mut shared = router.shared_partitions();
    for &(id, messages) in stored {
        let found = router.catalog().read(|catalog| {
            Some((
                catalog.growable_partitions(id)?.to_vec(),
                catalog.queue(id).is_some(),
            ))
        });
        let Some((current, is_queue)) = found else {
            continue;
        };
        let mut added = Vec::new();
        if messages >= BUSY_MESSAGES_MIN {
            added = shared.for_missing_leaders(&current);
        }
        if added.is_empty() && is_queue && has_usual_leaders {
            added = shared.for_active_queue(id.0, &current, source.0);
        }
        added.truncate(max.saturating_sub(current.len()));
        if added.is_empty() {
            continue;
        }
        if let Err(error) = add_partitions(broker, id, current.len(), added).await {
            // The next measurement retries it.
            return tracing::warn!(%id, %error, "failed to add partitions to a queue or topic");
        }
        shared = router.shared_partitions();
    }
}

async fn add_partitions(
    broker: &Broker,
    id: ResourceId,
    current_count: usize,
    partitions: Vec<u32>,
) -> Result<(), RouteError> {
    let total = current_count + partitions.len();
    let command = AddPartitions {
        id: id.0,
        partitions,
        if_partition_count: current_count as u32,
    };
    // The catalog rejects it if another partition's leader added partitions first, or the resource was deleted.
    if broker
        .update_catalog(catalog::Kind::AddPartitions(command))
        .await?
        .is_ok()
    {
        tracing::info!(%id, partitions = total, "added partitions to a queue or topic");
    }
    Ok(())
}
