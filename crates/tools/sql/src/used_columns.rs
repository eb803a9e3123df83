//! Finds the columns that a script can read. The result can include too many, but never too few.

use std::collections::BTreeSet;

use crate::tokens::{Kind, Token, tokens, unquote};

/// The column names that a script mentions.
#[derive(Clone, Debug, Default)]
pub(crate) struct UsedColumns {
    names: BTreeSet<String>,
    /// The script reads columns without naming them.
    has_wildcard: bool,
}

impl UsedColumns {
    pub(crate) fn of(script: &str) -> Self {
        let tokens = tokens(script);
        let is_name = |token: &&Token<'_>| matches!(token.kind, Kind::Word | Kind::Quoted);
        let is_wildcard = |[before, token]: &[Token<'_>; 2]| {
            let starts_column = ["SELECT", "DISTINCT", "ALL"]
                .iter()
                .any(|word| before.is(word))
                || before.is_symbol(',')
                || before.is_symbol('.');
            token.is_symbol('*') && starts_column || token.is("NATURAL")
        };
        Self {
            names: tokens
                .iter()
                .filter(is_name)
                .map(|token| unquote(token.text))
                .collect(),
            has_wildcard: tokens.array_windows().any(is_wildcard),
        }
    }

    pub(crate) fn contains(&self, column: &str) -> bool {
        self.has_wildcard || self.names.contains(column)
    }

    /// Whether the script names the column.
    pub(crate) fn names(&self, column: &str) -> bool {
        self.names.contains(column)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_is_used_if_it_is_named_or_selected_by_a_wildcard() {
        for (script, is_used) in [
            ("SELECT SUM(price) FROM a", true),
            ("SELECT a.`price` FROM a", true),
            ("SELECT * FROM a", true),
            ("SELECT n, a.* FROM a", true),
            ("SELECT n FROM a NATURAL JOIN b", true),
            ("SELECT COUNT(*), n * 2, 'price' FROM a -- price", false),
        ] {
            assert_eq!(
                UsedColumns::of(script).contains("price"),
                is_used,
                "{script}"
            );
        }
    }
}
