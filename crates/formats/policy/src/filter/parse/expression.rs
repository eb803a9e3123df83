//! Match expressions, such as `{"prefix": "a"}`.
//!
//! Error messages follow AWS's rules library, or recorded AWS responses where those differ.
//! tests/integration/filter/parse_errors.rs names the source of each.

use std::sync::Arc;

use super::super::condition::{Condition, Excluded, folded};
use super::super::scalar::Scalar;
use super::super::wildcard::Wildcard;
use super::{FilterError, Language, Parser};
use crate::cidr::Cidr;
use crate::json::Token;

const ONE_KEY: &str = "Only one key allowed in match expression";
const INVALID_EXCLUSION: &str =
    "Value of anything-but must be an array or single string/number value.";

impl<'a> Parser<'a> {
    /// Parses the rest of an expression after its opening brace.
    pub(super) fn expression(&mut self) -> Result<Condition, FilterError> {
        let Token::Field(name) = self.next()? else {
            return Err(self.rule_error("Match expression name not found"));
        };
        match &*name {
            "numeric" => return self.numeric(),
            "anything-but" => return self.anything_but(),
            _ => {}
        }
        let condition = match &*name {
            "exists" => match self.next()? {
                Token::True => Condition::Exists,
                Token::False => Condition::Absent,
                _ => {
                    return Err(
                        self.rule_error("exists match pattern must be either true or false.")
                    );
                }
            },
            "prefix" => match self.text_or_ignoring_case(&name)? {
                (prefix, false) => Condition::Prefix(prefix),
                (prefix, true) => Condition::PrefixIgnoringCase(prefix),
            },
            "suffix" => match self.text_or_ignoring_case(&name)? {
                (suffix, false) => Condition::Suffix(suffix),
                (suffix, true) => Condition::SuffixIgnoringCase(suffix),
            },
            "equals-ignore-case" => Condition::IgnoreCase(folded(&self.text(&name)?).into()),
            "wildcard" => Condition::Wildcard(Arc::new(self.wildcard()?)),
            "cidr" => {
                let Token::Text(text) = self.next()? else {
                    // The library uses this message here too, although the operator is not `prefix`.
                    return Err(self.rule_error("prefix match pattern must be a string"));
                };
                Condition::Cidr(Arc::new(Cidr::parse(&text).map_err(FilterError::Rule)?))
            }
            _ => return Err(self.rule_error(&format!("Unrecognized match type {name}"))),
        };
        self.close()?;
        Ok(condition)
    }

    fn close(&mut self) -> Result<(), FilterError> {
        match self.next()? {
            Token::ObjectEnd => Ok(()),
            _ => Err(self.rule_error(ONE_KEY)),
        }
    }

    /// Parses the operator's string operand. Event patterns also allow `{"equals-ignore-case": text}`, which is
    /// returned in lower case with `true`.
    fn text_or_ignoring_case(&mut self, operator: &str) -> Result<(Arc<str>, bool), FilterError> {
        let token = self.next()?;
        if token != Token::ObjectStart || self.language == Language::Policies {
            return Ok((self.text_of(&token, operator)?, false));
        }
        match self.next()? {
            Token::Field(name) if name == "equals-ignore-case" => {
                let text = self.text(&name)?;
                self.close()?;
                Ok((folded(&text).into(), true))
            }
            token => {
                let message = format!("Unsupported {operator} pattern: {}", token.text());
                Err(self.rule_error(&message))
            }
        }
    }

    /// Parses the operator's string operand.
    fn text(&mut self, operator: &str) -> Result<Arc<str>, FilterError> {
        let token = self.next()?;
        self.text_of(&token, operator)
    }

    fn text_of(&self, token: &Token<'_>, operator: &str) -> Result<Arc<str>, FilterError> {
        match token {
            Token::Text(text) => Ok((&**text).into()),
            _ => Err(self.rule_error(&format!("{operator} match pattern must be a string"))),
        }
    }

    fn wildcard(&mut self) -> Result<Wildcard, FilterError> {
        let text = self.text("wildcard")?;
        Wildcard::parse(&text).map_err(FilterError::Rule)
    }

