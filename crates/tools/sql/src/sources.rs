//! Samples the streams that a query reads, and declares them as tables.

use std::collections::BTreeMap;
use std::time::Duration;

use levada_client::{Client, Error, JsonService};
use levada_types::boxed;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::sleep;

use crate::columns::Columns;
use crate::declare::{Access, From, Time};
use crate::delivery_stream::readable_stream;
use crate::error::SqlError;
use crate::late::LateRecords;
use crate::limits::WIDENING_BYTES_MAX;
use crate::print_status::{print_status, with_progress};
use crate::scan::Scan;
use crate::stream::Stream;
use crate::time::{Form, time_column};
use crate::type_check::TypeCheck;
use crate::used_columns::UsedColumns;
use crate::watermark::{has_task_per_shard, parallelism, wait};

/// How often an empty stream is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Candidate names for the time column. The first unused one is chosen.
const TIME_NAMES: [&str; 3] = ["rowtime", "event_time", "levada_time"];

/// The sampled streams.
#[derive(Default)]
pub(crate) struct Sources {
    streams: Vec<Stream>,
    /// Receives one check for each declared table.
    pub(crate) checks: Option<UnboundedSender<TypeCheck>>,
    /// The columns in which a changed value stops the query. There are none if no query runs.
    pub(crate) used: UsedColumns,
    /// Whether a job will outlive the command, and with it the checks.
    pub(crate) is_detached: bool,
}

impl Sources {
    /// Samples a stream, unless it was already sampled. Returns false if it does not exist.
    #[boxed(?Send)]
    pub(crate) async fn find(&mut self, broker: &Client, name: &str) -> Result<bool, Error> {
        if self.streams.iter().any(|stream| stream.table == name) {
            return Ok(true);
        }
        let mut stream = match Stream::inspect(broker, name).await {
            Err(error) if error.is_missing() || error.is_denied() => {
                match readable_stream(broker, name).await? {
                    Some(stream) => Stream::inspect(broker, &stream).await?,
                    None if error.is_missing() => return Ok(false),
                    None => return Err(error),
                }
            }
            stream => stream?,
        };
        name.clone_into(&mut stream.table);
        self.streams.push(stream);
        Ok(true)
    }

    /// Waits until a stream has records from which to infer its columns.
    #[boxed(?Send)]
    pub(crate) async fn fill(&mut self, broker: &Client, name: &str) -> Result<(), Error> {
        let Some(stream) = self.streams.iter_mut().find(|stream| stream.table == name) else {
            return Ok(());
        };
        if stream.records().next().is_some() {
            return Ok(());
        }
        print_status(&format!(
            "{name} has no JSON records yet; its columns will be inferred from the first one"
        ));
        let filled = async {
            while stream.records().next().is_none() {
                sleep(POLL_INTERVAL).await;
                stream.sample(broker).await?;
            }
            Ok(())
        };
        with_progress("waiting for the first record", filled).await
    }

    /// The parallelism for reading all streams.
    pub(crate) fn parallelism(&self) -> usize {
        parallelism(&self.streams)
    }

    /// The declaration of a stream's table.
    #[boxed(?Send)]
    pub(crate) async fn declare(
        &self,
        broker: &Client,
        name: &str,
        (access, from, parallelism): (&Access, &From, usize),
    ) -> Result<String, SqlError> {
        let Some(stream) = self.streams.iter().find(|stream| stream.table == name) else {
            return Err(Error::Invalid(format!("stream {name} does not exist")).into());
        };
        let mut columns = Columns::default();
        stream
            .records()
            .for_each(|record| columns.learn(&record.members));
        let mut backlog = Scan::new(stream, from);
        // If a read fails, such as by throttling, the type check reports what this missed.
        while backlog.bytes < WIDENING_BYTES_MAX
            && let Ok(Some(page)) = backlog.next(broker).await
        {
            for (name, value) in page.records.iter().flat_map(|record| &record.0) {
                columns.widen(name, value);
            }
        }
        let said_by = time_column(stream.records().map(|record| &record.members));
        if self.is_detached {
            self.reject_unchecked(name, &columns, said_by)?;
        }
        let is_free = |known: &&&str| !columns.has(known);
        let time_name = TIME_NAMES.iter().find(is_free).unwrap_or(&TIME_NAMES[0]);
        let mut wait = wait(stream, said_by);
        if *from != From::Latest && !has_task_per_shard(stream, parallelism) {
            wait += stream.span(broker, said_by).await?;
            print_status(&format!(
                "{name}: {parallelism} tasks share {} shards and may read old records out of \
                 order, so window results are delayed by {} s (the time span of the stored \
                 records); use --from latest to avoid the delay",
                stream.shards.len(),
                wait.as_secs()
            ));
        }
        print_schema(stream, &columns, time_name, said_by);
        let time = Time {
            name: (*time_name).to_owned(),
            sql: said_by.map(|(column, form)| form.sql(column)),
            wait,
        };
        let declaration = access.source(name, &stream.name, &columns, &time, from);
        if let Some(checks) = &self.checks {
            // The receiver lives as long as the query.
            let _ = checks.send(TypeCheck {
                stream: name.to_owned(),
                columns,
                time: said_by.map(|(column, form)| (column.to_owned(), form)),
                scan: Scan::new(stream, from),
                mismatches: BTreeMap::new(),
                used: self.used.clone(),
                uses_time: self.used.names(time_name),
                late: LateRecords::new(wait),
            });
        }
        Ok(declaration)
    }

    /// Rejects a table in which Flink could truncate a value after the command has exited.
    fn reject_unchecked(
        &self,
        table: &str,
        columns: &Columns,
        time: Option<(&str, Form)>,
    ) -> Result<(), SqlError> {
        let is_time = |name| time.is_some_and(|(time, _)| time == name);
        let mut used = columns
            .iter()
            .filter(|(name, _)| self.used.contains(name) && !is_time(*name));
        match used.find(|(_, of)| of.can_truncate()) {
            Some((name, of)) => Err(SqlError::InferredType(format!(
                "{table}: {name:?} is inferred as {of}, and a job on a cluster would silently change later values that do not fit"
            ))),
            None => Ok(()),
        }
    }
}

fn print_schema(stream: &Stream, columns: &Columns, time_name: &str, time: Option<(&str, Form)>) {
    let (name, good) = (&stream.table, stream.records().count());
    let time = time.map_or_else(
        || "the arrival time".to_owned(),
        |(column, _)| column.to_owned(),
    );
    print_status(&format!(
        "{name}: {} columns inferred from {good} records; {time_name} is {time}",
        columns.len()
    ));
    if stream.foreign > 0 {
        print_status(&format!(
            "{name}: {} of {} sampled records are not JSON objects; such records are skipped",
            stream.foreign, stream.sampled_records
        ));
    }
}

/// Suggests the stream whose name is closest to an unknown one.
pub(crate) async fn nearest(broker: &Client, name: &str) -> Option<String> {
    let listed = broker
        .json(
            JsonService::Kinesis,
            "ListStreams",
            &serde_json::json!({"Limit": 1_000}),
        )
        .await
        .ok()?;
    let names = listed["StreamNames"]
        .as_array()?
        .iter()
        .filter_map(|known| known.as_str());
    let near = names.map(|known| (strsim::damerau_levenshtein(known, name), known));
    let (distance, known) = near.min()?;
    (distance <= 2.max(name.chars().count() / 3)).then(|| known.to_owned())
}
