//! Tests the Rust library (`clients/rust`) against the node at LEVADA_ENDPOINT: individual records, processors and
//! leases. Tests of whole applications are in `library/`.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_sdk_dynamodb::types::AttributeValue;
use aws_sdk_kinesis::client::Waiters as _;
use levada_streams::{
    Checkpoint, CheckpointError, Checkpointer, Consumer, ConsumerError, ConsumerSettings, HashKey,
    HashRange, LeaseLost, Processor, ProcessorError, Producer, ProducerSettings, PutError, Read,
    Record, Records, ShardStart, StartAt,
};
use tokio::sync::mpsc;

#[path = "../library/clients.rs"]
mod clients;

fn endpoint() -> String {
    std::env::var("LEVADA_ENDPOINT").expect("LEVADA_ENDPOINT")
}

async fn stream(shards: i32) -> (aws_sdk_kinesis::Client, String) {
    let client = clients::kinesis(&endpoint());
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let name = format!("lib-{}-{:?}", now.as_nanos(), std::thread::current().id());
    let name = name.replace(['(', ')'], "-");
    let made = client
        .create_stream()
        .stream_name(&name)
        .shard_count(shards);
    made.send().await.unwrap();
    active(&client, &name).await;
    (client, name)
}

async fn active(client: &aws_sdk_kinesis::Client, name: &str) {
    let exists = client.wait_until_stream_exists().stream_name(name);
    exists.wait(Duration::from_secs(30)).await.unwrap();
}

async fn ranges(client: &aws_sdk_kinesis::Client, name: &str) -> HashMap<String, HashRange> {
    let listed = client.list_shards().stream_name(name).send().await.unwrap();
    let shards = listed.shards().iter();
    shards
        .map(|shard| {
            let range = shard.hash_key_range().unwrap();
            let range = HashRange::parse(range.starting_hash_key(), range.ending_hash_key());
            (shard.shard_id().to_owned(), range.unwrap())
        })
        .collect()
}

/// A processor that reports its lifecycle events, and passes records to the test's handler.
struct Reporter<F> {
    shard: String,
    sender: mpsc::UnboundedSender<Event>,
    with: Arc<F>,
}

#[derive(Debug)]
enum Event {
    Started(ShardStart),
    Received(Vec<Record>),
    Ended(String),
    Lost,
}

impl<F> Processor for Reporter<F>
where
    F: AsyncProcess,
{
    async fn initialize(&mut self, start: &ShardStart) -> Result<(), ProcessorError> {
        assert_eq!(start.shard_id, self.shard);
        self.sender.send(Event::Started(start.clone()))?;
        self.with.initialize(&start.checkpoint).await;
        Ok(())
    }

    async fn process(
        &mut self,
        records: Records,
        checkpointer: &mut Checkpointer,
    ) -> Result<(), ProcessorError> {
        self.sender.send(Event::Received(records.records.clone()))?;
        self.with.process(records, checkpointer).await
    }

    async fn lease_lost(&mut self) {
        let _ = self.sender.send(Event::Lost);
    }

    async fn shard_ended(&mut self, _: &mut Checkpointer) -> Result<(), ProcessorError> {
        Ok(self.sender.send(Event::Ended(self.shard.clone()))?)
    }

    async fn shutdown_requested(
        &mut self,
        checkpointer: &mut Checkpointer,
    ) -> Result<(), ProcessorError> {
        Ok(checkpointer.checkpoint().await?)
    }
}

/// A test's handler for records.
trait AsyncProcess: Send + Sync + 'static {
    fn process(
        &self,
        records: Records,
        checkpointer: &mut Checkpointer,
    ) -> impl Future<Output = Result<(), ProcessorError>> + Send;

    /// Called when a processor starts.
    fn initialize(&self, _: &Checkpoint) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// A handler that does nothing.
struct NoOp;

impl AsyncProcess for NoOp {
    async fn process(&self, _: Records, _: &mut Checkpointer) -> Result<(), ProcessorError> {
        Ok(())
    }
}

fn settings(stream: &str) -> ConsumerSettings {
    let mut settings = ConsumerSettings::new(format!("{stream}-app"), stream);
    settings.start = StartAt::TrimHorizon;
    settings.read = Read::Polling {
        pause: Duration::from_millis(50),
    };
    // On a busy machine, a write can take seconds.
    settings.lease_duration = Duration::from_secs(12);
    settings
}

