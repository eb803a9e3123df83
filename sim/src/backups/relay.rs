//! An application that receives a message, sends it again and then deletes it.
//!
//! The two copies are often on different partitions, so a backup that is not a consistent cut can lack both.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Queue, ReceiveOptions, ReceivedMessage};

use crate::net::MachineId;
use crate::random::Random;
use crate::workload::{Shared, create_queue, message};

const RELAYS: usize = 3;
const SEND_INTERVAL: Duration = Duration::from_millis(250);
/// Of a thousand received messages, this many are consumed instead of relayed.
const CONSUMED_PER_MILLE: u64 = 100;
const VISIBILITY_MS: u64 = 2_000;

pub(super) async fn start(shared: &Arc<Shared>) {
    let queue = create_queue(shared, "relay", &BTreeMap::new()).await;
    shared.backups.lock().relay_queue = Some(queue.clone());
    for number in 0..RELAYS {
        let random = Random::new(shared.seed, &format!("relay {number}"));
        tokio::spawn(run(shared.clone(), queue.clone(), random));
    }
}

async fn run(shared: Arc<Shared>, queue: Arc<Queue>, mut random: Random) {
    while shared.is_sending() {
        tokio::time::sleep(SEND_INTERVAL).await;
        let number = shared.take_number();
        if send(&shared, &queue, &mut random, &[number]).await {
            shared.backups.lock().acknowledged.insert(number);
        }
        let machine = random.index(shared.access.machines());
        let received = receive(&shared, &queue, machine).await;
        let (consumed, relayed): (Vec<_>, Vec<_>) = received
            .iter()
            .filter_map(number_of)
            .partition(|_| random.per_mille(CONSUMED_PER_MILLE));
        shared.backups.lock().consumed.extend(consumed);
        if relayed.is_empty() || send(&shared, &queue, &mut random, &relayed).await {
            delete(&shared, &queue, machine, &received).await;
        }
    }
}

/// Returns whether the messages were acknowledged.
async fn send(shared: &Shared, queue: &Arc<Queue>, random: &mut Random, numbers: &[u64]) -> bool {
    let messages = numbers
        .iter()
        .map(|number| message(random, *number, None, size_of::<u64>()))
        .collect();
    let (queue, machine) = (queue.clone(), random.index(shared.access.machines()));
    let request = shared.access.call(machine, |broker| async move {
        broker.queues().send(&queue, messages).await
    });
    matches!(request.await, Some(Ok(_)))
}

pub(super) async fn receive(
    shared: &Shared,
    queue: &Arc<Queue>,
    machine: MachineId,
) -> Vec<ReceivedMessage> {
    let options = ReceiveOptions {
        messages_max: 10,
        visibility_timeout_ms: Some(VISIBILITY_MS),
        attempt: None,
        wait_ms: 100,
    };
    let queue = queue.clone();
    let request = shared.access.call(machine, move |broker| async move {
        broker.queues().receive(&queue, options).await
    });
    request
        .await
        .and_then(Result::ok)
        .map_or_else(Vec::new, |received| received.messages)
}

/// After a failure, the messages are received again.
pub(super) async fn delete(
    shared: &Shared,
    queue: &Arc<Queue>,
    machine: MachineId,
    messages: &[ReceivedMessage],
) {
    let (queue, receipts): (_, Vec<_>) = (
        queue.clone(),
        messages.iter().map(|message| message.receipt).collect(),
    );
    if !receipts.is_empty() {
        shared
            .access
            .call(machine, |broker| async move {
                broker
                    .queues()
                    .delete_messages(&queue, &receipts)
                    .await
                    .is_ok()
            })
            .await;
    }
}

pub(super) fn number_of(message: &ReceivedMessage) -> Option<u64> {
    message
        .record
        .payload
        .first_chunk()
        .copied()
        .map(u64::from_be_bytes)
}
