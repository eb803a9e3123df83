//! Reference tables: CSV files that a query joins.
//!
//! Flink's CSV format supports neither headers nor encodings, so the command parses the file. A local Flink reads a copy in JSON.
//! A Flink cluster cannot read local files, and receives the rows in a `VALUES` clause.

mod declaration;
mod files;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;

use levada_client::Client;
use levada_flink::Statement;

use self::declaration::Declaration;
pub(crate) use self::files::built_in_bucket_settings;
use crate::csv_table::{self, Table};
use crate::error::{QueryProblem, SqlError};
use crate::limits::REFERENCE_CLUSTER_BYTES_MAX;
use crate::names::{Named, Use, names};
use crate::print_status::{print_status, with_progress};
use crate::query::{Engine, Query};
use crate::tokens::{Kind, quote, text, tokens, unquote};

/// The target size of a string literal. Java limits a constant to 64 KiB.
const LITERAL_BYTES: usize = 16 << 10;

/// A parsed file.
pub(crate) struct Reference {
    name: String,
    path: String,
    table: Table,
    pub(crate) is_inferred: bool,
    /// Distinguishes the copies of a script's files.
    number: usize,
}

/// The reference tables of a script, by the position of their statement and their name.
#[derive(Default)]
pub(crate) struct References(BTreeMap<(u32, u32, String), Reference>);

impl References {
    /// Reads all files, so that an invalid one is reported before any statement runs.
    pub(crate) async fn load(
        query: &Query,
        broker: &Client,
        statements: &[Statement<'_>],
    ) -> Result<Self, SqlError> {
        let all = || {
            statements.iter().flat_map(|statement| {
                names(statement.text)
                    .into_iter()
                    .map(move |named| (statement, named))
            })
        };
        let written: BTreeSet<_> = all()
            .filter(|(_, named)| named.how == Use::Write)
            .map(|(_, named)| named.name)
            .collect();
        let (mut references, mut seen) = (Self::default(), BTreeSet::new());
        for (statement, named) in all().filter(|(_, named)| !written.contains(&named.name)) {
            let is_new = seen.insert(named.name.clone());
            let declaration = match named.how {
                Use::Declare => Declaration::parse(&statement.text[named.end..]),
                _ if is_new && named.is_file(statement.text) => Some(Declaration {
                    path: named.name.clone(),
                    ..Declaration::default()
                }),
                _ => None,
            };
            if let Some(declaration) = declaration
                && let Some(table) = read(query, broker, &declaration).await?
            {
                let reference = Reference {
                    name: named.name.clone(),
                    is_inferred: declaration.options.columns.is_empty(),
                    path: declaration.path,
                    table,
                    number: references.0.len(),
                };
                references
                    .0
                    .insert((statement.line, statement.column, named.name), reference);
            }
        }
        Ok(references)
    }

    /// Removes the table that a statement declares, or is the first to read.
    pub(crate) fn take(&mut self, statement: &Statement<'_>, named: &Named) -> Option<Reference> {
        self.0
            .remove(&(statement.line, statement.column, named.name.clone()))
    }
}

/// Returns None for a table with declared columns that Flink must read itself, such as a directory or a file on a Flink cluster.
async fn read(
    query: &Query,
    broker: &Client,
    Declaration { path, options }: &Declaration,
) -> Result<Option<Table>, SqlError> {
    let (is_declared, is_cluster) = (
        !options.columns.is_empty(),
        matches!(query.engine, Engine::Cluster(_)),
    );
    let is_compressed = [".gz", ".gzip", ".bz2", ".deflate", ".xz", ".zst"]
        .iter()
        .any(|suffix| path.ends_with(suffix));
    if is_declared && (is_cluster || is_compressed) {
        return Ok(None);
    }
    let invalid = |file, message| {
        Err(SqlError::QueryProblem(QueryProblem {
            file,
            at: None,
            message,
        }))
    };
    let unreadable = |message: String| {
        if !is_declared {
            return invalid(path.clone(), message);
        }
        print_status(&format!(
            "{path}: {message}; passing the path to Flink, which expects UTF-8 without a header"
        ));
        Ok(None)
    };
    let store = query.store.as_ref().unwrap_or(broker);
    let bytes = match with_progress("reading reference data", files::read(store, path)).await {
        Ok(bytes) => bytes,
        Err(error) => return unreadable(error.to_string()),
    };
    let table = match csv_table::parse(&bytes, options, &identifiers(&query.text)) {
        Ok(table) => table,
        Err(error) if error.is_limit => return unreadable(error.message),
        Err(error) => return invalid(format!("{path}:{}", error.line), error.message),
    };
    if is_cluster
        && json_rows(&table).map(|row| row.len()).sum::<usize>() > REFERENCE_CLUSTER_BYTES_MAX
    {
        return unreadable(format!(
            "at most {REFERENCE_CLUSTER_BYTES_MAX} bytes of rows can be sent to a Flink cluster; put the file where Flink can read it, and declare its columns"
        ));
    }
    print_status(&format!(
        "{path}: read {} rows with {} columns",
        table.row_count,
        table.columns.len()
    ));
    for warning in &table.warnings {
        print_status(&format!("warning: {path}:{warning}"));
    }
    Ok(Some(table))
}

/// The words of a script that can be column names. Unqualified words in upper case are assumed to be keywords.
fn identifiers(script: &str) -> Vec<String> {
    let tokens = tokens(script);
    let names = tokens.windows(2).filter(|pair| match pair[1].kind {
        Kind::Quoted => true,
        Kind::Word => {
            pair[0].is_symbol('.') || !pair[1].text.bytes().all(|byte| byte.is_ascii_uppercase())
        }
        _ => false,
    });
    names.map(|pair| unquote(pair[1].text)).collect()
}

impl Reference {
    /// The declaration that `--declare` prints.
    pub(crate) fn describe(&self, engine: &Engine) -> String {
        match engine {
            Engine::Here(_) => self.create_table(&options(&self.path, "csv")),
            Engine::Cluster(_) => self.create_view(),
        }
    }

