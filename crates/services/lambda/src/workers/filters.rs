//! Evaluates a mapping's `FilterCriteria`.

use levada_host::expressions::Budget;
use levada_policy::filter::Mismatch;
use levada_policy::pattern::Pattern;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::bounded_json;

/// The cost, in filter budget units, of building a record's JSON tree.
const RECORD_COST: usize = 2_000;
/// The cost, in filter budget units, of parsing one byte of a record's content.
const CONTENT_BYTE_COST: usize = 8;

/// A mapping's filter patterns. A record passes if any pattern matches, or if there are none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Filters(Vec<Pattern>);

pub(crate) fn is_pattern(text: &str) -> bool {
    Pattern::parse(text).is_ok()
}

impl Filters {
    pub(crate) fn new(patterns: &[String]) -> Self {
        Self(
            patterns
                .iter()
                .filter_map(|text| Pattern::from_stored(text).ok())
                .collect(),
        )
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a record passes the filters. One that is too complex for [`event`] might match, so it passes.
    pub(crate) fn matches(&self, event: Option<Value>, budget: &Budget) -> bool {
        self.0.is_empty()
            || event
                .is_none_or(|event| self.0.iter().any(|pattern| pattern.matches(&event, budget)))
    }

    /// Why the closest pattern does not match, or `None` if the event passes.
    pub(crate) fn mismatch(&self, event: &Value, budget: &Budget) -> Option<Mismatch> {
        let event = event.to_string();
        let all: Option<Vec<_>> = self
            .0
            .iter()
            .map(|pattern| pattern.mismatch(&event, budget))
            .collect();
        all?.into_iter()
            .min_by_key(|mismatch| mismatch.failed_fields)
    }
}

/// Parses a record without embedded content for pattern matching. Returns `None` if it is too complex to parse.
pub(crate) fn whole_event(json: &str, budget: &Budget) -> Option<Value> {
    budget
        .spend(RECORD_COST + json.len() * CONTENT_BYTE_COST)
        .then(|| bounded_json::parse(json.as_bytes()))?
}

/// Builds the value that patterns are matched against: `record`, with `content` stored under the key `member`. Content
/// that is a JSON object is parsed. Returns `None` if it is too complex to parse.
pub(crate) fn event(
    member: &str,
    content: &str,
    mut record: Value,
    budget: &Budget,
) -> Option<Value> {
    if !budget.spend(RECORD_COST + content.len() * CONTENT_BYTE_COST) {
        return None;
    }
    let is_object = content.trim_start().starts_with('{');
    record[member] = match is_object
        .then(|| bounded_json::parse(content.as_bytes()))
        .flatten()
    {
        Some(object) => object,
        None if is_object && serde_json::from_str::<IgnoredAny>(content).is_ok() => return None,
        None => Value::String(content.to_owned()),
    };
    Some(record)
}
