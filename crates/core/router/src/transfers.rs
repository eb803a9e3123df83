//! Sends the contents of a partition's outboxes to their destination partitions: dead-lettered, moved and published
//! messages. Each batch of items is called a shipment. The engine numbers the items, so a repeated shipment is
//! deduplicated.
//!
//! Each destination with pending items has its own loop, so that one destination cannot block another. The next
//! shipment is sent while the previous one is being acknowledged to the source.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use levada_engine::proto::{Delivered, DropResource, command, outcome};
use levada_engine::{EncodedCommand, Shipment};
use levada_replica::Group;
use levada_types::{PartitionId, ResourceId};

use crate::route::PartitionRoute;
use crate::{RouteError, Router};

/// Maximum number of outbox items in one shipment (a batch for one destination partition).
const SHIPMENT_ITEMS_MAX: usize = 4_096;
/// Target payload size of a shipment. No more items are added once it is exceeded.
const SHIPMENT_TARGET_BYTES: usize = 512 * 1024;
/// Limit on a shipment's payload size after fan-out: a published message is sent once, but the destination stores it
/// once for each queue, initially in memory. No more items are added once the limit is exceeded.
const DESTINATION_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Maximum number of destinations that are served concurrently. A partition rarely has more, and those with a reachable
/// leader come first.
const CONCURRENT_DESTINATIONS_MAX: usize = 32;
/// Delay before a failed shipment is retried.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Sends a partition's outbox items whenever this node leads it, for as long as the node has a replica.
pub async fn run_transfers(router: Router, route: Arc<PartitionRoute>, group: Arc<Group>) {
    let mut in_flight = FuturesUnordered::new();
    let mut busy: BTreeSet<PartitionId> = BTreeSet::new();
    loop {
        // Use `leader`, because `partition_events` wakes this loop when that value changes. `is_leader` can lag behind
        // it.
        if group.leader() == Some(router.node()) {
            for destination in sorted_destinations(&router, &group) {
                if busy.len() < CONCURRENT_DESTINATIONS_MAX && busy.insert(destination) {
                    in_flight.push(drain_outbox_to(&router, &group, destination));
                }
            }
        }
        tokio::select! {
            () = route.outbox_changed.notified() => {}
            Some(destination) = in_flight.next() => {
                busy.remove(&destination);
            }
        }
    }
}

/// The destinations with pending items. Those with a reachable leader come first.
fn sorted_destinations(router: &Router, group: &Group) -> Vec<PartitionId> {
    let mut destinations = group.read(|p| p.outbox_destinations());
    destinations.sort_by_key(|destination| {
        let route = router.route(*destination);
        !route.is_some_and(|route| route.is_healthy())
    });
    destinations
}

/// Sends shipments to one destination until its outbox is empty or a shipment fails.
async fn drain_outbox_to(router: &Router, group: &Group, destination: PartitionId) -> PartitionId {
    // The last item that the destination has applied, and the last one that was acknowledged to the source.
    let (mut arrived, mut acknowledged) = (0, 0);
    while group.leader() == Some(router.node()) {
        let needs_ack = arrived > acknowledged;
        // Pause while only the destination is full: the source still accepts sends, and forwarding them would use up
        // the destination's reserve.
        if !router.has_space(destination) && router.has_space(group.id()) {
            acknowledge(router, group.id(), destination, arrived, needs_ack).await;
            wait_before_retry().await;
            break;
        }
        let Some(shipment) = build_shipment(router, group, destination, arrived).await else {
            wait_before_retry().await;
            break;
        };
        if shipment.through() == 0 && !needs_ack {
            break;
        }
        let through = shipment.through().max(arrived);
        let (sent, is_acknowledged) = tokio::join!(
            send(router, destination, shipment),
            acknowledge(router, group.id(), destination, arrived, needs_ack),
        );
        if needs_ack && is_acknowledged {
            acknowledged = arrived;
        }
        match sent {
            SendResult::Arrived => arrived = through,
            SendResult::Incomplete => {}
            SendResult::Failed => {
                wait_before_retry().await;
                break;
            }
        }
        if !is_acknowledged {
            wait_before_retry().await;
        }
    }
    destination
}

