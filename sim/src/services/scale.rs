//! The scale workload: a stream whose blocks refer to compressed batches in the log, then a queue and a topic that gain
//! partitions. The queue predates the cluster's shared partitions, and moves to them. The topic fans most messages out
//! from a cursor. Faults hit both phases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures::future::join_all;
use levada_broker::{RecordOutcome, StreamRecord};
use levada_types::{AccountId, Region};
use serde_json::{Value, json};

use super::client::{Client, kinesis, sns, sqs, text};
use super::resources::{arn, queue_url};
use super::stacks::ensure;
use crate::nemesis::Nemesis;
use crate::random::Random;
use crate::trace::now_ms;
use crate::workload::Shared;
use crate::world::{Failure, World};

/// One more than the number of partitions of a new queue.
pub(crate) const MEMBERS: usize = 4;
const NAME: &str = "scale";
const SUBSCRIBERS: usize = 7;
/// Two records form a compressed batch.
const RECORD_BYTES: usize = 32 << 10;
/// The size of an attribute of the queue's messages, so that its partitions have enough load to be shared.
const PADDING_BYTES: usize = 400;
const RUN_MS_MAX: u64 = 600_000;
/// Longer than the lease of a worker that died while it moved held copies.
const DELIVERY_MS_MAX: u64 = 150_000;

/// Flags shared between the simulation loop and its clients.
#[derive(Default)]
struct Signals {
    wants_faults: AtomicBool,
    retains_log_file: AtomicBool,
}

pub(crate) fn run(world: &mut World, nemesis: &mut Nemesis, fault_ms: u64) -> Result<(), Failure> {
    let (finished, result) = mpsc::channel();
    let signals = Arc::new(Signals::default());
    let clients = Clients {
        shared: world.shared.clone(),
        signals: signals.clone(),
        fault_ms,
    };
    world.clients.spawn(async move {
        finished.send(clients.run().await).ok();
    });
    for ms in 0..RUN_MS_MAX + 2 * fault_ms {
        crate::repair::advance(world, nemesis, 1)?;
        if signals.wants_faults.load(Ordering::Relaxed) {
            nemesis.act(world)?;
        } else {
            nemesis.continue_incident(world)?;
        }
        if ms.is_multiple_of(1_000)
            && world
                .machines
                .iter()
                .any(|machine| machine.retains_log_file())
        {
            signals.retains_log_file.store(true, Ordering::Relaxed);
        }
        if let Ok(result) = result.try_recv() {
            return result;
        }
    }
    Err(Failure::Stuck(
        "no block was linked, no part was added, or a request keeps failing".to_owned(),
    ))
}

/// Messages that one request sent.
struct Batch {
    bodies: Vec<String>,
    is_acknowledged: bool,
}

/// Data that compresses to about two thirds.
fn payload(number: u64) -> Bytes {
    let mut noise = Random::new(number, "record");
    let word = |index| {
        if index % 32 < 12 {
            number
        } else {
            noise.within(0..=u64::MAX)
        }
    };
    (0..RECORD_BYTES / 8)
        .map(word)
        .flat_map(u64::to_be_bytes)
        .collect()
}

struct Clients {
    shared: Arc<Shared>,
    signals: Arc<Signals>,
    fault_ms: u64,
}

impl Clients {
    async fn run(self) -> Result<(), Failure> {
        let mut client = Client::new(&self.shared, "creator");
        client
            .call(kinesis(
                "CreateStream",
                json!({"StreamName": NAME, "ShardCount": 1}),
            ))
            .await;
        client.call(sns("CreateTopic", &[("Name", NAME)])).await;
        client.create_queue(NAME).await;
        let subscribers: Vec<_> = (0..SUBSCRIBERS)
            .map(|n| format!("subscriber-{n}"))
            .collect();
        for queue in &subscribers {
            client.create_queue(queue).await;
            let (topic, queue) = (arn("sns", NAME), arn("sqs", queue));
            client
                .call(sns(
                    "Subscribe",
                    &[
                        ("TopicArn", &topic),
                        ("Protocol", "sqs"),
                        ("Endpoint", &queue),
                        ("Attributes.entry.1.key", "RawMessageDelivery"),
                        ("Attributes.entry.1.value", "true"),
                    ],
                ))
                .await;
        }
        let increase = self.shared.access.operate(0, |operator| async move {
            operator.increase_partitions(2 * MEMBERS as u32).await
        });
        let increased = increase.await;
        ensure(
            matches!(increased, Some(Ok(_))),
            "partitions can be added",
            increased,
        )?;
        let ((), records) = tokio::join!(self.faults(), self.put_records());
        let ((), sent, published) = tokio::join!(self.faults(), self.send(false), self.send(true));
        self.check_stream(records).await?;
        self.check_queues(&[NAME.to_owned()], &sent).await?;
        self.check_queues(&subscribers, &published).await
    }

