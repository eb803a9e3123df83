//! `levada lease`: who reads what of a stream, and how far behind, as the lease tables of Amazon's client library say.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Subcommand;
use levada_client::{Client, JsonService};
use serde_json::{Value, json};

use crate::cluster::align;
use crate::connection::PAGES_MAX;
use crate::document::list;
use crate::error::Error;
use crate::view::Of;
use crate::words::{in_words, print};

/// The hash key of lease tables, in every version of the library.
const LEASE_KEY: &str = "leaseKey";

/// What can be asked.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// List Kinesis Client Library (KCL) applications with their lease and worker counts.
    #[command(after_help = "Columns:
  leases    Shard leases in the application's lease table
  workers   Workers that hold at least one lease
  unowned   Leases that no worker holds

Examples:
  levada lease list
  AWS_REGION=eu-west-1 levada lease list --json")]
    List {
        #[command(flatten)]
        of: Of,
    },
    /// Show the owner, checkpoint and lag of each shard lease of a KCL application.
    #[command(after_help = "Columns:
  worker       Worker that holds the lease
  renewals     Number of times the lease was renewed or acquired
  lag          Age of the oldest record after the checkpoint
  checkpoint   Last checkpointed sequence number, or a position such as TRIM_HORIZON

Examples:
  levada lease show orders-app --stream orders
  levada lease show orders-app   # omits the lag of a single-stream application")]
    Show {
        /// Application name, which is also the name of its lease table.
        application: String,
        /// Stream that the application reads, used to calculate the lag. Not needed for
        /// multi-stream applications.
        #[arg(long, value_name = "NAME")]
        stream: Option<String>,
        #[command(flatten)]
        of: Of,
    },
}

/// One lease.
#[derive(Debug, PartialEq)]
struct Lease {
    stream: Option<String>,
    shard: String,
    owner: Option<String>,
    checkpoint: String,
    /// How often the lease was renewed or taken.
    counter: u64,
}

/// Runs a command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let out = match command {
        Command::List { of } => applications(&of).await?,
        Command::Show {
            application,
            stream,
            of,
        } => leases(&of, &application, stream.as_deref()).await?,
    };
    Ok(print(&out)?)
}

async fn applications(of: &Of) -> Result<String, Error> {
    let client = of.client().await?;
    let names = pages(
        &client,
        "ListTables",
        json!({}),
        "TableNames",
        "LastEvaluatedTableName",
        "ExclusiveStartTableName",
    )
    .await?;
    let mut rows = vec![
        ["application", "leases", "workers", "unowned"]
            .map(str::to_owned)
            .to_vec(),
    ];
    let mut documents = Vec::new();
    for name in names.iter().filter_map(Value::as_str) {
        let described = client
            .json(
                JsonService::DynamoDb,
                "DescribeTable",
                &json!({ "TableName": name }),
            )
            .await?;
        let mut keys = list(&described["Table"]["KeySchema"]);
        if !keys.any(|key| key["AttributeName"] == LEASE_KEY && key["KeyType"] == "HASH") {
            continue;
        }
        let leases = scan(&client, name).await?;
        let mut workers: BTreeMap<&str, usize> = BTreeMap::new();
        for owner in leases.iter().filter_map(|lease| lease.owner.as_deref()) {
            *workers.entry(owner).or_default() += 1;
        }
        let unowned = leases.iter().filter(|lease| lease.owner.is_none()).count();
        rows.push(vec![
            name.to_owned(),
            leases.len().to_string(),
            workers.len().to_string(),
            unowned.to_string(),
        ]);
        documents.push(json!({ "application": name, "leases": leases.len(), "workers": workers, "unowned": unowned }));
    }
    if of.at.json {
        return Ok(format!("{}\n", json!({ "applications": documents })));
    }
    if documents.is_empty() {
        of.note_empty("applications with a lease table").await?;
    }
    let mut out = String::new();
    align(&mut out, &rows);
    Ok(out)
}

async fn leases(of: &Of, application: &str, stream: Option<&str>) -> Result<String, Error> {
    let client = of.client().await?;
    let missing = |what: &str, name: &str, list: &str| {
        let region = client.region();
        Error::Message(format!(
            "{what} {name} does not exist in {region}; run `levada {list} list` to see the \
             available names"
        ))
    };
    let mut found = match scan(&client, application).await {
        Err(error) if error.is_missing() => {
            return Err(missing("application", application, "lease"));
        }
        found => found?,
    };
    if let Some(name) = stream {
        let summary = json!({ "StreamName": name });
        match client
            .json(JsonService::Kinesis, "DescribeStreamSummary", &summary)
            .await
        {
            Err(error) if error.is_missing() => return Err(missing("stream", name, "streams")),
            described => described?,
        };
    }
    found.sort_by(|a, b| (&a.stream, &a.shard).cmp(&(&b.stream, &b.shard)));
    let mut rows = vec![
        ["shard", "worker", "renewals", "lag", "checkpoint"]
            .map(str::to_owned)
            .to_vec(),
    ];
    let mut documents = Vec::new();
    for lease in found {
        let of_stream = lease.stream.as_deref().or(stream);
        let behind_ms = match of_stream {
            Some(name) => behind_ms(&client, name, &lease).await?,
            None => None,
        };
        documents.push(json!({
            "stream": of_stream,
            "shard": lease.shard,
            "worker": lease.owner,
            "renewals": lease.counter,
            "checkpoint": lease.checkpoint,
            "behind_ms": behind_ms,
        }));
        let shard = match &lease.stream {
            Some(stream) => format!("{stream}/{}", lease.shard),
            None => lease.shard,
        };
        let behind = behind_ms.map_or_else(|| "-".to_owned(), in_words);
        let owner = lease.owner.unwrap_or_else(|| "-".to_owned());
        rows.push(vec![
            shard,
            owner,
            lease.counter.to_string(),
            behind,
            lease.checkpoint,
        ]);
    }
    if of.at.json {
        return Ok(format!(
            "{}\n",
            json!({ "application": application, "leases": documents })
        ));
    }
    let mut out = String::new();
    align(&mut out, &rows);
    if stream.is_none() && documents.iter().any(|lease| lease["stream"].is_null()) {
        // Writing to a String does not fail.
        let _ = writeln!(out, "\nSpecify --stream NAME to show the lag.");
    }
    Ok(out)
}

