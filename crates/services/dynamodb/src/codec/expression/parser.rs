//! The parser code that all expressions share: token handling, placeholder substitution and paths.

use levada_types::AttributeValue;
use levada_types::limits::EXPRESSION_OPERATORS_MAX;

use super::expansion::estimate_memory;
use super::lexer::{Kind, Token, context_around, tokenize};
use super::{Path, PathStep, Variables};
use crate::codec::DynamoDbError;

/// How deep an expression's parentheses and functions may be nested.
const NESTING_DEPTH_MAX: usize = 128;

/// A recursive descent parser for one expression.
pub(super) struct Parser<'v, 'a> {
    what: &'static str,
    text: &'v str,
    tokens: Vec<Token<'v>>,
    position: usize,
    depth: usize,
    operators: usize,
    variables: &'v mut Variables<'a>,
}

impl<'v, 'a> Parser<'v, 'a> {
    pub(super) fn new(
        what: &'static str,
        text: &'v str,
        variables: &'v mut Variables<'a>,
    ) -> Result<Self, DynamoDbError> {
        let tokens = tokenize(text).map_err(|(at, token)| {
            let from = text[..at].char_indices().rev().nth(3).map_or(0, |(i, _)| i);
            let to = text[at..]
                .char_indices()
                .nth(4)
                .map_or(text.len(), |(i, _)| at + i);
            let near = text.get(from..to).unwrap_or(text);
            DynamoDbError::validation(format!(
                "Invalid {what}: Syntax error; token: \"{token}\", near: \"{near}\""
            ))
        })?;
        Ok(Self {
            what,
            text,
            tokens,
            position: 0,
            depth: 0,
            operators: 0,
            variables,
        })
    }

    /// Builds a validation error that names the request member.
    pub(super) fn invalid(&self, message: impl std::fmt::Display) -> DynamoDbError {
        DynamoDbError::validation(format!("Invalid {}: {message}", self.what))
    }

    /// Builds the syntax error for an unexpected next token.
    pub(super) fn unexpected(&self) -> DynamoDbError {
        let near = context_around(self.text, &self.tokens, self.position);
        self.invalid(format_args!(
            "Syntax error; token: \"{}\", near: \"{near}\"",
            self.peek().text
        ))
    }

