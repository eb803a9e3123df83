//! Turns an application's SQL script into one Flink job.

use std::collections::BTreeMap;

use levada_flink::{Problem, Statement, statements};

use crate::limits::SQL_BYTES_MAX;

/// Property groups by id.
pub(crate) type Properties = BTreeMap<String, BTreeMap<String, String>>;

const STATEMENT_SET_BEGIN: &str = "EXECUTE STATEMENT SET BEGIN";

pub(crate) struct Job<'a> {
    /// DDL and SET statements, in order.
    pub(crate) setup: Vec<Statement<'a>>,
    /// The statement that starts the job.
    pub(crate) text: String,
    /// The statements in `text`, each with the line of `text` on which it starts.
    parts: Vec<(u32, Statement<'a>)>,
}

/// Replaces each `${Group.key}` with its property, escaped for an SQL string literal.
pub(crate) fn substitute_properties(
    script: &str,
    properties: &Properties,
) -> Result<String, String> {
    let mut filled = String::with_capacity(script.len());
    let mut rest = script;
    while let Some((before, after)) = rest.split_once("${") {
        filled.push_str(before);
        let (name, after) = after
            .split_once('}')
            .ok_or("a ${ placeholder in the SQL has no closing brace")?;
        let value = name
            .split_once('.')
            .and_then(|(group, key)| properties.get(group)?.get(key));
        let Some(value) = value else {
            // The error omits the name, because its reader may not be allowed to read the script.
            let line = script[..script.len() - after.len()].lines().count();
            return Err(format!(
                "line {line}: a placeholder does not match any application property: expected ${{PropertyGroupId.key}}"
            ));
        };
        filled.push_str(&value.replace('\'', "''"));
        if filled.len() > SQL_BYTES_MAX {
            return Err(format!(
                "the SQL exceeds {SQL_BYTES_MAX} bytes with its properties substituted"
            ));
        }
        rest = after;
    }
    filled.push_str(rest);
    Ok(filled)
}

/// Splits a script into setup statements and a single job that contains all inserts.
pub(crate) fn job(script: &str) -> Result<Job<'_>, String> {
    let (mut setup, mut writes, mut sets) = (Vec::new(), Vec::new(), Vec::new());
    for statement in statements(script) {
        let word = statement.text.split(|c: char| !c.is_alphanumeric()).next();
        match word.unwrap_or_default().to_ascii_uppercase().as_str() {
            "INSERT" => writes.push(statement),
            "EXECUTE" => sets.push(statement),
            "SELECT" | "WITH" | "VALUES" => {
                return Err(format!(
                    "line {}: a query needs a sink: write its rows to a table with INSERT INTO",
                    statement.line
                ));
            }
            _ => setup.push(statement),
        }
    }
    match (&writes[..], &sets[..]) {
        ([one], []) | ([], [one]) => Ok(Job {
            setup,
            text: one.text.to_owned(),
            parts: vec![(1, *one)],
        }),
        ([], []) => Err("the application's SQL has no INSERT INTO statement".to_owned()),
        (_, []) => {
            let (mut text, mut parts, mut line) = (STATEMENT_SET_BEGIN.to_owned(), Vec::new(), 2);
            for write in writes {
                parts.push((line, write));
                text.push('\n');
                text.push_str(write.text);
                // The semicolon goes on its own line, in case the statement ends in a comment.
                text.push_str("\n;");
                line += 2 + u32::try_from(write.text.matches('\n').count()).unwrap_or(0);
            }
            text.push_str("\nEND");
            Ok(Job { setup, text, parts })
        }
        _ => Err(
            "an application runs as one job: put all INSERT INTO statements in one statement set, or use no statement set"
                .to_owned(),
        ),
    }
}

impl Job<'_> {
    /// Maps an error's position in the job's statement to its position in the script.
    pub(crate) fn locate(&self, problem: Problem) -> Problem {
        let Some((line, column)) = problem.position else {
            return problem;
        };
        let part = self.parts.iter().rev().find(|(start, _)| *start <= line);
        match part {
            Some((start, statement)) => statement.locate(Problem {
                position: Some((line - start + 1, column)),
                ..problem
            }),
            None => problem,
        }
    }
}

