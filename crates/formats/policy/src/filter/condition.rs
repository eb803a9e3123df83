//! One condition on the value of a key.

use std::sync::Arc;

use super::scalar::{Scalar, Value};
use super::wildcard::Wildcard;
use crate::cidr::Cidr;

/// The work of comparing two values, without their bytes.
const COMPARISON_COST: usize = 8;
/// Bytes that are compared in one unit of work.
const COMPARED_BYTES: usize = 32;
/// The work of converting a byte to lower case, or of parsing it as an address.
pub(super) const CONVERSION_COST: usize = 16;

/// A condition on a value.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Condition {
    /// An exact match. Also represents `{"numeric": ["=", n]}`.
    Equals(Scalar),
    Prefix(Arc<str>),
    Suffix(Arc<str>),
    /// A case-insensitive match. The operand was lowercased by [`folded`].
    IgnoreCase(Arc<str>),
    /// The operand is lowercase. Only event patterns support this and the next variant.
    PrefixIgnoringCase(Arc<str>),
    SuffixIgnoringCase(Arc<str>),
    Wildcard(Arc<Wildcard>),
    Cidr(Arc<Cidr>),
    /// An inclusive numeric range, in fixed-point units.
    Range(i64, i64),
    /// The key has a value.
    Exists,
    /// The key has no value.
    Absent,
    AnythingBut(Arc<Excluded>),
}

/// The operand of `anything-but`. A key with several values matches if any of them is not excluded.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Excluded {
    Values(Box<[Scalar]>),
    Prefixes(Box<[Box<str>]>),
    Suffixes(Box<[Box<str>]>),
    /// The operands were lowercased by [`folded`].
    IgnoringCase(Box<[Box<str>]>),
    Wildcards(Box<[Wildcard]>),
}

impl Condition {
    /// The work of [`Self::holds`].
    pub(super) fn cost(&self, value: &Value<'_>) -> usize {
        let text = value.text().unwrap_or_default();
        COMPARISON_COST
            + match self {
                Self::Equals(Scalar::Text(operand) | Scalar::OutOfRange(operand))
                | Self::Prefix(operand)
                | Self::Suffix(operand) => operand.len() / COMPARED_BYTES,
                Self::IgnoreCase(_)
                | Self::PrefixIgnoringCase(_)
                | Self::SuffixIgnoringCase(_)
                | Self::Cidr(_) => text.len() * CONVERSION_COST,
                Self::Wildcard(wildcard) => wildcard.cost(text),
                Self::AnythingBut(excluded) => excluded.cost(value),
                Self::Equals(_) | Self::Range(..) | Self::Exists | Self::Absent => 0,
            }
    }

    /// Whether a value of the key meets it.
    pub(super) fn holds(&self, value: &Value<'_>) -> bool {
        match self {
            Self::Equals(scalar) => scalar.equals(value),
            Self::Exists => true,
            Self::Absent => false,
            Self::Range(low, high) => match value {
                Value::Number(number) => low <= number && number <= high,
                _ => false,
            },
            Self::AnythingBut(excluded) => !excluded.excludes(value),
            _ => value.text().is_some_and(|text| self.holds_text(text)),
        }
    }

    fn holds_text(&self, text: &str) -> bool {
        match self {
            Self::Prefix(prefix) => text.starts_with(&**prefix),
            Self::Suffix(suffix) => text.ends_with(&**suffix),
            Self::IgnoreCase(expected) => *folded(text) == **expected,
            Self::PrefixIgnoringCase(prefix) => folded(text).starts_with(&**prefix),
            Self::SuffixIgnoringCase(suffix) => folded(text).ends_with(&**suffix),
            Self::Wildcard(wildcard) => wildcard.matches(text),
            Self::Cidr(range) => range.contains(text),
            _ => false,
        }
    }
}

impl Excluded {
    /// The work of [`Self::excludes`].
    pub(super) fn cost(&self, value: &Value<'_>) -> usize {
        let text = value.text().unwrap_or_default();
        let each = COMPARISON_COST + text.len() / COMPARED_BYTES;
        match self {
            Self::Values(values) => values.len() * each,
            Self::Prefixes(parts) | Self::Suffixes(parts) => parts.len() * each,
            Self::IgnoringCase(texts) => texts.len() * each + text.len() * CONVERSION_COST,
            Self::Wildcards(wildcards) => {
                wildcards.iter().map(|wildcard| wildcard.cost(text)).sum()
            }
        }
    }

    pub(super) fn excludes(&self, value: &Value<'_>) -> bool {
        match self {
            Self::Values(values) => values.iter().any(|scalar| scalar.equals(value)),
            _ => value.text().is_some_and(|text| self.excludes_text(text)),
        }
    }

    fn excludes_text(&self, text: &str) -> bool {
        match self {
            Self::Values(_) => false,
            Self::Prefixes(prefixes) => prefixes.iter().any(|prefix| text.starts_with(&**prefix)),
            Self::Suffixes(suffixes) => suffixes.iter().any(|suffix| text.ends_with(&**suffix)),
            Self::IgnoringCase(texts) => {
                let text = folded(text);
                texts.iter().any(|one| **one == *text)
            }
            Self::Wildcards(wildcards) => wildcards.iter().any(|wildcard| wildcard.matches(text)),
        }
    }
}

/// Lowercases text for a case-insensitive comparison.
pub(super) fn folded(text: &str) -> String {
    text.chars().flat_map(char::to_lowercase).collect()
}
