//! Runs the statements of a file, one after the other, and shows what the queries among them find.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use levada_client::{Client, Signals};
use levada_flink::{
    Address, Change, FlinkError, Operation, OperationState, Session, SqlGateway, statements,
};
use levada_types::boxed;
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::sleep;

use crate::declare::without_secrets;
use crate::error::SqlError;
use crate::jobs::Job;
use crate::local::Local;
use crate::names::{Use, names};
use crate::prepare::{Run, set};
use crate::print_status::{clear, print_status, with_progress};
use crate::query::{Engine, Query};
use crate::reference::built_in_bucket_settings;
use crate::show::{Form, Show};
use crate::stream::now_ms;
use crate::tokens::{text, tokens};
use crate::type_check::TypeChecks;
use crate::used_columns::UsedColumns;

/// How often new rows are polled.
const ROWS_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A shard without records for this long no longer holds back the watermark. The time is extended on a machine that
/// starts slowly.
const IDLE_MIN: Duration = Duration::from_secs(5);
/// The idle timeout of `INSERT` jobs. It is longer, because a shard that is merely slow would lose records.
const IDLE_WRITTEN: Duration = Duration::from_secs(30);

/// The resources that must be stopped when the command ends.
#[derive(Default)]
struct Started {
    local: Option<Local>,
    session: Option<Session>,
    /// Jobs in the local Flink.
    jobs: Vec<Job>,
    /// Whether a statement has been run to its results.
    ran: bool,
}

/// A run, and the checks of the tables that it will infer.
fn checked_run<'a>(query: &'a Query, broker: &'a Client) -> (Run<'a>, TypeChecks) {
    let (sender, declared) = unbounded_channel();
    let mut run = Run::new(query, broker);
    run.sources.checks = Some(sender);
    (run, TypeChecks::new(declared))
}

/// Runs a script until it ends or until SIGINT or SIGTERM, and then stops everything that it started locally.
///
/// # Errors
/// See [`SqlError`].
pub async fn run(query: &Query, broker: &Client, out: &mut dyn Write) -> Result<(), SqlError> {
    let mut signals = Signals::new()?;
    let mut started = Started::default();
    let (mut run, mut checks) = checked_run(query, broker);
    run.sources.used = UsedColumns::of(&query.text);
    run.sources.is_detached = matches!(query.engine, Engine::Cluster(_))
        && statements(&query.text)
            .iter()
            .any(|statement| writes(statement.text));
    let mut outcome = tokio::select! {
        outcome = execute(query, broker, &mut run, &mut started, out) => outcome,
        error = checks.run(broker) => {
            clear();
            Err(error)
        }
        () = signals.end() => {
            clear();
            Ok(())
        }
    };
    if let (Some(session), Engine::Cluster(_)) = (&started.session, &query.engine) {
        // On a cluster, queries end with their session, and `INSERT` jobs continue.
        let _ = session.close().await;
    }
    // This precedes the savepoints, whose state must not include a changed value.
    if outcome.is_ok() {
        outcome = checks.finish(broker).await;
    }
    if let Some(local) = started.local.as_ref().filter(|_| outcome.is_ok()) {
        let stopping = async {
            for job in &started.jobs {
                job.stop(query.state.as_deref(), local.scratch()).await;
            }
        };
        tokio::select! {
            () = stopping => {}
            () = signals.end() => {}
        }
    }
    let skipped = started.local.as_ref().map(|local| local.log.skipped());
    checks.print_totals(skipped.unwrap_or_default());
    if let Some(local) = started
        .local
        .filter(|local| started.ran && local.writes_class_archive())
    {
        let ending = with_progress(
            "caching Java classes to speed up the next start; press Ctrl-C to skip",
            local.end(),
        );
        tokio::select! {
            () = ending => {}
            () = signals.end() => {}
        }
    }
    outcome
}

/// Writes the declarations of the tables that a query names, without running anything.
///
/// # Errors
/// A stream is missing, or the broker is unreachable.
pub async fn declare(query: &Query, broker: &Client, out: &mut dyn Write) -> Result<(), SqlError> {
    let found = statements(&query.text);
    let (mut run, mut checks) = checked_run(query, broker);
    run.inspect(&found).await?;
    for statement in &found {
        for named in names(statement.text) {
            let is_new = run.declared.insert(named.name.clone());
            if let Some(reference) = run.references.take(statement, &named) {
                if reference.is_inferred {
                    writeln!(out, "{};\n", reference.describe(&query.engine))?;
                }
            } else if named.how == Use::Read && is_new {
                run.sources.fill(broker, &named.name).await?;
                let sql = run.source(&named.name).await?;
                writeln!(out, "{};\n", without_secrets(&sql))?;
            }
        }
    }
    checks.finish(broker).await?;
    checks.print_totals(BTreeMap::new());
    Ok(())
}