    fn anything_but(&mut self) -> Result<Condition, FilterError> {
        let excluded = match self.next()? {
            Token::ObjectStart => self.excluded_pattern()?,
            Token::ArrayStart => self.excluded_list()?,
            Token::Text(text) => Excluded::Values([Scalar::Text((&*text).into())].into()),
            Token::Number(text) => {
                Excluded::Values([Scalar::number(text, self.language.numbers())].into())
            }
            _ => return Err(self.rule_error(INVALID_EXCLUSION)),
        };
        match self.next()? {
            Token::ObjectEnd => Ok(Condition::AnythingBut(Arc::new(excluded))),
            _ => Err(self.rule_error("Too many elements in numeric expression")),
        }
    }

    /// Parses an expression inside `anything-but`, such as `{"prefix": "a"}`.
    fn excluded_pattern(&mut self) -> Result<Excluded, FilterError> {
        let Token::Field(name) = self.next()? else {
            return Err(self.rule_error("Anything-But expression name not found"));
        };
        if !self.language.excludable().contains(&&*name) {
            return Err(self.rule_error(&format!("Unsupported anything-but pattern: {name}")));
        }
        let texts = self.excluded_texts(&name)?;
        if name.ends_with("fix") && texts.iter().any(|text| text.is_empty()) {
            return Err(self.rule_error("Null prefix/suffix not allowed"));
        }
        let boxed = |texts: &[Arc<str>]| texts.iter().map(|text| (&**text).into()).collect();
        let excluded = match &*name {
            "prefix" => Excluded::Prefixes(boxed(&texts)),
            "suffix" => Excluded::Suffixes(boxed(&texts)),
            "equals-ignore-case" => {
                Excluded::IgnoringCase(texts.iter().map(|text| folded(text).into()).collect())
            }
            _ => {
                let wildcards = texts.iter().map(|text| Wildcard::parse(text));
                Excluded::Wildcards(
                    wildcards
                        .collect::<Result<_, _>>()
                        .map_err(FilterError::Rule)?,
                )
            }
        };
        self.close()?;
        Ok(excluded)
    }

    /// Parses a string, or an array of strings if the language allows one.
    fn excluded_texts(&mut self, operator: &str) -> Result<Vec<Arc<str>>, FilterError> {
        let token = self.next()?;
        if token != Token::ArrayStart || !self.language.excludes_lists(operator) {
            return Ok(vec![self.excluded_text(&token, operator)?]);
        }
        let mut texts = Vec::new();
        loop {
            match self.next()? {
                Token::ArrayEnd if !texts.is_empty() => return Ok(texts),
                token => texts.push(self.excluded_text(&token, operator)?),
            }
        }
    }

    /// Like [`Self::text_of`], with EventBridge's recorded errors for event patterns.
    fn excluded_text(&self, token: &Token<'_>, operator: &str) -> Result<Arc<str>, FilterError> {
        let message = match (self.language, token, operator) {
            (Language::Policies, ..) | (_, Token::Text(_), _) | (.., "wildcard") => {
                return self.text_of(token, operator);
            }
            (_, Token::ObjectStart, _) => INVALID_EXCLUSION,
            (.., "equals-ignore-case") => {
                "Inside anything-but/equals-ignore-case list, number|start|null|boolean is not supported."
            }
            _ => "prefix/suffix match pattern must be a string",
        };
        Err(self.rule_error(message))
    }

    /// Parses the rest of an `anything-but` array of strings or numbers.
    fn excluded_list(&mut self) -> Result<Excluded, FilterError> {
        let mut values = Vec::new();
        let mut texts = false;
        let mut numbers = false;
        loop {
            match self.next()? {
                Token::ArrayEnd => break,
                Token::Text(text) => {
                    texts = true;
                    values.push(Scalar::Text((&*text).into()));
                }
                Token::Number(text) => {
                    numbers = true;
                    values.push(Scalar::number(text, self.language.numbers()));
                }
                _ => {
                    let message = "Inside anything but list, start|null|boolean is not supported.";
                    return Err(self.rule_error(message));
                }
            }
        }
        if texts == numbers {
            let message = "Inside anything but list, either all values are number or string, mixed type is not supported";
            return Err(self.rule_error(message));
        }
        values.sort();
        values.dedup();
        Ok(Excluded::Values(values.into()))
    }
}
