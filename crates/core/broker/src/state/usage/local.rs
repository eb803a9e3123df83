//! Measures the bytes that each account stores in the partitions that this node leads.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use levada_engine::{BlockRef, Catalog};
use levada_replica::{Group, block_id};
use levada_router::{Router, resource_owner};
use levada_types::{AccountId, PartitionId, ResourceId};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::block_sizes::BlockSizes;
use super::stored_bytes::StoredBytes;

/// The regions of the internal tables that hold uploaded code and mobile endpoints, under hash keys of the form `KIND/ACCOUNT/...`.
const SHARED_TABLE_REGIONS: [&str; 2] = ["checkpoints", "shelf"];
/// How long a measurement waits for the catalog to catch up after a start.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// Bytes by account number.
type BytesByAccount = BTreeMap<u64, u64>;
/// Measurements by partition number. Nodes exchange this map as JSON.
pub(crate) type UsageByPartition = BTreeMap<u32, Measurement>;

/// The bytes that each account stores in one partition.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Measurement {
    accounts: BytesByAccount,
    small_tables: BytesByAccount,
}

#[derive(Default)]
pub(crate) struct LocalUsage {
    /// Whether the catalog has caught up since the node started.
    has_caught_up: AtomicBool,
    caches: Mutex<BTreeMap<PartitionId, MeasurementCache>>,
    /// The latest measurement of every partition in the cluster.
    latest: Mutex<UsageByPartition>,
}

/// The results of a partition's previous measurement that can be reused.
#[derive(Default)]
struct MeasurementCache {
    blocks: BTreeMap<ResourceId, BlockSizes>,
    /// For each table that accounts share, its total size at the last scan and the bytes of each account.
    shared_tables: BTreeMap<ResourceId, (u64, BytesByAccount)>,
}

enum UsageOwner {
    Account(AccountId),
    /// The resource is a table of this account.
    Table(AccountId),
    /// Each item of a shared table has its own owner.
    PerItem,
}

impl LocalUsage {
    /// Measures the partitions that this node leads. Returns `None` until the catalog has caught up, because a
    /// restarted node does not know the owners of recent resources.
    pub(crate) async fn measure(&self, router: &Router) -> Option<UsageByPartition> {
        if !self.has_caught_up.load(Ordering::Relaxed) {
            timeout(CATCH_UP_TIMEOUT, router.catch_up_catalog())
                .await
                .ok()?
                .ok()?;
            self.has_caught_up.store(true, Ordering::Relaxed);
        }
        Some(self.measure_as_leader(router))
    }

    /// Whether this node has ever recorded a measurement of the partition.
    pub(crate) fn has_measurement(&self, partition: PartitionId) -> bool {
        let latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        latest.contains_key(&partition.0)
    }

    fn measure_as_leader(&self, router: &Router) -> UsageByPartition {
        let mut caches = self.caches.lock().unwrap_or_else(PoisonError::into_inner);
        let mut previous = std::mem::take(&mut *caches);
        let mut measured = UsageByPartition::new();
        for group in router.local_groups() {
            if group.is_caught_up_leader() {
                let mut cache = previous.remove(&group.id()).unwrap_or_default();
                measured.insert(group.id().0, cache.measure(router, &group));
                caches.insert(group.id(), cache);
            }
        }
        measured
    }

    /// Records new measurements, and returns each account's total over all partitions.
    pub(crate) fn merge(&self, measured: UsageByPartition) -> StoredBytes {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        latest.extend(measured);
        StoredBytes {
            accounts: sum_by_account(latest.values().map(|partition| &partition.accounts)),
            small_tables: sum_by_account(latest.values().map(|partition| &partition.small_tables)),
            ..StoredBytes::default()
        }
    }
}

fn sum_by_account<'a>(
    partitions: impl Iterator<Item = &'a BytesByAccount>,
) -> BTreeMap<AccountId, u64> {
    let mut totals = BTreeMap::<_, u64>::new();
    for (account, bytes) in partitions.flatten() {
        if let Some(account) = AccountId::from_number(*account) {
            let total = totals.entry(account).or_default();
            *total = total.saturating_add(*bytes);
        }
    }
    totals
}

