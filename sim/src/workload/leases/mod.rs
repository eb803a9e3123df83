//! Workers that share a lease table, as KCL workers do. They steal, renew and checkpoint leases, and read, scan and
//! query them, each call on a random node. The index by owner is added while they run. After all faults have ended, a
//! sweeper takes every lease once more and reads it on each node.
//!
//! A worker uses a new owner ID whenever it takes a lease, so that its earlier writes are rejected. It also takes the
//! lease again after a write without a response. A checkpoint therefore needs no condition other than the owner.

mod calls;
mod item;
mod sweeper;
mod worker;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use levada_broker::Broker;
use levada_engine::proto::{
    IndexConfig, IndexRow, KeyDefinition, KeySchema, KeyType, Projection, TableRow,
};
use levada_types::{AccountId, Region};

use super::Shared;
use crate::random::Random;
use crate::trace::event;

pub(crate) use item::held_by;

const NAME: &str = "reader-leases";
const INDEX: &str = "LeaseOwnerToLeaseKeyIndex";
const WORKERS: u64 = 3;
/// The delay before a failed call is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The index is added within this time, in milliseconds.
const INDEX_MS_MAX: u64 = 10_000;
/// How often to check whether the faults have ended, in milliseconds.
const POLL_INTERVAL_MS: u64 = 100;

/// The progress of the lease workload.
#[derive(Default)]
pub(crate) struct Progress {
    workers_ended: AtomicU64,
    indexed: AtomicBool,
    swept: AtomicBool,
}

impl Progress {
    /// Whether every lease was read at every node, after the last worker's last call.
    pub(crate) fn is_swept(&self) -> bool {
        self.swept.load(Ordering::Relaxed)
    }

    fn mark_worker_finished(&self) {
        self.workers_ended.fetch_add(1, Ordering::Relaxed);
    }

    fn workers_finished(&self) -> bool {
        self.workers_ended.load(Ordering::Relaxed) == WORKERS
            && self.indexed.load(Ordering::Relaxed)
    }
}

/// Creates the table and starts its clients.
pub(super) async fn run(shared: Arc<Shared>) {
    until_done(&shared, "no table", |broker| async move {
        if find(&broker).await.is_some() {
            return true;
        }
        let row = TableRow {
            account: AccountId::DEFAULT.to_string(),
            region: Region::us_east_1().to_string(),
            name: NAME.to_owned(),
            key: Some(key_of(item::KEY)),
            on_demand: true,
            ..TableRow::default()
        };
        matches!(broker.tables().create(row).await, Ok(Ok(_)))
    })
    .await;
    for n in 0..WORKERS {
        let random = Random::new(shared.seed, &format!("worker {n} of {NAME}"));
        tokio::spawn(worker::run(shared.clone(), random));
    }
    let random = Random::new(shared.seed, INDEX);
    tokio::spawn(add_index(shared.clone(), random));
    tokio::spawn(sweeper::run(shared));
}

/// Retries an operation on one machine after another until it succeeds.
async fn until_done<F>(
    shared: &Shared,
    not_yet: &str,
    operation: impl Fn(Broker) -> F + Clone + Send + 'static,
) where
    F: Future<Output = bool> + Send + 'static,
{
    let mut machine = 0;
    while shared.access.call(machine, operation.clone()).await != Some(true) {
        event!(shared.trace, "{not_yet} yet at machine {machine}");
        machine = (machine + 1) % shared.access.machines();
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

fn key_of(attribute: &str) -> KeySchema {
    KeySchema {
        hash: Some(KeyDefinition {
            name: attribute.to_owned(),
            r#type: KeyType::String as i32,
        }),
        range: None,
    }
}

/// Adds the index after a delay, so that the table already has items.
async fn add_index(shared: Arc<Shared>, mut random: Random) {
    let pause_ms = random.within(0..=INDEX_MS_MAX);
    for _ in 0..pause_ms / POLL_INTERVAL_MS {
        if !shared.is_draining() {
            tokio::time::sleep(Duration::from_millis(POLL_INTERVAL_MS)).await;
        }
    }
    until_done(&shared, "no index", |broker| async move {
        let Some(table) = find(&broker).await else {
            return false;
        };
        if !table.row.indexes.is_empty() {
            return true;
        }
        let mut row = table.row.clone();
        row.indexes.push(IndexRow {
            config: Some(IndexConfig {
                name: INDEX.to_owned(),
                key: Some(key_of(item::OWNER)),
                projection: Projection::All as i32,
                included: Vec::new(),
            }),
            throughput: None,
        });
        matches!(broker.tables().change(row).await, Ok(Ok(_)))
    })
    .await;
    shared.leases.indexed.store(true, Ordering::Relaxed);
}

/// The table as this node knows it.
async fn find(broker: &Broker) -> Option<Arc<levada_broker::Table>> {
    let region = Region::us_east_1();
    let found = broker
        .tables()
        .find(AccountId::DEFAULT, &region, NAME)
        .await;
    found.ok().flatten()
}
