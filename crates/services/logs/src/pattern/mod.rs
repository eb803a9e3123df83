//! Filter patterns, as AWS's "Filter pattern syntax" describes them: terms, JSON and space-delimited fields.

mod condition;
mod delimited;
mod json;
mod scanner;
mod terms;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use levada_host::expressions::Budget;

pub(crate) use self::json::{document, scalar_text};
use self::scanner::Scanner;

/// A parsed filter pattern. The default matches every event.
#[derive(Debug, Default)]
pub struct Pattern(Kind);

#[derive(Debug, Default)]
enum Kind {
    #[default]
    All,
    Terms(terms::Terms),
    Json(json::Json),
    Delimited(delimited::Delimited),
}

/// A reference to a field of an event: `$.order.total` or `$bytes`.
pub(crate) enum Selector {
    Path(Vec<json::Step>),
    Name(String),
}

impl Pattern {
    /// Parses a pattern.
    ///
    /// # Errors
    /// The pattern is invalid. The message includes the position of the error.
    pub fn parse(text: &str, budget: &Budget) -> Result<Self, String> {
        if matches!(text.trim(), "" | "\" \"") {
            return Ok(Self::default());
        }
        let mut scanner = Scanner::new(text, budget);
        let kind = if scanner.eat("{") {
            Kind::Json(json::Json::parse(&mut scanner)?)
        } else if scanner.eat("[") {
            Kind::Delimited(delimited::Delimited::parse(&mut scanner)?)
        } else {
            Kind::Terms(terms::Terms::parse(&mut scanner)?)
        };
        match scanner.peek() {
            None => Ok(Self(kind)),
            Some(_) => Err(scanner.error("expected the end of the pattern")),
        }
    }

    /// Whether AWS would reject the pattern's quotes. Stored filters can still have such a pattern.
    pub(crate) const fn has_stray_quote(&self) -> bool {
        matches!(&self.0, Kind::Terms(terms) if terms.has_stray_quote)
    }

    /// Parses a reference to a field of the events that this pattern matches.
    pub(crate) fn selector(&self, text: &str, budget: &Budget) -> Option<Selector> {
        let mut scanner = Scanner::new(text, budget);
        match (&self.0, text.strip_prefix('$')?) {
            (Kind::Json(_), _) => {
                let path = json::selector(&mut scanner).ok()?;
                let is_single = !path.is_empty()
                    && !path.iter().any(|step| matches!(step, json::Step::Wildcard));
                (is_single && scanner.peek().is_none()).then_some(Selector::Path(path))
            }
            (Kind::Delimited(delimited), name) if delimited.has_field(name) => {
                Some(Selector::Name(name.to_owned()))
            }
            _ => None,
        }
    }

    /// The value of each selector, unless the message lacks one.
    pub(crate) fn select(&self, selectors: &[Selector], message: &str) -> Option<Vec<String>> {
        let (mut root, mut fields) = (None, None);
        let values = selectors.iter().map(|selector| match selector {
            Selector::Path(path) => json::select(
                root.get_or_insert_with(|| document(message)).as_ref()?,
                path,
            ),
            Selector::Name(name) => fields
                .get_or_insert_with(|| self.named_fields(message))
                .get(name)
                .cloned(),
        });
        values.collect()
    }

    /// The fields of a space-delimited pattern. Empty for other patterns.
    pub(crate) fn named_fields(&self, message: &str) -> BTreeMap<String, String> {
        match &self.0 {
            Kind::Delimited(delimited) => delimited.named_fields(message),
            _ => BTreeMap::new(),
        }
    }

    /// Whether the message of a log event matches.
    pub fn matches(&self, message: &str, budget: &Budget) -> bool {
        match &self.0 {
            Kind::All => true,
            Kind::Terms(terms) => terms.matches(message, budget),
            Kind::Json(json) => json.matches(message, budget),
            Kind::Delimited(delimited) => delimited.matches(message, budget),
        }
    }
}
