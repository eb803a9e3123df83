//! The compiled form of a filter policy or event pattern. `$or` is not multiplied out, so its size is linear in the text.

use std::sync::Arc;

use super::condition::Condition;
use super::error::FilterError;
use super::scalar::Scalar;

/// A requirement. A policy is a list of nodes that must all match.
#[derive(Debug, PartialEq)]
pub(crate) enum Node {
    Key(Key),
    /// `$or`: all nodes of one branch must match.
    Or(Vec<Box<[Node]>>),
}

/// Conditions on one field, of which one must hold.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Key {
    /// The names from the top, separated by periods.
    pub(crate) path: Arc<str>,
    /// The nesting level, which is 1 at the top.
    pub(super) level: u32,
    pub(super) conditions: Arc<[Condition]>,
}

impl Key {
    /// The string that each condition requires, or `None` for any other condition.
    pub(crate) fn strings(&self) -> impl Iterator<Item = Option<&str>> {
        self.conditions.iter().map(|condition| match condition {
            Condition::Equals(Scalar::Text(text)) => Some(&**text),
            _ => None,
        })
    }
}

/// Visits the keys of all branches.
pub(crate) fn each_key<'n>(nodes: &'n [Node], visit: &mut dyn FnMut(&'n Key)) {
    for node in nodes {
        match node {
            Node::Key(key) => visit(key),
            Node::Or(branches) => branches.iter().for_each(|branch| each_key(branch, visit)),
        }
    }
}

/// Whether all keys of some alternative pass a test. Each key is tested at most once.
pub(crate) fn is_satisfied(nodes: &[Node], passes: &dyn Fn(&Key) -> bool) -> bool {
    nodes.iter().all(|node| match node {
        Node::Key(key) => passes(key),
        Node::Or(branches) => branches.iter().any(|branch| is_satisfied(branch, passes)),
    })
}

/// The size of the result of [`expand_alternatives`].
pub(crate) struct Expansion {
    pub(crate) alternatives: usize,
    /// The keys of the longest alternative.
    pub(crate) keys_max: usize,
}

impl Expansion {
    /// Takes time linear in the number of nodes, and allocates nothing.
    pub(crate) fn measure(nodes: &[Node]) -> Self {
        let (mut alternatives, mut keys_max) = (1_usize, 0);
        for node in nodes {
            let Node::Or(branches) = node else {
                keys_max += 1;
                continue;
            };
            let (mut sum, mut longest) = (0_usize, 0);
            for branch in branches.iter().map(|branch| Self::measure(branch)) {
                sum = sum.saturating_add(branch.alternatives);
                longest = longest.max(branch.keys_max);
            }
            alternatives = alternatives.saturating_mul(sum);
            keys_max += longest;
        }
        Self {
            alternatives,
            keys_max,
        }
    }
}

/// Expands `$or` into at most `max` alternatives, each a list of keys that must all match.
pub(super) fn expand_alternatives(
    nodes: &[Node],
    max: usize,
) -> Result<Vec<Vec<&Key>>, FilterError> {
    let mut all = vec![Vec::new()];
    for node in nodes {
        match node {
            Node::Key(key) => {
                for keys in &mut all {
                    keys.push(key);
                }
            }
            Node::Or(alternatives) => {
                let mut longer = Vec::new();
                for alternative in alternatives {
                    let more = expand_alternatives(alternative, max)?;
                    if longer.len() + more.len() * all.len() > max {
                        return Err(FilterError::TooComplex);
                    }
                    for more in more {
                        for keys in &all {
                            longer.push(keys.iter().copied().chain(more.iter().copied()).collect());
                        }
                    }
                }
                all = longer;
            }
        }
    }
    Ok(all)
}