async fn wait_before_retry() {
    tokio::time::sleep(RETRY_DELAY).await;
}

/// Builds the next shipment, which is empty if nothing is pending. Returns `None` if its first message cannot be read.
async fn build_shipment(
    router: &Router,
    group: &Group,
    destination: PartitionId,
    after: u64,
) -> Option<Shipment> {
    let outbox = group.read(|p| p.outbox_after(destination, after, SHIPMENT_ITEMS_MAX));
    let mut shipment = Shipment::from(group.id());
    for item in outbox {
        let is_full = shipment.payload_bytes() > SHIPMENT_TARGET_BYTES
            || shipment.destination_bytes() > DESTINATION_BYTES_MAX;
        if is_full {
            break;
        }
        let mut record = None;
        if !shipment.has_record(&item) {
            let records = router.records();
            record = records
                .next_record(group, item.from_queue, item.position)
                .await;
            if record.is_none() {
                // The message was dropped with its queue or topic, or cannot be read.
                if group.read(|p| p.locate(item.from_queue, item.position).is_some()) {
                    tracing::error!(partition = %group.id(), queue = %item.from_queue, position = item.position,
                        "failed to read a message that is being moved to another queue; will retry");
                }
                return Some(shipment).filter(|shipment| shipment.through() > 0);
            }
        }
        shipment.add(item, record);
    }
    Some(shipment)
}

/// The result of sending a shipment.
enum SendResult {
    Arrived,
    /// The destination applied only some of the items. The shipment can be resent immediately.
    Incomplete,
    Failed,
}

async fn send(router: &Router, destination: PartitionId, shipment: Shipment) -> SendResult {
    if shipment.through() == 0 {
        return SendResult::Arrived;
    }
    let expansion = shipment
        .destination_bytes()
        .div_ceil(shipment.payload_bytes().max(1));
    let deliver = EncodedCommand::from(command::Kind::Deliver(shipment.into_command()));
    match router
        .write(destination, deliver.expanded(expansion.max(1)))
        .await
    {
        Ok((outcome, _)) => match outcome.kind {
            Some(outcome::Kind::Misconfigured(m)) => {
                configure_queue(router, destination, ResourceId(m.queue)).await
            }
            Some(_) => SendResult::Arrived,
            None => SendResult::Failed,
        },
        Err(_) => SendResult::Failed,
    }
}

/// If `needs_ack` is set, acknowledges to the source that the destination has applied all items up to `through`.
async fn acknowledge(
    router: &Router,
    source: PartitionId,
    destination: PartitionId,
    through: u64,
    needs_ack: bool,
) -> bool {
    if !needs_ack {
        return true;
    }
    let delivered = Delivered {
        destination: destination.0,
        through,
    };
    let kind = command::Kind::Delivered(delivered);
    router.write(source, kind).await.is_ok()
}

/// Configures a queue that the destination does not know. If the queue was deleted, drops it there, so that the
/// destination skips the messages for it.
async fn configure_queue(
    router: &Router,
    destination: PartitionId,
    queue: ResourceId,
) -> SendResult {
    if router.catch_up_catalog().await.is_err() {
        return SendResult::Failed;
    }
    let result = match router.configure_resource(queue, destination).await {
        Err(RouteError::NoSuchQueue) => {
            tracing::warn!(partition = %destination, %queue, "dropping messages because their destination queue was deleted");
            let drop = command::Kind::DropResource(DropResource { resource: queue.0 });
            router.write(destination, drop).await.map(|_| ())
        }
        result => result,
    };
    match result {
        Ok(()) => SendResult::Incomplete,
        Err(_) => SendResult::Failed,
    }
}
