//! EventBridge's event patterns, by which an event source mapping of Lambda chooses records (`FilterCriteria`).
//!
//! The language is that of SNS's filter policies with a few operators more, so [`crate::filter`] has the parser and the
//! evaluation of both. What is different here: the bounds, the range of numbers, and that an event is parsed already.
//! Sources: "Comparison operators for use in event patterns" of EventBridge's guide, and AWS's rules library
//! (aws/event-ruler), whose words the errors have.

mod error;

use std::sync::Arc;

use levada_types::limits::{PATTERN_CHARS_MAX, PATTERN_PATHS_BYTES_MAX};
use serde_json::Value;

pub use error::PatternError;

use crate::filter::message::Message;
use crate::filter::tree::{Node, each_key, is_satisfied};
use crate::filter::{FilterIndex, evaluate, parse};
use crate::work::Budget;

/// An event pattern. A clone shares what was parsed.
#[derive(Clone, Debug, PartialEq)]
pub struct Pattern(Arc<Parsed>);

#[derive(Debug, PartialEq)]
struct Parsed {
    /// All must match.
    nodes: Arc<[Node]>,
    /// What they look at, in order, each once.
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
    /// What is wrong, and where.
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
    /// What is wrong, and where.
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

    /// Whether an event matches. What is no object matches no pattern.
    pub fn matches(&self, event: &Value, budget: &Budget) -> bool {
        let Parsed { nodes, paths } = &*self.0;
        let known = |path: &str| {
            let index = paths.binary_search_by(|known| (**known).cmp(path)).ok()?;
            paths.get(index).map(Arc::clone)
        };
        Message::of_event(event, &known, budget)
            .is_some_and(|event| evaluate::matches(nodes, &event))
    }
}
