//! EventBridge's event patterns, by which an event source mapping of Lambda chooses records (`FilterCriteria`).
//!
//! The language extends SNS's filter policies with a few operators, so [`crate::filter`] parses and evaluates both.
//! Patterns have different limits and a different number range, and events are already parsed. Sources: "Comparison
//! operators for use in event patterns" in EventBridge's guide, and AWS's rules library (aws/event-ruler), which the
//! error messages follow.

mod error;

use std::cell::OnceCell;
use std::sync::Arc;

use levada_types::limits::{PATTERN_CHARS_MAX, PATTERN_PATHS_BYTES_MAX};
use serde_json::Value;

pub use error::PatternError;

use crate::filter::message::Message;
use crate::filter::tree::{Node, each_key, is_satisfied};
use crate::filter::{FilterIndex, Mismatch, evaluate, parse};
use crate::work::Budget;

/// An event pattern. A clone shares what was parsed.
#[derive(Clone, Debug, PartialEq)]
pub struct Pattern(Arc<Parsed>);

#[derive(Debug, PartialEq)]
struct Parsed {
    /// The nodes, all of which must match.
    nodes: Arc<[Node]>,
    /// The sorted, distinct paths that the nodes refer to.
    paths: Box<[Arc<str>]>,
}

/// Numbered patterns that are evaluated together. The cost of an event does not depend on how many patterns it misses.
#[derive(Debug, Default)]
pub struct PatternIndex(FilterIndex<usize>);

impl PatternIndex {
    /// Inserts or replaces a pattern.
    pub fn insert(&mut self, number: usize, pattern: &Pattern) {
        self.0.insert_pattern(number, pattern.0.nodes.clone());
    }

    /// The numbers of the patterns that the JSON text of an event matches, in ascending order.
    pub fn matching(&self, event: &str, budget: &Budget) -> Vec<usize> {
        self.0
            .matching_event(event, budget)
            .into_iter()
            .copied()
            .collect()
    }
}

impl Pattern {
    /// Parses a pattern: a JSON object with at least one condition.
    ///
    /// # Errors
    /// The pattern is invalid or exceeds a limit.
    pub fn parse(text: &str) -> Result<Self, PatternError> {
        let pattern = Self::from_stored(text)?;
        if pattern.0.paths.iter().map(|path| path.len()).sum::<usize>() > PATTERN_PATHS_BYTES_MAX {
            return Err(PatternError::PathsTooLong);
        }
        Ok(pattern)
    }

    /// Like [`Self::parse`], without the limit on paths, which older versions lack.
    ///
    /// # Errors
    /// The pattern is invalid or exceeds a limit.
    pub fn from_stored(text: &str) -> Result<Self, PatternError> {
        if text.chars().count() > PATTERN_CHARS_MAX {
            return Err(PatternError::TooLong);
        }
        let (nodes, mut paths) = (parse::pattern(text)?, Vec::new());
        each_key(&nodes, &mut |key| paths.push(Arc::clone(&key.path)));
        paths.sort();
        paths.dedup();
        Ok(Self(Arc::new(Parsed {
            nodes,
            paths: paths.into(),
        })))
    }

    /// The strings that the pattern accepts for a field, in any branch. `None` stands for other values, which an operator or
    /// a branch without the field accepts. The list is empty if the pattern does not mention the field.
    pub fn accepted_strings(&self, path: &str) -> Vec<Option<&str>> {
        let mut strings = Vec::new();
        each_key(&self.0.nodes, &mut |key| {
            if *key.path == *path {
                strings.extend(key.strings());
            }
        });
        if !strings.is_empty() && is_satisfied(&self.0.nodes, &|key| *key.path != *path) {
            strings.push(None);
        }
        strings
    }

    /// Whether an event matches. An event that is not an object never matches.
    pub fn matches(&self, event: &Value, budget: &Budget) -> bool {
        Message::from_event(event, &|path| self.shared_path(path), budget)
            .is_some_and(|event| evaluate::matches(&self.0.nodes, &event))
    }

    /// Why the JSON text of an event does not match, or `None` if it does.
    pub fn mismatch(&self, event: &str, budget: &Budget) -> Option<Mismatch> {
        let Some(message) = Message::from_event_text(event, &|path| self.shared_path(path), budget)
        else {
            return Some(Mismatch::not_json());
        };
        let mut mismatch = Mismatch::find(&self.0.nodes, &message, "Field")?;
        if mismatch.is_missing {
            let hint = OnceCell::new();
            let visit = |path: &str| {
                if let Some(text) = hint_for(&mismatch.field, path) {
                    hint.get_or_init(|| text);
                }
                None
            };
            Message::from_event_text(event, &visit, budget);
            if let Some(hint) = hint.get() {
                mismatch.add_hint(hint);
            }
        }
        Some(mismatch)
    }

    fn shared_path(&self, path: &str) -> Option<Arc<str>> {
        let paths = &self.0.paths;
        paths
            .get(paths.binary_search_by(|known| (**known).cmp(path)).ok()?)
            .map(Arc::clone)
    }
}

/// Recognizes common mistakes by a path that the event has in place of the `missing` one.
fn hint_for(missing: &str, path: &str) -> Option<String> {
    Some(match path.split_once('.') {
        Some((parent @ ("body" | "data" | "detail"), rest)) if rest == missing => {
            format!("It exists under \"{parent}\": nest the pattern in that key.")
        }
        Some(("body", "TopicArn")) if missing.starts_with("body.") => {
            "The body is an SNS envelope: enable RawMessageDelivery on the subscription.".to_owned()
        }
        _ if path.eq_ignore_ascii_case(missing) => {
            "It exists in another letter case, and names are case-sensitive.".to_owned()
        }
        _ if missing
            .strip_prefix(path)
            .is_some_and(|rest| rest.starts_with('.')) =>
        {
            "Its parent is not a JSON object.".to_owned()
        }
        _ => return None,
    })
}
