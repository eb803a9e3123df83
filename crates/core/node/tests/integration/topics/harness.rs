//! A cluster in one process, and helpers for the tests of topics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{
    Broker, Destination, Outgoing, PublishError, Queue, ReceiveOptions, RouteError, Subscribers,
    Topic,
};
use levada_engine::proto::{CreateQueue, SubscriptionRow, TopicRow};
use levada_node::Node;
use levada_types::{AccountId, PartitionId, QueueName, Region};
use tempfile::TempDir;

use crate::cluster::{TIMEOUT, free_addresses, start_members};

pub(crate) const PARTITIONS: u32 = 6;

pub(crate) async fn start(count: usize) -> (TempDir, Vec<Node>) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let nodes = start_members(dir.path(), &free_addresses(count), PARTITIONS).await;
    (dir, nodes)
}

pub(crate) async fn create_topic(
    broker: &Broker,
    name: &str,
    attributes: &[(&str, &str)],
) -> Arc<Topic> {
    let attributes = attributes.iter();
    let row = TopicRow {
        account: AccountId::DEFAULT.to_string(),
        region: Region::us_east_1().to_string(),
        name: name.into(),
        attributes: attributes
            .map(|(key, value)| ((*key).into(), (*value).into()))
            .collect(),
        ..TopicRow::default()
    };
    let created = broker.topics().create(row).await.expect("a leader");
    created.expect("a new name")
}

pub(crate) async fn create_queue(broker: &Broker, name: &str) -> Arc<Queue> {
    let fifo = name
        .ends_with(".fifo")
        .then(|| ("FifoQueue".to_owned(), "true".to_owned()));
    let command = CreateQueue {
        account: AccountId::DEFAULT.to_string(),
        region: Region::us_east_1().to_string(),
        name: name.into(),
        attributes: fifo.into_iter().collect(),
        ..CreateQueue::default()
    };
    let created = broker.queues().create(command).await.expect("a leader");
    created.expect("a new name")
}

pub(crate) fn queue_subscription(topic: &Topic, queue: &Queue) -> SubscriptionRow {
    SubscriptionRow {
        topic: topic.row.topic,
        account: AccountId::DEFAULT.to_string(),
        protocol: "sqs".into(),
        endpoint: queue.name.to_string(),
        ..SubscriptionRow::default()
    }
}

pub(crate) async fn subscribe(broker: &Broker, topic: &Topic, queue: &Queue) -> SubscriptionRow {
    loop {
        match broker
            .topics()
            .subscribe(queue_subscription(topic, queue), None)
            .await
        {
            Ok(created) => return created.expect("the topic exists").row,
            Err(RouteError::Unavailable) => {}
            Err(error) => panic!("{error}"),
        }
    }
}

/// Returns the destination queue of each subscription. In these tests, a subscription's endpoint is the queue's name.
pub(crate) async fn destinations(broker: &Broker, subscribers: &Subscribers) -> Vec<Destination> {
    let mut destinations = Vec::new();
    for subscription in &subscribers.subscriptions {
        let name: QueueName = subscription.row.endpoint.parse().expect("a name");
        let queue = broker
            .queues()
            .find(AccountId::DEFAULT, &Region::us_east_1(), &name)
            .await
            .expect("a leader")
            .expect("the queue");
        destinations.push(Destination {
            subscription: subscription.row.number,
            queue,
            variant: 0,
            suffix: format!(" for {name}").into(),
            numbered: false,
            replay: subscription.row.replay,
        });
    }
    destinations
}

/// Publishes as the gateway does: retries if the topic has changed, and for a FIFO topic also if the outcome is
/// unknown.
pub(crate) async fn publish(broker: &Broker, topic: &Topic, number: u64, group: &str) -> u64 {
    let mut message_id = [0; 16];
    message_id[..8].copy_from_slice(&number.to_be_bytes());
    loop {
        let Some(subscribers) = broker.topics().subscribers(topic.row.topic) else {
            broker.catch_up_catalog().await.expect("a leader");
            continue;
        };
        let message = Outgoing {
            message_id,
            group: group.into(),
            deduplication: topic.is_fifo().then_some(message_id),
            variants: vec![format!("message {number}").into()],
            destinations: destinations(broker, &subscribers).await,
            span: None,
        };
        match broker
            .topics()
            .publish(&subscribers.topic, &[message])
            .await
        {
            Ok(published) => return published[0].position,
            Err(PublishError::Stale) => {}
            Err(PublishError::Route(RouteError::Unavailable)) if topic.is_fifo() => {}
            Err(error) => panic!("message {number}: {error}"),
        }
    }
}

/// Receives and deletes `count` messages, and returns their bodies.
pub(crate) async fn receive_all(broker: &Broker, queue: &Arc<Queue>, count: usize) -> Vec<Bytes> {
    let mut got = Vec::new();
    let started = tokio::time::Instant::now();
    while got.len() < count {
        assert!(started.elapsed() < TIMEOUT, "{}: {got:?}", queue.name);
        let options = ReceiveOptions {
            messages_max: 10,
            visibility_timeout_ms: Some(600_000),
            attempt: None,
            wait_ms: 1_000,
        };
        let received = match broker.queues().receive(queue, options).await {
            Ok(received) => received.messages,
            Err(RouteError::Unavailable) => continue,
            Err(error) => panic!("{error}"),
        };
        let receipts: Vec<_> = received.iter().map(|m| m.receipt).collect();
        got.extend(received.into_iter().map(|m| m.record.payload));
        while broker
            .queues()
            .delete_messages(queue, &receipts)
            .await
            .is_err()
        {
            assert!(started.elapsed() < TIMEOUT, "{}: no delete", queue.name);
        }
    }
    got
}

/// Whether the partition has a current leader whose outboxes are empty.
fn has_empty_outboxes(nodes: &[Node], partition: PartitionId) -> bool {
    let groups = nodes.iter().filter_map(|n| n.replicas().group(partition));
    let leaders = groups.filter(|group| group.is_caught_up_leader());
    leaders.map(|g| g.read(|p| p.outbox_item_count())).max() == Some(0)
}

/// Waits until all outboxes are empty, and asserts that the queues are empty.
pub(crate) async fn assert_drained(nodes: &[Node], queues: &[Arc<Queue>]) {
    let started = tokio::time::Instant::now();
    // Partition 0 is the catalog.
    for partition in (1..=PARTITIONS).map(PartitionId) {
        while !has_empty_outboxes(nodes, partition) {
            assert!(started.elapsed() < TIMEOUT, "{partition} is still shipping");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    for queue in queues {
        let counts = nodes[0]
            .broker()
            .queues()
            .counts(queue)
            .await
            .expect("counts");
        assert_eq!(counts.ready + counts.in_flight, 0, "{}", queue.name);
    }
}

pub(crate) fn message_bodies(queue: &Queue, numbers: impl Iterator<Item = u64>) -> Vec<Bytes> {
    numbers
        .map(|n| Bytes::from(format!("message {n} for {}", queue.name)))
        .collect()
}

/// Asserts that the messages are in order within each message group. Message `n` belongs to group `n % 3`.
pub(crate) fn assert_in_order(got: &[Bytes]) {
    let mut last: BTreeMap<u64, u64> = BTreeMap::new();
    for body in got {
        let text = String::from_utf8_lossy(body);
        let number = text.split(' ').nth(1).and_then(|n| n.parse().ok());
        let number: u64 = number.expect("a number");
        let before = last.insert(number % 3, number);
        assert!(before.is_none_or(|before| before < number), "{got:?}");
    }
}
