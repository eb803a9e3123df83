//! `levada functions list`, `show`, `logs`, `pause`, `resume` and `rewind`.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::{Args, Subcommand};
use levada_admin_model::functions::{Function, FunctionDetails, FunctionList, Logs};
use serde_json::json;

use crate::display::{one_line, print};
use crate::document::or_dash;
use crate::error::Error;
use crate::view::patterns::Sample;
use crate::view::{AccountArgs, VALUE_CHARS_MAX, age, count_or_unknown, format_document, table_of};

/// Maximum characters of a log line, which is the size of a whole log tail.
const LINE_CHARS_MAX: usize = 4 * 1_024;

/// One function, and one of what it is given.
#[derive(Args)]
pub(crate) struct SourceSelection {
    /// Function name.
    name: String,
    /// Apply only to the event source (queue or stream) with this ARN [default: all of the
    /// function's event sources]
    #[arg(long, value_name = "ARN")]
    source: Option<String>,
    #[command(flatten)]
    args: AccountArgs,
}

/// The subcommands for functions.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// List functions with their processes, invocation counts, backlog and last error.
    #[command(after_help = "Columns:
  idle          Processes waiting for an event. A function host starts them on demand.
  busy          Invocations in progress
  invocations   Completed invocations
  errors        Invocations that failed
  backlog       Messages and records waiting in the function's event sources
  last error    Error from the last asynchronous invocation or event source batch

Examples:
  levada functions list
  levada functions list --json | jq '.functions[] | select(.errors > 0)'")]
    List {
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Show a function's settings and statistics, and the backlog and last error of each event
    /// source.
    #[command(after_help = "\
Example:
  levada functions show resize")]
    Show {
        /// Function name.
        name: String,
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Print the logs of a function's most recent invocations.
    #[command(after_help = "\
Example:
  levada functions logs resize")]
    Logs {
        /// Function name.
        name: String,
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Test a message against the filters of a function's event source mappings, without sending it.
    #[command(after_help = r#"Examples:
  levada functions test-filter resize '{"kind": "photo"}'
  levada functions test-filter resize '{"kind": "photo"}' --pattern '{"body": {"kind": ["photo"]}}'"#)]
    TestFilter {
        /// Function name.
        name: String,
        #[command(flatten)]
        sample: Sample,
    },
    /// Pause a function's event source mappings. Running invocations finish, and unprocessed events
    /// stay in their queue or stream.
    #[command(after_help = "\
Example:
  levada functions pause resize")]
    Pause(SourceSelection),
    /// Resume a function's paused event source mappings.
    #[command(after_help = "\
Example:
  levada functions resume resize")]
    Resume(SourceSelection),
    /// Reset a function's position in a stream, to reprocess or skip records.
    #[command(after_help = "\
Examples:
  levada functions rewind count
  levada functions rewind count --to latest
  levada functions rewind count --to $(date -d '1 hour ago' +%s000)")]
    Rewind {
        #[command(flatten)]
        given: SourceSelection,
        /// New stream position: `start`, `latest`, or a Unix timestamp in milliseconds.
        #[arg(long, value_name = "POSITION", default_value = "start")]
        to: String,
    },
}

/// Runs a command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let change = |given: SourceSelection, name: &'static str, to: Option<String>| async move {
        let question = json!({ "name": given.name, "source": given.source, "to": to });
        let document = given.args.query(name, question).await?;
        format_document(&given.args.common, &document, page)
    };
    let out = match command {
        Command::List { args } => args.list(("functions/list", "functions"), table).await?,
        Command::Show { name, args } => args.show("functions/show", &name, page).await?,
        Command::Logs { name, args } => args.show("functions/logs", &name, log).await?,
        Command::TestFilter { name, sample } => {
            sample.test("functions/try", &name, "event source").await?
        }
        Command::Pause(given) => change(given, "functions/pause", None).await?,
        Command::Resume(given) => change(given, "functions/resume", None).await?,
        Command::Rewind { given, to } => change(given, "functions/rewind", Some(to)).await?,
    };
    Ok(print(&out)?)
}

