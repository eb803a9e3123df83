//! Prepares a statement for Flink: declares its tables, quotes their names, and applies settings.

use std::collections::BTreeSet;
use std::path::Path;

use levada_client::Client;
use levada_flink::{FlinkError, Problem, Session, Statement};
use levada_types::boxed;
use serde_json::Value;

use crate::edited::Edited;
use crate::error::{QueryProblem, SqlError, plain};
use crate::jobs::stored_savepoint;
use crate::local::free_port;
use crate::names::{Named, Use, names};
use crate::print_status::with_progress;
use crate::query::{Engine, Query};
use crate::reference::References;
use crate::sinks::{self, Sink};
use crate::sources::{Sources, nearest};
use crate::tokens::{quote, text, tokens};

/// The temporary view that is used to obtain a query's columns.
const COLUMNS_VIEW: &str = "levada_columns";

/// Managed memory for windows and joins in MiB: per task, and the minimum in total. Flink divides the total among all
/// tasks, and cannot start a window with too little.
const TASK_MIB: usize = 8;
const TASKS_MIB_MIN: usize = 128;

/// The number of tasks that start concurrently on one machine.
const CONCURRENT_TASK_STARTS: usize = 16;

/// The recovery settings of a local `INSERT` job.
const LOCAL_RECOVERY_SETTINGS: [(&str, &str); 5] = [
    ("execution.checkpointing.interval", "5 s"),
    // Tolerate a broker outage of one minute.
    ("restart-strategy.type", "failure-rate"),
    ("restart-strategy.failure-rate.delay", "3 s"),
    (
        "restart-strategy.failure-rate.failure-rate-interval",
        "2 min",
    ),
    (
        "restart-strategy.failure-rate.max-failures-per-interval",
        "20",
    ),
];

/// The state of a running script.
pub(crate) struct Run<'a> {
    query: &'a Query,
    broker: &'a Client,
    pub(crate) sources: Sources,
    pub(crate) references: References,
    /// The names that already have a table.
    pub(crate) declared: BTreeSet<String>,
}

impl<'a> Run<'a> {
    pub(crate) fn new(query: &'a Query, broker: &'a Client) -> Self {
        Self {
            query,
            broker,
            sources: Sources::default(),
            references: References::default(),
            declared: BTreeSet::new(),
        }
    }

