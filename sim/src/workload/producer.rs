//! A queue producer: sends numbered messages sequentially.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Queue, RouteError};
use levada_engine::proto::NewMessage;

use super::{Plan, Shared};
use crate::event::Event;
use crate::random::Random;
use crate::trace;

/// The number of FIFO message groups per producer.
const GROUPS: u64 = 4;
/// The maximum delay between sends, in milliseconds.
const DELAY_MS_MAX: u64 = 120;
/// The share of large messages, per thousand. They make queues spill from memory to blocks.
const LARGE_PER_MILLE: u64 = 150;
const LARGE_BYTES: usize = 24 * 1024;
/// The share of messages that start a burst without delays, per thousand. In a burst, a follower may trail.
const BURST_PER_MILLE: u64 = 10;
const BURST_MESSAGES: u32 = 40;
/// If the seed is a multiple of this, all producers start with a burst. A single burst rarely makes a follower trail,
/// because the small entries of other clients interrupt it.
const HEAVY_SEED_DIVISOR: u64 = 50;
const BURST_BYTES: usize = 5 * 1024;
/// The maximum number of attempts of a FIFO send. Retries use the same deduplication ID.
const ATTEMPTS_MAX: u32 = 8;
/// The share of acknowledged FIFO sends that are repeated anyway, per thousand.
const DUPLICATE_PER_MILLE: u64 = 100;

/// Runs until the send phase ends.
pub(super) async fn run(
    shared: Arc<Shared>,
    plan: Plan,
    queue: Arc<Queue>,
    mut random: Random,
    client_id: u64,
) {
    let is_heavy = shared.seed.is_multiple_of(HEAVY_SEED_DIVISOR);
    let mut burst = if is_heavy { 2 * BURST_MESSAGES } else { 0 };
    while shared.is_sending() {
        let number = shared.take_number();
        let group = plan
            .fifo
            .then(|| client_id * GROUPS + random.within(0..=GROUPS - 1));
        let bytes = match burst {
            0 if random.per_mille(LARGE_PER_MILLE) => LARGE_BYTES,
            0 => size_of_val(&number),
            _ => BURST_BYTES,
        };
        let attempts = if plan.fifo { ATTEMPTS_MAX } else { 1 };
        let mut sent_again = false;
        for _ in 0..attempts {
            let message = message(&mut random, number, group, bytes);
            let acknowledged = send(&shared, plan, &queue, &mut random, message, number, group);
            if acknowledged.await {
                // Sometimes repeat the send, as if the response had been lost.
                if !plan.fifo || sent_again || !random.per_mille(DUPLICATE_PER_MILLE) {
                    break;
                }
                sent_again = true;
            }
        }
        if burst > 0 {
            burst -= 1;
            continue;
        }
        if random.per_mille(BURST_PER_MILLE) {
            burst = BURST_MESSAGES;
        }
        let pause = random.within(1..=DELAY_MS_MAX);
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
}

pub(super) async fn send(
    shared: &Shared,
    plan: Plan,
    queue: &Arc<Queue>,
    random: &mut Random,
    message: NewMessage,
    number: u64,
    group: Option<u64>,
) -> bool {
    shared.record(Event::SendStarted {
        queue: plan.name,
        number,
    });
    let machine = random.index(shared.access.machines());
    let queue = queue.clone();
    let sent = shared
        .access
        .call(machine, move |broker| async move {
            broker.queues().send(&queue, vec![message]).await
        })
        .await;
    if let Some(Err(RouteError::DiskFull | RouteError::Overloaded)) = sent {
        shared.record(Event::SendRejected { number });
    }
    let Some(Ok(sent)) = sent else {
        return false;
    };
    let Some(sent) = sent.first() else {
        return false;
    };
    shared.record(Event::SendAcknowledged {
        queue: plan.name,
        number,
        group,
        position: sent.position,
        at_ms: trace::now_ms(),
    });
    true
}

pub(crate) fn message(
    random: &mut Random,
    number: u64,
    group: Option<u64>,
    bytes: usize,
) -> NewMessage {
    let mut id = [0; 16];
    id[..8].copy_from_slice(&random.within(0..=u64::MAX).to_be_bytes());
    id[8..].copy_from_slice(&number.to_be_bytes());
    let mut deduplication = [0; 16];
    deduplication[8..].copy_from_slice(&number.to_be_bytes());
    let mut payload = number.to_be_bytes().to_vec();
    payload.resize(bytes, number as u8);
    NewMessage {
        trace: Default::default(),
        message_id: Bytes::copy_from_slice(&id),
        payload: payload.into(),
        group: group.map(|group| group.to_string()).unwrap_or_default(),
        deduplication: group
            .map(|_| Bytes::copy_from_slice(&deduplication))
            .unwrap_or_default(),
        delay_ms: None,
    }
}
