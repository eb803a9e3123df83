//! Which tables a statement reads, writes and declares. Flink would know, but only once they are declared.

use crate::tokens::{Kind, Token, tokens, unquote};

/// What a statement does with a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Use {
    /// The statement reads the table.
    Read,
    /// The statement writes to the table.
    Write,
    /// The statement declares a table or view with this name.
    Declare,
}

/// A name of a table in a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Named {
    pub(crate) name: String,
    pub(crate) how: Use,
    /// Its bytes in the statement.
    pub(crate) at: usize,
    pub(crate) end: usize,
}

impl Named {
    /// Whether the name is a path in single quotes.
    pub(crate) fn is_file(&self, statement: &str) -> bool {
        statement[self.at..].starts_with('\'')
    }
}

/// Distinguishes paths from other strings that can follow a comma in a `FROM` clause.
const FILE_EXTENSIONS: [&str; 3] = [".csv", ".tsv", ".txt"];

/// Words that end a list of tables.
const BEHIND_TABLES: [&str; 11] = [
    "WHERE",
    "GROUP",
    "HAVING",
    "ORDER",
    "LIMIT",
    "WINDOW",
    "UNION",
    "INTERSECT",
    "EXCEPT",
    "OFFSET",
    "SELECT",
];

/// The parser state within one level of parentheses.
#[derive(Clone, Copy, Default)]
struct Scope {
    /// Whether this is a query rather than an argument list, such as `EXTRACT(YEAR FROM x)`.
    is_query: bool,
    /// Whether the parser is in a `FROM` clause, where a table follows each comma.
    in_tables: bool,
}

/// The tables of a statement, in its order. Names with a catalog or a database are left out: they are no streams. So are the
/// names that the statement itself gives to queries by `WITH`.
pub(crate) fn names(statement: &str) -> Vec<Named> {
    let tokens = tokens(statement);
    let mut found: Vec<Named> = Vec::new();
    let mut own: Vec<String> = Vec::new();
    let mut scopes = vec![Scope {
        is_query: true,
        in_tables: false,
    }];
    for (at, token) in tokens.iter().enumerate() {
        let after = &tokens[at + 1..];
        let before = |back: usize, word: &str| at >= back && tokens[at - back].is(word);
        let Some(scope) = scopes.last_mut() else {
            break;
        };
        let how = if token.is_symbol('(') {
            let is_query = after
                .first()
                .is_some_and(|t| t.is("SELECT") || t.is("WITH") || t.is_symbol('('));
            scopes.push(Scope {
                is_query,
                in_tables: false,
            });
            None
        } else if token.is_symbol(')') {
            if scopes.len() > 1 {
                scopes.pop();
            }
            None
        } else if token.is_symbol(',') {
            scope.in_tables.then_some(Use::Read)
        } else if token.is("FROM") && scope.is_query && !before(1, "DISTINCT") {
            scope.in_tables = true;
            Some(Use::Read)
        } else if token.is("JOIN") {
            Some(Use::Read)
        } else if token.is("TABLE") && !scope.is_query {
            // FROM TABLE(TUMBLE(TABLE orders, ...))
            Some(Use::Read)
        } else if (token.is("INTO") || token.is("OVERWRITE")) && before(1, "INSERT") {
            Some(Use::Write)
        } else if (token.is("TABLE") || token.is("VIEW"))
            && (before(1, "CREATE") || (before(1, "TEMPORARY") && before(2, "CREATE")))
        {
            Some(Use::Declare)
        } else {
            if BEHIND_TABLES.iter().any(|word| token.is(word)) {
                scope.in_tables = false;
            }
            if token.is("AS") && at > 0 && after.first().is_some_and(|t| t.is_symbol('(')) {
                // WITH name AS (SELECT ...
                own.push(unquote(tokens[at - 1].text));
            }
            None
        };
        if let Some(how) = how
            && let Some(named) = name(after, how)
        {
            found.push(named);
        }
    }
    found.retain(|named| named.how != Use::Read || !own.contains(&named.name));
    found
}

