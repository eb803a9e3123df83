//! Patterns for JSON events, such as `{ $.level = "ERROR" && $.items[0].price > 10 }`.

use levada_host::expressions::Budget;
use levada_wire::protocol::tree;
use serde_json::Value;

use super::condition::{Comparison, Condition, PARSE_BYTE_COST, TEST_COST};
use super::scanner::Scanner;

#[derive(Debug)]
pub(super) struct Json(Condition<(Vec<Step>, Test)>);

/// A segment of a property selector.
#[derive(Debug)]
pub(crate) enum Step {
    Key(String),
    Index(usize),
    Wildcard,
}

#[derive(Debug)]
enum Test {
    Compare(Comparison),
    Is(Value),
    NotExists,
}

impl Json {
    /// Parses the text after `{`.
    pub(super) fn parse(scanner: &mut Scanner<'_>) -> Result<Self, String> {
        let condition = Condition::parse(
            scanner,
            |scanner| Ok((selector(scanner)?, test(scanner)?)),
            0,
        )?;
        scanner.expect("}")?;
        Ok(Self(condition))
    }

    pub(super) fn matches(&self, message: &str, budget: &Budget) -> bool {
        if !budget.spend(message.len() * PARSE_BYTE_COST) {
            return false;
        }
        let Some(root) = document(message) else {
            return false;
        };
        self.0.evaluate(&|(path, test)| match test {
            Test::NotExists => !any_selected(&root, path, budget, &|_| true),
            Test::Is(expected) => any_selected(&root, path, budget, &|value| value == expected),
            Test::Compare(comparison) => any_selected(&root, path, budget, &|value| match value {
                Value::String(text) => comparison.matches(text, budget),
                Value::Number(_) | Value::Bool(_) => comparison.matches(&value.to_string(), budget),
                _ => false,
            }),
        })
    }
}

/// The JSON in a message. Lambda's runtimes write a timestamp and a request ID before it.
pub(crate) fn document(message: &str) -> Option<Value> {
    let parse = |text: &str| tree::from_slice::<Value>(text.as_bytes()).ok();
    let whole = parse(message).filter(|value| value.is_object() || value.is_array());
    whole.or_else(|| parse(message.get(message.find('{')?..=message.rfind('}')?)?))
}

/// The text of the scalar at a path without wildcards.
pub(super) fn select(root: &Value, path: &[Step]) -> Option<String> {
    let value = path.iter().try_fold(root, |value, step| match step {
        Step::Key(key) => value.get(key),
        Step::Index(index) => value.get(index),
        Step::Wildcard => None,
    });
    scalar_text(value?)
}

pub(crate) fn scalar_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

fn any_selected(
    value: &Value,
    path: &[Step],
    budget: &Budget,
    passes: &dyn Fn(&Value) -> bool,
) -> bool {
    if !budget.spend(TEST_COST) {
        return false;
    }
    let Some((step, rest)) = path.split_first() else {
        return passes(value);
    };
    let descend = |child: &Value| any_selected(child, rest, budget, passes);
    match (step, value) {
        (Step::Key(key), Value::Object(members)) => members.get(key).is_some_and(descend),
        (Step::Index(index), Value::Array(items)) => items.get(*index).is_some_and(descend),
        (Step::Wildcard, Value::Object(members)) => members.values().any(descend),
        (Step::Wildcard, Value::Array(items)) => items.iter().any(descend),
        _ => false,
    }
}

pub(super) fn selector(scanner: &mut Scanner<'_>) -> Result<Vec<Step>, String> {
    scanner.expect("$")?;
    let mut path = Vec::new();
    loop {
        if scanner.eat(".*") || scanner.eat("[*]") {
            path.push(Step::Wildcard);
        } else if scanner.eat(".[") || scanner.eat("[") {
            path.push(subscript(scanner)?);
            scanner.expect("]")?;
        } else if scanner.eat(".") {
            path.push(Step::Key(
                scanner
                    .word(".[]=!<>(){}&|\"", "a property name")?
                    .to_owned(),
            ));
        } else {
            return Ok(path);
        }
    }
}

fn subscript(scanner: &mut Scanner<'_>) -> Result<Step, String> {
    for quote in ['\'', '"'] {
        if let Some(key) = scanner.quoted(quote)? {
            return Ok(Step::Key(key));
        }
    }
    let index = scanner.word("]", "an array index")?.parse();
    index
        .map(Step::Index)
        .map_err(|_| scanner.error("invalid array index"))
}

fn test(scanner: &mut Scanner<'_>) -> Result<Test, String> {
    if scanner.eat("NOT") {
        return scanner.expect("EXISTS").map(|()| Test::NotExists);
    }
    if scanner.eat("IS") {
        let constant = [Value::Null, Value::Bool(true), Value::Bool(false)]
            .into_iter()
            .find(|value| scanner.eat(&value.to_string()));
        return constant
            .map(Test::Is)
            .ok_or_else(|| scanner.error("expected NULL, TRUE or FALSE"));
    }
    Comparison::parse(scanner)?
        .map(Test::Compare)
        .ok_or_else(|| scanner.error("expected a comparison, IS or NOT EXISTS"))
}
