//! Reads the tokens that all kinds of filter patterns share. Whitespace before a token is skipped.

use levada_host::expressions::{Budget, Regex};

/// Regular expressions in a pattern, as on AWS.
const REGEXES_MAX: usize = 2;

pub(super) struct Scanner<'a> {
    text: &'a str,
    rest: &'a str,
    regexes: usize,
    budget: &'a Budget,
}

impl<'a> Scanner<'a> {
    pub(super) const fn new(text: &'a str, budget: &'a Budget) -> Self {
        Self {
            text,
            rest: text,
            regexes: 0,
            budget,
        }
    }

    pub(super) fn error(&self, reason: &str) -> String {
        let position = self.text.chars().count() - self.rest.chars().count() + 1;
        format!("Invalid filter pattern at character {position}: {reason}.")
    }

    pub(super) fn peek(&mut self) -> Option<char> {
        self.rest = self.rest.trim_start();
        self.rest.chars().next()
    }

    /// Consumes `token` if it is next, ignoring case.
    pub(super) fn eat(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_start();
        match self.rest.split_at_checked(token.len()) {
            Some((next, rest)) if next.eq_ignore_ascii_case(token) => {
                self.rest = rest;
                true
            }
            _ => false,
        }
    }

    pub(super) fn expect(&mut self, token: &str) -> Result<(), String> {
        if self.eat(token) {
            Ok(())
        } else {
            Err(self.error(&format!("expected '{token}'")))
        }
    }

    /// Consumes at least one character, up to whitespace or one of `delimiters`. The error reports `expected`.
    pub(super) fn word(&mut self, delimiters: &str, expected: &str) -> Result<&'a str, String> {
        self.rest = self.rest.trim_start();
        let end = self
            .rest
            .find(|c: char| c.is_whitespace() || delimiters.contains(c));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        if word.is_empty() {
            return Err(self.error(&format!("expected {expected}")));
        }
        self.rest = rest;
        Ok(word)
    }

    /// Consumes a string in `quote` characters, if one is next. A backslash escapes the quote and itself.
    pub(super) fn quoted(&mut self, quote: char) -> Result<Option<String>, String> {
        if self.peek() != Some(quote) {
            return Ok(None);
        }
        let (mut text, mut chars) = (String::new(), self.rest[quote.len_utf8()..].chars());
        while let Some(c) = chars.next() {
            if c == quote {
                self.rest = chars.as_str();
                return Ok(Some(text));
            }
            if c == '\\' && chars.as_str().starts_with([quote, '\\']) {
                text.extend(chars.next());
            } else {
                text.push(c);
            }
        }
        Err(self.error("the closing quote is missing"))
    }

    /// Consumes a regular expression in percent signs, if one is next.
    pub(super) fn regex(&mut self) -> Result<Option<Regex>, String> {
        if !self.eat("%") {
            return Ok(None);
        }
        let Some((source, rest)) = self.rest.split_once('%') else {
            return Err(self.error("the closing '%' is missing"));
        };
        self.regexes += 1;
        if self.regexes > REGEXES_MAX {
            return Err(self.error(&format!(
                "a pattern can have at most {REGEXES_MAX} regular expressions"
            )));
        }
        let regex = Regex::new(source, self.budget);
        let regex = regex.map_err(|error| self.error(&error.to_string()))?;
        self.rest = rest;
        Ok(Some(regex))
    }
}