/// Stops a job on a cluster, and returns the savepoint from which it can resume.
///
/// # Errors
/// There is no such job, or no directory for savepoints.
pub async fn stop(
    gateway: Address,
    job: &str,
    savepoints: Option<&str>,
) -> Result<String, SqlError> {
    let session = SqlGateway::new(gateway)?.open(&BTreeMap::new()).await?;
    let stopped = async {
        if let Some(directory) = savepoints {
            set(&session, "execution.checkpointing.savepoint-dir", directory).await?;
        }
        let statement = format!("STOP JOB {} WITH SAVEPOINT", text(job));
        let page = with_progress("writing the savepoint", session.run(&statement)).await?;
        let path = page
            .rows
            .first()
            .and_then(|row| row.fields.first()?.as_str().map(str::to_owned));
        Ok(path.unwrap_or_default())
    };
    let stopped = stopped.await;
    let _ = session.close().await;
    stopped
}

#[boxed(?Send)]
async fn execute(
    query: &Query,
    broker: &Client,
    run: &mut Run<'_>,
    started: &mut Started,
    out: &mut dyn Write,
) -> Result<(), SqlError> {
    let found = statements(&query.text);
    let Some(last) = found.last() else {
        return Err(SqlError::Empty);
    };
    let gateway = match &query.engine {
        Engine::Cluster(address) => {
            run.inspect(&found).await?;
            SqlGateway::new(address.clone())?
        }
        Engine::Here(installation) => {
            let mut installation = installation.clone();
            if query.store.is_none() {
                installation
                    .settings
                    .extend(built_in_bucket_settings(broker, &query.text).await);
            }
            let starting = installation.start(
                is_query(last.text),
                &query.access.variables(),
                &query.access.trust_store,
            )?;
            let (inspected, local) = tokio::join!(
                run.inspect(&found),
                with_progress("starting Flink", starting.ready())
            );
            inspected?;
            started.local.insert(local?).gateway.clone()
        }
    };
    let idle = if is_query(last.text) {
        IDLE_MIN
    } else {
        IDLE_WRITTEN
    };
    let slow = started.local.as_ref().map_or(IDLE_MIN, |local| {
        local.start_took * 2 * run.startup_slowdown()
    });
    let mut properties = BTreeMap::from([
        ("table.local-time-zone", "UTC".to_owned()),
        (
            "table.exec.source.idle-timeout",
            format!("{} ms", slow.max(idle).as_millis()),
        ),
        ("pipeline.name", query.file.clone()),
    ]);
    properties.extend(
        query
            .savepoint
            .clone()
            .map(|path| ("execution.state-recovery.path", path)),
    );
    let properties = properties
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect();
    let session = started
        .session
        .insert(gateway.open(&properties).await?)
        .clone();

    for statement in &found {
        let scratch = started.local.as_ref().map(Local::scratch);
        let sent = run.prepare(&session, statement, scratch).await?;
        let located = |error| run.locate(statement, &sent, error);
        if is_query(statement.text) {
            run.modes(&session, true).await?;
            let operation = session.submit(sent.text()).await.map_err(located)?;
            let row_limit = limit(statement.text);
            let shown = show(query.form, &operation, row_limit, &mut started.ran, out).await;
            shown.map_err(|error| match error {
                SqlError::Flink(error) => located(error),
                error => error,
            })?;
            continue;
        }
        let writes = writes(statement.text);
        let mut port = None;
        if writes {
            run.modes(&session, false).await?;
            if started.local.is_some() {
                port = Some(run.configure_job(&session, started.jobs.len() + 1).await?);
            }
        }
        let operation = session.submit(sent.text()).await.map_err(located)?;
        let state = with_progress("planning", operation.finished()).await?;
        let page = operation.page(0).await.map_err(located)?;
        started.ran |= state == OperationState::Finished;
        if let (Some(job), Some(port)) = (&page.job, port) {
            started
                .jobs
                .push(Job::new(port, job.clone(), started.jobs.len() + 1)?);
        } else if let Some(job) = page.job.filter(|_| writes) {
            print_status(&format!(
                "the query runs as job {job}; to stop it with a savepoint, run `levada sql \
                 --cluster URL --stop {job}`"
            ));
            print_status(
                "records are not checked after this command exits; monitor Flink's metric numLateRecordsDropped, and its log for skipped records",
            );
        } else if page.columns.len() > 1
            || page.columns.iter().any(|column| column.name != "result")
        {
            // The output of SHOW, DESCRIBE and EXPLAIN.
            let mut show = Show::new(query.form, &mut *out);
            show.take(&page.columns, page.rows, now_ms())?;
            show.draw(true)?;
        }
    }
    if !started.jobs.is_empty() {
        print_status("running; press Ctrl-C to stop");
    }
    while let Some(job) = started.jobs.last_mut() {
        job.ended().await?;
        started.jobs.pop();
    }
    Ok(())
}

