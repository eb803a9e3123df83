//! Stops a query at the first value that its inferred column would change, and counts late and skipped records. Flink does all
//! of that without an error, so the command reads the same records while the query runs.

use std::collections::BTreeMap;

use levada_client::Client;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{sleep, timeout};

use crate::columns::{Columns, Members};
use crate::error::SqlError;
use crate::late::LateRecords;
use crate::limits::{CHECK_INTERVAL, FINAL_CHECK_MAX, MISMATCH_CHARS_MAX, MISMATCHES_SHOWN_MAX};
use crate::print_status::print_status;
use crate::scan::{Scan, ShardRecords};
use crate::time::Form;
use crate::used_columns::UsedColumns;

/// The check of one inferred table.
pub(crate) struct TypeCheck {
    pub(crate) stream: String,
    pub(crate) columns: Columns,
    /// The column that the event time comes from.
    pub(crate) time: Option<(String, Form)>,
    pub(crate) scan: Scan,
    /// Counts by column.
    pub(crate) mismatches: BTreeMap<String, u64>,
    pub(crate) used: UsedColumns,
    /// Whether the query names the event time column, without which no record is late.
    pub(crate) uses_time: bool,
    pub(crate) late: LateRecords,
}

impl TypeCheck {
    /// Checks the records that have arrived. Returns whether it could read all of them.
    async fn catch_up(&mut self, broker: &Client) -> Result<bool, SqlError> {
        self.scan.resume();
        loop {
            let before = self.omitted();
            let page = match self.scan.next(broker).await {
                Ok(Some(page)) => page,
                Ok(None) => {
                    self.late.set_caught_up();
                    return Ok(true);
                }
                Err(_) => return Ok(false),
            };
            self.count_late(&page);
            // A long-running query reports each tenfold increase.
            for ((before, _), (count, what)) in before.into_iter().zip(self.omitted()) {
                if count.checked_ilog10() > before.checked_ilog10() {
                    print_status(&format!("warning: {}: so far, {what}", self.stream));
                }
            }
            page.records
                .iter()
                .try_for_each(|record| self.check(record))?;
        }
    }

    /// The numbers of records that the query omits entirely or partly, each with its description.
    fn omitted(&self) -> [(u64, String); 3] {
        let (
            Scan {
                skipped, truncated, ..
            },
            late,
        ) = (&self.scan, &self.late);
        [
            (
                *skipped,
                format!("skipped {skipped} records that were not JSON objects"),
            ),
            (
                *truncated,
                format!(
                    "the query ignores data after the first JSON object of {truncated} records; put each object in its own record"
                ),
            ),
            (
                late.count,
                format!(
                    "{} late records were up to {} s behind, and are missing from windows that had already closed; declare the \
                 table with a watermark delay longer than {} s to include them",
                    late.count,
                    late.worst.as_secs_f64().ceil(),
                    late.wait.as_secs()
                ),
            ),
        ]
    }

    fn count_late(&mut self, page: &ShardRecords) {
        if let Some((name, form)) = self.time.as_ref().filter(|_| self.uses_time) {
            // As in the declaration, a missing time is 1970.
            let time_ms =
                |record: &Members| record.get(name).and_then(|time| form.ms(time)).unwrap_or(0);
            self.late.add(&page.shard, page.records.iter().map(time_ms));
        }
    }

    fn check(&mut self, record: &Members) -> Result<(), SqlError> {
        for (name, value) in &record.0 {
            let time_form = self.time.as_ref().filter(|(time, _)| time == name);
            let (problem, is_fatal) = match (self.columns.get(name), time_form) {
                (Some(of), _) if of.changes(value) => (
                    format!(
                        "does not fit the inferred type {of}, so Flink reads a changed value or NULL"
                    ),
                    self.used.contains(name)
                        || time_form.is_some() && self.uses_time && !value.is_number(),
                ),
                (_, Some((_, form))) if Form::of(value) != Some(*form) => (
                    "is not in the inferred time format, so the record's event time is wrong"
                        .to_owned(),
                    self.uses_time && !value.is_null(),
                ),
                (Some(of), _) if !value.is_string() && !of.holds(value) => (
                    format!("has more fields or other types than the inferred {of}"),
                    false,
                ),
                _ => continue,
            };
            let count = self.mismatches.entry(name.clone()).or_default();
            *count += 1;
            if is_fatal || *count <= MISMATCHES_SHOWN_MAX {
                let value: String = value.to_string().chars().take(MISMATCH_CHARS_MAX).collect();
                let message = format!("{}: the value {value} of {name:?} {problem}", self.stream);
                if is_fatal {
                    return Err(SqlError::InferredType(format!(
                        "{message}. The query was stopped, and results from this record on are invalid"
                    )));
                }
                print_status(&format!("warning: {}", SqlError::InferredType(message)));
            }
        }
        Ok(())
    }
}

/// The checks of a query's inferred tables, which arrive as the tables are declared.
pub(crate) struct TypeChecks {
    declared: UnboundedReceiver<TypeCheck>,
    checks: Vec<TypeCheck>,
}

impl TypeChecks {
    pub(crate) const fn new(declared: UnboundedReceiver<TypeCheck>) -> Self {
        Self {
            declared,
            checks: Vec::new(),
        }
    }

    fn all(&mut self) -> &mut [TypeCheck] {
        self.checks
            .extend(std::iter::from_fn(|| self.declared.try_recv().ok()));
        &mut self.checks
    }

    /// Checks records as they arrive, until the query must stop. A failed read is retried in the next pass.
    pub(crate) async fn run(&mut self, broker: &Client) -> SqlError {
        loop {
            for check in self.all() {
                if let Err(error) = check.catch_up(broker).await {
                    return error;
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Checks the records that remain when the query has ended.
    pub(crate) async fn finish(&mut self, broker: &Client) -> Result<(), SqlError> {
        for check in self.all() {
            let checked = timeout(FINAL_CHECK_MAX, check.catch_up(broker)).await;
            if !checked.unwrap_or(Ok(false))? {
                print_status(&format!(
                    "{}: not all records were checked against the inferred types",
                    check.stream
                ));
            }
        }
        Ok(())
    }

    /// Prints the totals. `skipped` has a local Flink's own counts by stream, which include declared tables.
    pub(crate) fn print_totals(mut self, mut skipped: BTreeMap<String, u64>) {
        for check in self.all() {
            let by_flink = skipped.remove(&check.scan.stream).unwrap_or_default();
            check.scan.skipped = check.scan.skipped.max(by_flink);
            let stream = &check.stream;
            for (_, what) in check.omitted().iter().filter(|(count, _)| *count > 0) {
                print_status(&format!("warning: {stream}: {what}"));
            }
            for (name, count) in &check.mismatches {
                print_status(&format!(
                    "warning: {stream}: {count} values of {name:?} did not fit the inferred column"
                ));
            }
        }
        for (stream, count) in skipped {
            print_status(&format!(
                "warning: {stream}: skipped {count} records that were not JSON objects"
            ));
        }
    }
}
