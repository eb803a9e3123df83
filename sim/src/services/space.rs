//! The space workload: streams and queues fill every node's volume, half of the data is deleted, and sends must resume.
//! Faults hit both the filling and the deletion.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::client::{Client, kinesis, sqs, text};
use super::resources::queue_url;
use super::stacks::ensure;
use crate::machine::Slot;
use crate::nemesis::{Kind, Nemesis};
use crate::trace::now_ms;
use crate::workload::Shared;
use crate::world::{FIRST_MEMBERS, Failure, World};

/// Faults that interrupt the reclamation.
pub(crate) const FAULTS: [Kind; 7] = [
    Kind::Kill,
    Kind::PowerLoss,
    Kind::PowerLossOfAll,
    Kind::PowerCutInWrite,
    Kind::Stop,
    Kind::Isolate,
    Kind::Checkpoint,
];
/// The name of a stream and a queue whose data is deleted completely.
const DOOMED: &str = "doomed";
/// A stream that stays, and a queue that loses every second message.
const RETAINED: &str = "kept";
const BODY_BYTES: usize = 32 << 10;
/// The volumes count as full once the nodes have reported that for this long.
const FULL_MS: u64 = 8_000;
/// The limit for each of resuming sends and reading the remaining data.
const PHASE_MS_MAX: u64 = 60_000;
const RUN_MS_MAX: u64 = 600_000;
const CHECK_INTERVAL_MS: u64 = 20;

pub(crate) fn run(world: &mut World, nemesis: &mut Nemesis, fault_ms: u64) -> Result<(), Failure> {
    let (finished, result) = mpsc::channel();
    let wants_faults = Arc::new(AtomicBool::new(false));
    let clients = Clients {
        shared: world.shared.clone(),
        wants_faults: wants_faults.clone(),
        fault_ms,
    };
    world.clients.spawn(async move {
        finished.send(clients.run().await).ok();
    });
    for ms in 0..RUN_MS_MAX + 2 * fault_ms {
        crate::repair::advance(world, nemesis, 1)?;
        if wants_faults.load(Ordering::Relaxed) {
            nemesis.act(world)?;
        }
        if ms.is_multiple_of(CHECK_INTERVAL_MS) {
            let overflowed = world.machines.iter().position(|m| m.has_overflowed());
            ensure(
                overflowed.is_none(),
                "the reserve is never used up",
                overflowed,
            )?;
        }
        if let Ok(result) = result.try_recv() {
            return result;
        }
    }
    let reason = "the volumes do not fill, or a deletion keeps failing";
    Err(Failure::Stuck(reason.to_owned()))
}

fn body(number: u64) -> String {
    format!("{number:08}").repeat(BODY_BYTES / 8)
}

/// Returns the number of an intact body.
fn number_of(found: &str) -> Result<u64, Failure> {
    let number = found.get(..8).and_then(|digits| digits.parse().ok());
    let number = number.filter(|number| found == body(*number));
    ensure(number.is_some(), "data is read as written", found.get(..16))?;
    Ok(number.unwrap_or_default())
}

async fn send(client: &mut Client, queue: &str, number: u64) -> bool {
    let input = json!({"QueueUrl": queue_url(queue), "MessageBody": body(number)});
    client.try_call(sqs("SendMessage", input)).await.is_some()
}

async fn put(client: &mut Client, stream: &str, number: u64) -> bool {
    let data = BASE64_STANDARD.encode(body(number));
    let input = json!({"StreamName": stream, "PartitionKey": "key", "Data": data});
    client.try_call(kinesis("PutRecord", input)).await.is_some()
}

/// Returns the number and the receipt handle of each message.
async fn receive(client: &mut Client) -> Result<Vec<(u64, Value)>, Failure> {
    let input = json!({"QueueUrl": queue_url(RETAINED), "MaxNumberOfMessages": 10, "WaitTimeSeconds": 1, "VisibilityTimeout": 10});
    let response = client.call(sqs("ReceiveMessage", input)).await;
    let messages = response["Messages"].as_array().into_iter().flatten();
    messages
        .map(|m| Ok((number_of(&text(&m["Body"]))?, m["ReceiptHandle"].clone())))
        .collect()
}

struct Clients {
    shared: Arc<Shared>,
    wants_faults: Arc<AtomicBool>,
    fault_ms: u64,
}

