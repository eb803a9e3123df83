//! Caches compiled rules and event buses. A node compiles a bus when it receives an event for it, and again when its rows change.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, Document as _, RouteError};
use levada_host::Host;
use tokio::time::Instant;
use tracing::error;

use crate::model::{BusKey, BusRow, RuleKey, RuleRow};
use crate::rules::compiled::{CompiledBus, CompiledRule, is_same_row};

/// The buses are evicted when there are this many, or when their indexes take this much memory.
const CACHED_BUSES_MAX: usize = 4_096;
const INDEX_BYTES_MAX: u64 = 512 << 20;
/// How often the entries of changed and deleted rows are removed. Metadata quotas bound the other rules.
const PRUNE_INTERVAL: Duration = Duration::from_secs(5);
/// How long rules are used after the catalog's leader has confirmed them. A rule change waits longer than this for a node that
/// does not respond, so even a partitioned node cannot miss a rule whose creation has been acknowledged.
const CATALOG_LEASE_TTL: Duration = Duration::from_millis(250);

/// A bus and its rules in the local catalog.
struct Rows {
    bus: BusRow,
    rules: Vec<(String, Bytes)>,
}

impl Rows {
    fn read(broker: &Broker, key: &BusKey) -> Option<Self> {
        Some(Self {
            bus: key.find(broker)?,
            rules: broker
                .catalog()
                .values(RuleRow::KIND, &key.rules_prefix(), None, usize::MAX),
        })
    }

    fn is_source_of(&self, bus: &CompiledBus) -> bool {
        self.bus == bus.row
            && self.rules.len() == bus.rules.len()
            && self
                .rules
                .iter()
                .zip(&bus.rules)
                .all(|((name, stored), rule)| {
                    name.rsplit(':').next() == Some(&rule.key.name)
                        && is_same_row(stored, &rule.stored)
                })
    }
}

#[derive(Clone)]
struct CachedBus {
    bus: Arc<CompiledBus>,
    /// The catalog's change counter when the cached bus was last compared with its stored rows.
    generation: u64,
}

#[derive(Default)]
pub(crate) struct RuleCache(Mutex<State>);

#[derive(Default)]
struct State {
    buses: HashMap<BusKey, CachedBus>,
    /// By row name.
    rules: HashMap<String, Arc<CompiledRule>>,
    confirmed_at: Option<Instant>,
    pruned_at: Option<Instant>,
}

impl RuleCache {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Catches up with the catalog's leader if the [`CATALOG_LEASE_TTL`] has expired. Call this before matching new events.
    pub(crate) async fn confirm(&self, broker: &Broker) -> Result<(), RouteError> {
        let (now, confirmed_at) = (Instant::now(), self.lock().confirmed_at);
        if confirmed_at.is_none_or(|at| now > at + CATALOG_LEASE_TTL) {
            broker.catch_up_catalog().await?;
            self.lock().confirmed_at = Some(now);
        }
        Ok(())
    }

    /// A bus in the local catalog.
    pub(crate) async fn bus(&self, host: &Host, key: &BusKey) -> Option<Arc<CompiledBus>> {
        // Read the generation before the rows, so that a concurrent change causes another comparison.
        let generation = host.broker().catalog().generation();
        if let Some(cached) = self
            .cached(key)
            .filter(|cached| cached.generation == generation)
        {
            return Some(cached.bus);
        }
        let rows = Rows::read(host.broker(), key)?;
        if let Some(bus) = self.reuse(key, &rows, generation) {
            return Some(bus);
        }
        self.prune(host.broker());
        let bytes = rows.rules.iter().map(|(_, stored)| stored.len()).sum();
        // Another request may compile the bus while this one waits for a permit.
        let compile = || {
            self.reuse(key, &rows, generation)
                .unwrap_or_else(|| self.compile_bus(key, rows, generation))
        };
        Some(
            host.expressions
                .run_sized(key.account, bytes, compile)
                .await,
        )
    }

