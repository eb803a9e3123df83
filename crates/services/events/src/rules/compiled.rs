//! Rules and event buses in the form in which events are matched and delivered.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use levada_host::Host;
use levada_host::expressions::Budget;
use levada_host::expressions::Schedule;
use levada_policy::filter::Mismatch;
use levada_policy::pattern::{Pattern, PatternIndex};
use levada_types::memory;
use tracing::error;

use crate::event::Event;
use crate::model::{BusKey, BusRow, RuleKey, RuleRow};
use crate::rules::target::CompiledTarget;

/// Compares stored rows. An unchanged row usually has the same address.
pub(crate) fn is_same_row(a: &Bytes, b: &Bytes) -> bool {
    std::ptr::eq(&**a, &**b) || a == b
}

pub(crate) struct CompiledRule {
    pub(crate) key: RuleKey,
    pub(crate) arn: Arc<str>,
    is_enabled: bool,
    /// The pattern's text. Only the bus retains the compiled pattern.
    pattern: Option<String>,
    /// `None` while the rule is disabled.
    pub(crate) schedule: Option<Schedule>,
    pub(crate) schedule_start_ms: u64,
    /// The rule's targets. They are compiled on first use, because they copy most of the row.
    targets: OnceLock<Vec<Arc<CompiledTarget>>>,
    pub(super) stored: Bytes,
}

impl CompiledRule {
    pub(super) fn new(key: RuleKey, stored: Bytes) -> Result<Self, String> {
        let mut row: RuleRow =
            serde_json::from_slice(&stored).map_err(|error| error.to_string())?;
        if !row.is_enabled() {
            row.schedule = None;
        }
        Ok(Self {
            arn: key.arn().into(),
            is_enabled: row.is_enabled(),
            pattern: row.pattern,
            schedule: row.schedule.as_deref().and_then(Schedule::parse),
            schedule_start_ms: row.schedule_start_ms,
            targets: OnceLock::new(),
            key,
            stored,
        })
    }

    /// Why an event does not trigger a rule with a pattern.
    pub(crate) fn mismatch(&self, event: &str, budget: &Budget) -> Option<Mismatch> {
        let text = self
            .pattern
            .as_deref()
            .filter(|text| budget.spend_on_parsing(text))?;
        Pattern::from_stored(text)
            .ok()?
            .mismatch(event, budget)
            .or_else(|| {
                (!self.is_enabled)
                    .then(|| Mismatch::general("The pattern matches, but the rule is disabled."))
            })
    }

    pub(crate) fn targets(&self, host: &Host) -> &[Arc<CompiledTarget>] {
        self.targets.get_or_init(|| {
            // Decoding cannot fail, because `new` has decoded the same bytes.
            let row: RuleRow = serde_json::from_slice(&self.stored).unwrap_or_default();
            let targets = row.targets.into_values().filter_map(|mut target| {
                target.settings.role_arn =
                    target.settings.role_arn.or_else(|| row.role_arn.clone());
                let log =
                    |error: &String| error!(rule = %self.arn, error, "failed to compile a target");
                CompiledTarget::new(host, &self.key, target)
                    .inspect_err(log)
                    .ok()
            });
            targets.map(Arc::new).collect()
        })
    }
}

pub(crate) struct CompiledBus {
    pub(crate) arn: String,
    pub(crate) row: BusRow,
    /// The bus's rules, ordered by name.
    pub(super) rules: Vec<Arc<CompiledRule>>,
    /// The number of [`Self::pattern_rules`].
    pub(crate) pattern_count: usize,
    index: PatternIndex,
    /// The estimated memory of the index.
    pub(super) index_bytes: u64,
}

impl CompiledBus {
    pub(super) fn new(key: &BusKey, row: BusRow, rules: Vec<Arc<CompiledRule>>) -> Self {
        let (mut index, mut index_bytes) = (PatternIndex::default(), 0);
        for (number, rule) in rules.iter().enumerate() {
            let Some(text) = rule.pattern.as_ref().filter(|_| rule.is_enabled) else {
                continue;
            };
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
            pattern_count: rules.iter().filter(|rule| rule.pattern.is_some()).count(),
            rules,
            index,
            index_bytes,
        }
    }

    /// The rules that have a pattern, including disabled ones.
    pub(crate) fn pattern_rules(&self) -> impl Iterator<Item = &CompiledRule> {
        self.rules
            .iter()
            .map(Arc::as_ref)
            .filter(|rule| rule.pattern.is_some())
    }

    pub(crate) fn matching(&self, event: &Event, budget: &Budget) -> Vec<Arc<CompiledRule>> {
        let numbers = self.index.matching(&event.json, budget).into_iter();
        numbers
            .map(|number| Arc::clone(&self.rules[number]))
            .collect()
    }
}
