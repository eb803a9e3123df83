//! Reports values that do not fit their inferred column. Flink truncates or nulls such values without an error, so the command reads
//! the same records while the query runs.

use std::collections::BTreeMap;
use std::convert::Infallible;

use levada_client::Client;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{sleep, timeout};

use crate::columns::{Columns, Members};
use crate::limits::{CHECK_INTERVAL, FINAL_CHECK_MAX, MISMATCH_CHARS_MAX, MISMATCHES_SHOWN_MAX};
use crate::print_status::print_status;
use crate::scan::Scan;
use crate::time::Form;

/// The check of one inferred table.
pub(crate) struct TypeCheck {
    pub(crate) stream: String,
    pub(crate) columns: Columns,
    /// The column that the event time comes from.
    pub(crate) time: Option<(String, Form)>,
    pub(crate) scan: Scan,
    /// Counts by column.
    pub(crate) mismatches: BTreeMap<String, u64>,
}

impl TypeCheck {
    /// Checks the records that have arrived. Returns whether it could read all of them.
    async fn catch_up(&mut self, broker: &Client) -> bool {
        self.scan.resume();
        loop {
            let truncated = self.scan.truncated;
            let page = self.scan.next(broker).await;
            if truncated == 0 && self.scan.truncated > 0 {
                print_status(&format!(
                    "warning: {}: the query ignores data after the first JSON object of a record; put each object in its own record",
                    self.stream
                ));
            }
            match page {
                Ok(Some(records)) => records.iter().for_each(|record| self.check(record)),
                end => return end.is_ok(),
            }
        }
    }

    fn check(&mut self, record: &Members) {
        for (name, value) in &record.0 {
            let problem = match (self.columns.get(name), &self.time) {
                (Some(of), _) if !of.holds(value) => {
                    format!(
                        "does not fit the inferred type {of}, so the query sees a changed value or NULL"
                    )
                }
                (_, Some((time, form))) if time == name && Form::of(value) != Some(*form) => {
                    "is not in the inferred time format, so the record's event time may be wrong"
                        .to_owned()
                }
                _ => continue,
            };
            let count = self.mismatches.entry(name.clone()).or_default();
            *count += 1;
            if *count <= MISMATCHES_SHOWN_MAX {
                let value: String = value.to_string().chars().take(MISMATCH_CHARS_MAX).collect();
                print_status(&format!(
                    "warning: {}: the value {value} of {name:?} {problem}; declare the table yourself (--declare prints it)",
                    self.stream
                ));
            }
        }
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

    /// Checks records as they arrive. A failed read is retried in the next pass.
    pub(crate) async fn run(&mut self, broker: &Client) -> Infallible {
        loop {
            for check in self.all() {
                check.catch_up(broker).await;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Checks the remaining records, and prints the totals.
    pub(crate) async fn finish(mut self, broker: &Client) {
        for check in self.all() {
            let is_complete = timeout(FINAL_CHECK_MAX, check.catch_up(broker)).await == Ok(true);
            let stream = &check.stream;
            if !is_complete {
                print_status(&format!(
                    "{stream}: not all records were checked against the inferred types"
                ));
            }
            for (name, count) in &check.mismatches {
                print_status(&format!(
                    "warning: {stream}: {count} values of {name:?} did not fit the inferred column"
                ));
            }
        }
    }
}
