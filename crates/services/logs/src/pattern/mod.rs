//! Filter patterns, as AWS's "Filter pattern syntax" describes them: terms, JSON and space-delimited fields.

mod condition;
mod delimited;
mod json;
mod scanner;
mod terms;
#[cfg(test)]
mod tests;

use levada_host::expressions::Budget;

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