fn consume<F: AsyncProcess>(
    settings: ConsumerSettings,
    with: F,
) -> (Consumer, mpsc::UnboundedReceiver<Event>) {
    let (sender, events) = mpsc::unbounded_channel();
    let with = Arc::new(with);
    let (kinesis, dynamodb) = (
        clients::kinesis(&endpoint()),
        clients::dynamodb(&endpoint()),
    );
    let consumer = Consumer::start(kinesis, dynamodb, settings, move |shard: &str| Reporter {
        shard: shard.to_owned(),
        sender: sender.clone(),
        with: Arc::clone(&with),
    });
    (consumer, events)
}

async fn next(events: &mut mpsc::UnboundedReceiver<Event>) -> Event {
    let event = tokio::time::timeout(Duration::from_secs(180), events.recv());
    event.await.expect("an event in time").expect("a consumer")
}

/// Collects the data of `count` records, skipping the events of started processors and lost leases.
async fn data(events: &mut mpsc::UnboundedReceiver<Event>, count: usize) -> Vec<String> {
    let mut found = Vec::new();
    while found.len() < count {
        if let Event::Received(records) = next(events).await {
            let data = records
                .iter()
                .map(|r| String::from_utf8(r.data.to_vec()).unwrap());
            found.extend(data);
        }
    }
    found
}

async fn put(client: &aws_sdk_kinesis::Client, stream: &str, range: std::ops::Range<usize>) {
    let producer = Producer::start(client.clone(), ProducerSettings::new(stream));
    for n in range {
        // The receipt is dropped, but `close` still waits for the record.
        drop(producer.put("k", n.to_string()).await.unwrap());
    }
    producer.close().await.unwrap();
}

#[tokio::test]
async fn records_reach_the_correct_shard_after_a_split() {
    let (client, name) = stream(1).await;
    let producer = Producer::start(client.clone(), ProducerSettings::new(&name));
    drop(producer.put("k", "before").await.unwrap());
    // The producer now has the shard map from before the split.
    producer.flush().await.unwrap();
    let split = client
        .split_shard()
        .stream_name(&name)
        .shard_to_split("shardId-000000000000");
    let middle = HashKey::new(u128::MAX / 2).to_string();
    split.new_starting_hash_key(middle).send().await.unwrap();
    active(&client, &name).await;
    let mut receipts = Vec::new();
    for n in 0..100 {
        let key = format!("k{n}");
        receipts.push((
            HashKey::of(&key),
            producer.put(key, n.to_string()).await.unwrap(),
        ));
    }
    producer.flush().await.unwrap();
    let ranges = ranges(&client, &name).await;
    let mut used = HashMap::new();
    for (hash_key, receipt) in receipts {
        let placed = receipt.await.unwrap();
        assert!(
            ranges[&*placed.shard_id].contains(hash_key),
            "{hash_key} in {placed:?}"
        );
        assert!(placed.sub_sequence_number.is_some());
        *used.entry(placed.shard_id).or_insert(0) += 1;
    }
    assert_eq!(used.len(), 2);
    producer.close().await.unwrap();
}

#[tokio::test]
async fn put_failures_are_reported_per_record() {
    let (client, name) = stream(1).await;
    let mut config = ProducerSettings::new(&name);
    config.buffer_bytes = 1;
    let producer = Producer::start(client.clone(), config);
    assert_eq!(
        producer.put("", "x").await.unwrap_err(),
        PutError::KeyLength(0)
    );
    let long = producer.put("ü".repeat(257), "x").await;
    assert_eq!(long.unwrap_err(), PutError::KeyLength(257));
    let large = producer.put("k", vec![0; 1 << 20]).await.unwrap_err();
    assert!(
        matches!(large, PutError::TooLarge { bytes, .. } if bytes == (1 << 20) + 1),
        "{large}"
    );
    let fits = producer.put("k", vec![0; (1 << 20) - 1]).await.unwrap();
    producer.flush().await.unwrap();
    fits.await.unwrap();
    let other = producer.clone();
    producer.close().await.unwrap();
    assert_eq!(other.put("k", "x").await.unwrap_err(), PutError::Closed);

    let nowhere = Producer::start(client, ProducerSettings::new("lib-nowhere"));
    let rejected = nowhere.put("k", "x").await.unwrap().await.unwrap_err();
    assert!(
        matches!(&rejected, PutError::Refused(error) if error.is("ResourceNotFoundException")),
        "{rejected}"
    );
}

