//! Three nodes in one process over real sockets and disks: form a cluster, pass messages, lose a node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{
    Broker, Queue, ReceiveOptions, ReceivedMessage, RouteError, StreamRecord, with_write_expiry,
};
use levada_engine::proto::{CreateQueue, NewMessage, StreamRow, StreamStatus};
use levada_node::{Node, PartitionStatus};
use levada_types::{AccountId, NodeId, Region};
use tempfile::TempDir;

use crate::cluster::{TIMEOUT, free_addresses, member_options, start_members, start_node};

const PARTITIONS: u32 = 4;

/// Interval at which a test polls for a state that the nodes reach by themselves.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

async fn start_all(dir: &TempDir, addresses: &[SocketAddr]) -> Vec<Node> {
    start_members(dir.path(), addresses, PARTITIONS).await
}

fn voters(partition: &PartitionStatus) -> &[NodeId] {
    let replica = partition.replica.as_ref();
    replica.map_or(&[], |replica| &replica.voters)
}

fn account() -> AccountId {
    AccountId::DEFAULT
}

async fn create_queue(broker: &Broker, name: &str) -> Arc<Queue> {
    let fifo = name.ends_with(".fifo");
    let attributes = if fifo {
        BTreeMap::from([("FifoQueue".to_owned(), "true".to_owned())])
    } else {
        BTreeMap::new()
    };
    let command = CreateQueue {
        account: account().to_string(),
        region: Region::us_east_1().to_string(),
        name: name.into(),
        attributes,
        ..CreateQueue::default()
    };
    broker
        .queues()
        .create(command)
        .await
        .expect("a leader")
        .expect("a new name")
}

fn message(n: u64, group: &str) -> NewMessage {
    let mut id = [0; 16];
    id[..8].copy_from_slice(&n.to_be_bytes());
    NewMessage {
        message_id: Bytes::copy_from_slice(&id),
        payload: format!("message {n}").into_bytes().into(),
        group: group.into(),
        deduplication: Bytes::copy_from_slice(&id),
        delay_ms: None,
        trace: Default::default(),
    }
}

async fn receive(broker: &Broker, queue: &Arc<Queue>, wait_ms: u64) -> Vec<ReceivedMessage> {
    let options = ReceiveOptions {
        messages_max: 10,
        visibility_timeout_ms: Some(600_000),
        attempt: None,
        wait_ms,
    };
    broker
        .queues()
        .receive(queue, options)
        .await
        .expect("a response")
        .messages
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn messages_are_sent_received_and_deleted_through_different_nodes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let addresses = free_addresses(3);
    let nodes = start_all(&dir, &addresses).await;
    let brokers: Vec<Broker> = nodes.iter().map(Node::broker).collect();
    for name in ["orders", "orders.fifo"] {
        let queue = create_queue(&brokers[0], name).await;
        let found = brokers[1]
            .queues()
            .find(queue.account, &queue.region, &queue.name)
            .await;
        assert_eq!(found.expect("a leader").expect("the queue").id, queue.id);
        for n in 0..20 {
            let sender = &brokers[n as usize % 3];
            sender
                .queues()
                .send(&queue, vec![message(n, "g")])
                .await
                .expect("sent");
        }
        let mut seen = Vec::new();
        while seen.len() < 20 {
            let got = receive(&brokers[2], &queue, 5_000).await;
            assert!(!got.is_empty(), "{name}: {} of 20", seen.len());
            let receipts: Vec<_> = got.iter().map(|m| m.receipt).collect();
            seen.extend(got.into_iter().map(|m| m.record.payload));
            brokers[1]
                .queues()
                .delete_messages(&queue, &receipts)
                .await
                .expect("deleted");
        }
        let expected: Vec<Bytes> = (0..20)
            .map(|n| Bytes::from(format!("message {n}")))
            .collect();
        if !name.ends_with(".fifo") {
            seen.sort_by_key(|b| (b.len(), b.clone()));
        }
        assert_eq!(seen, expected);
        assert!(receive(&brokers[0], &queue, 0).await.is_empty());
    }
    for node in nodes {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn new_cluster_retains_all_initial_members() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let addresses = free_addresses(3);
    let nodes = start_all(&dir, &addresses).await;
    // The members register in the catalog one by one. Wait for all three, then check for a while that none is lost.
    let named = async {
        while nodes
            .iter()
            .any(|n| n.status().members.iter().any(|m| m.http_address.is_empty()))
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), named)
        .await
        .expect("every member registers its address");
    for i in 0..20 {
        create_queue(&nodes[i % 3].broker(), &format!("q{i}")).await;
        for node in &nodes {
            let status = node.status();
            assert_eq!(status.members.len(), 3);
            assert!(
                status.partitions.iter().all(|p| voters(p).len() == 3),
                "{status:#?}"
            );
        }
    }
    for node in nodes {
        node.shutdown().await;
    }
}

