//! Attributes a node's memory and disk space to kinds of state, accounts and resources.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use levada_capacity::{Level, Work, heaviest_accounts};
use levada_engine::StateKind;
use levada_replica::state_memory;
use levada_types::{AccountId, ResourceId};

use super::disk::ACCOUNT_RESERVE_BYTES;
use crate::proto::{CapacityReport, MemoryUse};
use crate::{Router, resource_name};

/// The number of accounts and of resources that a report lists.
const LISTED_MAX: usize = 5;

fn largest<K>(
    usage: impl IntoIterator<Item = (K, u64)>,
    name: impl Fn(K) -> String,
) -> Vec<MemoryUse> {
    let mut usage = Vec::from_iter(usage);
    usage.sort_by_key(|(_, bytes)| Reverse(*bytes));
    let listed = usage.into_iter().take(LISTED_MAX);
    listed
        .map(|(key, bytes)| MemoryUse {
            name: name(key),
            bytes,
        })
        .collect()
}

impl Router {
    /// The memory of each kind of state, of the storage's caches and of each kind of work. `other` is the rest of the
    /// resident size.
    pub fn memory_uses(&self) -> Vec<MemoryUse> {
        let (memory, mut uses) = (self.memory(), BTreeMap::<_, u64>::new());
        for group in self.local_groups() {
            for (kind, size) in StateKind::ALL
                .into_iter()
                .zip(group.read(|partition| partition.sizes()))
            {
                *uses.entry(kind.name()).or_default() += state_memory(size);
            }
        }
        uses.insert(
            "metrics",
            memory.state().memory.saturating_sub(uses.values().sum()),
        );
        for kind in Work::ALL {
            *uses.entry(kind.name()).or_default() += memory.work(kind).held() as u64;
        }
        let blocks = self.records().blocks.stats();
        let caches = [
            &blocks.cached_bytes,
            &blocks.unwritten_bytes,
            &self.replicas().log_stats().cache_bytes,
        ];
        uses.insert(
            "caches",
            caches.map(|bytes| bytes.load(Relaxed)).iter().sum(),
        );
        uses.insert(
            "other",
            memory.resident().saturating_sub(uses.values().sum()),
        );
        uses.into_iter()
            .map(|(name, bytes)| MemoryUse {
                name: name.to_owned(),
                bytes,
            })
            .collect()
    }

    /// Measures the parts of a report that take time in proportion to the number of resources.
    pub(super) fn measure_usage(&self) -> CapacityReport {
        let mut in_memory: BTreeMap<AccountId, u64> = self
            .catalog()
            .read(|catalog| catalog.usage().memory_by_account().collect());
        let mut on_disk = in_memory.clone();
        let mut resources = BTreeMap::<ResourceId, u64>::new();
        for group in self.local_groups() {
            for (id, size) in group.read(|partition| Vec::from_iter(partition.resource_sizes())) {
                let bytes = state_memory(size);
                *resources.entry(id).or_default() += bytes;
                if let Some(owner) = self.owner_of(id) {
                    let blocks = (size.blocks > 0)
                        .then(|| self.records().blocks.log_bytes(group.id(), id.0..=id.0));
                    *in_memory.entry(owner).or_default() += bytes + size.unsaved;
                    *on_disk.entry(owner).or_default() += size.memory + blocks.unwrap_or(0);
                }
            }
        }
        let memory = self.memory();
        let left = memory.threshold(Level::Full) - memory.threshold(Level::Limited);
        CapacityReport {
            heaviest_in_memory: heaviest_accounts(&in_memory, left),
            heaviest_on_disk: heaviest_accounts(&on_disk, ACCOUNT_RESERVE_BYTES),
            uses: self.memory_uses(),
            accounts: largest(in_memory, |account| account.to_string()),
            resources: largest(resources, |id| {
                self.catalog().read(|catalog| resource_name(id, catalog))
            }),
            ..CapacityReport::default()
        }
    }
}
