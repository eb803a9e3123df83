//! Measures fan-out: `cargo test --release -p levada-node --test integration topics_speed -- --ignored --nocapture`.
//!
//! One node, one topic and ten queues. The test prints its measurements, and has no timing assertions because machines
//! differ.
#![allow(clippy::print_stdout, reason = "its output is the point")]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use levada_broker::{Broker, Destination, Outgoing, PublishError, Queue};
use levada_engine::proto::{CreateQueue, TopicRow};
use levada_types::{AccountId, PartitionId, Region};

use crate::cluster::{free_addresses, member_options, start_node};

const QUEUE_COUNT: usize = 10;
/// The number of messages to publish. A debug build uses fewer, as it serves only as a smoke test.
const MESSAGE_COUNT: u64 = if cfg!(debug_assertions) {
    2_000
} else {
    50_000
};
const MESSAGE_BYTES: usize = 1_024;
/// The number of concurrent publishers.
const PUBLISHER_COUNT: usize = 64;
const PARTITIONS: u32 = 8;

async fn create_queue(broker: &Broker, n: usize) -> Arc<Queue> {
    let command = CreateQueue {
        account: AccountId::DEFAULT.to_string(),
        region: Region::us_east_1().to_string(),
        name: format!("q{n}"),
        ..CreateQueue::default()
    };
    let created = broker.queues().create(command).await.expect("a leader");
    created.expect("a new name")
}

async fn ready_message_count(broker: &Broker, queues: &[Arc<Queue>]) -> u64 {
    let mut sum = 0;
    for queue in queues {
        sum += broker.queues().counts(queue).await.expect("counts").ready;
    }
    sum
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "measures"]
async fn measure_fan_out_throughput_to_ten_queues() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start_node(member_options(
        dir.path(),
        &free_addresses(1),
        0,
        PARTITIONS,
    ))
    .await;
    let broker = node.broker();
    let row = TopicRow {
        account: AccountId::DEFAULT.to_string(),
        region: Region::us_east_1().to_string(),
        name: "t".into(),
        ..TopicRow::default()
    };
    let topic = broker.topics().create(row).await.expect("a leader");
    let topic = topic.expect("a new name");
    let mut queues = Vec::new();
    for n in 0..QUEUE_COUNT {
        queues.push(create_queue(&broker, n).await);
    }
    let next = Arc::new(AtomicU64::new(0));
    let started = Instant::now();
    let publishers = (0..PUBLISHER_COUNT).map(|_| {
        let (broker, topic, queues) = (broker.clone(), topic.clone(), queues.clone());
        let next = next.clone();
        tokio::spawn(async move {
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= MESSAGE_COUNT {
                    return;
                }
                let message = Outgoing {
                    message_id: u128::from(number).to_be_bytes(),
                    group: String::new(),
                    deduplication: None,
                    variants: vec![vec![7; MESSAGE_BYTES].into()],
                    destinations: queues
                        .iter()
                        .map(|queue| Destination {
                            subscription: 0,
                            queue: queue.clone(),
                            variant: 0,
                            suffix: Bytes::new(),
                            numbered: false,
                            replay: 0,
                        })
                        .collect(),
                    span: None,
                };
                let message = [message];
                while let Err(error) = broker.topics().publish(&topic, &message).await {
                    assert_eq!(error, PublishError::Full);
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            }
        })
    });
    let publishers: Vec<_> = publishers.collect();
    for publisher in publishers {
        publisher.await.expect("no panic");
    }
    let published = started.elapsed().as_secs_f64();
    while ready_message_count(&broker, &queues).await < MESSAGE_COUNT * QUEUE_COUNT as u64 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let delivered = started.elapsed().as_secs_f64();
    let deliveries = (MESSAGE_COUNT * QUEUE_COUNT as u64) as f64;
    println!(
        "published {:.0}/s, delivered {:.0}/s; of {deliveries} deliveries the last came {:.2} s after the last publish",
        MESSAGE_COUNT as f64 / published,
        deliveries / delivered,
        delivered - published
    );
    let group = node.replicas().group(PartitionId(topic.row.partitions[0]));
    let waiting = group.map(|group| group.read(|p| p.outbox_item_count()));
    println!("waiting in the outboxes: {waiting:?}");
    node.shutdown().await;
}
