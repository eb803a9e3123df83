//! `levada streams`: shows streams, their shards and their records.

use std::fmt::Write as _;
use std::io::Write as _;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::Subcommand;
use levada_admin_model::streams::{
    ConsumerLag, ConsumerList, Risk, Stream, StreamDetails, StreamList,
};
use levada_client::JsonService;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    AccountArgs, UNKNOWN, VALUE_CHARS_MAX, age, ago, count_or_unknown, explain_unknown,
    format_document, heads, table_of,
};
use crate::cluster::align;
use crate::display::{format_bytes, format_duration, one_line, print, printable};
use crate::document::parse;
use crate::error::Error;

/// Maximum records that one command shows, which is also AWS's limit per request.
const RECORDS_MAX: u64 = 10_000;
/// Characters of a record in the output for people.
const DATA_CHARS_MAX: usize = 2_000;
/// Characters of a partition key in the output for people: as many as it may have.
const KEY_CHARS_MAX: usize = 256;

/// The subcommands for streams.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// List streams with their shard counts, consumers and retention period.
    #[command(after_help = "Columns:
  mode          Capacity mode: provisioned or on demand
  open shards   Shards that accept new records
  closed        Shards closed by a split or merge
  consumers     Registered enhanced fan-out consumers
  queues        Queues that read from the stream

Examples:
  levada streams list
  AWS_REGION=eu-west-1 levada streams list --json")]
    List {
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Show a stream's shards, record counts and attached queues, and the lag of its consumers.
    #[command(after_help = "Columns:
  partition   Cluster partition that stores the shard
  records     Records currently retained
  size        Size of the retained records, estimated from the shard's average record size
  newest      Age of the newest record
  hash keys   Hash key range of the shard
  parents     Shards that were split or merged to create the shard
  behind      Retained records that a consumer has not processed
  lag         Age of the oldest of those records

Example:
  levada streams show orders")]
    Show {
        /// Stream name.
        name: String,
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Show a stream's oldest records, without affecting its consumers' positions.
    #[command(after_help = "\
Examples:
  levada streams peek orders
  levada streams peek orders --shard shardId-000000000002 --count 100 --json | jq '.records[].data'

If per-shard throughput limits are enabled, these reads count against them.")]
    Peek {
        /// Stream name.
        name: String,
        /// Read only the shard with this ID [default: all shards]
        #[arg(long, value_name = "SHARD")]
        shard: Option<String>,
        /// Number of records to show, up to 10,000.
        #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=RECORDS_MAX))]
        count: u64,
        #[command(flatten)]
        args: AccountArgs,
    },
}

/// Runs a command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let out = match command {
        Command::List { args } => args.list(("streams/list", "streams"), table).await?,
        Command::Show { name, args } => show(&args, &name).await?,
        Command::Peek {
            name,
            shard,
            count,
            args,
        } => {
            let document = peek(&args, &name, shard.as_deref(), count).await?;
            format_document(&args.common, &json!(document), records)?
        }
    };
    Ok(print(&out)?)
}

/// The output of `show`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StreamWithLag {
    #[serde(flatten)]
    details: StreamDetails,
    /// None if the lag could not be measured.
    lag: Option<ConsumerList>,
}

async fn show(args: &AccountArgs, name: &str) -> Result<String, Error> {
    let request = json!({ "name": name });
    let (details, lag) = tokio::join!(
        args.query("streams/show", request.clone()),
        args.query("streams/consumers", request)
    );
    let details = parse(&details?)?;
    let lag = match lag {
        Ok(list) => Some(parse(&list)?),
        Err(error) => {
            writeln!(std::io::stderr(), "failed to measure consumer lag: {error}")?;
            None
        }
    };
    let document = json!(StreamWithLag { details, lag });
    format_document(&args.common, &document, |stream: &StreamWithLag| {
        let retention_ms = stream.details.stream.retention_hours * 3_600_000;
        let lag = stream.lag.as_ref();
        page(&stream.details)
            + &lag
                .map(|list| lag_table(list, retention_ms))
                .unwrap_or_default()
    })
}