    /// Samples the source streams while Flink starts, and reports missing ones before any statement runs.
    #[boxed(?Send)]
    pub(crate) async fn inspect(&mut self, found: &[Statement<'_>]) -> Result<(), SqlError> {
        self.references = References::load(self.query, self.broker, found).await?;
        let mut made = BTreeSet::new();
        for statement in found {
            let all = names(statement.text);
            for named in all
                .iter()
                .filter(|named| named.how == Use::Read && !made.contains(&named.name))
            {
                if !named.is_file(statement.text)
                    && !self.sources.find(self.broker, &named.name).await?
                {
                    let files = [named.name.clone(), format!("{}.csv", named.name)];
                    let file = files.iter().find(|file| Path::new(file).is_file());
                    let hint = file.map(|file| format!("; to read the file, write {}", text(file)));
                    return Err(self
                        .missing(statement, named, &hint.unwrap_or_default())
                        .await);
                }
            }
            let new = all.into_iter().filter(|named| named.how != Use::Read);
            made.extend(new.map(|named| named.name));
        }
        Ok(())
    }

    async fn missing(&self, statement: &Statement<'_>, named: &Named, more: &str) -> SqlError {
        let near = nearest(self.broker, &named.name).await;
        let near = near.map_or_else(String::new, |near| format!(" (did you mean {near}?)"));
        let problem = Problem {
            message: String::new(),
            position: Some(Edited::line_and_column(statement.text, named.at)),
        };
        SqlError::QueryProblem(QueryProblem {
            file: self.query.file.clone(),
            at: statement.locate(problem).position,
            message: format!("stream or table {} does not exist{near}{more}", named.name),
        })
    }

    /// Maps a Flink error to its position in the user's file.
    pub(crate) fn locate(
        &self,
        statement: &Statement<'_>,
        sent: &Edited<'_>,
        error: FlinkError,
    ) -> SqlError {
        let (FlinkError::Rejected(problem) | FlinkError::Unknown(problem)) = error else {
            return SqlError::Flink(error);
        };
        let message = plain(&problem);
        // An error without a position refers to the whole statement.
        let position = problem
            .position
            .map_or((1, 1), |place| sent.original(place));
        let problem = Problem {
            position: Some(position),
            ..problem
        };
        let at = statement.locate(problem).position;
        SqlError::QueryProblem(QueryProblem {
            file: self.query.file.clone(),
            at,
            message,
        })
    }

    fn parallelism(&self) -> usize {
        self.query
            .parallelism
            .unwrap_or_else(|| self.sources.parallelism())
    }

    /// The factor by which the query's tasks start more slowly on one machine than a few tasks would.
    pub(crate) fn startup_slowdown(&self) -> u32 {
        u32::try_from(self.parallelism().div_ceil(CONCURRENT_TASK_STARTS)).unwrap_or(u32::MAX)
    }

    pub(crate) async fn source(&self, name: &str) -> Result<String, SqlError> {
        let how = (&self.query.access, &self.query.from, self.parallelism());
        self.sources.declare(self.broker, name, how).await
    }

    /// Declares a statement's tables, and returns the statement with their names quoted.
    #[boxed(?Send)]
    pub(crate) async fn prepare<'s>(
        &mut self,
        session: &Session,
        statement: &Statement<'s>,
        scratch: Option<&Path>,
    ) -> Result<Edited<'s>, SqlError> {
        let all = names(statement.text);
        if let Some(replacement) = self
            .declare_references(session, statement, &all, scratch)
            .await?
        {
            return Ok(replacement);
        }
        // Find all sources before declaring the first, because their number affects how each is read.
        let is_new =
            |named: &&Named| named.how == Use::Read && !self.declared.contains(&named.name);
        let new: Vec<Named> = all.iter().filter(is_new).cloned().collect();
        for named in &new {
            if !self.sources.find(self.broker, &named.name).await? {
                return Err(self.missing(statement, named, "").await);
            }
            self.sources.fill(self.broker, &named.name).await?;
        }
        for named in new {
            if self.declared.insert(named.name.clone()) {
                let sql = self.source(&named.name).await?;
                with_progress("declaring tables", session.run(&sql)).await?;
            }
        }
        for sink in all.iter().filter(|named| named.how == Use::Write) {
            if !self.declared.contains(&sink.name) {
                self.declare_sink(session, statement, sink).await?;
                self.declared.insert(sink.name.clone());
            }
        }
        let made = all.iter().filter(|named| named.how == Use::Declare);
        self.declared.extend(made.map(|named| named.name.clone()));
        Ok(quoted(statement.text, 0..statement.text.len(), &all, None))
    }

    /// Declares the files that a statement reads. If the statement itself declares a file, returns its replacement.
    async fn declare_references<'s>(
        &mut self,
        session: &Session,
        statement: &Statement<'s>,
        all: &[Named],
        scratch: Option<&Path>,
    ) -> Result<Option<Edited<'s>>, SqlError> {
        for named in all {
            let Some(reference) = self.references.take(statement, named) else {
                continue;
            };
            self.declared.insert(named.name.clone());
            if named.how == Use::Read {
                with_progress("declaring tables", session.run(&reference.create(scratch)?)).await?;
                continue;
            }
            let with = tokens(statement.text)
                .into_iter()
                .rfind(|token| token.is("WITH"));
            let (start, sql) = match (with, scratch) {
                (Some(with), Some(scratch)) if !reference.is_inferred => {
                    (with.at, reference.copy_to(scratch)?)
                }
                _ => (0, reference.create(scratch)?),
            };
            let mut replacement = quoted(statement.text, 0..start, all, None);
            replacement.add(&sql, start);
            return Ok(Some(replacement));
        }
        Ok(None)
    }

    #[boxed(?Send)]
    async fn declare_sink(
        &self,
        session: &Session,
        statement: &Statement<'_>,
        sink: &Named,
    ) -> Result<(), SqlError> {
        let Some(kind) = sinks::find(self.broker, &sink.name, self.query.creates_streams).await?
        else {
            return Err(self
                .missing(statement, sink, "; use --create to create the stream")
                .await);
        };
        let (range, renamed) = sinks::query(statement.text, sink);
        let all = names(statement.text);
        let view = format!("CREATE TEMPORARY VIEW {COLUMNS_VIEW} AS ");
        let view = quoted(statement.text, range, &all, Some(&view));
        let made = with_progress("planning", session.run(view.text())).await;
        made.map_err(|error| self.locate(statement, &view, error))?;
        let described = session.run(&format!("DESCRIBE {COLUMNS_VIEW}")).await?;
        session
            .run(&format!("DROP TEMPORARY VIEW {COLUMNS_VIEW}"))
            .await?;
        let columns = described.rows.iter().enumerate().map(|(at, row)| {
            let field = |at: usize| {
                row.fields
                    .get(at)
                    .and_then(Value::as_str)
                    .unwrap_or_default()
            };
            let name = renamed.get(at).map_or(field(0), String::as_str);
            // Strip the time attribute marker, which is not part of the type.
            let of = field(1).split(" *").next().unwrap_or_default();
            (name.to_owned(), of.to_owned())
        });
        let columns: Vec<(String, String)> = columns.collect();
        let sql = self
            .query
            .access
            .sink(&sink.name, kind == Sink::Delivery, &columns);
        session.run(&sql).await?;
        Ok(())
    }

    /// Applies the settings that differ between an interactive query, whose rows must not wait for checkpoints, and an
    /// `INSERT` job, which must recover its state. The script's own settings take precedence.
    pub(crate) async fn modes(&self, session: &Session, is_query: bool) -> Result<(), SqlError> {
        let tasks = self.parallelism();
        let (parallelism, memory) = (
            tasks.to_string(),
            format!("{}m", TASKS_MIB_MIN.max(TASK_MIB * tasks)),
        );
        let mut chosen = vec![("parallelism.default", parallelism.as_str())];
        // A cluster has its own memory, and its own ways to recover.
        let is_here = matches!(self.query.engine, Engine::Here(_));
        if is_here {
            chosen.push(("taskmanager.memory.managed.size", &memory));
        }
        chosen.extend_from_slice(match (is_here, is_query) {
            (false, _) => &[],
            (true, true) => &[("restart-strategy.type", "none")],
            (true, false) => &LOCAL_RECOVERY_SETTINGS,
        });
        const CHECKPOINTS: &str = "execution.checkpointing.interval";
        if is_here && is_query && !self.query.text.contains(CHECKPOINTS) {
            session.run(&format!("RESET {}", text(CHECKPOINTS))).await?;
        }
        for (name, value) in chosen {
            if !self.query.text.contains(name) {
                set(session, name, value).await?;
            }
        }
        Ok(())
    }

    /// Sets the port of the next job's mini cluster, and the savepoint from which the job resumes.
    pub(crate) async fn configure_job(
        &self,
        session: &Session,
        number: usize,
    ) -> Result<u16, SqlError> {
        let port = free_port()?;
        set(session, "rest.bind-port", &port.to_string()).await?;
        match stored_savepoint(self.query.state.as_deref(), number) {
            Some(savepoint) => set(session, "execution.state-recovery.path", &savepoint).await?,
            None => drop(session.run("RESET 'execution.state-recovery.path'").await?),
        }
        Ok(port)
    }
}

