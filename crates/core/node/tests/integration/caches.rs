//! Tests a node's caches: applied log entries are evicted, and the block that receives need next is prefetched.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use levada_broker::{Broker, Queue, ReceiveOptions};
use levada_engine::proto::{CreateQueue, NewMessage};
use levada_node::{Environment, Node, NodeOptions, StorePaths, Stores};
use levada_replica::Blocking;
use levada_storage::{
    BlockOptions, BlockStore, CheckpointOptions, CheckpointStore, LogOptions, LogStore,
};
use levada_types::{AccountId, Region};

use crate::cluster::wait_ready;

/// The message size, chosen so that three messages fill a block.
const MESSAGE_BYTES: usize = 100_000;

/// Starts a node that caches three blocks, and finishes its read-ahead before it responds.
async fn start(dir: &tempfile::TempDir) -> (Node, Arc<LogStore>, Arc<BlockStore>) {
    let opened = Arc::new(OnceLock::new());
    let stores = opened.clone();
    let open_stores = move |paths: &StorePaths| {
        let options = BlockOptions {
            cache_bytes: 10 * MESSAGE_BYTES,
            ..BlockOptions::default()
        };
        let log = Arc::new(LogStore::open(&paths.log, LogOptions::default()).expect("the log"));
        let blocks = Arc::new(BlockStore::open(&paths.blocks, options).expect("the blocks"));
        stores.get_or_init(|| (log.clone(), blocks.clone()));
        Ok(Stores {
            log,
            blocks,
            checkpoints: Arc::new(
                CheckpointStore::open(&paths.checkpoints, CheckpointOptions::default())
                    .expect("sled"),
            ),
        })
    };
    let mut environment = Environment {
        open_stores: Arc::new(open_stores),
        ..Environment::default()
    };
    environment.host.blocking = Blocking::Inline;
    let options = NodeOptions::single_node(dir.path(), 1);
    let node = Node::start_in(environment, options).await;
    let node = node.expect("the node starts");
    wait_ready(&node).await;
    let (log, blocks) = opened.get().expect("the stores").clone();
    (node, log, blocks)
}

async fn create_queue(broker: &Broker) -> Arc<Queue> {
    let created = broker.queues().create(CreateQueue {
        account: AccountId::DEFAULT.to_string(),
        region: Region::us_east_1().to_string(),
        name: "backlog".into(),
        ..CreateQueue::default()
    });
    created.await.expect("a leader").expect("a new name")
}

fn payload(n: u8) -> Bytes {
    vec![n; MESSAGE_BYTES].into()
}

async fn send(broker: &Broker, queue: &Arc<Queue>, n: u8) {
    let message = NewMessage {
        message_id: vec![n; 16].into(),
        payload: payload(n),
        ..NewMessage::default()
    };
    broker
        .queues()
        .send(queue, vec![message])
        .await
        .expect("sent");
}

#[tokio::test(flavor = "multi_thread")]
async fn old_log_entries_are_evicted_from_the_cache_as_new_ones_are_written() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (node, log, _) = start(&dir).await;
    let queue = create_queue(&node.broker()).await;
    for n in 0..100 {
        send(&node.broker(), &queue, n).await;
        let cached = log.stats().cache_bytes.load(Relaxed) / MESSAGE_BYTES as u64;
        // Up to four entries stay cached: the new one, the last replicated one, and two that Raft has yet to report.
        assert!(cached <= 4, "{cached} entries after send {n}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn receives_prefetch_one_block_ahead() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (node, _, blocks) = start(&dir).await;
    let broker = node.broker();
    let queue = create_queue(&broker).await;
    for n in 0..30 {
        send(&broker, &queue, n).await;
    }
    blocks.sync_all().expect("a disk");

    let mut reads = Vec::new();
    for n in 0..9 {
        let options = ReceiveOptions {
            messages_max: 1,
            visibility_timeout_ms: Some(600_000),
            attempt: None,
            wait_ms: 20_000,
        };
        let received = broker
            .queues()
            .receive(&queue, options)
            .await
            .expect("a response");
        assert!(received.messages[0].record.payload == payload(n));
        reads.push(blocks.stats().misses.load(Relaxed));
    }
    assert_eq!(reads, [2, 2, 2, 3, 3, 3, 4, 4, 4]);
}