fn lag_table(list: &ConsumerList, retention_ms: u64) -> String {
    let mut rows = vec![heads(["consumer", "type", "behind", "lag", "state"])];
    rows.extend(list.consumers.iter().map(|consumer| {
        let lag = &consumer.lag;
        let value = |text: Option<String>| match text {
            Some(text) if lag.unknown_shards > 0 => format!("at least {text}"),
            Some(text) => text,
            None => "unknown".to_owned(),
        };
        vec![
            consumer.name.clone(),
            consumer.kind.noun().to_owned(),
            value(lag.records.map(|count| count.to_string())),
            value(lag.age_ms.map(format_duration)),
            state(consumer, retention_ms),
        ]
    }));
    let mut out = String::new();
    if !list.consumers.is_empty() {
        out.push('\n');
        align(&mut out, &rows);
    }
    out.extend(list.caveats().map(|caveat| format!("\n{caveat}\n")));
    out
}

fn state(consumer: &ConsumerLag, retention_ms: u64) -> String {
    let lag = &consumer.lag;
    let activity = match (&consumer.error, consumer.workers) {
        _ if !consumer.is_enabled => Some("paused".to_owned()),
        (Some(error), _) => Some(one_line(error, VALUE_CHARS_MAX)),
        _ if lag.unknown_reason.is_some() => None,
        (None, Some(_)) => Some("all shards assigned".to_owned()),
        (None, None) => Some("active".to_owned()),
    };
    let remaining_ms = retention_ms.saturating_sub(lag.age_ms.unwrap_or(0));
    let risk = consumer.risk.map(|risk| match risk {
        Risk::Lost => format!("records expired unprocessed: {}", lag.expired_records),
        _ => format!("loses records in {}", format_duration(remaining_ms)),
    });
    let parts = [risk, activity, lag.unknown_reason.clone()];
    Vec::from_iter(parts.into_iter().flatten()).join("; ")
}

fn table(document: &StreamList) -> String {
    let columns = [
        "stream",
        "status",
        "mode",
        "open shards",
        "closed",
        "consumers",
        "queues",
        "retention",
    ];
    table_of(columns, &document.streams, |stream| {
        [
            stream.name.clone(),
            stream.status.clone(),
            mode(stream).to_owned(),
            stream.open_shards.to_string(),
            stream.closed_shards.to_string(),
            stream.consumer_count.to_string(),
            stream.queue_count.to_string(),
            format!("{} h", stream.retention_hours),
        ]
    })
}

fn mode(stream: &Stream) -> &'static str {
    if stream.on_demand {
        "on demand"
    } else {
        "provisioned"
    }
}

fn page(document: &StreamDetails) -> String {
    let mut out = String::new();
    // Writing to a String does not fail.
    let _ = writeln!(
        out,
        "{}, a stream of account {} in {}: {}, {}",
        document.stream.name,
        document.origin.account,
        document.origin.region,
        document.stream.status,
        mode(&document.stream)
    );
    let made = ago(document.origin.at_ms, document.stream.created_at_ms);
    let _ = writeln!(
        out,
        "created {made}; records are retained for {} h",
        document.stream.retention_hours
    );
    let retained: Option<u64> = document.shards.iter().map(|shard| shard.records).sum();
    let bytes: Option<u64> = document
        .shards
        .iter()
        .map(|shard| shard.estimated_bytes)
        .sum();
    let unknown = || UNKNOWN.to_owned();
    let _ = writeln!(
        out,
        "{} records, about {}",
        retained.map_or_else(unknown, |retained| retained.to_string()),
        bytes.map_or_else(unknown, format_bytes)
    );
    let consumers = document.consumers.iter().map(|consumer| {
        let state = if consumer.active { "" } else { " (creating)" };
        format!("{}{state}", consumer.name)
    });
    let queues = document
        .queues
        .iter()
        .map(|queue| match queue.status.as_str() {
            "ACTIVE" => queue.name.clone(),
            status => format!("{} ({status})", queue.name),
        });
    for (words, names) in [
        ("fan-out consumers", consumers.collect::<Vec<_>>()),
        ("queues", queues.collect()),
    ] {
        if !names.is_empty() {
            let _ = writeln!(out, "{words}: {}", names.join(", "));
        }
    }
    let mut rows = vec![heads([
        "shard",
        "state",
        "partition",
        "records",
        "size",
        "newest",
        "hash keys",
        "parents",
    ])];
    rows.extend(document.shards.iter().map(|shard| {
        let parents = &shard.parents;
        vec![
            shard.shard.clone(),
            if shard.open { "open" } else { "closed" }.to_owned(),
            shard.partition.to_string(),
            count_or_unknown(shard.records),
            shard.estimated_bytes.map_or_else(unknown, format_bytes),
            age(shard.newest_age_ms),
            format!("{} - {}", shard.first_hash, shard.last_hash),
            parents.join(" "),
        ]
    }));
    out.push('\n');
    align(&mut out, &rows);
    explain_unknown(&mut out, &rows);
    out
}

