//! Recognizes the `CREATE TABLE` statements of CSV files that the command can read on Flink's behalf.

use crate::csv_table::{Format, Options, Type};
use crate::tokens::{Token, tokens, unquote};

/// Keywords that start a constraint instead of a column.
const CONSTRAINTS: [&str; 3] = ["CONSTRAINT", "PRIMARY", "WATERMARK"];

/// A table whose data is a CSV file.
#[derive(Debug, Default)]
pub(crate) struct Declaration {
    pub(crate) path: String,
    pub(crate) options: Options,
}

impl Declaration {
    /// Parses the text after the table's name. Returns None if the table uses a feature that only Flink's connector has.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let tokens = tokens(text);
        let (columns, rest) = list(&tokens).unwrap_or((Vec::new(), &tokens[..]));
        let (with, rest) = rest.split_first()?;
        let (options, _) = list(rest).filter(|(_, rest)| with.is("WITH") && rest.is_empty())?;
        let mut table = Self::default();
        for column in columns {
            let [name, kind, rest @ ..] = column else {
                return None;
            };
            if rest
                .iter()
                .any(|token| token.is("METADATA") || token.is("ARRAY"))
            {
                return None;
            }
            if !kind.is("AS") && !CONSTRAINTS.iter().any(|word| name.is(word)) {
                table
                    .options
                    .columns
                    .push((unquote(name.text), Type::from_name(kind.text)?));
            }
        }
        let (mut is_file, mut is_csv) = (false, false);
        for option in options {
            let [name, _, value] = option else {
                return None;
            };
            match (&*name.string()?, &*value.string()?) {
                ("connector", "filesystem") => is_file = true,
                ("format", "csv") => is_csv = true,
                ("path", path) => path.clone_into(&mut table.path),
                ("csv.encoding", label) => table.options.encoding = Some(label.to_owned()),
                ("csv.decimal-separator", ".") => {
                    table.options.numbers = Some(Format::DecimalPoint)
                }
                ("csv.decimal-separator", ",") => {
                    table.options.numbers = Some(Format::DecimalComma)
                }
                ("csv.field-delimiter", "\\t") => table.options.delimiter = Some(b'\t'),
                ("csv.field-delimiter", delimiter) if delimiter.len() == 1 => {
                    table.options.delimiter = delimiter.bytes().next()
                }
                _ => return None,
            }
        }
        (is_file && is_csv && !table.path.is_empty()).then_some(table)
    }
}

type Tokens<'a> = &'a [Token<'a>];

/// Splits a leading list in parentheses into its items, and returns them with the tokens that follow it.
fn list(tokens: Tokens<'_>) -> Option<(Vec<Tokens<'_>>, Tokens<'_>)> {
    tokens.first().filter(|token| token.is_symbol('('))?;
    let (mut items, mut start, mut depth) = (Vec::new(), 1, 0);
    for (at, token) in tokens.iter().enumerate() {
        depth += i32::from(token.is_symbol('(')) - i32::from(token.is_symbol(')'));
        if depth == 0 || (depth == 1 && token.is_symbol(',')) {
            items.push(&tokens[start..at]);
            start = at + 1;
        }
        if depth == 0 {
            return Some((items, &tokens[start..]));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const WITH: &str = "WITH ('connector' = 'filesystem', 'path' = 'it''s.csv', 'format' = 'csv'";

    #[test]
    fn only_physical_columns_are_read() {
        let table = Declaration::parse(&format!(
            "(`a b` DECIMAL(5, 2), c AS 1, PRIMARY KEY (a) NOT ENFORCED) {WITH})"
        ))
        .unwrap();
        assert_eq!(table.path, "it's.csv");
        assert_eq!(table.options.columns, [("a b".to_owned(), Type::Number)]);
    }

    #[test]
    fn other_features_are_left_to_flink() {
        for text in [
            format!("(a ARRAY<INT>) {WITH})"),
            format!("(`file.path` STRING METADATA) {WITH})"),
            format!("(a INT) PARTITIONED BY (a) {WITH})"),
            format!("(a INT) {WITH}, 'csv.null-literal' = 'x')"),
            format!("{WITH}) AS SELECT 1"),
            WITH.to_owned(),
        ] {
            assert!(Declaration::parse(&text).is_none(), "{text}");
        }
    }
}