#[tokio::test]
async fn put_to_an_unreachable_endpoint_fails_after_the_retry_period() {
    // No server listens on this port.
    let client = clients::kinesis("http://127.0.0.1:1");
    let mut config = ProducerSettings::new("lib-unreachable");
    config.try_for = Duration::from_millis(300);
    let producer = Producer::start(client, config);
    let error = producer.put("k", "x").await.unwrap().await.unwrap_err();
    assert!(
        matches!(&error, PutError::GivenUp { last, .. } if last.starts_with("ListShards")),
        "{error}"
    );
    producer.close().await.unwrap();
}

#[tokio::test]
async fn put_blocks_while_the_buffer_is_full_and_then_resumes() {
    let (client, name) = stream(1).await;
    let mut config = ProducerSettings::new(&name);
    config.record_bytes = 1_000;
    config.buffer_bytes = 3_000;
    // The linger time never expires, so only full aggregates free buffer space.
    config.linger = Duration::from_secs(3_600);
    config.aggregate_bytes = 1_000;
    let producer = Producer::start(client, config);
    let mut receipts = Vec::new();
    // Two records fill an aggregate, which is then sent. The buffer holds at most three.
    for n in 0..20 {
        receipts.push(
            producer
                .put(format!("k{n}"), vec![b'x'; 700])
                .await
                .unwrap(),
        );
    }
    let waits = producer.put("k", vec![b'x'; 700]);
    drop(waits);
    producer.close().await.unwrap();
    for receipt in receipts {
        receipt.await.unwrap();
    }
}

#[tokio::test]
async fn dropped_producer_still_sends_its_buffered_records() {
    let (client, name) = stream(1).await;
    let mut config = ProducerSettings::new(&name);
    config.linger = Duration::from_secs(3_600);
    let producer = Producer::start(client, config);
    let receipt = producer.put("k", "x").await.unwrap();
    drop(producer);
    receipt.await.unwrap();
}

/// Fails, then panics, then works.
struct Stumble(AtomicUsize);

impl AsyncProcess for Stumble {
    async fn process(
        &self,
        records: Records,
        checkpointer: &mut Checkpointer,
    ) -> Result<(), ProcessorError> {
        match self.0.fetch_add(1, Ordering::SeqCst) {
            0 => {
                // Checkpoints the first two records.
                checkpointer
                    .checkpoint_at(&records.records[1].position)
                    .await?;
                Err("no".into())
            }
            1 => panic!("a processor may panic"),
            _ => Ok(()),
        }
    }
}

#[tokio::test]
async fn processing_resumes_after_the_checkpoint_following_an_error_or_panic() {
    let (client, name) = stream(1).await;
    put(&client, &name, 0..5).await;
    let (consumer, mut events) = consume(settings(&name), Stumble(AtomicUsize::new(0)));
    assert_eq!(data(&mut events, 5).await, ["0", "1", "2", "3", "4"]);
    for _ in 0..2 {
        let started = next(&mut events).await;
        let Event::Started(ShardStart {
            checkpoint: Checkpoint::At(at),
            ..
        }) = started
        else {
            panic!("{started:?}");
        };
        assert_eq!(
            at.sub_sequence_number, 1,
            "the checkpoint lies in an aggregated record"
        );
        assert_eq!(data(&mut events, 3).await, ["2", "3", "4"]);
    }
    consumer.shutdown().await.unwrap();
}

/// Fails on every batch. After a restart, its initialization blocks until the test releases it.
struct Hopeless {
    ends: tokio::sync::Semaphore,
}

impl AsyncProcess for Hopeless {
    async fn process(&self, _: Records, _: &mut Checkpointer) -> Result<(), ProcessorError> {
        Err("no".into())
    }

    async fn initialize(&self, at: &Checkpoint) {
        assert_eq!(*at, Checkpoint::TrimHorizon);
        // Only the first processor has a permit. Later ones wait until the test adds more.
        self.ends.acquire().await.unwrap().forget();
    }
}

