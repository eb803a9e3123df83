//! Reads HOCON, the configuration language of ElasticMQ and other programs of the JVM: comments, unquoted and quoted
//! strings, dotted keys, `+=`, merged objects, and substitutions from the file and the environment. Every value has its
//! line.
//!
//! `parse` makes a syntax tree, `resolve` evaluates it. Includes are listed for the caller and not followed. Work and
//! depth are bounded, since substitutions in a few lines can expand without limit.
//!
//! No crate reads the inputs in `tests`. Each of these also runs out of memory or stack on some, and drops the values' lines:
//!
//! - `hocon-rs` 0.2.0 loses a value that an unset `${?NAME}` overrides, drops an unclosed object without an error, and reads
//!   included files.
//! - `hocon-parser` 1.14.2 rejects `include classpath(...)`, with which ElasticMQ's files start, and reads included files.
//! - `hocon` 0.9.0 panics on a no-break space, and on a substitution that is merged with an object.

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
