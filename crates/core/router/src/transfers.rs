//! Ships what a partition's outboxes hold to the partitions that it is for: dead letters, moved messages and published
//! ones. The engine numbers the items, so shipping one twice changes nothing.
//!
//! Each destination has a loop of its own while there is something for it, so that none waits for another. The next
//! shipment is sent while the last one is acknowledged to the source.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use levada_engine::Shipment;
use levada_engine::proto::{Delivered, DropQueue, command, outcome};
use levada_replica::Group;
use levada_types::{PartitionId, QueueId};

use crate::partition::Route;
use crate::{RouteError, Router};

/// Limit of items in one shipment.
const ITEMS_MAX: usize = 4_096;
/// Bytes of payloads after which a shipment is closed.
const SHIPMENT_BYTES: usize = 512 * 1024;
/// Bytes that a shipment's payloads take at the destination, after which it is closed: a published message is carried
/// once but stored once for each queue, in memory at first.
const ARRIVING_BYTES: usize = 8 * 1024 * 1024;
/// Destinations that are shipped to at one time: more than a partition is likely to have, and those with a live leader
/// come first.
const DESTINATIONS_AT_ONCE: usize = 32;
/// Pause before a shipment that failed is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Runs as long as the node has its copy of the partition.
pub async fn ship(router: Router, route: Arc<Route>, group: Arc<Group>) {
    let mut under_way = FuturesUnordered::new();
    let mut busy: BTreeSet<PartitionId> = BTreeSet::new();
    loop {
        // Read from the same watch by which `partition_events` wakes this loop after an election.
        if group.leader() == Some(router.node()) {
            for destination in sorted_destinations(&router, &group) {
                if busy.len() < DESTINATIONS_AT_ONCE && busy.insert(destination) {
                    under_way.push(ship_to(&router, &group, destination));
                }
            }
        }
        tokio::select! {
            () = route.ship.notified() => {}
            Some(destination) = under_way.next() => {
                busy.remove(&destination);
            }
        }
    }
}

/// Destinations for which there is something to ship; those with a live leader come first.
fn sorted_destinations(router: &Router, group: &Group) -> Vec<PartitionId> {
    let mut destinations = group.read(|p| p.outbox_destinations());
    destinations.sort_by_key(|destination| {
        let route = router.route(*destination);
        !route.is_some_and(|route| route.is_healthy())
    });
    destinations
}

/// Ships to one destination until there is nothing more, or a shipment has failed.
async fn ship_to(router: &Router, group: &Group, destination: PartitionId) -> PartitionId {
    // Up to which number the destination has applied everything, and up to which the source knows that.
    let (mut arrived, mut acknowledged) = (0, 0);
    while group.leader() == Some(router.node()) {
        let is_news = arrived > acknowledged;
        // The source still accepts sends, so shipping them would fill the destination's disk.
        if !router.has_space(destination) && router.has_space(group.id()) {
            acknowledge(router, group.id(), destination, arrived, is_news).await;
            pause().await;
            break;
        }
        let Some(shipment) = load(router, group, destination, arrived).await else {
            pause().await;
            break;
        };
        if shipment.through() == 0 && !is_news {
            break;
        }
        let through = shipment.through().max(arrived);
        let (sent, is_acknowledged) = tokio::join!(
            send(router, destination, shipment),
            acknowledge(router, group.id(), destination, arrived, is_news),
        );
        if is_news && is_acknowledged {
            acknowledged = arrived;
        }
        match sent {
            Sent::Arrived => arrived = through,
            Sent::Incomplete => {}
            Sent::Failed => {
                pause().await;
                break;
            }
        }
        if !is_acknowledged {
            pause().await;
        }
    }
    destination
}

async fn pause() {
    tokio::time::sleep(RETRY_PAUSE).await;
}

/// The next shipment; empty if there is nothing to ship, None if its first message cannot be read.
async fn load(
    router: &Router,
    group: &Group,
    destination: PartitionId,
    after: u64,
) -> Option<Shipment> {
    let outbox = group.read(|p| p.outbox_after(destination, after, ITEMS_MAX));
    let mut shipment = Shipment::from(group.id());
    for item in outbox {
        let is_full =
            shipment.payload_bytes() > SHIPMENT_BYTES || shipment.arriving_bytes() > ARRIVING_BYTES;
        if is_full {
            break;
        }
        let mut record = None;
        if !shipment.has(&item) {
            let records = router.records();
            record = records
                .next_record(group, item.from_queue, item.position)
                .await;
            if record.is_none() {
                // It was dropped with its queue or topic, or cannot be read.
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
enum Sent {
    Arrived,
    /// Not applied in full; it can be sent again at once.
    Incomplete,
    Failed,
}

async fn send(router: &Router, destination: PartitionId, shipment: Shipment) -> Sent {
    if shipment.through() == 0 {
        return Sent::Arrived;
    }
    let deliver = command::Kind::Deliver(shipment.into_command());
    match router.write(destination, deliver).await {
        Ok((answer, _)) => match answer.kind {
            Some(outcome::Kind::Misconfigured(m)) => {
                configure_queue(router, destination, QueueId(m.queue)).await
            }
            Some(_) => Sent::Arrived,
            None => Sent::Failed,
        },
        Err(_) => Sent::Failed,
    }
}

/// Tells the source how far everything has arrived, if that is news.
async fn acknowledge(
    router: &Router,
    source: PartitionId,
    destination: PartitionId,
    through: u64,
    is_news: bool,
) -> bool {
    if !is_news {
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
async fn configure_queue(router: &Router, destination: PartitionId, queue: QueueId) -> Sent {
    if router.catch_up_catalog().await.is_err() {
        return Sent::Failed;
    }
    let made = match router.configure(queue, destination).await {
        Err(RouteError::NoSuchQueue) => {
            tracing::warn!(partition = %destination, %queue, "dropping messages because their destination queue was deleted");
            let drop = command::Kind::DropQueue(DropQueue { queue: queue.0 });
            router.write(destination, drop).await.map(|_| ())
        }
        made => made,
    };
    match made {
        Ok(()) => Sent::Incomplete,
        Err(_) => Sent::Failed,
    }
}
