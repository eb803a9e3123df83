//! Tests topics on three nodes in one process, over real sockets and disks. Once a subscription is acknowledged, it
//! gets every later message exactly once, regardless of which nodes receive the requests or are the leaders.

mod harness;
mod large;
mod replays;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use levada_broker::{
    Broker, Destination, Outgoing, PublishError, Queue, ReceiveOptions, RouteError,
};
use levada_engine::proto::{CatalogError, SubscriptionRow};
use levada_node::Node;
use levada_types::{AccountId, Region};

use harness::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn subscription_on_one_node_receives_the_next_publish_on_another() {
    let (_dir, nodes) = start(3).await;
    let brokers: Vec<Broker> = nodes.iter().map(Node::broker).collect();
    let topic = create_topic(&brokers[0], "news", &[]).await;
    let count = 12;
    let mut queues = Vec::new();
    for n in 0..count {
        let queue = create_queue(&brokers[n % 3], &format!("reader-{n}")).await;
        let created = subscribe(&brokers[n % 3], &topic, &queue).await;
        queues.push(queue);
        publish(&brokers[(n + 1) % 3], &topic, n as u64, "").await;
        let again = brokers[(n + 2) % 3]
            .topics()
            .subscribe(queue_subscription(&topic, &queues[n]), None);
        let again = again.await.expect("a leader").expect("the resource exists");
        assert_eq!((again.row, again.existed), (created, true));
    }
    for (n, queue) in queues.iter().enumerate() {
        let expected_bodies = message_bodies(queue, n as u64..count as u64);
        let mut got = receive_all(&brokers[n % 3], queue, expected_bodies.len()).await;
        got.sort();
        let mut sorted = expected_bodies;
        sorted.sort();
        assert_eq!(got, sorted, "{}", queue.name);
    }
    assert_drained(&nodes, &queues).await;
    // A deleted subscription gets no more messages, and a deleted topic accepts no more.
    let subscribers = brokers[0]
        .topics()
        .subscribers(topic.row.topic)
        .expect("the topic");
    let first = &subscribers.subscriptions[0].row;
    let before = brokers[2]
        .topics()
        .subscribers(topic.row.topic)
        .expect("the topic");
    let cached: Arc<AtomicU64> = before.extension().expect("a new cache entry");
    let left = brokers[1]
        .topics()
        .unsubscribe(topic.row.topic, first.number, 0);
    left.await.expect("a leader").expect("the resource exists");
    publish(&brokers[2], &topic, 99, "").await;
    // A value that is cached for the topic remains cached after the topic's version changes.
    let after = brokers[2]
        .topics()
        .subscribers(topic.row.topic)
        .expect("the topic");
    assert!(after.topic.row.version > before.topic.row.version);
    let still: Arc<AtomicU64> = after.extension().expect("the same type");
    assert!(Arc::ptr_eq(&still, &cached));
    assert_eq!(after.extension::<Arc<u64>>(), None, "it is of another type");
    let mut last = receive_all(&brokers[0], &queues[1], 1).await;
    assert_eq!(last.pop(), message_bodies(&queues[1], 99..100).pop());
    let deleted = brokers[2].topics().delete(&topic).await;
    deleted.expect("a leader").expect("the resource exists");
    let message = Outgoing {
        message_id: [9; 16],
        group: String::new(),
        deduplication: None,
        variants: vec![Bytes::new()],
        destinations: Vec::new(),
        span: None,
    };
    let rejected = brokers[0]
        .topics()
        .publish(&subscribers.topic, &[message])
        .await;
    assert_eq!(rejected, Err(PublishError::Route(RouteError::NoSuchTopic)));
    let region = Region::us_east_1();
    let lookup = brokers[0]
        .topics()
        .find(AccountId::DEFAULT, &region, "news");
    assert!(lookup.await.expect("a leader").is_none());
    for node in nodes {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn messages_arrive_exactly_once_despite_leader_crash() {
    let (_dir, mut nodes) = start(3).await;
    let broker = nodes[0].broker();
    let topic = create_topic(&broker, "orders.fifo", &[]).await;
    let mut queues = Vec::new();
    for name in ["a.fifo", "b.fifo", "plain"] {
        let queue = create_queue(&broker, name).await;
        subscribe(&broker, &topic, &queue).await;
        queues.push(queue);
    }
    let partition = topic.partitions()[0];
    let count = 120;
    for n in 0..count {
        if n == count / 2 {
            // Stop the topic's leader without a leadership transfer, while it is sending messages to the queues.
            let leads = |node: &Node| {
                let group = node.replicas().group(partition);
                group.is_some_and(|group| group.is_leader())
            };
            let leader = nodes.iter().position(leads).expect("a leader");
            nodes[leader].replicas().shutdown().await;
            nodes.remove(leader).shutdown().await;
        }
        let broker = nodes[n % nodes.len()].broker();
        publish(&broker, &topic, n as u64, &format!("group {}", n % 3)).await;
    }
    let broker = nodes[0].broker();
    for queue in &queues {
        let got = receive_all(&broker, queue, count).await;
        let mut sorted = got.clone();
        sorted.sort();
        let mut expected_bodies = message_bodies(queue, 0..count as u64);
        expected_bodies.sort();
        assert_eq!(sorted, expected_bodies, "{}", queue.name);
        if queue.settings.fifo {
            assert_in_order(&got);
        }
    }
    assert_drained(&nodes, &queues).await;
    for node in nodes {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn deleted_destination_does_not_block_delivery_to_an_https_subscription() {
    let (_dir, nodes) = start(1).await;
    let broker = nodes[0].broker();
    let topic = create_topic(&broker, "pushed", &[]).await;
    let queue = create_queue(&broker, "gone").await;
    let row = SubscriptionRow {
        protocol: "https".into(),
        endpoint: "https://example.com/".into(),
        ..queue_subscription(&topic, &queue)
    };
    let token = [7; 16];
    let pending = SubscriptionRow {
        token: Bytes::copy_from_slice(&token),
        ..row
    };
    let created = broker
        .topics()
        .subscribe(pending, None)
        .await
        .expect("a leader");
    let mut row = created.expect("the topic exists").row;
    assert_eq!(row.queue, 0);
    let subscribers = broker
        .topics()
        .subscribers(topic.row.topic)
        .expect("the topic");
    assert!(subscribers.subscriptions.is_empty(), "it is not confirmed");
    let found = broker.topics().find_subscription_by_token(&token).await;
    let found = found.expect("a leader").expect("a pending subscription");
    assert_eq!(found.number, row.subscription);
    row.token = Bytes::new();
    let timeout = ("VisibilityTimeout".to_owned(), "60".to_owned());
    let confirmed = broker
        .topics()
        .set_subscription(row.clone(), Some([timeout].into()));
    let confirmed = confirmed
        .await
        .expect("a leader")
        .expect("the resource exists")
        .row;
    let stale = broker
        .topics()
        .set_subscription(row, None)
        .await
        .expect("a leader");
    assert_eq!(stale, Err(CatalogError::Changed));
    let delivery = broker
        .queues()
        .get(levada_types::ResourceId(confirmed.queue))
        .expect("a delivery queue");
    assert_eq!(delivery.subscription, Some(confirmed.subscription));
    let found = broker
        .queues()
        .find(delivery.account, &delivery.region, &delivery.name)
        .await;
    assert!(found.expect("a leader").is_none());
    let all = broker
        .queues()
        .list(delivery.account, &delivery.region, "", None, 9);
    let names: BTreeSet<String> = all.iter().map(|queue| queue.name.to_string()).collect();
    assert_eq!(names, BTreeSet::from(["gone".to_owned()]));
    let deleted_queue = all[0].clone();
    broker
        .queues()
        .delete(&deleted_queue)
        .await
        .expect("a leader")
        .expect("the resource exists");
    let to = |queue: &Arc<Queue>| Destination {
        subscription: 0,
        queue: queue.clone(),
        variant: 0,
        suffix: Bytes::new(),
        numbered: false,
        replay: 0,
    };
    let subscribers = broker
        .topics()
        .subscribers(topic.row.topic)
        .expect("the topic");
    for n in 0..3_u8 {
        let message = Outgoing {
            message_id: [n; 16],
            group: String::new(),
            deduplication: None,
            variants: vec![vec![b'0' + n].into()],
            destinations: vec![to(&deleted_queue), to(&delivery)],
            span: None,
        };
        let published = broker
            .topics()
            .publish(&subscribers.topic, &[message])
            .await;
        assert_eq!(published.expect("a leader").len(), 1);
    }
    let dead_letter_queue = create_queue(&broker, "letters").await;
    let mut got = Vec::new();
    while got.len() < 3 {
        for (queue, partition) in broker.queues().next_ready_partitions().await {
            assert_eq!(queue.id, delivery.id);
            let options = ReceiveOptions {
                messages_max: 10,
                visibility_timeout_ms: None,
                attempt: None,
                wait_ms: 0,
            };
            let received = broker
                .queues()
                .receive_from_partition(&queue, partition, options)
                .await;
            for message in received.expect("a leader").messages {
                let id = [got.len() as u8; 16];
                let moved = broker.queues().move_claimed(
                    &queue,
                    message.receipt,
                    "",
                    &dead_letter_queue,
                    id,
                );
                assert!(moved.await.expect("a leader"), "it was claimed here");
                got.push(message.record.payload);
            }
        }
    }
    let mut moved = receive_all(&broker, &dead_letter_queue, 3).await;
    got.sort();
    moved.sort();
    assert_eq!(
        (&got, moved),
        (&vec!["0".into(), "1".into(), "2".into()], got.clone())
    );
    assert_drained(&nodes, &[delivery]).await;
    for node in nodes {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn publish_once_repeated_on_every_node_delivers_each_message_once() {
    let (_dir, nodes) = start(3).await;
    let brokers: Vec<Broker> = nodes.iter().map(Node::broker).collect();
    let topic = create_topic(&brokers[0], "alarms", &[]).await;
    let queue = create_queue(&brokers[0], "told").await;
    subscribe(&brokers[0], &topic, &queue).await;
    for broker in &brokers {
        broker.catch_up_catalog().await.expect("a leader");
        let subscribers = broker
            .topics()
            .subscribers(topic.row.topic)
            .expect("the topic");
        for number in [1, 2] {
            let message = Outgoing {
                message_id: [number; 16],
                group: String::new(),
                deduplication: None,
                variants: vec![format!("message {number}").into()],
                destinations: destinations(broker, &subscribers).await,
                span: None,
            };
            let published = broker
                .topics()
                .publish_once(&subscribers.topic, &message)
                .await;
            assert_eq!(published.expect("a leader")[0].message_id, [number; 16][..]);
        }
    }
    let mut got = receive_all(&brokers[0], &queue, 2).await;
    got.sort();
    assert_eq!(got, message_bodies(&queue, 1..3));
    assert_drained(&nodes, &[queue]).await;
    for node in nodes {
        node.shutdown().await;
    }
}