    pub(super) fn peek(&self) -> &Token<'v> {
        // The last token marks the end, and is never consumed.
        &self.tokens[self.position.min(self.tokens.len() - 1)]
    }

    /// Whether the token after the next one is `sign`.
    pub(super) fn sign_follows(&self, sign: &str) -> bool {
        self.tokens
            .get(self.position + 1)
            .is_some_and(|t| t.is_sign(sign))
    }

    pub(super) fn take(&mut self) -> Token<'v> {
        let token = self.peek().clone();
        self.position = (self.position + 1).min(self.tokens.len() - 1);
        token
    }

    pub(super) fn take_sign(&mut self, sign: &str) -> bool {
        let is_next = self.peek().is_sign(sign);
        if is_next {
            self.take();
        }
        is_next
    }

    pub(super) fn take_keyword(&mut self, keyword: &str) -> bool {
        let is_next = self.peek().is_keyword(keyword);
        if is_next {
            self.take();
        }
        is_next
    }

    pub(super) fn expect_sign(&mut self, sign: &str) -> Result<(), DynamoDbError> {
        if self.take_sign(sign) {
            return Ok(());
        }
        Err(self.unexpected())
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.peek().kind == Kind::End
    }

    pub(super) fn end(&self) -> Result<(), DynamoDbError> {
        if self.is_at_end() {
            return Ok(());
        }
        Err(self.unexpected())
    }

    /// Counts one operator or function toward the expression's limit.
    pub(super) fn count_operator(&mut self) -> Result<(), DynamoDbError> {
        self.operators += 1;
        if self.operators > EXPRESSION_OPERATORS_MAX {
            return Err(self.invalid(format_args!(
                "The expression contains too many operators; maximum operator count: {EXPRESSION_OPERATORS_MAX}"
            )));
        }
        Ok(())
    }

    /// Parses one nested level: inside parentheses, or after `NOT`.
    pub(super) fn nested<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, DynamoDbError>,
    ) -> Result<T, DynamoDbError> {
        self.depth += 1;
        if self.depth > NESTING_DEPTH_MAX {
            // This message is not verified against AWS.
            return Err(self.invalid("The expression is nested too deeply"));
        }
        let result = read(self);
        self.depth -= 1;
        result
    }

    /// Charges one placeholder substitution to the request's memory budget.
    fn charge_substitution(&mut self, bytes: usize) -> Result<(), DynamoDbError> {
        let left = self.variables.expansion_left.checked_sub(bytes);
        self.variables.expansion_left = left.ok_or_else(|| {
            self.invalid("The expression refers to large attribute names or values too many times")
        })?;
        Ok(())
    }

    /// Resolves a token to an attribute name.
    fn name(&mut self, token: &Token<'_>) -> Result<String, DynamoDbError> {
        if token.kind == Kind::Word {
            return Ok(token.text.to_owned());
        }
        let name = self.variables.names.and_then(|names| names.get(token.text));
        let Some(name) = name else {
            return Err(self.invalid(format_args!(
                "An expression attribute name used in the document path is not defined; attribute name: {}",
                token.text
            )));
        };
        self.variables.used.insert(token.text.to_owned());
        self.charge_substitution(name.len())?;
        Ok(name.clone())
    }

    /// Parses a value placeholder.
    pub(super) fn value(&mut self) -> Result<AttributeValue, DynamoDbError> {
        if self.peek().kind != Kind::Value {
            return Err(self.unexpected());
        }
        let token = self.take();
        let value = self
            .variables
            .values
            .and_then(|values| values.get(token.text));
        let Some(value) = value else {
            return Err(self.invalid(format_args!(
                "An expression attribute value used in expression is not defined; attribute value: {}",
                token.text
            )));
        };
        self.variables.used.insert(token.text.to_owned());
        self.charge_substitution(estimate_memory(value))?;
        Ok(value.clone())
    }

    /// Parses a path.
    pub(super) fn path(&mut self) -> Result<Path, DynamoDbError> {
        let mut steps = Vec::new();
        loop {
            if !matches!(self.peek().kind, Kind::Word | Kind::Name) {
                return Err(self.unexpected());
            }
            let token = self.take();
            steps.push(PathStep::Name(self.name(&token)?));
            while self.take_sign("[") {
                if self.peek().kind != Kind::Number {
                    return Err(self.unexpected());
                }
                let Ok(index) = self.peek().text.parse() else {
                    return Err(self.invalid("List index is not within the allowable range"));
                };
                self.take();
                self.expect_sign("]")?;
                steps.push(PathStep::Index(index));
            }
            if !self.take_sign(".") {
                return Ok(Path(steps));
            }
        }
    }

    /// Parses a list of paths.
    pub(super) fn projection(&mut self) -> Result<Vec<Path>, DynamoDbError> {
        let mut paths = vec![self.path()?];
        while self.take_sign(",") {
            paths.push(self.path()?);
        }
        self.reject_overlaps(paths.iter())?;
        Ok(paths)
    }

    /// Rejects paths that overlap, or that use the same value as both a map and a list.
    pub(super) fn reject_overlaps<'p>(
        &self,
        paths: impl Iterator<Item = &'p Path>,
    ) -> Result<(), DynamoDbError> {
        let mut paths: Vec<&Path> = paths.collect();
        // After sorting, a path is directly followed by any path nested in it, so comparing neighbors finds every
        // overlap.
        paths.sort_by_key(|path| path_sort_key(path));
        for pair in paths.windows(2) {
            let (one, two) = (pair[0], pair[1]);
            if two.0.starts_with(&one.0) {
                return Err(self.invalid(format_args!(
                    "Two document paths overlap with each other; must remove or rewrite one of these paths; path one: {one}, path two: {two}"
                )));
            }
            let apart = one.0.iter().zip(&two.0).find(|(a, b)| a != b);
            if let Some((PathStep::Index(_), PathStep::Name(_))) = apart {
                return Err(self.invalid(format_args!(
                    "Two document paths conflict with each other; must remove or rewrite one of these paths; path one: {one}, path two: {two}"
                )));
            }
        }
        Ok(())
    }
}

/// A sort key that orders list indexes before names.
fn path_sort_key(path: &Path) -> Vec<(u8, String, u32)> {
    let steps = path.0.iter().map(|step| match step {
        PathStep::Index(index) => (0, String::new(), *index),
        PathStep::Name(name) => (1, name.clone(), 0),
    });
    steps.collect()
}