/// A host name may still resolve to an old IP address that another node now uses.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn no_cluster_forms_while_one_node_responds_at_two_addresses() {
    let dir = TempDir::new().expect("a directory");
    let addresses = free_addresses(2);
    let alias_address = format!("localhost:{}", addresses[1].port());
    let options_for = |i: usize| {
        let mut options = member_options(dir.path(), &addresses, i, PARTITIONS);
        options.members.push(alias_address.clone());
        options
    };
    let both = async { tokio::join!(Node::start(options_for(0)), Node::start(options_for(1))) };
    let formed = tokio::time::timeout(Duration::from_secs(5), both).await;
    assert!(
        formed.is_err(),
        "two nodes formed a cluster of three members"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn waiting_long_poll_wakes_for_a_message_sent_through_another_node() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let addresses = free_addresses(3);
    let nodes = start_all(&dir, &addresses).await;
    let queue = create_queue(&nodes[0].broker(), "wake").await;
    for (sender, poller) in [(0, 1), (1, 2), (2, 0)] {
        let broker = nodes[poller].broker();
        let (polled, parked) = (
            queue.clone(),
            tokio::spawn(async move {
                tokio::task::yield_now().await;
            }),
        );
        let poll = tokio::spawn(async move { receive(&broker, &polled, 20_000).await });
        parked.await.expect("the task yields once");
        nodes[sender]
            .broker()
            .queues()
            .send(&queue, vec![message(sender as u64, "")])
            .await
            .expect("sent");
        let got = tokio::time::timeout(Duration::from_secs(5), poll)
            .await
            .expect("woken")
            .expect("no panic");
        assert_eq!(got.len(), 1);
    }
    for node in nodes {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn restarted_cluster_retains_acknowledged_messages() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let addresses = free_addresses(3);
    let nodes = start_all(&dir, &addresses).await;
    let queue = create_queue(&nodes[0].broker(), "kept").await;
    for n in 0..30 {
        nodes[n as usize % 3]
            .broker()
            .queues()
            .send(&queue, vec![message(n, "")])
            .await
            .expect("sent");
    }
    for node in nodes {
        node.shutdown().await;
    }
    let nodes = start_all(&dir, &addresses).await;
    // If no leader responds, counts come from a replica, which may not know the commit index yet.
    let broker = nodes[1].broker();
    let all_counted = async {
        while broker.queues().counts(&queue).await.expect("counts").ready != 30 {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let result = tokio::time::timeout(TIMEOUT, all_counted).await;
    assert!(result.is_ok(), "acknowledged messages are missing");
    for node in nodes {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_with_wiped_directory_rejoins_as_new_member() {
    assert_rejoins_as_new_member(|dir| {
        std::fs::remove_dir_all(dir).expect("the directory is deleted")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_with_damaged_log_rejoins_as_new_member() {
    assert_rejoins_as_new_member(|dir| {
        for file in std::fs::read_dir(dir.join("log")).expect("the log's directory") {
            let path = file.expect("a file").path();
            let mut bytes = std::fs::read(&path).expect("its bytes");
            let end = bytes.len().min(4096);
            for byte in bytes.iter_mut().take(end).skip(64) {
                *byte ^= 0x5a;
            }
            std::fs::write(&path, bytes).expect("written back");
        }
    })
    .await;
    // The damaged files are retained next to the new ones.
}

async fn assert_rejoins_as_new_member(damage: impl FnOnce(&Path)) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let addresses = free_addresses(3);
    let mut nodes = start_all(&dir, &addresses).await;
    let queue = create_queue(&nodes[0].broker(), "survivor").await;
    for n in 0..30 {
        nodes[n as usize % 3]
            .broker()
            .queues()
            .send(&queue, vec![message(n, "")])
            .await
            .expect("sent");
    }
    let before = nodes[2].status();
    nodes.remove(2).shutdown().await;
    damage(&dir.path().join("n2"));
    let replacement = start_node(member_options(dir.path(), &addresses, 2, PARTITIONS)).await;
    assert_ne!(replacement.status().node, before.node);
    // The cluster has recovered when the new node is a voter in every partition.
    let recovered = async {
        loop {
            let status = nodes[0].status();
            if status
                .partitions
                .iter()
                .all(|p| voters(p).contains(&replacement.status().node))
            {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), recovered)
        .await
        .expect("the cluster recovers in time");
    // The cluster now tolerates the loss of another node.
    nodes.remove(1).shutdown().await;
    let counts = replacement
        .broker()
        .queues()
        .counts(&queue)
        .await
        .expect("counts");
    assert_eq!(counts.ready, 30);
    nodes.remove(0).shutdown().await;
    replacement.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn consistent_shard_read_on_a_lagging_replica_returns_every_acknowledged_record() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_all(&dir, &free_addresses(3)).await;
    let (writer, region) = (nodes[0].broker(), Region::us_east_1());
    let row = StreamRow {
        account: account().to_string(),
        region: region.to_string(),
        name: "s".into(),
        retention_hours: 24,
        record_kib_max: 1,
        ..StreamRow::default()
    };
    let created = writer.streams().create(row, 1).await.expect("a leader");
    created.expect("a new name");
    let stream = loop {
        let generation = writer.catalog().generation();
        let found = writer.streams().find(account(), &region, "s").await;
        let found = found.expect("a leader").expect("the stream");
        if found.row.status() != StreamStatus::Creating {
            break found;
        }
        writer.catalog().changed(generation).await;
    };
    let shard = stream.shards().next().expect("a shard");
    for (position, node) in (1..=300).zip(nodes.iter().cycle()) {
        let record = StreamRecord {
            span: None,
            hash: 0,
            partition_key: "k".into(),
            data: Bytes::from_static(b"r"),
        };
        let put = writer.streams().put_records(&stream, vec![record]).await;
        put.expect("a leader");
        // Followers learn of a commit later than the writer does, so their replicas may still lack the record.
        let reader = node.broker();
        for (from, records) in [(position, 1), (position + 1, 0)] {
            let read = reader.streams().read_shard_current(shard, from, 1, 1).await;
            let read = read.expect("a leader");
            assert_eq!((read.records.len(), read.next), (records, position + 1));
        }
    }
}

/// Writes through every node, so that both local and forwarded proposals are covered.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn leader_discards_a_write_that_arrives_after_its_expiry_time() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let nodes = start_all(&dir, &free_addresses(3)).await;
    for (index, broker) in nodes.iter().map(Node::broker).enumerate() {
        for (expires_at_ms, error) in [(1, Some(RouteError::Unavailable)), (u64::MAX, None)] {
            let (region, name) = (Region::us_east_1(), format!("q{index}"));
            let mut write = Box::pin(broker.queues().create(CreateQueue {
                account: account().to_string(),
                region: region.to_string(),
                name: name.clone(),
                ..CreateQueue::default()
            }));
            let result = std::future::poll_fn(|cx| {
                with_write_expiry(expires_at_ms, || write.as_mut().poll(cx))
            })
            .await;
            assert_eq!(result.err(), error);
            broker.catch_up_catalog().await.expect("a leader");
            assert_eq!(
                broker
                    .queues()
                    .list(account(), &region, &name, None, 1)
                    .is_empty(),
                error.is_some()
            );
        }
    }
    futures::future::join_all(nodes.into_iter().map(Node::shutdown)).await;
}
