//! Evaluates a mapping's `FilterCriteria`.

use levada_host::expressions::Budget;
use levada_policy::pattern::Pattern;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::bounded_json;

/// The work of building the JSON tree of a record, and of parsing a byte of its content.
const RECORD_COST: usize = 2_000;
const CONTENT_BYTE_COST: usize = 8;

/// A record passes if any pattern matches, or if there are none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Filters(Vec<Pattern>);

pub(crate) fn is_pattern(text: &str) -> bool {
    Pattern::parse(text).is_ok()
}

impl Filters {
    pub(crate) fn of(patterns: &[String]) -> Self {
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

    /// Matches `record` with `content` inserted as `member`. Content that is a JSON object is parsed first.
    pub(crate) fn matches(
        &self,
        member: &str,
        content: &str,
        mut record: Value,
        budget: &Budget,
    ) -> bool {
        if self.0.is_empty() || !budget.spend(RECORD_COST + content.len() * CONTENT_BYTE_COST) {
            return true;
        }
        let is_object = content.trim_start().starts_with('{');
        record[member] = match is_object
            .then(|| bounded_json::parse(content.as_bytes()))
            .flatten()
        {
            Some(object) => object,
            // Valid JSON that is too complex to evaluate might match, so it must not be discarded.
            None if is_object && serde_json::from_str::<IgnoredAny>(content).is_ok() => {
                return true;
            }
            None => Value::String(content.to_owned()),
        };
        self.0
            .iter()
            .any(|pattern| pattern.matches(&record, budget))
    }
}
