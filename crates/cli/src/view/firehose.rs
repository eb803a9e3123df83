//! `levada firehose`: inspects delivery streams, their backlogs and errors.

use clap::Subcommand;
use levada_admin_model::firehose::{
    DeliveryStream, DeliveryStreamDetails, DeliveryStreamList, Preview,
};
use serde_json::json;

use super::{
    AccountArgs, VALUE_CHARS_MAX, age, ago, count_or_unknown, format_document, replay, table_of,
};
use crate::display::{format_bytes, format_duration, one_line, print};
use crate::document::or_dash;
use crate::error::Error;

/// The subcommands for delivery streams.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// List delivery streams with their destination, backlog and last error.
    #[command(after_help = "Columns:
  waiting      Records not yet delivered
  oldest       Age of the oldest undelivered record
  last error   Most recent delivery error (`refusal` in the JSON output)

Examples:
  levada firehose list
  levada firehose list --json | jq '.streams[] | select(.refusal)'")]
    List {
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Show a delivery stream's current upload, backlog, buffering hints and last error.
    #[command(after_help = "\
Example:
  levada firehose show clicks")]
    Show {
        /// Delivery stream name.
        name: String,
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Deliver a delivery stream's buffered records now, ignoring its buffering hints.
    #[command(after_help = "\
Example:
  levada firehose flush clicks")]
    Flush {
        /// Delivery stream name.
        name: String,
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Show the object key and output that a record would produce, or why it would fail, without
    /// delivering the record.
    #[command(after_help = "\
Examples:
  levada firehose preview clicks '{\"customer\": 7}'
  levada firehose preview clicks - < record.json")]
    Preview {
        /// Delivery stream name.
        name: String,
        /// Record data, or `-` to read it from standard input.
        record: String,
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Resubmit a delivery stream's failed records from its S3 error prefix, then delete the error
    /// objects.
    #[command(after_help = "Example:
  levada firehose replay clicks

An external store's endpoint and credentials come from the AWS environment variables or profile.
If the command is interrupted, running it again may duplicate the records of one object.")]
    Replay {
        /// Delivery stream name.
        name: String,
        #[command(flatten)]
        args: AccountArgs,
    },
}

/// Runs a command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let out = match command {
        Command::List { args } => args.list(("firehose/list", "streams"), table).await?,
        Command::Show { name, args } => args.show("firehose/show", &name, page).await?,
        Command::Flush { name, args } => args.show("firehose/flush", &name, page).await?,
        Command::Preview { name, record, args } => {
            let record = if record == "-" {
                std::io::read_to_string(std::io::stdin())?
            } else {
                record
            };
            let question = json!({ "name": name, "record": record });
            let document = args.query("firehose/preview", question).await?;
            format_document(&args.common, &document, preview)?
        }
        Command::Replay { name, args } => {
            let replay::Replayed { objects, records } = replay::run(&args, &name).await?;
            if args.common.json {
                format!("{:#}\n", json!({ "objects": objects, "records": records }))
            } else {
                format!("resubmitted {records} records from {objects} objects to {name}\n")
            }
        }
    };
    Ok(print(&out)?)
}

/// Formats the details of one delivery stream.
fn page(document: &DeliveryStreamDetails) -> String {
    let mut out = format!(
        "{}, a delivery stream of account {} in {}, delivers to {}\n",
        document.stream.name,
        document.origin.account,
        document.origin.region,
        document.stream.destination,
    );
    let mut say = |line: String| out.push_str(&(line + "\n"));
    let stream = &document.stream;
    if let Some(source) = &stream.source {
        say(format!("source: {source}"));
    }
    if let Some(upload) = &stream.upload {
        let (since, size) = (format_duration(upload.age_ms), format_bytes(upload.bytes));
        say(format!(
            "upload in progress for {since}: {size} to {}",
            upload.object
        ));
    }
    let oldest = match stream.oldest_age_ms {
        None => String::new(),
        Some(age_ms) => format!(", the oldest for {}", format_duration(age_ms)),
    };
    say(format!(
        "{} records waiting{oldest}; the buffer is flushed at {} or after {}",
        count_or_unknown(stream.waiting),
        format_bytes(stream.buffer_bytes),
        format_duration(stream.buffer_interval_ms)
    ));
    if let Some(error) = last_error(stream, document.origin.at_ms) {
        say(format!("last error {error}"));
    }
    out
}

fn last_error(stream: &DeliveryStream, now_ms: u64) -> Option<String> {
    let error = stream.last_error.as_ref()?;
    let message = one_line(&error.message, VALUE_CHARS_MAX);
    Some(format!("{}: {message}", ago(now_ms, error.at_ms)))
}

/// Formats the preview of a record's delivery.
fn preview(document: &Preview) -> String {
    let mut out = String::new();
    let mut say = |line: String| out.push_str(&(line + "\n"));
    if let Some(function) = &document.function {
        say(format!(
            "this preview skips the transformation function {function}"
        ));
    }
    if let Some(receiver) = &document.receiver {
        say(format!("destination: {receiver}"));
    }
    for object in &document.objects {
        say(object.object.clone());
        for record in &object.records {
            say(format!("  {}", one_line(record, VALUE_CHARS_MAX)));
        }
    }
    for failure in &document.failures {
        say(format!(
            "{}: {}",
            failure.kind,
            one_line(&failure.message, VALUE_CHARS_MAX)
        ));
    }
    out
}

fn table(document: &DeliveryStreamList) -> String {
    let columns = [
        "delivery stream",
        "destination",
        "waiting",
        "oldest",
        "last error",
    ];
    table_of(columns, &document.streams, |stream| {
        [
            stream.name.clone(),
            one_line(&stream.destination, VALUE_CHARS_MAX),
            count_or_unknown(stream.waiting),
            age(stream.oldest_age_ms),
            or_dash(last_error(stream, document.origin.at_ms)),
        ]
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::parse;

    #[test]
    fn delivery_stream_details_show_backlog() {
        let last_line = |waiting: u32, oldest_age_ms: Option<u32>| {
            let document = json!({
                "name": "clicks", "account": "0", "region": "r", "destination": "s3://logs", "waiting": waiting,
                "oldest_age_ms": oldest_age_ms, "leaves_at_bytes": 1024, "leaves_after_ms": 61_000,
            });
            page(&parse(&document).unwrap())
                .lines()
                .last()
                .unwrap_or_default()
                .to_owned()
        };
        let leave = "the buffer is flushed at 1024 B or after 61 s";
        assert_eq!(last_line(0, None), format!("0 records waiting; {leave}"));
        assert_eq!(
            last_line(2, Some(20_000)),
            format!("2 records waiting, the oldest for 20 s; {leave}")
        );
    }

    #[test]
    fn delivery_streams_are_formatted_as_table() {
        let document = json!({ "at_ms": 20_000, "streams": [
            { "name": "clicks", "destination": "s3://logs", "waiting": 3, "oldest_age_ms": 61_000, "refusal": { "at_ms": 2_000, "why": "no bucket\u{1b}" } },
            { "name": "views", "destination": "https://a", "waiting": null, "oldest_age_ms": null, "refusal": null },
        ]});
        let expected = "\
delivery stream  destination  waiting  oldest  last error
clicks           s3://logs    3        61 s    18 s ago: no bucket\\u{1b}
views            https://a    ?        -       -

? = unknown, because a partition leader is not responding; see `levada cluster status`.
";
        assert_eq!(table(&parse(&document).unwrap()), expected);
    }
}
