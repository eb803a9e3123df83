//! Comparisons and their combination with `&&` and `||`, for JSON and space-delimited patterns.

use std::cmp::Ordering;

use levada_host::expressions::{Budget, Regex};

use super::scanner::Scanner;

/// Nested parentheses. Limits the recursion of parsing and matching.
const DEPTH_MAX: usize = 64;
/// The fixed cost that testing one value charges to the work budget, excluding the cost per byte.
pub(super) const TEST_COST: usize = 32;
/// The cost per byte that splitting a message into values charges to the work budget.
pub(super) const PARSE_BYTE_COST: usize = 16;

/// A Boolean combination of tests. `&&` has a higher precedence than `||`.
#[derive(Debug)]
pub(super) enum Condition<T> {
    Test(T),
    All(Vec<Self>),
    Any(Vec<Self>),
}

type TestParser<T> = fn(&mut Scanner<'_>) -> Result<T, String>;

impl<T> Condition<T> {
    pub(super) fn parse(
        scanner: &mut Scanner<'_>,
        test: TestParser<T>,
        depth: usize,
    ) -> Result<Self, String> {
        if depth > DEPTH_MAX {
            return Err(scanner.error(&format!(
                "parentheses can be nested at most {DEPTH_MAX} levels deep"
            )));
        }
        let (mut any, mut all) = (Vec::new(), Vec::new());
        loop {
            if scanner.eat("(") {
                all.push(Self::parse(scanner, test, depth + 1)?);
                scanner.expect(")")?;
            } else {
                all.push(Self::Test(test(scanner)?));
            }
            if !scanner.eat("&&") {
                any.push(Self::All(std::mem::take(&mut all)));
                if !scanner.eat("||") {
                    return Ok(Self::Any(any));
                }
            }
        }
    }

    pub(super) fn evaluate(&self, passes: &dyn Fn(&T) -> bool) -> bool {
        match self {
            Self::Test(test) => passes(test),
            Self::All(parts) => parts.iter().all(|part| part.evaluate(passes)),
            Self::Any(parts) => parts.iter().any(|part| part.evaluate(passes)),
        }
    }

    /// All tests, from left to right.
    pub(super) fn tests(&self) -> Vec<&T> {
        match self {
            Self::Test(test) => vec![test],
            Self::All(parts) | Self::Any(parts) => parts.iter().flat_map(Self::tests).collect(),
        }
    }
}

/// An operator with its right operand.
#[derive(Debug)]
pub(super) enum Comparison {
    Equal(Operand),
    NotEqual(Operand),
    Order(fn(Ordering) -> bool, Number),
}

#[derive(Debug)]
pub(super) enum Operand {
    Number(Number),
    /// `*` matches any text.
    Text(String),
    Regex(Regex),
}

/// Integers are compared exactly, because IDs can exceed the precision of `f64`.
#[derive(Debug)]
pub(super) struct Number {
    float: f64,
    integer: Option<i128>,
}

impl Number {
    fn parse(text: &str) -> Option<Self> {
        let float = text.parse().ok().filter(|float: &f64| float.is_finite())?;
        Some(Self {
            float,
            integer: text.parse().ok(),
        })
    }

    /// How `value` compares to this number, if it is numeric.
    fn order_of(&self, value: &str) -> Option<Ordering> {
        let value = Self::parse(value)?;
        match value.integer.zip(self.integer) {
            Some((left, right)) => Some(left.cmp(&right)),
            None => value.float.partial_cmp(&self.float),
        }
    }
}

impl Comparison {
    /// Returns `None` if the next token is not an operator.
    pub(super) fn parse(scanner: &mut Scanner<'_>) -> Result<Option<Self>, String> {
        let operator = ["!=", "<=", ">=", "=", "<", ">"]
            .into_iter()
            .find(|operator| scanner.eat(operator));
        let Some(operator) = operator else {
            return Ok(None);
        };
        Ok(Some(match (operator, Operand::parse(scanner)?) {
            ("=", operand) => Self::Equal(operand),
            ("!=", operand) => Self::NotEqual(operand),
            ("<", Operand::Number(number)) => Self::Order(Ordering::is_lt, number),
            ("<=", Operand::Number(number)) => Self::Order(Ordering::is_le, number),
            (">", Operand::Number(number)) => Self::Order(Ordering::is_gt, number),
            (">=", Operand::Number(number)) => Self::Order(Ordering::is_ge, number),
            _ => return Err(scanner.error(&format!("'{operator}' requires a number"))),
        }))
    }

    pub(super) fn matches(&self, value: &str, budget: &Budget) -> bool {
        if !budget.spend(TEST_COST + value.len()) {
            return false;
        }
        match self {
            Self::Equal(operand) => operand.matches(value, budget),
            Self::NotEqual(operand) => !operand.matches(value, budget),
            Self::Order(accepts, number) => number.order_of(value).is_some_and(*accepts),
        }
    }
}

impl Operand {
    fn parse(scanner: &mut Scanner<'_>) -> Result<Self, String> {
        if let Some(regex) = scanner.regex()? {
            return Ok(Self::Regex(regex));
        }
        if let Some(text) = scanner.quoted('"')? {
            return Ok(Self::Text(text));
        }
        let word = scanner.word("&|,()]}='", "a number, a word or a string in double quotes")?;
        Ok(Number::parse(word).map_or_else(|| Self::Text(word.to_owned()), Self::Number))
    }

    fn matches(&self, value: &str, budget: &Budget) -> bool {
        match self {
            Self::Number(number) => number.order_of(value) == Some(Ordering::Equal),
            Self::Text(pattern) => {
                budget.spend(pattern.len() * PARSE_BYTE_COST) && matches_wildcards(pattern, value)
            }
            Self::Regex(regex) => regex.is_match(value, budget),
        }
    }
}

fn matches_wildcards(pattern: &str, value: &str) -> bool {
    let mut parts = pattern.split('*');
    let (Some(prefix), Some(suffix)) = (parts.next(), parts.next_back()) else {
        return pattern == value;
    };
    let middle = value
        .strip_prefix(prefix)
        .and_then(|rest| rest.strip_suffix(suffix));
    middle
        .and_then(|middle| parts.try_fold(middle, |rest, part| Some(rest.split_once(part)?.1)))
        .is_some()
}
