//! Durable timers: blobs that their partition orders by due time (ADR 81).
//!
//! The partition's leader claims a due timer by postponing it, calls the handler, and stores the result. Both writes are
//! conditional, so a concurrent change of the timer wins. If the node fails in between, the timer fires again.
//!
//! Between batches, the leader scans for timers whose due times were computed with other rules than its own (ADR 88).

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join, join_all};
use levada_broker::{BlobStore, Broker, CatalogChanges, RouteError, RowKey};
use levada_capacity::FairSemaphore;
use levada_engine::partition_of_group;
use levada_engine::proto::{Blob, BlobCondition, BlobWrite, ListBlobs};
use levada_host::Host;
use levada_host::delivery::{Buffer, RouteKind};
use levada_types::{AccountId, Region, boxed};
use tokio::time::sleep;

use super::timer_scan::Scan;
use crate::limits::BatchLimit;
use crate::reconciler::{Routes, reconcile};
use crate::retry::RetryPolicy;
use crate::route_watch::{RouteWatch, RowReader};
use crate::worker::{Worker, run};

/// The stores over which an account's timers in one region are spread. Changing them would hide stored timers.
const STORES: [u32; 4] = [0, 1, 2, 3];
/// How long a claim postpones a timer.
const CLAIM_MS: u64 = 30_000;
/// The timers of one store that fire concurrently, and their [memory](TimerHandler::memory_bytes).
const BATCH: BatchLimit = BatchLimit {
    records: 512,
    bytes: 32 << 20,
};
/// The timers of one store that are recomputed concurrently. With [`BATCH`], it fits into the memory of a route.
const RECOMPUTE_BATCH: BatchLimit = BatchLimit {
    records: 256,
    bytes: 16 << 20,
};
/// An estimate of the memory for firing a timer without data.
const TIMER_BYTES: usize = 16 << 10;
/// The resolution of timers.
const TICK_MS: u64 = 1_000;
/// If a result cannot be stored, its timer fires again.
const COMPLETION_RETRY: RetryPolicy =
    RetryPolicy::new(Duration::from_millis(200), Duration::from_secs(1))
        .with_age(Duration::from_millis(CLAIM_MS));

/// The timers of one kind in an account and region.
#[derive(Clone, Copy)]
pub struct Timers<'a> {
    /// The cluster.
    pub broker: &'a Broker,
    /// The handler's [`TimerHandler::KIND`].
    pub kind: &'static str,
    /// The owner.
    pub account: AccountId,
    /// The region.
    pub region: &'a Region,
}

impl Timers<'_> {
    /// The regions in which an account has stored timers.
    pub fn regions(broker: &Broker, kind: &str, account: AccountId) -> Vec<Region> {
        let mut regions: Vec<_> = broker
            .blobs()
            .list_stores(&format!("{kind}:{account}:"))
            .iter()
            .filter_map(region_of)
            .collect();
        regions.sort();
        regions.dedup();
        regions
    }

    fn store_name(&self, number: u32) -> String {
        format!("{}:{}:{}:{number}", self.kind, self.account, self.region)
    }

    fn store_name_for(&self, key: &str) -> String {
        self.store_name(partition_of_group(key, &STORES).map_or(0, |number| number.0))
    }

    /// The stores in the local catalog.
    pub fn stores(&self) -> Vec<BlobStore> {
        STORES
            .into_iter()
            .filter_map(|number| self.broker.blobs().find_store(&self.store_name(number)))
            .collect()
    }

    /// The store for a key, if the local catalog has it.
    pub fn store(&self, key: &str) -> Option<BlobStore> {
        self.broker.blobs().find_store(&self.store_name_for(key))
    }

    /// Like [`Self::store`], but creates the missing stores.
    ///
    /// # Errors
    /// The catalog is unavailable, or the account has reached its metadata quota.
    #[boxed]
    pub async fn open(&self, key: &str) -> Result<BlobStore, RouteError> {
        if let Some(store) = self.store(key) {
            return Ok(store);
        }
        // Stores that are created concurrently would all be placed in the same partition, so they are created in order.
        for name in STORES.map(|number| self.store_name(number)) {
            if self.broker.blobs().find_store(&name).is_none() {
                // A rejection means that another request has created it.
                let _ = self
                    .broker
                    .blobs()
                    .create_store(&name, self.account, BTreeMap::new())
                    .await?;
                self.broker.catch_up_catalog().await?;
            }
        }
        self.store(key).ok_or(RouteError::Unavailable)
    }

    /// Creates or replaces a timer without data.
    ///
    /// # Errors
    /// The store is unavailable.
    #[boxed]
    pub async fn set(&self, key: &str, due_at: u64) -> Result<(), RouteError> {
        let write = BlobWrite {
            due_at,
            ..BlobWrite::put(key, Bytes::new())
        };
        self.broker
            .blobs()
            .write(&self.open(key).await?, Vec::new(), vec![write], None)
            .await
            .map(drop)
    }
}

fn region_of(store: &BlobStore) -> Option<Region> {
    store.name().split(':').nth(2)?.parse().ok()
}

