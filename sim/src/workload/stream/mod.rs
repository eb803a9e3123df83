//! The stream workload: producers put records, readers follow the shards on random nodes, and a resharder splits and
//! merges them. After all faults have ended, a sweeper reads everything once more on each node.

mod cursors;
mod producer;
mod reader;
mod resharder;
mod sweeper;

use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use levada_broker::{Broker, Stream, StreamRecord};
use levada_engine::proto::{Record, StreamRow};
use levada_types::{AccountId, Region};

use super::Shared;
use crate::net::MachineId;
use crate::random::Random;
use crate::stream_event::{Seen, Sent, StreamEvent};
use crate::trace::event;

const NAME: &str = "clicks";
/// The initial number of shards.
const SHARDS: u32 = 3;
/// Longer than any run, so that nothing may expire.
pub(crate) const RETENTION_HOURS: u32 = 24;
/// A shard's block is complete at this size.
const BLOCK_BYTES: usize = 256 << 10;
const PRODUCERS: u64 = 2;
const READERS: u64 = 2;
/// The number of partition keys per producer.
const KEYS: u64 = 4;
/// The delay before a failed call is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The progress of the stream workload.
#[derive(Default)]
pub(crate) struct Progress {
    producers_ended: AtomicU64,
    swept: AtomicBool,
    /// Records are larger with tiered storage, so that there are blocks to upload.
    pub(crate) is_tiered: AtomicBool,
}

impl Progress {
    /// Whether every shard was read to its end at every node, after the last put.
    pub(crate) fn is_swept(&self) -> bool {
        self.swept.load(Ordering::Relaxed)
    }

    fn mark_producer_finished(&self) {
        self.producers_ended.fetch_add(1, Ordering::Relaxed);
    }

    fn producers_finished(&self) -> bool {
        self.producers_ended.load(Ordering::Relaxed) == PRODUCERS
    }
}

/// Creates the stream and starts its clients.
pub(super) async fn run(shared: Arc<Shared>) {
    create(&shared).await;
    for n in 0..PRODUCERS {
        let random = Random::new(shared.seed, &format!("producer {n} of {NAME}"));
        tokio::spawn(producer::run(shared.clone(), random, n));
    }
    for n in 0..READERS {
        let random = Random::new(shared.seed, &format!("reader {n} of {NAME}"));
        tokio::spawn(reader::run(shared.clone(), random, n));
    }
    let random = Random::new(shared.seed, "resharder");
    tokio::spawn(resharder::run(shared.clone(), random));
    tokio::spawn(sweeper::run(shared));
}

async fn create(shared: &Shared) {
    let mut machine = 0;
    loop {
        let row = StreamRow {
            account: AccountId::DEFAULT.to_string(),
            region: Region::us_east_1().to_string(),
            name: NAME.to_owned(),
            retention_hours: RETENTION_HOURS,
            ..StreamRow::default()
        };
        let created = shared.access.call(machine, move |broker| async move {
            if find(&broker).await.is_some() {
                return true;
            }
            matches!(broker.streams().create(row, SHARDS).await, Ok(Ok(_)))
        });
        if created.await == Some(true) {
            return;
        }
        event!(shared.trace, "no stream yet at machine {machine}");
        machine = (machine + 1) % shared.access.machines();
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// The stream as this node knows it.
async fn find(broker: &Broker) -> Option<Arc<Stream>> {
    let region = Region::us_east_1();
    let found = broker
        .streams()
        .find(AccountId::DEFAULT, &region, NAME)
        .await;
    found.ok().flatten()
}

/// The event that reports a node's view of the stream's shards.
fn described(machine: MachineId, stream: &Stream) -> StreamEvent {
    StreamEvent::Described {
        machine,
        version: stream.row.version,
        shards: stream.shards().cloned().collect(),
    }
}

/// The hash key of a partition key. Consecutive keys are spread far apart.
pub(crate) fn hash_of_key(key: u64) -> u128 {
    u128::from(key + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15_F39C_C060_5CED_C835)
}

fn digest_of(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}

/// Decodes a record. One without a number becomes record 0, which no producer sends.
fn seen(record: &Record) -> Seen {
    let number = record.payload.first_chunk::<8>();
    Seen {
        position: record.position,
        arrived_ms: record.sent_at,
        sent: Sent {
            number: number.map_or(0, |bytes| u64::from_be_bytes(*bytes)),
            key: record.group.parse().unwrap_or(u64::MAX),
            digest: digest_of(&record.payload),
        },
    }
}

/// Puts records that each fill a block, without reporting them to the invariants.
pub(crate) async fn put_blocks(shared: Arc<Shared>) {
    for machine in 0..shared.access.machines() {
        let record = StreamRecord {
            span: None,
            hash: hash_of_key(machine as u64),
            partition_key: machine.to_string(),
            data: vec![0; BLOCK_BYTES].into(),
        };
        let put = shared.access.call(machine, move |broker| async move {
            let stream = find(&broker).await?;
            broker
                .streams()
                .put_records(&stream, vec![record])
                .await
                .ok()
        });
        put.await;
    }
}

/// Deletes the stream, retrying on one machine after another.
pub(crate) async fn delete(shared: Arc<Shared>) {
    for machine in (0..shared.access.machines()).cycle() {
        let deleted = shared.access.call(machine, |broker| async move {
            let stream = find(&broker).await?;
            broker.streams().delete(&stream).await.ok()?.ok()
        });
        if deleted.await.flatten().is_some() {
            return;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}
