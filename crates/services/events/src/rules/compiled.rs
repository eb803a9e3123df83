//! Rules and event buses in the form in which events are matched and delivered.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use levada_host::expressions::Budget;
use levada_policy::pattern::{Pattern, PatternIndex};
use levada_types::memory;
use tracing::error;

use crate::event::Event;
use crate::model::{BusKey, BusRow, RuleKey, RuleRow};
use crate::rules::schedule::Schedule;
use crate::rules::target::CompiledTarget;

/// Compares stored rows. An unchanged row usually has the same address.
pub(crate) fn is_same(a: &Bytes, b: &Bytes) -> bool {
    std::ptr::eq(&**a, &**b) || a == b
}

pub(crate) struct CompiledRule {
    pub(crate) key: RuleKey,
    pub(crate) arn: Arc<str>,
    /// The pattern and the schedule are `None` while the rule is disabled. Only the bus compiles the pattern.
    pattern: Option<String>,
    pub(crate) schedule: Option<Schedule>,
    pub(crate) schedule_start_ms: u64,
    /// Compiled on first use, because they copy most of the row.
    targets: OnceLock<Vec<Arc<CompiledTarget>>>,
    pub(super) stored: Bytes,
}

impl CompiledRule {
    pub(super) fn new(key: RuleKey, stored: Bytes) -> Result<Self, String> {
        let mut row: RuleRow =
            serde_json::from_slice(&stored).map_err(|error| error.to_string())?;
        if !row.is_enabled() {
            (row.pattern, row.schedule) = (None, None);
        }
        Ok(Self {
            arn: key.arn().into(),
            pattern: row.pattern,
            schedule: row.schedule.as_deref().and_then(Schedule::parse),
            schedule_start_ms: row.schedule_start_ms,
            targets: OnceLock::new(),
            key,
            stored,
        })
    }

    pub(crate) fn targets(&self) -> &[Arc<CompiledTarget>] {
        self.targets.get_or_init(|| {
            // `new` has decoded the same bytes.
            let row: RuleRow = serde_json::from_slice(&self.stored).unwrap_or_default();
            let targets = row.targets.into_values().filter_map(|mut target| {
                target.settings.role_arn =
                    target.settings.role_arn.or_else(|| row.role_arn.clone());
                let log =
                    |error: &String| error!(rule = %self.arn, error, "failed to compile a target");
                CompiledTarget::new(&self.key, target).inspect_err(log).ok()
            });
            targets.map(Arc::new).collect()
        })
    }
}

pub(crate) struct CompiledBus {
    pub(crate) arn: String,
    pub(crate) row: BusRow,
    /// In the order of their names.
    pub(super) rules: Vec<Arc<CompiledRule>>,
    index: PatternIndex,
    /// The estimated memory of the index.
    pub(super) index_bytes: u64,
}

impl CompiledBus {
    pub(super) fn new(key: &BusKey, row: BusRow, rules: Vec<Arc<CompiledRule>>) -> Self {
        let (mut index, mut index_bytes) = (PatternIndex::default(), 0);
        for (number, rule) in rules.iter().enumerate() {
            let Some(text) = &rule.pattern else { continue };
            index_bytes += memory::of_text(text);
            match Pattern::from_stored(text) {
                Ok(pattern) => index.insert(number, &pattern),
                Err(error) => {
                    error!(rule = %rule.arn, %error, "failed to compile a stored pattern")
                }
            }
        }
        Self {
            arn: key.arn(),
            row,
            rules,
            index,
            index_bytes,
        }
    }

    pub(crate) fn matching(&self, event: &Event, budget: &Budget) -> Vec<Arc<CompiledRule>> {
        let numbers = self.index.matching(&event.json, budget).into_iter();
        numbers
            .map(|number| Arc::clone(&self.rules[number]))
            .collect()
    }
}