/// A timer that is due or outdated.
pub struct Timer<'a> {
    /// The owner.
    pub account: AccountId,
    /// The region.
    pub region: &'a Region,
    /// The blob's key.
    pub key: &'a str,
    /// The blob's value, which is in memory.
    pub state: &'a [u8],
    /// The blob's data, which is on disk.
    pub data: Bytes,
}

/// What happens to a timer after it has fired.
pub enum NextTimer {
    /// It gets this due time and state. With time 0, it is retained but never due.
    At(u64, Bytes),
    /// It is deleted.
    Delete,
}

/// Handles one kind of timer.
pub trait TimerHandler: Clone + Send + Sync + 'static {
    /// The prefix of the stores' names, and the name of the workers.
    const KIND: &'static str;

    /// The kind of route that its memory is charged to.
    const ROUTE: RouteKind;

    /// The most memory that [`Self::fire`] holds for a timer with `data_bytes` of data.
    fn memory_bytes(data_bytes: usize) -> usize {
        data_bytes
    }

    /// After an error, the timer fires again when its claim expires.
    fn fire(&self, timer: Timer<'_>) -> impl Future<Output = Result<NextTimer, RouteError>> + Send;

    /// Changes with the rules that due times depend on, which starts a scan. `None` if they depend on none.
    fn rules_revision(&self) -> Option<u64> {
        None
    }

    /// Whether a timer with this state needs [`Self::recompute`]. A scan calls it for every timer.
    fn is_outdated(&self, _state: &[u8]) -> bool {
        false
    }

    /// The due time and state of an outdated timer under the current rules.
    ///
    /// # Errors
    /// The timer is unreadable. It remains unchanged.
    fn recompute(&self, timer: Timer<'_>, due_at: u64) -> Result<NextTimer, RouteError> {
        Ok(NextTimer::At(due_at, Bytes::copy_from_slice(timer.state)))
    }
}

/// Fires the timers in the partitions that this node leads.
pub async fn run_timers<H: TimerHandler>(host: &Host, handler: H) -> Infallible {
    let stores = Stores(host.broker().clone(), handler, host.memory.input.clone());
    reconcile(host.broker(), stores).await
}

/// One worker for each store, by its ID.
struct Stores<H>(Broker, H, FairSemaphore);

impl<H: TimerHandler> Routes for Stores<H> {
    type Key = u64;
    type Config = ();
    const NAME: &'static str = H::KIND;

    fn keys(&self, changes: &CatalogChanges) -> Vec<u64> {
        let prefix = format!("{}:", H::KIND);
        let stores = match changes {
            CatalogChanges::All => self.0.blobs().list_stores(&prefix),
            CatalogChanges::Rows(rows) => rows
                .iter()
                .filter_map(|row| self.0.blobs().get_store(row.id()?))
                .filter(|store| store.name().starts_with(&prefix))
                .collect(),
        };
        stores.iter().map(BlobStore::id).collect()
    }

    fn load(&self, id: &u64, rows: &mut RowReader<'_>) -> Result<Option<()>, RouteError> {
        rows.track(RowKey::Id(*id));
        let store = self.0.blobs().get_store(*id);
        Ok(store.and_then(|store| rows.leads(store.partition()).then_some(())))
    }

    async fn run(&self, id: u64, (): (), watch: RouteWatch<()>) {
        if let Some(store) = self.0.blobs().get_store(id)
            && let Some(region) = region_of(&store)
        {
            let mut worker = StoreWorker {
                broker: self.0.clone(),
                memory: self.2.clone(),
                handler: self.1.clone(),
                store,
                region,
                scan: Scan::default(),
            };
            // `report` never returns an error.
            let _ = run(self.0.shutdown(), &watch, &mut worker).await;
        }
    }
}

struct StoreWorker<H> {
    broker: Broker,
    memory: FairSemaphore,
    handler: H,
    store: BlobStore,
    region: Region,
    scan: Scan,
}

/// The timers of one step. Outdated ones are not due.
struct Batch {
    due: Vec<Blob>,
    outdated: Vec<Blob>,
}

impl<H: TimerHandler> StoreWorker<H> {
    fn memory_bytes(blob: &Blob) -> usize {
        TIMER_BYTES + H::memory_bytes(blob.size() as usize)
    }

    fn list_due(&self, now_ms: u64) -> Vec<Blob> {
        let request = ListBlobs {
            due_by: now_ms,
            count_max: BATCH.records as u64,
            ..ListBlobs::default()
        };
        let page = self.broker.blobs().list_if_leader(&self.store, request);
        let mut due = page.unwrap_or_default().blobs;
        due.truncate(BATCH.fit(&due, Self::memory_bytes));
        due
    }

