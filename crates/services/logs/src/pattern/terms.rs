//! Patterns for unstructured text, such as `ERROR -"retry later"` and `?ERROR ?WARN`.

use levada_host::expressions::{Budget, Regex};

use super::condition::TEST_COST;
use super::scanner::Scanner;

#[derive(Debug, Default)]
pub(super) struct Terms {
    required: Vec<Term>,
    excluded: Vec<Term>,
    optional: Vec<Term>,
    /// Whether an unquoted term contains a quote.
    pub(super) has_stray_quote: bool,
}

#[derive(Debug)]
enum Term {
    Text(String),
    Regex(Regex),
}

impl Terms {
    pub(super) fn parse(scanner: &mut Scanner<'_>) -> Result<Self, String> {
        let mut terms = Self::default();
        while scanner.peek().is_some() {
            let list = if scanner.eat("-") {
                &mut terms.excluded
            } else if scanner.eat("?") {
                &mut terms.optional
            } else {
                &mut terms.required
            };
            list.push(if let Some(regex) = scanner.regex()? {
                Term::Regex(regex)
            } else if let Some(text) = scanner.quoted('"')? {
                Term::Text(text)
            } else {
                let word = scanner.word("", "a term")?;
                terms.has_stray_quote |= word.contains('"');
                Term::Text(word.to_owned())
            });
        }
        Ok(terms)
    }

    pub(super) fn matches(&self, message: &str, budget: &Budget) -> bool {
        let occurs = |term: &Term| match term {
            Term::Text(text) => budget.spend(TEST_COST + message.len()) && message.contains(text),
            Term::Regex(regex) => regex.is_match(message, budget),
        };
        // AWS ignores optional terms in a pattern that also has other terms.
        if self.required.is_empty() && self.excluded.is_empty() {
            return self.optional.iter().any(occurs);
        }
        self.required.iter().all(occurs) && !self.excluded.iter().any(occurs)
    }
}
