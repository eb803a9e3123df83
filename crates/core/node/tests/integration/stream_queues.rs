//! Tests a queue on a stream whose shards are split and merged while it is read. API users cannot trigger that
//! themselves, because streams with queues are in on-demand mode.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{
    Broker, CatalogResult, ReceiveOptions, RecordOutcome, RecordSet, Resharding, Stream,
    StreamQueue, StreamReceipt, StreamRecord,
};
use levada_engine::proto::{CatalogError, DeleteResult, StreamQueueRow, StreamRow, StreamStatus};
use levada_node::{Node, NodeOptions};
use levada_types::{AccountId, Region};

use crate::cluster::{free_addresses, member_options, start_node};

async fn start(dir: &tempfile::TempDir) -> Node {
    start_node(NodeOptions {
        // A long window prevents automatic resharding, so that only the test splits shards.
        on_demand_window: Duration::from_secs(3_600),
        ..member_options(dir.path(), &free_addresses(1), 0, 4)
    })
    .await
}

async fn current_stream(broker: &Broker) -> Arc<Stream> {
    broker.catch_up_catalog().await.expect("a leader");
    let region = Region::us_east_1();
    let found = broker.streams().find(AccountId::DEFAULT, &region, "s");
    found.await.expect("a leader").expect("the stream")
}

/// Waits until no change to the stream is in progress, and returns the stream.
async fn settled_stream(broker: &Broker) -> Arc<Stream> {
    for _ in 0..600 {
        let stream = current_stream(broker).await;
        let mut queues = stream.row.queues.iter();
        let is_active = stream.row.status() == StreamStatus::Active;
        if is_active && queues.all(|queue| queue.status() == StreamStatus::Active) {
            return stream;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("the stream does not settle");
}

/// Changes the stream, and tries again if the broker has changed it meanwhile.
async fn update_stream<C: Future<Output = CatalogResult<Arc<Stream>>>>(
    broker: &Broker,
    to: impl Fn(Arc<Stream>) -> C,
) {
    loop {
        match to(settled_stream(broker).await).await.expect("a leader") {
            Ok(_) => return,
            Err(CatalogError::Changed) => {}
            Err(error) => panic!("{error:?}"),
        }
    }
}

/// Puts one record into each sixteenth of the hash key range.
async fn put_across_hash_range(broker: &Broker, first: u32) {
    let stream = current_stream(broker).await;
    let records = (0..16).map(|n: u32| StreamRecord {
        span: None,
        hash: u128::from(n) << 124,
        partition_key: "k".into(),
        data: (first + n).to_string().into_bytes().into(),
    });
    let puts = broker
        .streams()
        .put_records(&stream, records.collect())
        .await;
    let puts = puts.expect("a leader");
    assert!(
        puts.iter()
            .all(|put| matches!(put, RecordOutcome::Stored { .. }))
    );
}

/// Receives and acknowledges `count` records, and returns their data.
async fn drain(broker: &Broker, queue: &StreamQueue, count: usize) -> Vec<u32> {
    let mut found = Vec::new();
    while found.len() < count {
        let options = ReceiveOptions {
            messages_max: 10,
            visibility_timeout_ms: Some(600_000),
            attempt: None,
            wait_ms: 20_000,
        };
        let received = broker
            .stream_queues()
            .receive(queue, RecordSet::Live, options);
        let guarded = received.await.expect("a response");
        let messages = guarded.confirm().await.messages;
        assert!(!messages.is_empty(), "{} of {count} received", found.len());
        let stream = current_stream(broker).await;
        let number = queue.row().queue;
        let now = StreamQueue::find(stream.clone(), |row| row.queue == number).expect("the queue");
        let receipts: Vec<StreamReceipt> = messages
            .iter()
            .map(|message| {
                let log = message.receipt.queue.0;
                let shard = stream.shards().find(|shard| shard.log == log);
                StreamReceipt {
                    shard: shard.expect("a shard").number,
                    position: message.record.position,
                    generation: message.receipt.generation,
                }
            })
            .collect();
        let results = broker
            .stream_queues()
            .acknowledge(&now, RecordSet::Live, &receipts);
        let results = results.await.expect("a leader");
        assert!(results.iter().all(|r| *r == DeleteResult::Deleted));
        let data = messages.iter().map(|message| {
            let text = std::str::from_utf8(&message.record.payload).expect("a number");
            text.parse::<u32>().expect("a number")
        });
        found.extend(data);
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resharding_neither_loses_nor_duplicates_records() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir).await;
    let broker = node.broker();
    let row = StreamRow {
        account: AccountId::DEFAULT.to_string(),
        region: Region::us_east_1().to_string(),
        name: "s".into(),
        on_demand: true,
        retention_hours: 24,
        record_kib_max: 1_024,
        ..StreamRow::default()
    };
    broker
        .streams()
        .create(row, 1)
        .await
        .expect("a leader")
        .expect("a new name");
    settled_stream(&broker).await;
    put_across_hash_range(&broker, 900).await;
    update_stream(&broker, |stream| {
        let mut row = stream.row.clone();
        row.queues.push(StreamQueueRow {
            name: "q".into(),
            visibility_timeout_ms: 30_000,
            ..StreamQueueRow::default()
        });
        broker.streams().change(row)
    })
    .await;
    let stream = settled_stream(&broker).await;
    let number = stream.row.queues[0].queue;
    let queue = broker.stream_queues().find(number).await.expect("a leader");
    let queue = queue.expect("the queue");

    let reader = tokio::spawn({
        let (broker, queue) = (broker.clone(), queue.clone());
        async move { drain(&broker, &queue, 6 * 16).await }
    });
    put_across_hash_range(&broker, 0).await;
    let steps = [
        Resharding::Split(0, 1 << 127),
        Resharding::Split(1, 1 << 126),
        Resharding::Merge(3, 4),
    ];
    let mut first = 16;
    for step in steps {
        let (broker, step) = (&broker, &step);
        update_stream(broker, |stream| async move {
            broker.streams().reshard(&stream, step.clone()).await
        })
        .await;
        // Put records both during and after resharding, which closes parent shards and opens child shards.
        put_across_hash_range(broker, first).await;
        first += 16;
    }
    settled_stream(&broker).await;
    put_across_hash_range(&broker, first).await;
    put_across_hash_range(&broker, first + 16).await;
    let mut found = tokio::time::timeout(Duration::from_secs(120), reader)
        .await
        .expect("in time")
        .expect("no panic");
    found.sort_unstable();
    assert_eq!(found, (0..6 * 16).collect::<Vec<u32>>());
    node.shutdown().await;
}
