//! The compiled rules of each event bus. A bus is compiled again only when its own rows change.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, Document as _, RouteError};
use levada_policy::pattern::{Pattern, PatternIndex};
use tokio::time::Instant;
use tracing::error;

use crate::event::Event;
use crate::model::{BusKey, BusRow, RuleKey, RuleRow};
use crate::rules::schedule::Schedule;
use crate::rules::target::CompiledTarget;

/// The cache is cleared when it has this many buses.
const CACHED_BUSES_MAX: usize = 4_096;
/// How long rules are used after the catalog's leader has confirmed them. A rule change waits longer than this for a node that
/// does not respond, so even a partitioned node cannot miss a rule whose creation has been acknowledged.
const LEASE: Duration = Duration::from_millis(250);

pub(crate) struct CompiledRule {
    pub(crate) key: RuleKey,
    pub(crate) arn: Arc<str>,
    /// The pattern and the schedule are `None` while the rule is disabled.
    pattern: Option<Pattern>,
    pub(crate) schedule: Option<Schedule>,
    pub(crate) schedule_start_ms: u64,
    pub(crate) targets: Vec<Arc<CompiledTarget>>,
    stored: Bytes,
}

impl CompiledRule {
    fn new(key: RuleKey, stored: Bytes) -> Result<Self, String> {
        let mut row: RuleRow =
            serde_json::from_slice(&stored).map_err(|error| error.to_string())?;
        if !row.is_enabled() {
            (row.pattern, row.schedule) = (None, None);
        }
        let pattern = row.pattern.as_deref().map(Pattern::parse).transpose();
        let targets = row.targets.into_values().map(|mut target| {
            target.settings.role_arn = target.settings.role_arn.or_else(|| row.role_arn.clone());
            CompiledTarget::new(&key, target).map(Arc::new)
        });
        Ok(Self {
            arn: key.arn().into(),
            pattern: pattern.map_err(|error| error.to_string())?,
            schedule: row.schedule.as_deref().and_then(Schedule::parse),
            schedule_start_ms: row.schedule_start_ms,
            targets: targets.collect::<Result<_, _>>()?,
            key,
            stored,
        })
    }
}

pub(crate) struct CompiledBus {
    pub(crate) arn: String,
    pub(crate) row: BusRow,
    /// In the order of their names.
    pub(crate) rules: Vec<Arc<CompiledRule>>,
    index: PatternIndex,
    /// The catalog generation in which the rows were last compared.
    generation: AtomicU64,
}

impl CompiledBus {
    pub(crate) fn matching(&self, event: &Event) -> Vec<&CompiledRule> {
        let numbers = self.index.matching(&event.json).into_iter();
        numbers.map(|number| &*self.rules[number]).collect()
    }

    pub(crate) fn rule(&self, name: &str) -> Option<&Arc<CompiledRule>> {
        let position = self
            .rules
            .binary_search_by(|rule| rule.key.name.as_str().cmp(name));
        self.rules.get(position.ok()?)
    }

    /// Reads a bus from the local catalog, and reuses the unchanged parts of `previous`.
    fn load(broker: &Broker, key: &BusKey, previous: Option<Arc<Self>>) -> Option<Arc<Self>> {
        let (row, prefix) = (key.find(broker)?, key.rules_prefix());
        let mut rules = Vec::new();
        for (row_name, stored) in broker.values(RuleRow::KIND, &prefix, None, usize::MAX) {
            let name = &row_name[prefix.len()..];
            match previous.as_ref().and_then(|bus| bus.rule(name)) {
                Some(rule) if rule.stored == stored => rules.push(Arc::clone(rule)),
                _ => match CompiledRule::new(key.rule(name), stored) {
                    Ok(rule) => rules.push(Arc::new(rule)),
                    Err(error) => error!(rule = row_name, error, "failed to compile a stored rule"),
                },
            }
        }
        let is_unchanged = |bus: &Arc<Self>| {
            bus.row == row
                && bus
                    .rules
                    .iter()
                    .map(Arc::as_ptr)
                    .eq(rules.iter().map(Arc::as_ptr))
        };
        if let Some(bus) = previous.filter(is_unchanged) {
            return Some(bus);
        }
        let mut index = PatternIndex::default();
        for (number, rule) in rules.iter().enumerate() {
            if let Some(pattern) = &rule.pattern {
                index.insert(number, pattern);
            }
        }
        Some(Arc::new(Self {
            arn: key.arn(),
            row,
            rules,
            index,
            generation: AtomicU64::default(),
        }))
    }
}

#[derive(Default)]
pub(crate) struct RuleCache(Mutex<State>);

#[derive(Default)]
struct State {
    buses: HashMap<BusKey, Arc<CompiledBus>>,
    confirmed_at: Option<Instant>,
}

impl RuleCache {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Catches up with the catalog's leader if the [`LEASE`] has expired. Call this before matching new events.
    pub(crate) async fn confirm(&self, broker: &Broker) -> Result<(), RouteError> {
        let (now, confirmed_at) = (Instant::now(), self.lock().confirmed_at);
        if confirmed_at.is_none_or(|at| now > at + LEASE) {
            broker.catch_up_catalog().await?;
            self.lock().confirmed_at = Some(now);
        }
        Ok(())
    }

    /// A bus in the local catalog.
    pub(crate) fn bus(&self, broker: &Broker, key: &BusKey) -> Option<Arc<CompiledBus>> {
        // Read before the rows, so that a concurrent change causes another comparison.
        let generation = broker.catalog_generation();
        let cached = self.lock().buses.get(key).cloned();
        if cached
            .as_ref()
            .is_some_and(|bus| bus.generation.load(Ordering::Relaxed) == generation)
        {
            return cached;
        }
        let Some(bus) = CompiledBus::load(broker, key, cached) else {
            self.lock().buses.remove(key);
            return None;
        };
        bus.generation.store(generation, Ordering::Relaxed);
        let mut state = self.lock();
        if state.buses.len() >= CACHED_BUSES_MAX {
            state.buses.clear();
        }
        state.buses.insert(key.clone(), Arc::clone(&bus));
        Some(bus)
    }

    /// A rule in the local catalog.
    pub(crate) fn rule(&self, broker: &Broker, key: &RuleKey) -> Option<Arc<CompiledRule>> {
        self.bus(broker, &key.bus)?.rule(&key.name).cloned()
    }

    /// The rules of all accounts.
    pub(crate) fn all_rules(&self, broker: &Broker) -> Vec<Arc<CompiledRule>> {
        let rows = broker.values(RuleRow::KIND, "", None, usize::MAX);
        let names: BTreeSet<_> = rows
            .iter()
            .filter_map(|(name, _)| Some(name.rsplit_once(':')?.0))
            .collect();
        let buses = names
            .into_iter()
            .filter_map(|name| self.bus(broker, &BusKey::from_row_name(name)?));
        buses.flat_map(|bus| bus.rules.clone()).collect()
    }
}
