//! The errors of queries.

use std::fmt;
use std::io;

use levada_flink::{FlinkError, Problem};
use thiserror::Error;

use crate::local::LocalError;

/// Why a query failed.
#[derive(Debug, Error)]
pub enum SqlError {
    /// The script has an error.
    #[error("{0}")]
    QueryProblem(QueryProblem),
    /// The file has no statement.
    #[error("no SQL statement to run; start a query with SELECT or INSERT INTO")]
    Empty,
    /// The query would change a value, because its table was inferred.
    #[error(
        "{0}; declare the table yourself before the query (--declare prints a declaration to edit)"
    )]
    InferredType(String),
    /// Flink is not on this machine, or does not start.
    #[error(transparent)]
    Local(#[from] LocalError),
    /// A request to Flink failed.
    #[error(transparent)]
    Flink(FlinkError),
    /// A request to the broker failed.
    #[error(transparent)]
    Broker(#[from] levada_client::Error),
    /// The results can't be written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// An error in a script, with its position.
#[derive(Debug)]
pub struct QueryProblem {
    /// The file name, as the user specified it.
    pub(crate) file: String,
    /// Line and column, from 1.
    pub(crate) at: Option<(u32, u32)>,
    /// The error message.
    pub(crate) message: String,
}

impl fmt::Display for QueryProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        if let Some((line, column)) = self.at {
            write!(f, ":{line}:{column}")?;
        }
        write!(f, ": {}", self.message)
    }
}

impl From<FlinkError> for SqlError {
    fn from(error: FlinkError) -> Self {
        Self::Flink(error)
    }
}

/// Simplifies Flink's message: removes class names, lists of expected tokens, and the position, which is printed
/// separately.
pub(crate) fn plain(problem: &Problem) -> String {
    let mut words = problem.message.as_str();
    for end in [
        "\nWas expecting",
        "\nWas expecting one of",
        " Was expecting",
    ] {
        words = words.split(end).next().unwrap_or(words);
    }
    for begin in ["SQL parse failed.", "SQL validation failed."] {
        words = words.strip_prefix(begin).unwrap_or(words).trim();
    }
    if words.starts_with("From line ") || words.starts_with("At line ") {
        words = words.split_once(": ").map_or(words, |(_, rest)| rest);
    }
    let mut words = words.trim().to_owned();
    if let Some((line, column)) = problem.position {
        words = words.replace(&format!(" at line {line}, column {column}"), "");
    }
    if let Some(word) = encountered(&words) {
        words.push_str(&format!(
            " If {word} is a name, write it in backticks: `{word}`"
        ));
    }
    if words.contains("doesn't support consuming update") {
        words.push_str(
            "\nStreams are append-only, but this query updates earlier results; aggregate over a \
             time window instead, for example with TUMBLE",
        );
    }
    words
}

/// The reserved word that was probably meant as a name.
fn encountered(words: &str) -> Option<&str> {
    let (_, rest) = words.split_once("Encountered \"")?;
    let (found, _) = rest.split_once('"')?;
    let word = found.split_whitespace().next()?;
    word.chars()
        .all(|c| c.is_alphanumeric() || c == '_')
        .then_some(word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flink_messages_are_simplified() {
        for (message, expected) in [
            (
                "SQL parse failed. Encountered \"time\" at line 1, column 8.\nWas expecting one of:\n    \"*\" ...",
                "Encountered \"time\". If time is a name, write it in backticks: `time`",
            ),
            (
                "From line 1, column 8 to line 1, column 10: Column 'foo' not found in any table",
                "Column 'foo' not found in any table",
            ),
            ("Something: else", "Something: else"),
        ] {
            let problem = Problem {
                message: message.to_owned(),
                position: Some((1, 8)),
            };
            assert_eq!(plain(&problem), expected);
        }
    }
}
