//! Reads HOCON, the configuration language of ElasticMQ and other programs of the JVM: comments, unquoted and quoted
//! strings, dotted keys, `+=`, merged objects, and substitutions from the file and the environment. Every value has its
//! line.
//!
//! `parse` makes a syntax tree, `resolve` evaluates it. Includes are listed for the caller and not followed. Work and
//! depth are bounded, since substitutions in a few lines can expand without limit.

mod parse;
mod resolve;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use thiserror::Error;

/// An error with its line number.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("line {line}: {why}")]
pub(super) struct Problem {
    pub(super) line: usize,
    pub(super) why: String,
}

/// A value with the line that it begins in.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Found {
    pub(super) line: usize,
    pub(super) value: Value,
}

/// A value. Numbers and booleans are texts here: the reader knows which type it expects.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value {
    Null,
    Text(String),
    List(Vec<Found>),
    Object(Members),
}

/// The members of an object.
pub(super) type Members = BTreeMap<String, Found>;

/// A file's root object, and its includes: the line and the argument of each.
#[derive(Debug, PartialEq)]
pub(super) struct Document {
    pub(super) root: Members,
    pub(super) includes: Vec<(usize, String)>,
}

/// Reads a file's text. `variable` looks up environment variables, to which substitutions fall back.
pub(super) fn read(
    text: &str,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Document, Problem> {
    let written = parse::parse(text)?;
    let root = resolve::resolve(&written.root, variable)?;
    Ok(Document {
        root,
        includes: written.includes,
    })
}

/// An error at a line.
fn problem<T>(line: usize, why: impl Into<String>) -> Result<T, Problem> {
    let why = why.into();
    Err(Problem { line, why })
}
