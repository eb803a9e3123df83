//! Receives and deletes messages from randomly chosen subscribed queues.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Queue, ReceiveOptions};

use super::message::arrival;
use crate::event::Event;
use crate::random::Random;
use crate::topic_event::TopicEvent;
use crate::workload::Shared;

/// The visibility timeout of a receive.
const VISIBILITY_MS: u64 = 2_000;
/// The maximum delay after an empty receive, in milliseconds.
const DELAY_MS_MAX: u64 = 150;
/// The share of received batches that are abandoned during the faults, per thousand.
const ABANDONED_PER_MILLE: u64 = 100;

/// Runs forever.
pub(super) async fn run(
    shared: Arc<Shared>,
    queues: Arc<Vec<(&'static str, Arc<Queue>)>>,
    mut random: Random,
) {
    loop {
        let (name, queue) = &queues[random.index(queues.len())];
        if !take(&shared, name, queue, &mut random).await {
            let pause = random.within(1..=DELAY_MS_MAX);
            tokio::time::sleep(Duration::from_millis(pause)).await;
        }
    }
}

/// Receives once and deletes the messages. Returns whether there were any.
async fn take(
    shared: &Shared,
    name: &'static str,
    queue: &Arc<Queue>,
    random: &mut Random,
) -> bool {
    let options = ReceiveOptions {
        messages_max: 10,
        visibility_timeout_ms: Some(VISIBILITY_MS),
        attempt: None,
        wait_ms: 0,
    };
    let machine = random.index(shared.access.machines());
    let of = queue.clone();
    let received = shared.access.call(machine, move |broker| async move {
        broker.queues().receive(&of, options).await
    });
    let Some(Ok(received)) = received.await else {
        return false;
    };
    if received.messages.is_empty() {
        return false;
    }
    shared.record(Event::Topic(TopicEvent::Arrived {
        queue: name,
        arrivals: received.messages.iter().map(arrival).collect(),
    }));
    if !shared.is_draining() && random.per_mille(ABANDONED_PER_MILLE) {
        return true;
    }
    let receipts: Vec<_> = received.messages.iter().map(|m| m.receipt).collect();
    let machine = random.index(shared.access.machines());
    let of = queue.clone();
    let deleted = shared.access.call(machine, move |broker| async move {
        broker.queues().delete_messages(&of, &receipts).await
    });
    // If the delete fails, the messages may be delivered again.
    let _ = deleted.await;
    true
}