#[tokio::test]
async fn processor_without_records_does_not_advance_the_checkpoint() {
    let (client, name) = stream(1).await;
    put(&client, &name, 0..3).await;
    let config = settings(&name);
    let (kinesis, dynamodb) = (client.clone(), clients::dynamodb(&endpoint()));
    let (sender, mut events) = mpsc::unbounded_channel();
    let with = Arc::new(Hopeless {
        ends: tokio::sync::Semaphore::new(1),
    });
    let shared = Arc::clone(&with);
    let table = config.application.clone();
    let consumer = Consumer::start(kinesis, dynamodb, config, move |shard: &str| Reporter {
        shard: shard.to_owned(),
        sender: sender.clone(),
        with: Arc::clone(&shared),
    });
    // The first processor fails. The second one starts, and is shut down before it gets any records.
    assert_eq!(data(&mut events, 3).await.len(), 3);
    assert!(matches!(next(&mut events).await, Event::Started(_)));
    // `biased` polls the shutdown first, so it is requested before the permit is added.
    let (ended, ()) = tokio::join!(biased; consumer.shutdown(), async { with.ends.add_permits(1) });
    ended.unwrap();
    let got = clients::dynamodb(&endpoint()).get_item().table_name(table);
    let key = AttributeValue::S("shardId-000000000000".to_owned());
    let item = got.key("leaseKey", key).send().await.unwrap().item.unwrap();
    assert_eq!(
        item["checkpoint"],
        AttributeValue::S("TRIM_HORIZON".to_owned())
    );
}

/// Assigns its own lease to another owner before it checkpoints.
struct Robbed {
    table: String,
    seen: mpsc::UnboundedSender<CheckpointError>,
}

impl AsyncProcess for Robbed {
    async fn process(
        &self,
        _: Records,
        checkpointer: &mut Checkpointer,
    ) -> Result<(), ProcessorError> {
        let take = clients::dynamodb(&endpoint())
            .update_item()
            .table_name(&self.table);
        take.key(
            "leaseKey",
            AttributeValue::S("shardId-000000000000".to_owned()),
        )
        .update_expression("SET leaseOwner = :thief ADD leaseCounter :one")
        .expression_attribute_values(":thief", AttributeValue::S("thief".to_owned()))
        .expression_attribute_values(":one", AttributeValue::N("1".to_owned()))
        .send()
        .await?;
        if let Err(error) = checkpointer.checkpoint().await {
            self.seen.send(error)?;
        }
        Ok(())
    }
}

#[tokio::test]
async fn checkpoint_fails_after_the_lease_is_lost() {
    let (client, name) = stream(1).await;
    put(&client, &name, 0..3).await;
    let mut config = settings(&name);
    // The stolen lease expires after this time.
    config.lease_duration = Duration::from_secs(3);
    let table = config.application.clone();
    let (seen, mut errors) = mpsc::unbounded_channel();
    let (consumer, mut events) = consume(
        config,
        Robbed {
            table: table.clone(),
            seen,
        },
    );
    assert_eq!(data(&mut events, 3).await.len(), 3);
    let error = errors.recv().await.unwrap();
    assert_eq!(error, CheckpointError::LeaseLost(LeaseLost));
    assert!(matches!(next(&mut events).await, Event::Lost));
    let got = clients::dynamodb(&endpoint()).get_item().table_name(table);
    let key = AttributeValue::S("shardId-000000000000".to_owned());
    let item = got.key("leaseKey", key).send().await.unwrap().item.unwrap();
    assert_eq!(
        item["checkpoint"],
        AttributeValue::S("TRIM_HORIZON".to_owned())
    );
    assert_eq!(item["leaseOwner"], AttributeValue::S("thief".to_owned()));
    // The other owner never renews the lease, so the worker regains it and rereads all records.
    assert_eq!(data(&mut events, 3).await, ["0", "1", "2"]);
    consumer.shutdown().await.unwrap();
}