impl Clients {
    async fn run(self) -> Result<(), Failure> {
        let mut client = Client::new(&self.shared, "space");
        for name in [DOOMED, RETAINED] {
            let input = json!({"StreamName": name, "ShardCount": 1});
            client.call(kinesis("CreateStream", input)).await;
            client.create_queue(name).await;
        }
        let ((), (records, messages)) = tokio::join!(self.faults(), self.fill(&mut client));
        let (doomed, retained) = messages.into_iter().partition(|number| number % 2 == 0);
        let ((), deleted) = tokio::join!(self.faults(), delete_half(&mut client, doomed));
        deleted?;
        let deadline_ms = now_ms() + PHASE_MS_MAX;
        while self.full_nodes().await != [Some(false); FIRST_MEMBERS]
            || !send(&mut client, DOOMED, 0).await
        {
            let invariant = "deleting half of the data unblocks every node";
            ensure(now_ms() < deadline_ms, invariant, self.full_nodes().await)?;
            client.sleep(200..=400).await;
        }
        check_remaining(&mut client, records, retained).await
    }

    async fn faults(&self) {
        self.wants_faults.store(true, Ordering::Relaxed);
        tokio::time::sleep(std::time::Duration::from_millis(self.fault_ms)).await;
        self.wants_faults.store(false, Ordering::Relaxed);
    }

    /// Whether each node's disk is full. `None` for a node that is down.
    async fn full_nodes(&self) -> Vec<Option<bool>> {
        let mut nodes = Vec::new();
        for machine in 0..FIRST_MEMBERS {
            let is_full = |slot: &Slot| {
                let status = slot.node()?.status();
                Some(status.repair.disk_full.contains(&status.node))
            };
            nodes.push(
                self.shared
                    .access
                    .call_node(machine, is_full, std::future::ready)
                    .await,
            );
        }
        nodes
    }

    /// Returns the acknowledged records and messages of [`RETAINED`].
    async fn fill(&self, client: &mut Client) -> (BTreeSet<u64>, BTreeSet<u64>) {
        let (mut records, mut messages) = (BTreeSet::new(), BTreeSet::new());
        let mut had_space_ms = now_ms();
        for number in 0.. {
            let full = self.full_nodes().await.into_iter();
            if full.filter(|is_full| *is_full == Some(true)).count() < 2 {
                had_space_ms = now_ms();
            } else if now_ms() > had_space_ms + FULL_MS {
                break;
            }
            // Alternating runs, so that streams fill whole log files and are linked.
            if number / 24 % 2 == 0 {
                put(client, DOOMED, number).await;
                records.extend(put(client, RETAINED, number).await.then_some(number));
            } else {
                send(client, DOOMED, number).await;
                messages.extend(send(client, RETAINED, number).await.then_some(number));
            }
            let is_full = had_space_ms + 1_000 < now_ms();
            client
                .sleep(if is_full { 200..=400 } else { 10..=50 })
                .await;
        }
        (records, messages)
    }
}

async fn delete_half(client: &mut Client, mut messages: BTreeSet<u64>) -> Result<(), Failure> {
    // A repeated request fails if the first one has succeeded.
    let stream = json!({"StreamName": DOOMED});
    while client
        .call(kinesis("ListStreams", json!({})))
        .await
        .to_string()
        .contains(DOOMED)
    {
        client
            .try_call(kinesis("DeleteStream", stream.clone()))
            .await;
        client.sleep(100..=200).await;
    }
    let queue = json!({"QueueUrl": queue_url(DOOMED)});
    client.call(sqs("PurgeQueue", queue)).await;
    while !messages.is_empty() {
        for (number, handle) in receive(client).await? {
            if number % 2 == 0 {
                let input = json!({"QueueUrl": queue_url(RETAINED), "ReceiptHandle": handle});
                client.call(sqs("DeleteMessage", input)).await;
                messages.remove(&number);
            }
        }
    }
    Ok(())
}

async fn check_remaining(
    client: &mut Client,
    mut records: BTreeSet<u64>,
    mut messages: BTreeSet<u64>,
) -> Result<(), Failure> {
    let start = json!({"StreamName": RETAINED, "ShardId": "shardId-000000000000", "ShardIteratorType": "TRIM_HORIZON"});
    let mut iterator =
        client.call(kinesis("GetShardIterator", start)).await["ShardIterator"].take();
    let deadline_ms = now_ms() + PHASE_MS_MAX;
    while !(records.is_empty() && messages.is_empty()) {
        let invariant = "all data that was not deleted is read";
        ensure(now_ms() < deadline_ms, invariant, (&records, &messages))?;
        let input = json!({"ShardIterator": iterator, "Limit": 10});
        let mut page = client.call(kinesis("GetRecords", input)).await;
        for record in page["Records"].as_array().into_iter().flatten() {
            let data = BASE64_STANDARD.decode(text(&record["Data"]));
            records.remove(&number_of(&String::from_utf8_lossy(
                &data.unwrap_or_default(),
            ))?);
        }
        iterator = page["NextShardIterator"].take();
        for (number, _) in receive(client).await? {
            messages.remove(&number);
        }
    }
    Ok(())
}
