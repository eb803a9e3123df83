//! Tests that a peek shows the messages of a lost block as unreadable, and the others as usual. The test is in this
//! crate because it needs access to a node's block store.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use levada_broker::{PEEK_MESSAGES_MAX, Queue};
use levada_engine::Selection;
use levada_engine::proto::{CreateQueue, NewMessage};
use levada_types::AccountId;

use crate::{Node, NodeOptions};

async fn single_node(dir: &Path) -> (Node, Arc<Queue>) {
    let options = NodeOptions::single_node(dir.join("data"), 1);
    let node = Node::start(options).await.unwrap();
    node.wait_ready().await;
    let create = CreateQueue {
        account: AccountId::DEFAULT.to_string(),
        region: "us-east-1".into(),
        name: "orders".into(),
        ..CreateQueue::default()
    };
    let queue = node
        .broker()
        .queues()
        .create(create)
        .await
        .unwrap()
        .unwrap();
    (node, queue)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peek_marks_only_the_messages_of_a_lost_block_as_unreadable() {
    let dir = tempfile::tempdir().unwrap();
    let (node, queue) = single_node(dir.path()).await;
    let broker = node.broker();
    // More data than a queue's log retains in memory.
    for n in 0..30 {
        let message = NewMessage {
            message_id: vec![n; 16].into(),
            payload: vec![n; 10_000].into(),
            ..NewMessage::default()
        };
        broker.queues().send(&queue, vec![message]).await.unwrap();
    }
    let blocks = node.storage.blocks.ids(queue.partitions[0]);
    assert_eq!(blocks.len(), 1, "{blocks:?}");
    let none = BTreeMap::new();
    let whole = broker
        .queues()
        .peek(&queue, Selection::Available, &none, PEEK_MESSAGES_MAX)
        .await
        .unwrap();
    assert!(whole.messages.iter().all(|m| m.record.is_some()));
    node.storage.blocks.drop_block(blocks[0]);
    let peek = broker
        .queues()
        .peek(&queue, Selection::Available, &none, PEEK_MESSAGES_MAX)
        .await
        .unwrap();
    let positions: Vec<u64> = peek.messages.iter().map(|m| m.position).collect();
    assert_eq!(positions, (1..=30).collect::<Vec<_>>());
    let lost = peek.messages.iter().take_while(|m| m.record.is_none());
    let lost = lost.count();
    assert!((1..30).contains(&lost), "{lost}");
    assert_eq!(peek.messages[lost..], whole.messages[lost..]);
    let queue_stats = broker.queues().stats(std::slice::from_ref(&queue)).await[&queue.id][0].stats;
    let queue_stats = queue_stats.unwrap();
    assert_eq!(
        (
            queue_stats.counts.ready,
            queue_stats.counts.in_flight,
            queue_stats.accepted
        ),
        (30, 0, 30)
    );
    node.shutdown().await;
}