    /// The statement that creates an inferred table. `scratch` is the directory of a local Flink.
    pub(crate) fn create(&self, scratch: Option<&Path>) -> io::Result<String> {
        Ok(match scratch {
            Some(directory) => self.create_table(&self.copy_to(directory)?),
            None => self.create_view(),
        })
    }

    /// Writes the rows to a file, and returns the `WITH` clause that reads it.
    pub(crate) fn copy_to(&self, directory: &Path) -> io::Result<String> {
        let path = directory.join(format!("reference-{}.json", self.number));
        let mut file = BufWriter::new(File::create(&path)?);
        for row in 0..self.table.row_count {
            // Flink parses strings into the type of their column, without the rounding of JSON numbers.
            let values: BTreeMap<_, _> = self
                .table
                .columns
                .iter()
                .map(|column| (&column.name, &column.values[row]))
                .collect();
            serde_json::to_writer(&mut file, &values)?;
            file.write_all(b"\n")?;
        }
        file.flush()?;
        Ok(options(&path.to_string_lossy(), "json"))
    }

    fn create_table(&self, options: &str) -> String {
        let columns: Vec<_> = self
            .table
            .columns
            .iter()
            .map(|column| format!("{} {}", quote(&column.name), column.kind.name()))
            .collect();
        let columns = columns.join(",\n  ");
        format!(
            "CREATE TEMPORARY TABLE {} (\n  {columns}\n) {options}",
            quote(&self.name)
        )
    }

    /// Packs the rows into a few literals, because Flink generates code for each row of a `VALUES` clause.
    fn create_view(&self) -> String {
        let (mut literals, mut lines) = (Vec::new(), String::from("\n"));
        for row in json_rows(&self.table) {
            if lines.len() + row.len() > LITERAL_BYTES {
                literals.push(text(&lines));
                lines.truncate(1);
            }
            lines.extend([row.as_str(), "\n"]);
        }
        literals.push(text(&lines));
        let columns = self
            .table
            .columns
            .iter()
            .enumerate()
            .map(|(index, column)| {
                let (kind, name) = (column.kind.name(), quote(&column.name));
                format!(
                    "CAST(JSON_VALUE(line, 'lax $[{index}]' ERROR ON ERROR) AS {kind}) AS {name}"
                )
            });
        format!(
            "CREATE TEMPORARY VIEW {} AS SELECT\n  {}\nFROM (VALUES ({})) AS chunks (chunk)\n\
             CROSS JOIN UNNEST(SPLIT(chunk, CHR(10))) AS lines (line) WHERE line <> ''",
            quote(&self.name),
            columns.collect::<Vec<_>>().join(",\n  "),
            literals.join("), ("),
        )
    }
}

/// Each row as a JSON array.
fn json_rows(table: &Table) -> impl Iterator<Item = String> {
    (0..table.row_count).map(move |row| {
        let values = table
            .columns
            .iter()
            .map(|column| column.values[row].as_deref());
        values.collect::<serde_json::Value>().to_string()
    })
}

fn options(path: &str, format: &str) -> String {
    format!(
        "WITH ('connector' = 'filesystem', 'path' = {}, 'format' = '{format}')",
        text(path)
    )
}