/// The output of `peek`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct PeekedRecords {
    stream: String,
    at_ms: u64,
    records: Vec<PeekedRecord>,
}

#[derive(Serialize, Deserialize)]
struct PeekedRecord {
    shard: String,
    sequence_number: String,
    partition_key: Option<String>,
    arrived_at_ms: u64,
    #[serde(flatten)]
    data: Data,
}

#[derive(Serialize, Deserialize)]
enum Data {
    #[serde(rename = "data")]
    Text(String),
    #[serde(rename = "data_base64")]
    Base64(String),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct IteratorResponse {
    shard_iterator: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RecordsResponse {
    records: Vec<Record>,
    next_shard_iterator: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Record {
    data: String,
    partition_key: Option<String>,
    sequence_number: String,
    /// In seconds.
    approximate_arrival_timestamp: f64,
}

/// The oldest records, read by GetRecords.
async fn peek(
    args: &AccountArgs,
    name: &str,
    shard: Option<&str>,
    count: u64,
) -> Result<PeekedRecords, Error> {
    let shards: Vec<String> = match shard {
        Some(shard) => vec![shard.to_owned()],
        None => {
            let stream = args.query("streams/show", json!({ "name": name })).await?;
            let shards = parse::<StreamDetails>(&stream)?.shards;
            shards.into_iter().map(|shard| shard.shard).collect()
        }
    };
    let client = args.client().await?;
    let mut found = Vec::new();
    for shard in shards {
        let request =
            json!({ "StreamName": name, "ShardId": shard, "ShardIteratorType": "TRIM_HORIZON" });
        let response = client
            .json(JsonService::Kinesis, "GetShardIterator", &request)
            .await?;
        let mut iterator = parse::<IteratorResponse>(&response)?.shard_iterator;
        let mut of_shard = 0;
        // Several requests may be needed, because a response has at most 10 MiB.
        while of_shard < count && iterator.is_some() {
            let request = json!({ "ShardIterator": iterator, "Limit": count - of_shard });
            let response = client
                .json(JsonService::Kinesis, "GetRecords", &request)
                .await?;
            let response: RecordsResponse = parse(&response)?;
            let records = response.records;
            if records.is_empty() {
                break;
            }
            of_shard += records.len() as u64;
            found.extend(
                records
                    .into_iter()
                    .map(|record| to_peeked_record(&shard, record)),
            );
            iterator = response.next_shard_iterator;
        }
    }
    // The sort is stable, and the records of a shard are in the order of their arrival already.
    found.sort_by_key(|record| record.arrived_at_ms);
    found.truncate(usize::try_from(count).unwrap_or(usize::MAX));
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
    Ok(PeekedRecords {
        stream: name.to_owned(),
        at_ms: now_ms,
        records: found,
    })
}

/// A record, with its data as text if it is UTF-8.
fn to_peeked_record(shard: &str, record: Record) -> PeekedRecord {
    let bytes = BASE64_STANDARD.decode(&record.data).ok();
    let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    PeekedRecord {
        shard: shard.to_owned(),
        sequence_number: record.sequence_number,
        partition_key: record.partition_key,
        arrived_at_ms: (record.approximate_arrival_timestamp * 1_000.0).round() as u64,
        data: text.map_or(Data::Base64(record.data), Data::Text),
    }
}

fn records(document: &PeekedRecords) -> String {
    let mut out = String::new();
    // Writing to a String does not fail.
    for record in &document.records {
        let arrived = ago(document.at_ms, record.arrived_at_ms);
        let key = record.partition_key.as_deref().unwrap_or_default();
        let _ = writeln!(
            out,
            "{}  {}  arrived {arrived}, key {}",
            record.shard,
            record.sequence_number,
            one_line(key, KEY_CHARS_MAX)
        );
        let data = match &record.data {
            Data::Text(text) => printable(text, DATA_CHARS_MAX),
            Data::Base64(text) => format!("base64: {}", printable(text, DATA_CHARS_MAX)),
        };
        for line in data.lines() {
            let _ = writeln!(out, "    {line}");
        }
        out.push('\n');
    }
    if out.is_empty() {
        let _ = writeln!(out, "no records in {}", document.stream);
    }
    out
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn streams_are_formatted_as_table() {
        let document = json!({ "streams": [{ "name": "orders", "status": "ACTIVE", "on_demand": true, "open_shards": 4,
            "closed_shards": 0, "consumer_count": 1, "queue_count": 2, "retention_hours": 24 }]});
        let expected = "\
stream  status  mode       open shards  closed  consumers  queues  retention
orders  ACTIVE  on demand  4            0       1          2       24 h
";
        assert_eq!(table(&parse(&document).unwrap()), expected);
    }

    #[test]
    fn stream_details_are_formatted_as_text() {
        let shard = |shard: &str, open, records: Value, parents: &[&str]| {
            json!({ "shard": shard, "open": open, "partition": 3, "records": records, "bytes_about": records,
                "newest_age_ms": null, "first_hash": "0", "last_hash": "9", "parents": parents })
        };
        let mut document = json!({
            "name": "orders", "account": "000000000000", "region": "us-east-1", "status": "ACTIVE", "on_demand": false,
            "at_ms": 100_000, "created_at_ms": 0, "retention_hours": 24, "queues": [{ "name": "q", "status": "CREATING" }],
            "consumers": [{ "name": "c", "active": true }],
            "shards": [shard("s-0", false, json!(5), &[]), shard("s-1", true, json!(7), &["s-0"])],
        });
        let expected = "\
orders, a stream of account 000000000000 in us-east-1: ACTIVE, provisioned
created 100 s ago; records are retained for 24 h
12 records, about 12 B
fan-out consumers: c
queues: q (CREATING)

shard  state   partition  records  size  newest  hash keys  parents
s-0    closed  3          5        5 B   -       0 - 9
s-1    open    3          7        7 B   -       0 - 9      s-0
";
        assert_eq!(page(&parse(&document).unwrap()), expected);
        document["shards"][0]["records"] = Value::Null;
        assert!(page(&parse(&document).unwrap()).contains("? records, about 12 B"));
        assert!(page(&parse(&document).unwrap()).contains("is not responding"));
    }

    #[test]
    fn utf8_data_is_shown_as_text() {
        let record = |data: &[u8]| {
            json!({ "SequenceNumber": "49", "PartitionKey": "k", "Data": BASE64_STANDARD.encode(data),
                "ApproximateArrivalTimestamp": 1_700_000_000.123 })
        };
        let shown = json!(to_peeked_record(
            "s-0",
            parse(&record("grüezi".as_bytes())).unwrap()
        ));
        assert_eq!(shown["data"], "grüezi");
        assert_eq!(shown["arrived_at_ms"], 1_700_000_000_123_u64);
        let binary = json!(to_peeked_record("s-0", parse(&record(b"\xff")).unwrap()));
        assert_eq!(
            (&binary["data"], &binary["data_base64"]),
            (&Value::Null, &json!("/w=="))
        );
        let document = json!({ "stream": "orders", "at_ms": 1_700_000_010_123_u64, "records": [shown, binary] });
        let expected = "\
s-0  49  arrived 10 s ago, key k
    grüezi

s-0  49  arrived 10 s ago, key k
    base64: /w==

";
        assert_eq!(records(&parse(&document).unwrap()), expected);
        assert_eq!(
            records(&parse(&json!({ "stream": "orders" })).unwrap()),
            "no records in orders\n"
        );
    }
}
