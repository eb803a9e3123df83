//! Parses the text of a policy, or of an event pattern.
//!
//! The checks follow the order seen in AWS's responses: JSON syntax, language rules, nesting, key count, complexity.

mod bounds;
mod expression;
mod numeric;
mod or;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use levada_types::limits::{FILTER_COMBINATIONS_MAX, FILTER_POLICY_BYTES_MAX, PATTERN_DEPTH_MAX};

use super::condition::Condition;
use super::language::Language;
use super::scalar::Scalar;
use super::tree::{Key, Node};
use super::{FilterError, FilterPolicy, FilterScope};
use crate::json::{JsonError, Reader, Token, compact, located};

/// The maximum nesting depth that is parsed. A deeper policy has too many combinations anyway, because a key's level
/// multiplies them.
const DEPTH_MAX: u32 = FILTER_COMBINATIONS_MAX as u32;
/// Total bytes of the paths of all keys. Each repeats the names above it, so a small policy could otherwise take gigabytes.
const PATHS_BYTES_MAX: usize = 16 * FILTER_POLICY_BYTES_MAX;

pub(super) fn parse(text: &str, scope: FilterScope) -> Result<FilterPolicy, FilterError> {
    if text.len() > FILTER_POLICY_BYTES_MAX {
        return Err(FilterError::TooLarge);
    }
    if text.trim().is_empty() {
        return Ok(FilterPolicy::unfiltered(scope));
    }
    let text = compact(text).map_err(|error| not_json(&error, text))?;
    if text == "{}" {
        return Ok(FilterPolicy::unfiltered(scope));
    }
    let nodes = Parser::new(&text, Language::Policies).object_of_text()?;
    if scope == FilterScope::MessageAttributes && bounds::is_nested(&nodes) {
        return Err(FilterError::Nested);
    }
    bounds::check(&nodes)?;
    bounds::check_combinations(&nodes)?;
    Ok(FilterPolicy {
        scope,
        nodes: nodes.into(),
    })
}

/// Parses an event pattern. The only possible errors are [`FilterError::Json`], [`FilterError::Rule`] and
/// [`FilterError::TooComplex`].
pub(crate) fn pattern(text: &str) -> Result<Arc<[Node]>, FilterError> {
    // AWS stops reading at the end of the object, and its published samples contain a surplus closing brace.
    let trimmed = text.trim_end().strip_suffix('}');
    let text = trimmed.filter(|text| compact(text).is_ok()).unwrap_or(text);
    compact(text).map_err(|error| not_json(&error, text))?;
    let nodes = Parser::new(text, Language::Patterns).object_of_text()?;
    bounds::check_pattern(&nodes)?;
    Ok(nodes.into())
}

/// AWS's error for invalid JSON, which ends with its parser's message. Recordings exist for only some of those
/// messages.
fn not_json(error: &JsonError, text: &str) -> FilterError {
    FilterError::Json(error.message_with_location(text))
}

/// Nodes that must all match.
#[derive(Debug, Default)]
struct All {
    nodes: Vec<Node>,
    /// The index in `nodes` of each key.
    keys: BTreeMap<Arc<str>, usize>,
}

impl All {
    /// Adds a key. For a duplicate key, the last conditions apply, as in AWS's parser.
    fn put(&mut self, path: Arc<str>, level: u32, conditions: Vec<Condition>) {
        let key = Node::Key(Key {
            path: Arc::clone(&path),
            level,
            conditions: conditions.into(),
        });
        let next = self.nodes.len();
        let index = *self.keys.entry(path).or_insert(next);
        match self.nodes.get_mut(index) {
            Some(known) => *known = key,
            None => self.nodes.push(key),
        }
    }
}

struct Parser<'a> {
    language: Language,
    text: &'a str,
    reader: Reader<'a>,
    path: String,
    paths_bytes: usize,
    /// The interned paths, which keys with the same path share.
    paths: BTreeSet<Arc<str>>,
    /// The current nesting depth, counting objects and `$or` branches.
    depth: u32,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, language: Language) -> Self {
        Self {
            language,
            text,
            reader: Reader::new(text),
            path: String::new(),
            paths_bytes: 0,
            paths: BTreeSet::new(),
            depth: 0,
        }
    }

    fn object_of_text(mut self) -> Result<Vec<Node>, FilterError> {
        if self.next()? != Token::ObjectStart {
            return Err(self.rule_error("Filter is not an object"));
        }
        let mut all = All::default();
        self.object(&mut all, 1)?;
        Ok(all.nodes)
    }

    fn next(&mut self) -> Result<Token<'a>, FilterError> {
        self.reader
            .next()
            .map_err(|error| not_json(&error, self.text))
    }

    /// The error for a rule that is broken at the last token.
    fn rule_error(&self, message: &str) -> FilterError {
        let location = located(self.text, self.reader.location());
        FilterError::Rule(format!("{message}\n at {location}"))
    }

    /// Parses the rest of an object after its opening brace.
    fn object(&mut self, all: &mut All, level: u32) -> Result<(), FilterError> {
        self.depth += 1;
        match self.language {
            Language::Policies if self.depth > DEPTH_MAX => return Err(FilterError::TooComplex),
            Language::Patterns if self.depth > PATTERN_DEPTH_MAX => {
                let message = format!("More than {PATTERN_DEPTH_MAX} levels of objects");
                return Err(self.rule_error(&message));
            }
            _ => {}
        }
        let length = self.path.len();
        let mut any = false;
        while let Token::Field(name) = self.next()? {
            any = true;
            if name == or::KEYWORD && or::is_operator(&self.reader) {
                let alternatives = self.alternatives(level)?;
                all.nodes.push(Node::Or(alternatives));
                continue;
            }
            if level > 1 {
                self.path.push('.');
            }
            self.path.push_str(&name);
            match self.next()? {
                Token::ObjectStart => self.object(all, level + 1)?,
                Token::ArrayStart => {
                    let conditions = self.conditions()?;
                    self.paths_bytes += self.path.len();
                    if self.paths_bytes > PATHS_BYTES_MAX {
                        return Err(FilterError::TooComplex);
                    }
                    let path = self
                        .paths
                        .take(&*self.path)
                        .unwrap_or_else(|| self.path.as_str().into());
                    self.paths.insert(Arc::clone(&path));
                    all.put(path, level, conditions);
                }
                _ => {
                    return Err(
                        self.rule_error(&format!("\"{name}\" must be an object or an array"))
                    );
                }
            }
            self.path.truncate(length);
        }
        if !any {
            return Err(self.rule_error("Empty objects are not allowed"));
        }
        self.depth -= 1;
        Ok(())
    }

    /// Parses the rest of an array of conditions after its opening bracket.
    fn conditions(&mut self) -> Result<Vec<Condition>, FilterError> {
        let mut conditions = Vec::new();
        loop {
            let scalar = match self.next()? {
                Token::ArrayEnd => break,
                Token::ObjectStart => {
                    conditions.push(self.expression()?);
                    continue;
                }
                Token::Text(text) => Scalar::Text((&*text).into()),
                Token::Number(text) => Scalar::number(text, self.language.numbers()),
                Token::True => Scalar::True,
                Token::False => Scalar::False,
                Token::Null => Scalar::Null,
                _ => {
                    let message = "Match value must be String, number, true, false, or null";
                    return Err(self.rule_error(message));
                }
            };
            conditions.push(Condition::Equals(scalar));
        }
        if conditions.is_empty() {
            return Err(self.rule_error("Empty arrays are not allowed"));
        }
        Ok(conditions)
    }
}
