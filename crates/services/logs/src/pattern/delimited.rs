//! Patterns for space-delimited events, such as `[ip, ..., status = 5*, bytes > 1000]`.

use std::collections::{BTreeMap, VecDeque};

use levada_host::expressions::Budget;

use super::condition::{Comparison, Condition, PARSE_BYTE_COST};
use super::scanner::Scanner;

/// A field name, with a comparison unless it only names the field.
type Test = (String, Option<Comparison>);

#[derive(Debug, Default)]
pub(super) struct Delimited {
    /// The number of fields, excluding the ellipsis.
    count: usize,
    /// The number of fields before the ellipsis.
    ellipsis: Option<usize>,
    indexes: BTreeMap<String, usize>,
    conditions: Vec<Condition<Test>>,
}

impl Delimited {
    /// Parses the text after `[`.
    pub(super) fn parse(scanner: &mut Scanner<'_>) -> Result<Self, String> {
        let mut pattern = Self::default();
        if scanner.eat("]") {
            return Ok(pattern);
        }
        loop {
            if !scanner.eat("...") {
                pattern.parse_field(scanner)?;
            } else if pattern.ellipsis.replace(pattern.count).is_some() {
                return Err(scanner.error("a pattern can have only one '...'"));
            }
            if !scanner.eat(",") {
                break;
            }
        }
        scanner.expect("]")?;
        for (name, _) in pattern.conditions.iter().flat_map(Condition::tests) {
            if !pattern.indexes.contains_key(name) {
                return Err(scanner.error(&format!("unknown field '{name}'")));
            }
        }
        Ok(pattern)
    }

    fn parse_field(&mut self, scanner: &mut Scanner<'_>) -> Result<(), String> {
        if !matches!(scanner.peek(), Some(',' | ']')) {
            let condition = Condition::parse(scanner, test, 0)?;
            let name = condition
                .tests()
                .into_iter()
                .map(|(name, _)| name.clone())
                .find(|name| !self.indexes.contains_key(name));
            self.indexes.insert(
                name.ok_or_else(|| scanner.error("duplicate field name"))?,
                self.count,
            );
            self.conditions.push(condition);
        }
        self.count += 1;
        Ok(())
    }

    pub(super) fn matches(&self, message: &str, budget: &Budget) -> bool {
        if !budget.spend(message.len() * PARSE_BYTE_COST) {
            return false;
        }
        let fields = self.fields(message);
        let passes = |(name, comparison): &Test| {
            comparison
                .as_ref()
                .is_none_or(|comparison| comparison.matches(fields[self.indexes[name]], budget))
        };
        fields.len() == self.count
            && self
                .conditions
                .iter()
                .all(|condition| condition.evaluate(&passes))
    }

    pub(super) fn has_field(&self, name: &str) -> bool {
        self.indexes.contains_key(name)
    }

    pub(super) fn named_fields(&self, message: &str) -> BTreeMap<String, String> {
        let fields = self.fields(message);
        self.indexes
            .iter()
            .filter_map(|(name, index)| Some((name.clone(), (*fields.get(*index)?).to_owned())))
            .collect()
    }

    /// The values of up to `count` fields. Without an ellipsis, the last field includes the rest of the message.
    fn fields<'a>(&self, message: &'a str) -> Vec<&'a str> {
        let leading = self.ellipsis.unwrap_or(self.count);
        let (mut fields, mut trailing) = (Vec::new(), VecDeque::new());
        let mut rest = message.trim();
        while !rest.is_empty() && fields.len() < self.count {
            let (field, after) = split_field(rest);
            if fields.len() == leading {
                trailing.push_back(field);
                if leading + trailing.len() > self.count {
                    trailing.pop_front();
                }
            } else if self.ellipsis.is_none() && fields.len() + 1 == self.count && !after.is_empty()
            {
                fields.push(rest);
            } else {
                fields.push(field);
            }
            rest = after.trim_start();
        }
        fields.extend(trailing);
        fields
    }
}

fn test(scanner: &mut Scanner<'_>) -> Result<Test, String> {
    let name = scanner.word(",[]=!<>()&|\"", "a field name")?;
    Ok((name.to_owned(), Comparison::parse(scanner)?))
}

/// Splits off the first field. Text in double quotes or brackets is one field.
fn split_field(text: &str) -> (&str, &str) {
    let split = match text.split_at_checked(1) {
        Some(("\"", rest)) => rest.split_once('"'),
        Some(("[", rest)) => rest.split_once(']'),
        _ => text.split_once(char::is_whitespace),
    };
    split.unwrap_or((text, ""))
}