    async fn faults(&self) {
        self.signals.wants_faults.store(true, Ordering::Relaxed);
        tokio::time::sleep(std::time::Duration::from_millis(self.fault_ms)).await;
        self.signals.wants_faults.store(false, Ordering::Relaxed);
    }

    /// Returns the acknowledged records. Continues after the faults until blocks depend on a purged log file.
    async fn put_records(&self) -> BTreeSet<u64> {
        let mut client = Client::new(&self.shared, "stream");
        let (mut acknowledged, end_ms) = (BTreeSet::new(), now_ms() + self.fault_ms);
        while now_ms() < end_ms || !self.signals.retains_log_file.load(Ordering::Relaxed) {
            let numbers = [(); 2].map(|()| self.shared.take_number());
            let put =
                self.shared
                    .access
                    .call(client.random.index(MEMBERS), move |broker| async move {
                        let stream = broker
                            .streams()
                            .find(AccountId::DEFAULT, &Region::us_east_1(), NAME)
                            .await
                            .ok()??;
                        let record = |number: u64| StreamRecord {
                            span: None,
                            hash: 0,
                            partition_key: number.to_string(),
                            data: payload(number),
                        };
                        broker
                            .streams()
                            .put_records_compressed(&stream, numbers.map(record).into())
                            .await
                            .ok()?
                            .pop()
                    });
            if matches!(put.await, Some(Some(RecordOutcome::Stored { .. }))) {
                acknowledged.extend(numbers);
            }
            client.sleep(10..=100).await;
        }
        acknowledged
    }

    async fn check_stream(&self, mut missing: BTreeSet<u64>) -> Result<(), Failure> {
        let mut client = Client::new(&self.shared, "reader");
        let start = json!({"StreamName": NAME, "ShardId": "shardId-000000000000", "ShardIteratorType": "TRIM_HORIZON"});
        let mut iterator =
            client.call(kinesis("GetShardIterator", start)).await["ShardIterator"].take();
        let deadline_ms = now_ms() + DELIVERY_MS_MAX;
        while !missing.is_empty() && now_ms() < deadline_ms {
            let mut page = client
                .call(kinesis(
                    "GetRecords",
                    json!({"ShardIterator": iterator, "Limit": 19}),
                ))
                .await;
            for record in page["Records"].as_array().into_iter().flatten() {
                let number = text(&record["PartitionKey"]).parse().unwrap_or_default();
                ensure(
                    record["Data"] == BASE64_STANDARD.encode(payload(number)),
                    "a record is read as it was written",
                    number,
                )?;
                missing.remove(&number);
            }
            iterator = page["NextShardIterator"].take();
            client.sleep(10..=50).await;
        }
        ensure(
            missing.is_empty(),
            "every acknowledged record is read",
            missing,
        )
    }

