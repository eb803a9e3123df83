//! A queue consumer: receives messages, and then deletes, releases or abandons them.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Queue, ReceiveOptions, ReceivedMessage};
use levada_engine::proto::DeleteResult;

use super::{Plan, Shared, spread_fifo};
use crate::event::{Delivery, Event};
use crate::random::Random;
use crate::trace;

/// The visibility timeout of a receive.
const VISIBILITY_MS: u64 = 2_000;
const WAIT_MS_MAX: u64 = 400;
const PROCESSING_MS_MAX: u64 = 60;
/// The shares of received batches that are abandoned and that are released, per thousand.
const ABANDONED_PER_MILLE: u64 = 150;
const RELEASED_PER_MILLE: u64 = 100;
/// How often to check whether draining has started.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs forever.
pub(super) async fn run(shared: Arc<Shared>, plan: Plan, queue: Arc<Queue>, mut random: Random) {
    loop {
        if !plan.has_consumers && !shared.is_draining() {
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        }
        let deliveries = receive(&shared, plan, &queue, &mut random).await;
        if deliveries.is_empty() {
            let pause = random.within(1..=PROCESSING_MS_MAX);
            tokio::time::sleep(Duration::from_millis(pause)).await;
            continue;
        }
        let thinking = random.within(0..=PROCESSING_MS_MAX);
        tokio::time::sleep(Duration::from_millis(thinking)).await;
        let draining = shared.is_draining();
        let (deliveries, until) = (deliveries.deliveries, deliveries.until_ms);
        if !draining && random.per_mille(ABANDONED_PER_MILLE) {
            continue;
        }
        if !draining && random.per_mille(RELEASED_PER_MILLE) {
            release(&shared, &queue, &mut random, &deliveries).await;
        } else {
            delete(&shared, plan, &queue, &mut random, deliveries, until).await;
        }
    }
}

/// The result of one receive.
#[derive(Default)]
struct Claims {
    deliveries: Vec<Delivery>,
    /// The messages are certain to stay hidden until this time.
    until_ms: u64,
}

impl Claims {
    fn is_empty(&self) -> bool {
        self.deliveries.is_empty()
    }
}

async fn receive(shared: &Shared, plan: Plan, queue: &Arc<Queue>, random: &mut Random) -> Claims {
    let started_ms = trace::now_ms();
    let options = ReceiveOptions {
        messages_max: u32::try_from(random.within(1..=10)).unwrap_or(1),
        visibility_timeout_ms: Some(VISIBILITY_MS),
        attempt: None,
        wait_ms: random.within(0..=1) * random.within(0..=WAIT_MS_MAX),
    };
    let machine = random.index(shared.access.machines());
    let source = queue.clone();
    let response = shared
        .access
        .call(machine, move |broker| async move {
            broker.queues().receive(&source, options).await
        })
        .await;
    let Some(Ok(received)) = response else {
        return Claims::default();
    };
    let deliveries: Vec<Delivery> = received
        .messages
        .iter()
        .filter_map(|m| to_delivery(queue, m))
        .collect();
    if !deliveries.is_empty() {
        shared.record(Event::Received {
            queue: plan.name,
            started_ms,
            at_ms: trace::now_ms(),
            visibility_ms: VISIBILITY_MS,
            deliveries: deliveries.clone(),
        });
    }
    Claims {
        deliveries,
        until_ms: started_ms + VISIBILITY_MS,
    }
}

fn to_delivery(queue: &Queue, message: &ReceivedMessage) -> Option<Delivery> {
    let (number, _) = message.record.payload.split_first_chunk::<8>()?;
    Some(Delivery {
        number: u64::from_be_bytes(*number),
        group: spread_fifo::group_number(&message.record.group),
        sequence: queue.sequence(message.receipt.partition, message.receipt.position),
        receipt: message.receipt,
    })
}

async fn delete(
    shared: &Shared,
    plan: Plan,
    queue: &Arc<Queue>,
    random: &mut Random,
    deliveries: Vec<Delivery>,
    claimed_until_ms: u64,
) {
    for delivery in &deliveries {
        shared.record(Event::DeleteStarted {
            queue: plan.name,
            delivery: *delivery,
        });
    }
    let receipts: Vec<_> = deliveries.iter().map(|delivery| delivery.receipt).collect();
    let machine = random.index(shared.access.machines());
    let queue = queue.clone();
    let response = shared
        .access
        .call(machine, move |broker| async move {
            broker.queues().delete_messages(&queue, &receipts).await
        })
        .await;
    let Some(Ok(results)) = response else {
        return;
    };
    for (delivery, result) in deliveries.into_iter().zip(results) {
        if result == DeleteResult::Deleted {
            shared.record(Event::DeleteAcknowledged {
                delivery,
                claimed_until_ms,
                at_ms: trace::now_ms(),
            });
        }
    }
}

async fn release(
    shared: &Shared,
    queue: &Arc<Queue>,
    random: &mut Random,
    deliveries: &[Delivery],
) {
    for delivery in deliveries {
        shared.record(Event::ReleaseStarted {
            delivery: *delivery,
        });
    }
    let changes: Vec<_> = deliveries
        .iter()
        .map(|delivery| (delivery.receipt, 0))
        .collect();
    let machine = random.index(shared.access.machines());
    let queue = queue.clone();
    let response = shared
        .access
        .call(machine, move |broker| async move {
            broker.queues().change_visibility(&queue, &changes).await
        })
        .await;
    // Without a response, the change may still be applied at any later time.
    if let Some(Ok(_)) = response {
        for delivery in deliveries {
            shared.record(Event::ReleaseAcknowledged {
                delivery: *delivery,
            });
        }
    }
}