/// Shows a query's rows until they end or reach its limit. Flink itself would wait for the end of the streams.
#[boxed(?Send)]
async fn show(
    form: Form,
    operation: &Operation,
    limit: Option<usize>,
    ran: &mut bool,
    out: &mut dyn Write,
) -> Result<(), SqlError> {
    let mut show = Show::new(form, out);
    let first = async {
        operation.finished().await?;
        let mut number = 0;
        loop {
            let page = operation.page(number).await?;
            match page.next {
                Some(next) if page.rows.is_empty() => {
                    if next == number || page.job.is_some() {
                        sleep(ROWS_POLL_INTERVAL).await;
                    }
                    number = next;
                }
                _ => return Ok::<_, FlinkError>(page),
            }
        }
    };
    let mut page = with_progress("waiting for the first row", first).await?;
    *ran = true;
    let mut left = limit.unwrap_or(usize::MAX);
    loop {
        let has_none = page.rows.is_empty();
        let is_new = page.rows.iter().all(|row| row.change == Change::Insert);
        left = if is_new {
            left.saturating_sub(page.rows.len())
        } else {
            usize::MAX
        };
        show.take(&page.columns, page.rows, now_ms())?;
        let Some(next) = page.next.filter(|_| left > 0) else {
            break;
        };
        if has_none {
            sleep(ROWS_POLL_INTERVAL).await;
        }
        page = operation.page(next).await?;
    }
    show.draw(true)?;
    // The query may still be running.
    Ok(operation.close().await?)
}

/// Whether a statement is a query whose rows are to be shown.
fn is_query(statement: &str) -> bool {
    let first = tokens(statement)
        .into_iter()
        .find(|token| !token.is_symbol('('));
    first.is_some_and(|token| {
        ["SELECT", "WITH", "VALUES"]
            .iter()
            .any(|word| token.is(word))
    })
}

/// Whether a statement inserts into a table.
fn writes(statement: &str) -> bool {
    names(statement).iter().any(|named| named.how == Use::Write)
}

/// A query's row limit, which applies if its rows are never updated.
fn limit(statement: &str) -> Option<usize> {
    let tokens = tokens(statement);
    let [.., word, number] = tokens.as_slice() else {
        return None;
    };
    let is_ordered = tokens.iter().any(|token| token.is("ORDER"));
    number
        .text
        .parse()
        .ok()
        .filter(|_| word.is("LIMIT") && !is_ordered)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_are_distinguished_from_other_statements() {
        for sql in [
            "SELECT 1",
            "(select 1)",
            "WITH a AS (SELECT 1) SELECT * FROM a",
        ] {
            assert!(is_query(sql), "{sql}");
        }
        for sql in [
            "INSERT INTO a SELECT 1",
            "SHOW TABLES",
            "",
            "EXPLAIN SELECT 1",
        ] {
            assert!(!is_query(sql), "{sql}");
        }
    }

    #[test]
    fn limit_is_recognized_only_at_end() {
        assert_eq!(limit("SELECT * FROM a LIMIT 5"), Some(5));
        for sql in [
            "SELECT * FROM (SELECT 1 LIMIT 5)",
            "SELECT * FROM a ORDER BY b LIMIT 5",
            "SELECT 5",
            "",
        ] {
            assert_eq!(limit(sql), None, "{sql}");
        }
    }
}