fn log(document: &Logs) -> String {
    let decoded = |log: &String| BASE64_STANDARD.decode(log).unwrap_or_default();
    let logs = document.logs.iter().map(decoded);
    let mut out = String::new();
    for log in logs {
        let log = String::from_utf8_lossy(&log).into_owned();
        for line in log.lines() {
            out.push_str(&one_line(line, LINE_CHARS_MAX));
            out.push('\n');
        }
    }
    out
}

/// Formats the details of one function.
fn page(document: &FunctionDetails) -> String {
    let mut out = format!(
        "{}, a function of account {} in {}: timeout {} s, memory {} MB\n",
        document.function.name,
        document.origin.account,
        document.origin.region,
        document.function.timeout_secs,
        document.function.memory_mb,
    );
    let mut say = |line: String| out.push_str(&(line + "\n"));
    if document.function.workers() == Some(0) {
        let name = &document.function.name;
        say(format!(
            "not running; start it with: levada functions run {name} -- COMMAND (or, for uploaded code: levada functions host)"
        ));
    } else {
        let function = &document.function;
        say(format!(
            "processes: {}; {} idle, {} busy; up to {} invocations at once",
            count_or_unknown(function.processes()),
            count_or_unknown(idle_processes(function)),
            count_or_unknown(function.busy),
            count_or_unknown(function.workers()),
        ));
    }
    say(format!(
        "{} invocations, {} of them failed; average duration {} ms",
        count_or_unknown(document.function.invocations),
        count_or_unknown(document.function.errors),
        count_or_unknown(document.function.average_ms),
    ));
    if let Some(error) = &document.function.last_error {
        say(format!("last error: {}", one_line(error, LINE_CHARS_MAX)));
    }
    if let Some(error) = document.function.destination_error.as_deref() {
        let count = count_or_unknown(document.function.undelivered_events);
        say(format!(
            "{count} asynchronous events are waiting for their destination or dead-letter queue"
        ));
        say(format!("  {}", one_line(error, LINE_CHARS_MAX)));
    }
    for source in &document.function.sources {
        let is_paused = if !source.is_enabled { ", paused" } else { "" };
        let behind = source.lag_ms.filter(|ms| *ms > 0);
        let behind =
            behind.map_or_else(String::new, |_| format!(", {} behind", age(source.lag_ms)));
        say(format!(
            "{}: {} waiting{behind}{is_paused}",
            source.arn,
            count_or_unknown(source.waiting),
        ));
        for filter in &source.filters {
            say(format!("  filter: {}", one_line(filter, LINE_CHARS_MAX)));
        }
        if let Some(error) = source.error() {
            say(format!("  {}", one_line(error, VALUE_CHARS_MAX * 3)));
        }
    }
    out
}

/// A host's idle workers have no process until an event needs one.
fn idle_processes(function: &Function) -> Option<u64> {
    Some(function.processes()?.saturating_sub(function.busy?))
}

fn table(document: &FunctionList) -> String {
    let columns = [
        "function",
        "idle",
        "busy",
        "invocations",
        "errors",
        "backlog",
        "last error",
    ];
    table_of(columns, &document.functions, |function| {
        let error = function
            .sources
            .iter()
            .find_map(|source| source.error())
            .or(function.last_error.as_deref());
        [
            function.name.clone(),
            count_or_unknown(idle_processes(function)),
            count_or_unknown(function.busy),
            count_or_unknown(function.invocations),
            count_or_unknown(function.errors),
            count_or_unknown(function.waiting()),
            or_dash(error.map(|error| one_line(error, VALUE_CHARS_MAX))),
        ]
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::parse;

    #[test]
    fn functions_are_formatted_as_table() {
        let document = json!({ "functions": [
            { "name": "resize", "idle": 2, "busy": 1, "invocations": 9, "errors": 1, "sources": [
                { "waiting": 3, "result": "OK" }, { "waiting": 4, "result": "E: no\u{1b}" },
            ]},
            { "name": "count", "idle": null, "busy": null, "invocations": null, "errors": null, "sources": [] },
        ]});
        let expected = "\
function  idle  busy  invocations  errors  backlog  last error
resize    2     1     9            1       7        E: no\\u{1b}
count     ?     ?     ?            ?       0        -

? = unknown, because a partition leader is not responding; see `levada cluster status`.
";
        assert_eq!(table(&parse(&document).unwrap()), expected);
    }
}
