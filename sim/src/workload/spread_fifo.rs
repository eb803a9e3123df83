//! Clients of FIFO queues that are spread over partitions. The usual order and deduplication invariants check them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use levada_broker::Queue;
use tokio::time::sleep;

use super::{Plan, Shared, producer};
use crate::random::Random;
use crate::trace::event;

/// Leaves and reenters high throughput mode, while its producers retain the settings from its creation.
pub(super) const SWITCHED: Plan = Plan {
    name: "switched.fifo",
    fifo: true,
    dead_letter_queue: None,
    has_producers: true,
    has_consumers: true,
};

/// Deduplicates across the queue. Each id is sent to several groups concurrently.
pub(super) const CONTENDED: Plan = Plan {
    name: "contended.fifo",
    has_producers: false,
    ..SWITCHED
};

const COMPETITORS: u64 = 3;
/// Competing sends start within about one commit of each other.
const STAGGER_MS_MAX: u64 = 8;
const SEND_DELAY_MS_MAX: u64 = 400;
const SWITCH_DELAY_MS_MAX: u64 = 2_000;

/// The attributes that enable or disable high throughput mode.
pub(super) fn mode(high_throughput: bool) -> BTreeMap<String, String> {
    let (scope, limit) = match high_throughput {
        true => ("messageGroup", "perMessageGroupId"),
        false => ("queue", "perQueue"),
    };
    BTreeMap::from([
        ("DeduplicationScope".to_owned(), scope.to_owned()),
        ("FifoThroughputLimit".to_owned(), limit.to_owned()),
    ])
}

/// A group's number for the invariants. The competing groups `7/0` and `7/1` count as one, since either may win.
pub(super) fn group_number(group: &str) -> Option<u64> {
    group.split('/').next()?.parse().ok()
}

pub(super) fn start(shared: &Arc<Shared>) {
    let queues = shared.queues();
    tokio::spawn(switch_modes(shared.clone(), queues[SWITCHED.name].clone()));
    tokio::spawn(compete(shared.clone(), queues[CONTENDED.name].clone()));
}

async fn set_mode(
    shared: &Shared,
    queue: Arc<Queue>,
    random: &mut Random,
    high_throughput: bool,
) -> Option<Arc<Queue>> {
    let machine = random.index(shared.access.machines());
    let set = shared.access.call(machine, move |broker| async move {
        broker
            .queues()
            .set_attributes(&queue, mode(high_throughput), None)
            .await
    });
    let queue = set.await?.ok()?.ok()?;
    let (name, partition_count) = (&queue.name, queue.partitions.len());
    event!(
        shared.trace,
        "{name} with {partition_count} parts: high throughput is {high_throughput}"
    );
    Some(queue)
}

async fn switch_modes(shared: Arc<Shared>, queue: Arc<Queue>) {
    let mut random = Random::new(shared.seed, "FIFO mode");
    let mut high_throughput = true;
    while shared.is_sending() {
        pause(&mut random, SWITCH_DELAY_MS_MAX).await;
        high_throughput = !high_throughput;
        set_mode(&shared, queue.clone(), &mut random, high_throughput).await;
    }
}

async fn compete(shared: Arc<Shared>, mut queue: Arc<Queue>) {
    let mut random = Random::new(shared.seed, "FIFO competitors");
    while shared.is_sending() {
        if queue.settings.deduplicate_by_group {
            let changed = set_mode(&shared, queue.clone(), &mut random, false).await;
            queue = changed.unwrap_or(queue);
        } else {
            let number = shared.take_number();
            join_all((0..COMPETITORS).map(|n| send(&shared, &queue, number, n))).await;
        }
        pause(&mut random, SEND_DELAY_MS_MAX).await;
    }
}

async fn send(shared: &Shared, queue: &Arc<Queue>, number: u64, competitor: u64) {
    let name = format!("{number}/{competitor}");
    let mut random = Random::new(shared.seed, &name);
    let group = Some(number);
    let mut message = producer::message(&mut random, number, group, size_of_val(&number));
    message.group = name;
    pause(&mut random, STAGGER_MS_MAX).await;
    producer::send(
        shared,
        CONTENDED,
        queue,
        &mut random,
        message,
        number,
        group,
    )
    .await;
}

async fn pause(random: &mut Random, ms_max: u64) {
    sleep(Duration::from_millis(random.within(1..=ms_max))).await;
}
