//! EventBridge's event patterns, by which an event source mapping of Lambda chooses records (`FilterCriteria`).
//!
//! The language is that of SNS's filter policies with a few operators more, so [`crate::filter`] has the parser and the
//! evaluation of both. What is different here: the bounds, the range of numbers, and that an event is parsed already.
//! Sources: "Comparison operators for use in event patterns" of EventBridge's guide, and AWS's rules library
//! (aws/event-ruler), whose words the errors have.

mod error;

use std::sync::Arc;

use levada_types::limits::PATTERN_CHARS_MAX;
use serde_json::Value;

pub use error::PatternError;

use crate::filter::message::Message;
use crate::filter::{Alternative, FilterIndex, evaluate, parse};

/// An event pattern. A clone shares what was parsed.
#[derive(Clone, Debug, PartialEq)]
pub struct Pattern(Arc<Parsed>);

#[derive(Debug, PartialEq)]
struct Parsed {
    /// One of them must match.
    alternatives: Box<[Alternative]>,
    /// What they look at, in order, each once.
    paths: Box<[Arc<str>]>,
}

/// Numbered patterns that are evaluated together. The cost of an event does not depend on how many patterns it misses.
#[derive(Debug, Default)]
pub struct PatternIndex(FilterIndex<usize>);

impl PatternIndex {
    /// Inserts or replaces a pattern.
    pub fn insert(&mut self, number: usize, pattern: &Pattern) {
        self.0
            .insert_pattern(number, pattern.0.alternatives.clone());
    }

    /// The numbers of the patterns that the JSON text of an event matches, in ascending order.
    pub fn matching(&self, event: &str) -> Vec<usize> {
        self.0.matching_event(event).into_iter().copied().collect()
    }
}

impl Pattern {
    /// Parses a pattern: a JSON object with at least one condition.
    ///
    /// # Errors
    /// What is wrong, and where.
    pub fn parse(text: &str) -> Result<Self, PatternError> {
        if text.chars().count() > PATTERN_CHARS_MAX {
            return Err(PatternError::TooLong);
        }
        let alternatives = parse::pattern(text)?;
        let mut paths: Vec<Arc<str>> = alternatives
            .iter()
            .flat_map(Alternative::paths)
            .map(Arc::clone)
            .collect();
        paths.sort();
        paths.dedup();
        Ok(Self(Arc::new(Parsed {
            alternatives,
            paths: paths.into(),
        })))
    }

    /// Whether an event matches. What is no object matches no pattern. The time is linear in the event.
    pub fn matches(&self, event: &Value) -> bool {
        let Parsed {
            alternatives,
            paths,
        } = &*self.0;
        let known = |path: &str| {
            let index = paths.binary_search_by(|known| (**known).cmp(path)).ok()?;
            paths.get(index).map(Arc::clone)
        };
        Message::of_event(event, &known).is_some_and(|event| {
            alternatives
                .iter()
                .any(|alternative| evaluate::matches(alternative, &event))
        })
    }
}