    /// The outdated timers in the scan's next page, if it is time for one.
    fn list_outdated(&mut self, now_ms: u64) -> Vec<Blob> {
        let revision = self.handler.rules_revision();
        let Some(request) = revision.and_then(|revision| self.scan.next_request(revision, now_ms))
        else {
            return Vec::new();
        };
        let Some(page) = self.broker.blobs().list_if_leader(&self.store, request) else {
            return Vec::new();
        };
        // An earlier leader may have claimed a timer that is due this soon. Rewriting it would make it fire twice.
        let unclaimed_after_ms = now_ms + CLAIM_MS + TICK_MS;
        let mut last_key = page
            .blobs
            .last()
            .filter(|_| page.is_truncated)
            .map(|blob| blob.key.clone());
        let mut outdated = page.blobs;
        outdated.retain(|blob| {
            blob.due_at > unclaimed_after_ms && self.handler.is_outdated(&blob.value)
        });
        let count = RECOMPUTE_BATCH.fit(&outdated, Self::memory_bytes);
        if count < outdated.len() {
            outdated.truncate(count);
            last_key = outdated.last().map(|blob| blob.key.clone());
        }
        self.scan.advance(last_key, now_ms);
        outdated
    }

    /// `None` if the timer was just deleted, or its block awaits repair.
    async fn load<'a>(&'a self, blob: &'a Blob) -> Result<Option<Timer<'a>>, RouteError> {
        let data = match blob.chunks.first() {
            Some(chunk) => self.broker.blobs().read_chunk(&self.store, *chunk).await?,
            None => Some(Bytes::new()),
        };
        Ok(data.map(|data| Timer {
            account: self.store.owner(),
            region: &self.region,
            key: &blob.key,
            state: &blob.value,
            data,
        }))
    }

    async fn recompute(&self, blob: &Blob) -> Result<(), RouteError> {
        if let Some(timer) = self.load(blob).await? {
            let next = self.handler.recompute(timer, blob.due_at)?;
            self.write(&blob.key, blob.version, &next).await?;
        }
        Ok(())
    }

    /// Returns the new version, or `None` if the timer has changed.
    async fn write(
        &self,
        key: &str,
        version: u64,
        next: &NextTimer,
    ) -> Result<Option<u64>, RouteError> {
        let write = match next {
            NextTimer::At(due_at, state) => BlobWrite {
                due_at: *due_at,
                sources: vec![key.to_owned()],
                ..BlobWrite::put(key, state.clone())
            },
            NextTimer::Delete => BlobWrite::delete(key),
        };
        let outcome = self
            .broker
            .blobs()
            .write(
                &self.store,
                vec![BlobCondition::version(key, version)],
                vec![write],
                None,
            )
            .await?;
        Ok(outcome
            .failed_condition
            .is_none()
            .then_some(outcome.version))
    }

    async fn fire(&self, blob: &Blob) -> Result<(), RouteError> {
        let claim = NextTimer::At(self.broker.now_ms() + CLAIM_MS, blob.value.clone());
        let Some(version) = self.write(&blob.key, blob.version, &claim).await? else {
            return Ok(());
        };
        let Some(timer) = self.load(blob).await? else {
            return Ok(());
        };
        let next = self.handler.fire(timer).await?;
        COMPLETION_RETRY
            .run(|| self.write(&blob.key, version, &next), |_| true)
            .await
            .map(drop)
    }
}

impl<H: TimerHandler> Worker<()> for StoreWorker<H> {
    type Batch = Buffer<Batch>;
    type Error = RouteError;

    async fn read(&mut self, (): &()) -> Result<Self::Batch, RouteError> {
        let mut tick_ms = 0;
        loop {
            let now_ms = self.broker.now_ms().max(1);
            let mut due = Vec::new();
            if now_ms >= tick_ms {
                (due, tick_ms) = (self.list_due(now_ms), now_ms + TICK_MS - now_ms % TICK_MS);
            }
            let outdated = self.list_outdated(now_ms);
            let bytes: usize = due.iter().chain(&outdated).map(Self::memory_bytes).sum();
            if bytes > 0 {
                // Acquired before the claims, which could otherwise expire during the wait.
                let permit = self
                    .memory
                    .acquire(H::ROUTE.for_account(self.store.owner()), bytes);
                return Ok(permit.await.hold(Batch { due, outdated }));
            }
            let until_tick_ms = TICK_MS - now_ms % TICK_MS;
            sleep(Duration::from_millis(self.scan.limit_pause(until_tick_ms))).await;
        }
    }

    async fn deliver(&mut self, (): &(), batch: Self::Batch) -> Result<(), RouteError> {
        // Handlers must see every change that was acknowledged before the due time.
        self.broker.catch_up_catalog().await?;
        let (fired, recomputed) = join(
            join_all(batch.due.iter().map(|blob| self.fire(blob))),
            join_all(batch.outdated.iter().map(|blob| self.recompute(blob))),
        )
        .await;
        // Returning this error would delay the timers that are due.
        if let Some(error) = recomputed.into_iter().find_map(Result::err) {
            tracing::warn!(%error, store = self.store.name(), "failed to recompute a timer; the next scan will retry");
        }
        fired.into_iter().collect()
    }

    async fn report(&mut self, (): &(), error: RouteError) -> Result<(), RouteError> {
        tracing::warn!(%error, store = self.store.name(), "failed to fire a timer; it will be retried");
        Ok(())
    }
}
