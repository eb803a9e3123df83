//! Spreads busy standard queues and topics over more partitions, until every node leads one of their partitions (ADR
//! 76).
//!
//! Each leader measures only its own partition, and sends no requests until a resource is busy.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use levada_engine::ADD_PARTITIONS_FORMAT;
use levada_engine::proto::{AddPartitions, catalog};
use levada_replica::Group;
use levada_types::QueueId;

use crate::broker::Broker;

const MEASURE_INTERVAL: Duration = Duration::from_secs(5);
/// A queue or topic is busy if it stores this many messages in one partition within [`MEASURE_INTERVAL`].
const BUSY_MESSAGES_MIN: u64 = 500;
/// Lower bound of a message's size in the log. A leader uses it to skip a partition that has applied too few bytes to
/// contain a busy queue or topic.
const MESSAGE_BYTES_MIN: u64 = 16;
/// A queue or topic has at most this many partitions for each node in the cluster. Without the limit, more partitions
/// would be added whenever a leadership change leaves a node leading none of them.
const PARTITIONS_PER_NODE_MAX: usize = 2;
/// Maximum number of partitions of a resource, because a receive from an empty queue queries each of them.
const PARTITIONS_MAX: usize = 64;

/// Adds partitions to the busy queues and topics of a partition while this node leads it. Runs as long as the node has
/// a replica.
pub(crate) async fn run(broker: Broker, group: Arc<Group>) {
    let mut before = BTreeMap::new();
    loop {
        let applied = group.applied_bytes();
        tokio::time::sleep(MEASURE_INTERVAL).await;
        let is_active = group.applied_bytes() - applied >= BUSY_MESSAGES_MIN * MESSAGE_BYTES_MIN;
        if !is_active
            || !group.is_leader()
            || broker.router.members().count() < 2
            || broker.format() < ADD_PARTITIONS_FORMAT
        {
            before.clear();
            continue;
        }
        let now: BTreeMap<QueueId, u64> =
            group.read(|partition| partition.records_appended().collect());
        for (id, records_appended) in &now {
            if before
                .get(id)
                .is_some_and(|before| records_appended.saturating_sub(*before) >= BUSY_MESSAGES_MIN)
            {
                add_partitions(&broker, *id).await;
            }
        }
        before = now;
    }
}

/// Adds partitions to a queue or topic. A failure is retried if the resource is still busy at the next measurement.
async fn add_partitions(broker: &Broker, id: QueueId) {
    let router = &broker.router;
    let Some(current) = router
        .catalog()
        .read(|catalog| catalog.growable_partitions(id).map(<[u32]>::to_vec))
    else {
        return;
    };
    let mut partitions = router.partitions_to_add(&current);
    let max = PARTITIONS_MAX.min(router.members().count() * PARTITIONS_PER_NODE_MAX);
    partitions.truncate(max.saturating_sub(current.len()));
    if partitions.is_empty() {
        return;
    }
    let total = current.len() + partitions.len();
    let command = AddPartitions {
        id: id.0,
        partitions,
        if_partition_count: current.len() as u32,
    };
    match broker
        .update_catalog(catalog::Kind::AddPartitions(command))
        .await
    {
        Ok(Ok(())) => {
            tracing::info!(%id, partitions = total, "added partitions to a busy queue or topic")
        }
        // Another partition's leader added them first, or the resource was deleted.
        Ok(Err(_)) => {}
        Err(error) => {
            tracing::warn!(%id, %error, "failed to add partitions to a busy queue or topic")
        }
    }
}