/// Changes a setting of a session.
pub(crate) async fn set(session: &Session, name: &str, value: &str) -> Result<(), SqlError> {
    session
        .run(&format!("SET {} = {}", text(name), text(value)))
        .await?;
    Ok(())
}

/// Quotes the table names in a range of a statement, because stream names can contain hyphens and reserved words.
fn quoted<'a>(
    statement: &'a str,
    part: std::ops::Range<usize>,
    names: &[Named],
    begin: Option<&str>,
) -> Edited<'a> {
    let mut edited = Edited::of(statement);
    if let Some(begin) = begin {
        edited.add(begin, part.start);
    }
    let mut at = part.start;
    for named in names
        .iter()
        .filter(|named| named.at >= part.start && named.end <= part.end)
    {
        edited.append_original(at..named.at);
        edited.add(&quote(&named.name), named.at);
        at = named.end;
    }
    edited.append_original(at..part.end);
    edited
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_names_are_quoted_in_place() {
        let sql = "INSERT INTO a-b SELECT * FROM order WHERE x-y > 1";
        let all = names(sql);
        assert_eq!(
            quoted(sql, 0..sql.len(), &all, None).text(),
            "INSERT INTO `a-b` SELECT * FROM `order` WHERE x-y > 1"
        );
        let query = sql.find("SELECT").unwrap()..sql.len();
        assert_eq!(
            quoted(sql, query, &all, Some("V AS ")).text(),
            "V AS SELECT * FROM `order` WHERE x-y > 1"
        );
    }
}