#[tokio::test]
async fn application_starts_at_its_initial_position() {
    let (client, name) = stream(1).await;
    put(&client, &name, 0..3).await;
    // Arrival times have millisecond resolution.
    tokio::time::sleep(Duration::from_millis(20)).await;
    let between = SystemTime::now();
    tokio::time::sleep(Duration::from_millis(20)).await;
    put(&client, &name, 3..5).await;
    let cases = [
        (StartAt::TrimHorizon, 0),
        (StartAt::Timestamp(between), 3),
        (StartAt::Latest, 5),
    ];
    for (start, first) in cases {
        for read in [
            Read::Polling {
                pause: Duration::from_millis(50),
            },
            Read::FanOut,
        ] {
            let mut config = settings(&name);
            config.application = format!("{name}-{first}-{}", read == Read::FanOut);
            (config.start, config.read) = (start, read);
            let (consumer, mut events) = consume(config, NoOp);
            let expected: Vec<String> = (first..5).map(|n| n.to_string()).collect();
            if first < 5 {
                assert_eq!(
                    data(&mut events, expected.len()).await,
                    expected,
                    "{start:?} {read:?}"
                );
            } else {
                // The consumer may not have started yet, so put repeatedly until a record arrives. No older record may
                // arrive.
                let received = loop {
                    let received = client.put_record().stream_name(&name).partition_key("late");
                    received
                        .data(aws_sdk_kinesis::primitives::Blob::new("late"))
                        .send()
                        .await
                        .unwrap();
                    if let Ok(received) =
                        tokio::time::timeout(Duration::from_millis(200), data(&mut events, 1)).await
                    {
                        break received;
                    }
                };
                assert!(received.iter().all(|data| data == "late"), "{received:?}");
            }
            consumer.shutdown().await.unwrap();
        }
    }
}

/// Takes longer than the interval at which workers scan the leases.
struct Slow;

impl AsyncProcess for Slow {
    async fn process(&self, _: Records, _: &mut Checkpointer) -> Result<(), ProcessorError> {
        tokio::time::sleep(Duration::from_secs(3)).await;
        Ok(())
    }
}

#[tokio::test]
async fn merged_shard_is_read_after_both_parents_are_finished() {
    let (client, name) = stream(2).await;
    // "k" belongs to one of the two shards, so the other one is finished immediately.
    put(&client, &name, 0..3).await;
    let merge = client.merge_shards().stream_name(&name);
    let merge = merge.shard_to_merge("shardId-000000000000");
    merge
        .adjacent_shard_to_merge("shardId-000000000001")
        .send()
        .await
        .unwrap();
    active(&client, &name).await;
    put(&client, &name, 3..5).await;
    let (consumer, mut events) = consume(settings(&name), Slow);
    let (mut order, mut received) = (Vec::new(), Vec::new());
    while received.len() < 5 {
        match next(&mut events).await {
            Event::Started(start) => order.push(format!("begin {}", &start.shard_id[19..])),
            Event::Ended(shard) => order.push(format!("end {}", &shard[19..])),
            Event::Received(records) => received.extend(records.into_iter().map(|r| r.data)),
            Event::Lost => panic!("there is no other worker"),
        }
    }
    assert_eq!(received, ["0", "1", "2", "3", "4"]);
    let child = order.iter().position(|what| what == "begin 2").unwrap();
    for end in ["end 0", "end 1"] {
        assert!(order[..child].iter().any(|what| what == end), "{order:?}");
    }
    consumer.shutdown().await.unwrap();
}

#[tokio::test]
async fn processor_that_exceeds_the_shutdown_timeout_is_aborted() {
    let (client, name) = stream(1).await;
    put(&client, &name, 0..1).await;
    let mut config = settings(&name);
    config.shutdown_timeout = Duration::from_millis(50);
    let (consumer, mut events) = consume(config, Slow);
    assert_eq!(data(&mut events, 1).await, ["0"]);
    let error = consumer.shutdown().await.unwrap_err();
    assert!(
        matches!(error, ConsumerError::HurriedEnd { left: 1, .. }),
        "{error}"
    );
}

#[tokio::test]
async fn consumer_of_a_missing_stream_returns_an_error() {
    let mut config = settings("lib-no-stream");
    config.read = Read::FanOut;
    let (mut consumer, _events) = consume(config, NoOp);
    let error = consumer.ended().await.unwrap_err();
    assert!(
        matches!(&error, ConsumerError::SetUp(error) if error.is("ResourceNotFoundException")),
        "{error}"
    );
    assert_eq!(consumer.shutdown().await.unwrap_err(), error);
}