    /// A rule in the local catalog.
    pub(crate) fn rule(&self, broker: &Broker, key: &RuleKey) -> Option<Arc<CompiledRule>> {
        let name = key.row_name();
        let (stored, _) = broker.catalog().value(RuleRow::KIND, &name)?;
        self.compile_rule(name, stored)
    }

    fn cached(&self, key: &BusKey) -> Option<CachedBus> {
        self.lock().buses.get(key).cloned()
    }

    /// The cached bus, if it is at least as new as `rows`.
    fn reuse(&self, key: &BusKey, rows: &Rows, generation: u64) -> Option<Arc<CompiledBus>> {
        let cached = self
            .cached(key)
            .filter(|cached| cached.generation >= generation || rows.is_source_of(&cached.bus))?;
        if let Some(entry) = self.lock().buses.get_mut(key)
            && Arc::ptr_eq(&entry.bus, &cached.bus)
        {
            entry.generation = entry.generation.max(generation);
        }
        Some(cached.bus)
    }

    fn compile_bus(&self, key: &BusKey, rows: Rows, generation: u64) -> Arc<CompiledBus> {
        // Freeing a large index takes long, so it must happen outside the lock.
        let outdated = self.lock().buses.remove(key);
        drop(outdated);
        let rules = rows
            .rules
            .into_iter()
            .filter_map(|(name, stored)| self.compile_rule(name, stored));
        let bus = Arc::new(CompiledBus::new(key, rows.bus, rules.collect()));
        let mut state = self.lock();
        let bytes: u64 = state
            .buses
            .values()
            .map(|cached| cached.bus.index_bytes)
            .sum();
        let is_full =
            state.buses.len() >= CACHED_BUSES_MAX || bytes + bus.index_bytes > INDEX_BYTES_MAX;
        let _evicted = is_full.then(|| std::mem::take(&mut state.buses));
        let _replaced = state.buses.insert(
            key.clone(),
            CachedBus {
                bus: Arc::clone(&bus),
                generation,
            },
        );
        drop(state);
        bus
    }

    fn compile_rule(&self, name: String, stored: Bytes) -> Option<Arc<CompiledRule>> {
        let cached = self.lock().rules.get(&name).cloned();
        if let Some(rule) = cached.filter(|rule| is_same_row(&rule.stored, &stored)) {
            return Some(rule);
        }
        let rule = CompiledRule::new(RuleKey::from_row_name(&name)?, stored)
            .inspect_err(|error| error!(rule = name, error, "failed to compile a stored rule"))
            .map(Arc::new)
            .ok()?;
        self.lock().rules.insert(name, Arc::clone(&rule));
        Some(rule)
    }

    /// Removes the changed and deleted rules with their buses, at most once in a [`PRUNE_INTERVAL`].
    pub(crate) fn prune(&self, broker: &Broker) {
        let mut state = self.lock();
        if state
            .pruned_at
            .is_some_and(|at| at.elapsed() < PRUNE_INTERVAL)
        {
            return;
        }
        state.pruned_at = Some(Instant::now());
        let buses: Vec<_> = state
            .buses
            .iter()
            .map(|(key, cached)| (key.clone(), Arc::clone(&cached.bus)))
            .collect();
        let rules: Vec<_> = state.rules.values().cloned().collect();
        drop(state);
        let is_outdated = |rule: &Arc<CompiledRule>| {
            broker
                .catalog()
                .value(RuleRow::KIND, &rule.key.row_name())
                .is_none_or(|(stored, _)| !is_same_row(&stored, &rule.stored))
        };
        for rule in rules.into_iter().filter(is_outdated) {
            self.lock().rules.remove(&rule.key.row_name());
        }
        for (key, bus) in buses {
            if bus.rules.iter().any(is_outdated) {
                self.lock().buses.remove(&key);
            }
        }
    }
}