impl MeasurementCache {
    fn measure(&mut self, router: &Router, group: &Group) -> Measurement {
        let (mut totals, mut small_tables) = (BytesByAccount::new(), BytesByAccount::new());
        for (id, bytes) in self.resource_sizes(router, group) {
            match router.catalog().read(|catalog| usage_owner(catalog, id)) {
                Some(UsageOwner::Account(account)) => {
                    *totals.entry(account.number()).or_default() += bytes
                }
                Some(UsageOwner::Table(account)) => {
                    *totals.entry(account.number()).or_default() += bytes;
                    *small_tables.entry(account.number()).or_default() +=
                        bytes.min(StoredBytes::SMALL_TABLE_BYTES_MAX);
                }
                Some(UsageOwner::PerItem) => {
                    for (account, bytes) in self.item_sizes(group, id, bytes) {
                        *totals.entry(*account).or_default() += bytes;
                    }
                }
                None => {}
            }
        }
        Measurement {
            accounts: totals,
            small_tables,
        }
    }

    /// The uncompressed sizes of the partition's logs and tables. A log can have two entries: one for its local blocks, and one for
    /// the rest.
    fn resource_sizes(&mut self, router: &Router, group: &Group) -> Vec<(ResourceId, u64)> {
        let mut previous = std::mem::take(&mut self.blocks);
        let mut sizes = Vec::new();
        group.read(|partition| {
            for footprint in partition.footprints() {
                let (log, count) = (footprint.log(), footprint.block_count());
                let bytes = footprint.tail_bytes() + partition.tiered_bytes(log);
                sizes.push((log, bytes + partition.saved_bytes(log)));
                if count > 0 {
                    let mut blocks = previous.remove(&log).unwrap_or_default();
                    let appended = footprint.blocks_after(blocks.newest_block());
                    blocks.update(appended, count, |first| footprint.has_block(first));
                    self.blocks.insert(log, blocks);
                }
            }
            sizes.extend(
                partition
                    .tables()
                    .map(|id| (id, partition.table_size(id).bytes)),
            );
        });
        for (&queue, blocks) in &mut self.blocks {
            let id = |first| block_id(group.id(), BlockRef { queue, first });
            let store = &router.records().blocks;
            let original = blocks.total(|first| store.record_bytes(id(first)));
            // Use the smaller size: the record bytes ignore compaction, and the block store's size includes headers.
            sizes.push((
                queue,
                original.min(store.log_bytes(group.id(), queue.0..=queue.0)),
            ));
        }
        sizes.retain(|(_, bytes)| *bytes > 0);
        sizes
    }

    fn item_sizes(
        &mut self,
        group: &Group,
        table: ResourceId,
        table_bytes: u64,
    ) -> &BytesByAccount {
        let (scanned_bytes, sizes) = self.shared_tables.entry(table).or_default();
        if *scanned_bytes != table_bytes {
            *scanned_bytes = table_bytes;
            sizes.clear();
            group.read(|partition| {
                for (hash_key, bytes) in partition.item_sizes(table) {
                    if let Some(account) = item_owner(hash_key) {
                        *sizes.entry(account.number()).or_default() += bytes;
                    }
                }
            });
        }
        sizes
    }
}

/// The owner that a resource's bytes count against; `None` for a deleted resource, and for data that all accounts
/// share.
fn usage_owner(catalog: &Catalog, id: ResourceId) -> Option<UsageOwner> {
    let table = catalog
        .table(id.0)
        .filter(|table| table.blob_owner.is_empty());
    match (resource_owner(catalog, id), table) {
        (Some(account), Some(_)) => Some(UsageOwner::Table(account)),
        (Some(account), None) => Some(UsageOwner::Account(account)),
        (None, table) => SHARED_TABLE_REGIONS
            .contains(&table?.region.as_str())
            .then_some(UsageOwner::PerItem),
    }
}

fn item_owner(hash_key: &[u8]) -> Option<AccountId> {
    let mut segments = str::from_utf8(hash_key).ok()?.split('/');
    segments
        .next()
        .filter(|kind| kind.ends_with("-code") || matches!(*kind, "application" | "endpoint"))?;
    segments.next()?.parse().ok()
}