/// The name that begins here, if one does.
fn name(tokens: &[Token<'_>], how: Use) -> Option<Named> {
    let skipped = ["IF", "NOT", "EXISTS"].iter().take_while({
        let mut tokens = tokens.iter();
        move |word| tokens.next().is_some_and(|t| t.is(word))
    });
    let tokens = match how {
        Use::Declare => &tokens[skipped.count()..],
        _ => tokens,
    };
    let first = tokens.first()?;
    if let Some(path) = first.string() {
        let is_file = FILE_EXTENSIONS
            .iter()
            .any(|extension| path.to_ascii_lowercase().ends_with(extension));
        return (how == Use::Read && is_file).then_some(Named {
            name: path,
            how,
            at: first.at,
            end: first.end(),
        });
    }
    if first.kind == Kind::Quoted {
        return (!tokens.get(1).is_some_and(|t| t.is_symbol('.'))).then(|| Named {
            name: unquote(first.text),
            how,
            at: first.at,
            end: first.end(),
        });
    }
    if first.kind != Kind::Word
        || ["LATERAL", "UNNEST", "VALUES", "SELECT", "TABLE"]
            .iter()
            .any(|word| first.is(word))
    {
        return None;
    }
    // Accept hyphenated names such as truck-positions, which are unambiguous here.
    let (mut end, mut next) = (first.end(), 1);
    let mut name = first.text.to_owned();
    while let [dash, word, ..] = &tokens[next..]
        && dash.is_symbol('-')
        && dash.at == end
        && matches!(word.kind, Kind::Word | Kind::Literal)
        && word.at == dash.end()
        && !word.text.starts_with('\'')
    {
        name.push('-');
        name.push_str(word.text);
        (end, next) = (word.end(), next + 2);
    }
    let follows = tokens.get(next);
    // A parenthesis indicates a function, except where a column list may follow.
    let is_function = how == Use::Read && follows.is_some_and(|t| t.is_symbol('('));
    let is_path = follows.is_some_and(|t| t.is_symbol('.'));
    (!is_function && !is_path).then_some(Named {
        name,
        how,
        at: first.at,
        end,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `r`ead, `w`ritten and `d`eclared names.
    fn found(sql: &str) -> String {
        let words = names(sql).into_iter().map(|named| {
            let how = match named.how {
                Use::Read => 'r',
                Use::Write => 'w',
                Use::Declare => 'd',
            };
            format!("{how}:{}", named.name)
        });
        words.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn table_names_are_found_in_all_clauses() {
        for (sql, expected) in [
            ("SELECT a, b FROM orders", "r:orders"),
            (
                "SELECT * FROM a JOIN 'my b.CSV' b ON c = ARRAY['x', 'y']",
                "r:a r:my b.CSV",
            ),
            (
                "select * from a x, `b c` as y join d on x.i = d.i, e where f in (1, 2)",
                "r:a r:b c r:d r:e",
            ),
            (
                "SELECT * FROM truck-positions WHERE a - b > 1",
                "r:truck-positions",
            ),
            (
                "SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(rowtime), INTERVAL '1' MINUTE)) GROUP BY a",
                "r:orders",
            ),
            ("SELECT * FROM (SELECT * FROM a), b", "r:a r:b"),
            ("INSERT INTO out-1 (a, b) SELECT a, b FROM t", "w:out-1 r:t"),
            ("CREATE TABLE IF NOT EXISTS t (a INT)", "d:t"),
            ("CREATE TEMPORARY VIEW v AS SELECT * FROM s", "d:v r:s"),
            ("WITH x AS (SELECT * FROM a) SELECT * FROM x", "r:a"),
            (
                "EXECUTE STATEMENT SET BEGIN INSERT INTO a SELECT * FROM b; INSERT INTO c SELECT 1; END",
                "w:a r:b w:c",
            ),
        ] {
            assert_eq!(found(sql), expected, "{sql}");
        }
    }

    #[test]
    fn non_table_names_are_ignored() {
        for sql in [
            "SELECT EXTRACT(YEAR FROM t), TRIM(BOTH ' ' FROM s), a IS DISTINCT FROM b",
            "SELECT * FROM db.t",
            "SELECT * FROM `cat`.`db`.t",
            "SELECT * FROM UNNEST(a) AS t (b)",
            "SELECT * FROM (VALUES (1), (2)) AS t (a)",
            "SET 'a' = 'FROM b'",
            "SHOW TABLES",
            "FROM",
        ] {
            assert_eq!(found(sql), "", "{sql}");
        }
    }
}