/// The streams that a script inserts into. An undeclared table is assumed to be the stream of that name.
pub(crate) fn outputs(script: &str) -> Vec<String> {
    let mut declared: BTreeMap<String, Option<String>> = BTreeMap::new();
    let mut found: Vec<String> = Vec::new();
    for statement in statements(script) {
        let words: Vec<&str> = words(statement.text).collect();
        let is =
            |at: usize, known: &str| words.get(at).is_some_and(|w| w.eq_ignore_ascii_case(known));
        if is(0, "CREATE") {
            let Some(at) = (1..words.len()).find(|at| is(*at, "TABLE")) else {
                continue;
            };
            let name = if is(at + 1, "IF") { at + 4 } else { at + 1 };
            if let Some(name) = words.get(name) {
                declared.insert((*name).to_owned(), stream_in_options(&words));
            }
        }
        for at in 0..words.len() {
            if is(at, "INSERT")
                && is(at + 1, "INTO")
                && let Some(name) = words.get(at + 2)
            {
                let stream = match declared.get(*name) {
                    Some(stream) => stream.clone(),
                    None => Some((*name).to_owned()),
                };
                found.extend(stream.filter(|stream| !found.contains(stream)));
            }
        }
    }
    found
}

/// The stream that a table's options name.
fn stream_in_options(words: &[&str]) -> Option<String> {
    let option = |name: &str| {
        let at = words.iter().position(|word| *word == name)?;
        words.get(at + 1).copied()
    };
    let by_arn = || Some(option("stream.arn")?.rsplit('/').next()?.to_owned());
    option("stream").map(str::to_owned).or_else(by_arn)
}

/// Splits a statement into words and unquoted literals. Escaped quotes are not handled.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let is_word = |c: char| c.is_alphanumeric() || c == '_';
        rest = rest.trim_start_matches(|c: char| !is_word(c) && !"'`".contains(c));
        let first = rest.chars().next()?;
        let (word, after) = match first {
            '\'' | '`' => rest[1..].split_once(first).unwrap_or((&rest[1..], "")),
            _ => rest.split_at(rest.find(|c| !is_word(c)).unwrap_or(rest.len())),
        };
        rest = after;
        Some(word)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn substitutes_and_escapes_properties() {
        let group = BTreeMap::from([("endpoint".to_owned(), "it's".to_owned())]);
        let properties = Properties::from([("Levada".to_owned(), group)]);
        let filled = substitute_properties("a '${Levada.endpoint}' b", &properties);
        assert_eq!(filled.as_deref(), Ok("a 'it''s' b"));
        for invalid in ["${Levada.key}", "${endpoint}", "${Levada"] {
            assert!(substitute_properties(invalid, &properties).is_err());
        }
    }

    #[test]
    fn combines_inserts_into_one_job() {
        let script = "CREATE TABLE a (x INT);\nINSERT INTO a\nSELECT 1;\n INSERT INTO a SELECT y";
        let job = job(script).unwrap();
        assert_eq!(job.setup.len(), 1);
        assert_eq!(
            job.text,
            "EXECUTE STATEMENT SET BEGIN\nINSERT INTO a\nSELECT 1\n;\nINSERT INTO a SELECT y\n;\nEND"
        );
        let at = |line, column| Problem {
            position: Some((line, column)),
            ..Problem::default()
        };
        // The `y` in the second insert.
        assert_eq!(job.locate(at(5, 22)), at(4, 23));
        assert_eq!(job.locate(at(3, 8)), at(3, 8));
    }

    #[test]
    fn rejects_scripts_that_are_not_one_job() {
        for (script, reason) in [
            ("SET 'a' = 'b'", "the application's SQL has no INSERT INTO"),
            ("\nselect 1", "line 2: a query needs a sink"),
            (
                "INSERT INTO a SELECT 1; EXECUTE STATEMENT SET BEGIN INSERT INTO a SELECT 1; END",
                "an application runs as one job",
            ),
        ] {
            let error = job(script).err().unwrap_or_default();
            assert!(error.starts_with(reason), "{error}");
        }
    }

    #[test]
    fn outputs_lists_each_stream_that_the_script_inserts_into() {
        let script = "CREATE TABLE `counts` (a INT) WITH ('connector' = 'kinesis', 'stream' = 'per-minute');
            CREATE TEMPORARY TABLE IF NOT EXISTS other (a INT) WITH ('stream.arn'='arn:aws:kinesis:us-east-1:1:stream/b');
            CREATE TABLE nowhere (a INT) WITH ('connector' = 'blackhole');
            EXECUTE STATEMENT SET BEGIN INSERT INTO counts SELECT 1; INSERT INTO other SELECT 1; INSERT INTO nowhere SELECT 1;
            INSERT INTO counts SELECT 2; INSERT INTO clicks SELECT 1; END";
        assert_eq!(outputs(script), ["per-minute", "b", "clicks"]);
    }
}