/// The `items` of all pages of a DynamoDB action. Each response's `last` is the next request's `start`.
async fn pages(
    client: &Client,
    action: &str,
    mut request: Value,
    items: &str,
    last: &str,
    start: &str,
) -> Result<Vec<Value>, levada_client::Error> {
    let mut all = Vec::new();
    for _ in 0..PAGES_MAX {
        let page = client.json(JsonService::DynamoDb, action, &request).await?;
        all.extend(list(&page[items]).cloned());
        if page[last].is_null() {
            break;
        }
        request[start] = page[last].clone();
    }
    Ok(all)
}

/// The leases in a table, without other items that the library keeps there.
async fn scan(client: &Client, table: &str) -> Result<Vec<Lease>, levada_client::Error> {
    let request = json!({ "TableName": table, "ConsistentRead": true });
    let items = pages(
        client,
        "Scan",
        request,
        "Items",
        "LastEvaluatedKey",
        "ExclusiveStartKey",
    )
    .await?;
    Ok(items.iter().filter_map(lease_of).collect())
}

/// Parses an item, if it is a lease.
fn lease_of(item: &Value) -> Option<Lease> {
    let key = item[LEASE_KEY]["S"].as_str()?;
    let checkpoint = item["checkpoint"]["S"].as_str()?;
    // An application that reads several streams has keys such as account:stream:creation:shard.
    let parts: Vec<&str> = key.split(':').collect();
    let (stream, shard) = match parts[..] {
        [_, stream, _, shard] => (Some(stream.to_owned()), shard),
        _ => (None, key),
    };
    Some(Lease {
        stream,
        shard: shard.to_owned(),
        owner: item["leaseOwner"]["S"].as_str().map(str::to_owned),
        checkpoint: checkpoint.to_owned(),
        counter: item["leaseCounter"]["N"]
            .as_str()
            .and_then(|n| n.parse().ok())
            .unwrap_or(0),
    })
}

/// The age of the first record behind a checkpoint: 0 if there is none, `None` if the checkpoint is no position or
/// can't be read.
async fn behind_ms(client: &Client, stream: &str, lease: &Lease) -> Result<Option<u64>, Error> {
    let mut request = json!({ "StreamName": stream, "ShardId": lease.shard });
    match lease.checkpoint.as_str() {
        "TRIM_HORIZON" => request["ShardIteratorType"] = json!("TRIM_HORIZON"),
        number if number.bytes().all(|byte| byte.is_ascii_digit()) => {
            request["ShardIteratorType"] = json!("AFTER_SEQUENCE_NUMBER");
            request["StartingSequenceNumber"] = json!(number);
        }
        _ => return Ok(None),
    }
    // The shard has expired, or the lease is of another stream.
    let Ok(iterator) = client
        .json(JsonService::Kinesis, "GetShardIterator", &request)
        .await
    else {
        return Ok(None);
    };
    let request = json!({ "ShardIterator": iterator["ShardIterator"], "Limit": 1 });
    let Ok(answer) = client
        .json(JsonService::Kinesis, "GetRecords", &request)
        .await
    else {
        return Ok(None);
    };
    let arrived = list(&answer["Records"])
        .next()
        .and_then(|record| record["ApproximateArrivalTimestamp"].as_f64());
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis();
    let now = u64::try_from(now).unwrap_or(u64::MAX);
    Ok(Some(arrived.map_or(0, |secs| {
        now.saturating_sub((secs * 1_000.0) as u64)
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_told_from_what_else_is_in_the_table() {
        let item = json!({
            "leaseKey": { "S": "shardId-000000000001" },
            "leaseOwner": { "S": "worker-1" },
            "leaseCounter": { "N": "17" },
            "checkpoint": { "S": "TRIM_HORIZON" },
        });
        let lease = lease_of(&item).unwrap();
        assert_eq!((lease.stream, lease.counter), (None, 17));
        assert_eq!(lease.owner.as_deref(), Some("worker-1"));
        let of_many = json!({
            "leaseKey": { "S": "123456789012:orders:1700000000:shardId-000000000002" },
            "checkpoint": { "S": "SHARD_END" },
        });
        let lease = lease_of(&of_many).unwrap();
        assert_eq!(
            (lease.stream.as_deref(), lease.shard.as_str()),
            (Some("orders"), "shardId-000000000002")
        );
        assert_eq!((lease.owner, lease.counter), (None, 0));
        assert_eq!(
            lease_of(&json!({ "leaseKey": { "S": "Leader" }, "ownerName": { "S": "w" } })),
            None
        );
    }
}
