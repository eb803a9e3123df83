//! Recognizes and parses the `$or` operator.
//!
//! Source: "AND/OR logic". `$or` is the operator if an array of at least two objects follows, none of which has a
//! reserved name; otherwise it is an ordinary key.

use super::{All, FilterError, Node, Parser};
use crate::json::{JsonError, Reader, Token};

pub(super) const KEYWORD: &str = "$or";

/// Names that an alternative must not have: the operators of the language, and names that AWS's rules library, which
/// the guide follows, reserves for later ones.
const RESERVED: &[&str] = &[
    "exactly",
    "equals-ignore-case",
    "prefix",
    "suffix",
    "anything-but",
    "exists",
    "wildcard",
    "numeric",
    "cidr",
    "=",
    "<",
    "<=",
    ">",
    ">=",
    "regex",
    "not-wildcard",
    "not-equals-ignore-case",
    "date-after",
    "date-on-or-after",
    "date-before",
    "date-on-or-before",
    "in-date-range",
    "ip-address-in-range",
    "ip-address-not-in-range",
];

/// Whether the value after `$or` makes it an operator rather than a key. Does not advance the reader.
pub(super) fn is_operator(reader: &Reader<'_>) -> bool {
    has_operator_syntax(reader.clone()).unwrap_or(false)
}

fn has_operator_syntax(mut reader: Reader<'_>) -> Result<bool, JsonError> {
    if reader.next()? != Token::ArrayStart {
        return Ok(false);
    }
    let mut objects = 0;
    loop {
        match reader.next()? {
            Token::ObjectStart => objects += 1,
            Token::ArrayEnd => return Ok(objects >= 2),
            _ => return Ok(false),
        }
        let mut depth = 1;
        while depth > 0 {
            match reader.next()? {
                Token::ObjectStart | Token::ArrayStart => depth += 1,
                Token::ObjectEnd | Token::ArrayEnd => depth -= 1,
                Token::Field(name) if depth == 1 && RESERVED.contains(&&*name) => {
                    return Ok(false);
                }
                Token::End => return Ok(false),
                _ => {}
            }
        }
    }
}

impl Parser<'_> {
    /// Parses the operator's array, with its first bracket.
    pub(super) fn alternatives(&mut self, level: u32) -> Result<Vec<Box<[Node]>>, FilterError> {
        let mut alternatives = Vec::new();
        self.next()?;
        while self.next()? == Token::ObjectStart {
            let mut all = All::default();
            self.object(&mut all, level)?;
            alternatives.push(all.nodes.into());
        }
        Ok(alternatives)
    }
}