    /// Sends to the queue or the topic. Continues after the faults until it has grown, and then uses the new partition.
    async fn send(&self, is_topic: bool) -> Vec<Batch> {
        let mut client = Client::new(&self.shared, if is_topic { "publisher" } else { "sender" });
        let (mut batches, end_ms, mut since_growth) = (Vec::new(), now_ms() + self.fault_ms, 0);
        while now_ms() < end_ms || since_growth < 20 {
            // Two messages are few enough to be published directly.
            let count = if client.random.per_mille(100) { 2 } else { 10 };
            let bodies: Vec<_> = (0..count)
                .map(|_| self.shared.take_number().to_string())
                .collect();
            let request = if is_topic {
                let members = bodies.iter().zip(1..).flat_map(|(body, n)| {
                    ["Id", "Message"].map(|name| {
                        (
                            format!("PublishBatchRequestEntries.member.{n}.{name}"),
                            body.clone(),
                        )
                    })
                });
                let members: Vec<_> = members
                    .chain([("TopicArn".to_owned(), arn("sns", NAME))])
                    .collect();
                sns(
                    "PublishBatch",
                    &members
                        .iter()
                        .map(|(name, value)| (&**name, &**value))
                        .collect::<Vec<_>>(),
                )
            } else {
                let padding = json!({"padding": {"DataType": "String", "StringValue": ".".repeat(PADDING_BYTES)}});
                let entries: Value = bodies
                    .iter()
                    .map(|body| json!({"Id": body, "MessageBody": body, "MessageAttributes": padding}))
                    .collect();
                sqs(
                    "SendMessageBatch",
                    json!({"QueueUrl": queue_url(NAME), "Entries": entries}),
                )
            };
            let response = client.try_call(request).await;
            batches.push(Batch {
                bodies,
                is_acknowledged: response
                    .is_some_and(|response| !response.to_string().contains("SenderFault")),
            });
            since_growth += usize::from(
                self.partition_count(is_topic, client.random.index(MEMBERS))
                    .await
                    >= Some(if is_topic { MEMBERS } else { MEMBERS + 1 }),
            );
            client
                .sleep(if since_growth > 0 {
                    100..=300
                } else if is_topic {
                    40..=80
                } else {
                    0..=5
                })
                .await;
        }
        batches
    }

    async fn partition_count(&self, is_topic: bool, machine: usize) -> Option<usize> {
        let pending = self.shared.access.call(machine, move |broker| async move {
            let (account, region) = (AccountId::DEFAULT, Region::us_east_1());
            Some(if is_topic {
                broker
                    .topics()
                    .find_local(account, &region, NAME)?
                    .partitions()
                    .len()
            } else {
                broker
                    .queues()
                    .find_local(&(account, region, NAME.parse().ok()?))?
                    .partitions
                    .len()
            })
        });
        pending.await?
    }

    /// Receives until every queue has each batch that was acknowledged, or of which any queue has a message.
    async fn check_queues(&self, queues: &[String], batches: &[Batch]) -> Result<(), Failure> {
        let mut consumers: Vec<_> = queues
            .iter()
            .map(|queue| (queue, Client::new(&self.shared, queue), BTreeMap::new()))
            .collect();
        let deadline_ms = now_ms() + DELIVERY_MS_MAX;
        loop {
            let drains = consumers
                .iter_mut()
                .map(|(queue, client, received)| drain(client, queue, received));
            join_all(drains)
                .await
                .into_iter()
                .collect::<Result<(), _>>()?;
            let incomplete = batches.iter().find(|batch| {
                let copies = consumers
                    .iter()
                    .map(|(_, _, received)| {
                        batch
                            .bodies
                            .iter()
                            .filter(|body| received.contains_key(*body))
                            .count()
                    })
                    .sum::<usize>();
                (batch.is_acknowledged || copies > 0) && copies != batch.bodies.len() * queues.len()
            });
            if incomplete.is_none() || now_ms() > deadline_ms {
                return ensure(
                    incomplete.is_none(),
                    "a batch reaches all of its queues, or is unacknowledged and reaches none",
                    incomplete.map(|batch| &batch.bodies),
                );
            }
        }
    }
}

/// Adds messages to `received`, with their highest receive counts, until the queue is empty.
async fn drain(
    client: &mut Client,
    queue: &str,
    received: &mut BTreeMap<String, u32>,
) -> Result<(), Failure> {
    let input = json!({"QueueUrl": queue_url(queue), "MaxNumberOfMessages": 10, "WaitTimeSeconds": 2, "VisibilityTimeout": 60, "AttributeNames": ["ApproximateReceiveCount"]});
    loop {
        let response = client.call(sqs("ReceiveMessage", input.clone())).await;
        let mut entries = Vec::new();
        for message in response["Messages"].as_array().into_iter().flatten() {
            let count = text(&message["Attributes"]["ApproximateReceiveCount"])
                .parse()
                .unwrap_or_default();
            ensure(
                received.insert(text(&message["Body"]), count) < Some(count),
                "a queue stores a message once",
                (queue, message),
            )?;
            entries.push(json!({"Id": message["Body"], "ReceiptHandle": message["ReceiptHandle"]}));
        }
        if entries.is_empty() {
            return Ok(());
        }
        client
            .call(sqs(
                "DeleteMessageBatch",
                json!({"QueueUrl": queue_url(queue), "Entries": entries}),
            ))
            .await;
    }
}
