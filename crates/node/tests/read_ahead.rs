//! Receives from a backlog that is on the disk: the next block is fetched before anybody waits for it.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use levada_broker::ReceiveOptions;
use levada_engine::proto::{CreateQueue, NewMessage};
use levada_node::{Environment, Node, NodeOptions, StorePaths, Stores};
use levada_replica::Blocking;
use levada_storage::{BlockOptions, BlockStore, CheckpointStore, LogOptions, LogStore};
use levada_types::{AccountId, Region};

/// Three of them fill a block.
const MESSAGE_BYTES: usize = 100_000;

/// A node that keeps three blocks in memory, and has read ahead by the time that it answers.
async fn start(dir: &tempfile::TempDir) -> (Node, Arc<BlockStore>) {
    let opened = Arc::new(OnceLock::new());
    let blocks = opened.clone();
    let open_stores = move |paths: &StorePaths| {
        let options = BlockOptions {
            cache_bytes: 10 * MESSAGE_BYTES,
            ..BlockOptions::default()
        };
        let open = || Arc::new(BlockStore::open(&paths.blocks, options).expect("the blocks"));
        Ok(Stores {
            log: Arc::new(LogStore::open(&paths.log, LogOptions::default()).expect("the log")),
            blocks: blocks.get_or_init(open).clone(),
            checkpoints: Arc::new(CheckpointStore::open(&paths.checkpoints).expect("sled")),
        })
    };
    let mut environment = Environment {
        open_stores: Arc::new(open_stores),
        ..Environment::default()
    };
    environment.host.blocking = Blocking::InPlace;
    let options = NodeOptions::alone(dir.path(), 1);
    let node = Node::start_in(environment, options).await;
    let node = node.expect("the node starts");
    let ready = tokio::time::timeout(Duration::from_secs(60), node.wait_ready());
    ready.await.expect("ready in time");
    (node, opened.get().expect("the blocks").clone())
}

#[tokio::test(flavor = "multi_thread")]
async fn receives_stay_one_block_ahead_of_the_disk() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (node, blocks) = start(&dir).await;
    let broker = node.broker();
    let created = broker.create_queue(CreateQueue {
        account: AccountId::DEFAULT.to_string(),
        region: Region::us_east_1().to_string(),
        name: "backlog".into(),
        ..CreateQueue::default()
    });
    let queue = created.await.expect("a leader").expect("a new name");
    let payload = |n: u8| Bytes::from(vec![n; MESSAGE_BYTES]);
    for n in 0..30 {
        let message = NewMessage {
            message_id: vec![n; 16].into(),
            payload: payload(n),
            ..NewMessage::default()
        };
        broker.send(&queue, vec![message]).await.expect("sent");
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
        let received = broker.receive(&queue, options).await.expect("an answer");
        assert!(received.messages[0].record.payload == payload(n));
        reads.push(blocks.stats().misses.load(Relaxed));
    }
    assert_eq!(reads, [2, 2, 2, 3, 3, 3, 4, 4, 4]);
}
