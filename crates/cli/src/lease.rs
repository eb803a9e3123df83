//! `levada lease`: shows the owner and lag of each shard, from KCL's lease tables.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;

use clap::Subcommand;
use levada_admin_model::streams::{LEASE_KEY, LeaseKey, LeaseLags};
use levada_client::{Client, JsonService};
use serde_json::{Value, json};

use crate::cluster::align;
use crate::connection::PAGES_MAX;
use crate::display::{format_duration, one_line, print};
use crate::document::{list, or_dash, parse};
use crate::error::Error;
use crate::view::{AccountArgs, VALUE_CHARS_MAX};

const NO_STREAM: &str = "The leases match no stream, or several. Specify --stream NAME.";

/// The subcommands for leases.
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
        args: AccountArgs,
    },
    /// Show the owner, checkpoint and lag of each shard lease of a KCL application.
    #[command(after_help = "Columns:
  worker       Worker that holds the lease
  renewals     Number of times the lease was renewed or acquired
  behind       Retained records after the checkpoint
  lag          Age of the oldest of those records
  checkpoint   Last checkpointed sequence number, or a position such as TRIM_HORIZON

Examples:
  levada lease show orders-app
  levada lease show orders-app --stream orders")]
    Show {
        /// Application name, which is also the name of its lease table.
        application: String,
        /// Stream that the application reads, if its leases match several streams.
        #[arg(long, value_name = "NAME")]
        stream: Option<String>,
        #[command(flatten)]
        args: AccountArgs,
    },
}

/// One lease.
#[derive(Debug, PartialEq)]
struct Lease {
    key: String,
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
        Command::List { args } => applications(&args).await?,
        Command::Show {
            application,
            stream,
            args,
        } => leases(&args, &application, stream.as_deref()).await?,
    };
    Ok(print(&out)?)
}

async fn applications(args: &AccountArgs) -> Result<String, Error> {
    let client = args.client().await?;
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
    if args.common.json {
        return Ok(format!("{}\n", json!({ "applications": documents })));
    }
    if documents.is_empty() {
        args.print_empty_hint("applications with a lease table")
            .await?;
    }
    let mut out = String::new();
    align(&mut out, &rows);
    Ok(out)
}

async fn leases(
    args: &AccountArgs,
    application: &str,
    stream: Option<&str>,
) -> Result<String, Error> {
    let client = args.client().await?;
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
    let request = json!({ "name": application, "source": stream });
    // The leases are useful without their lag, which needs further permissions.
    let lags = match args.query("streams/leases", request).await {
        Ok(lags) => parse(&lags)?,
        Err(error) => {
            writeln!(std::io::stderr(), "failed to measure the lag: {error}")?;
            return Ok(describe(args, application, found, None));
        }
    };
    Ok(describe(args, application, found, Some(lags)))
}

fn describe(
    args: &AccountArgs,
    application: &str,
    found: Vec<Lease>,
    lags: Option<LeaseLags>,
) -> String {
    let columns = ["shard", "worker", "renewals", "behind", "lag", "checkpoint"];
    let (mut rows, mut documents) = (vec![columns.map(str::to_owned).to_vec()], Vec::new());
    let mut notes = BTreeSet::new();
    for lease in found {
        let measured = lags.as_ref().and_then(|lags| lags.leases.get(&lease.key));
        let lag = measured.map(|one| one.lag.clone()).unwrap_or_default();
        documents.push(json!({
            "stream": measured.map(|one| &one.stream).or(lease.stream.as_ref()),
            "shard": lease.shard,
            "worker": lease.owner,
            "renewals": lease.counter,
            "checkpoint": lease.checkpoint,
            "behind_records": lag.records,
            "behind_ms": lag.age_ms,
        }));
        notes.extend(lag.unknown_reason);
        if lags.is_some() && measured.is_none() && lease.stream.is_none() {
            notes.insert(NO_STREAM.to_owned());
        }
        let cells = [
            match &lease.stream {
                Some(stream) => format!("{stream}/{}", lease.shard),
                None => lease.shard,
            },
            or_dash(lease.owner),
            lease.counter.to_string(),
            or_dash(lag.records.map(|count| count.to_string())),
            or_dash(lag.age_ms.map(format_duration)),
            lease.checkpoint,
        ];
        rows.push(cells.map(|cell| one_line(&cell, VALUE_CHARS_MAX)).to_vec());
    }
    if args.common.json {
        let document = json!({ "application": application, "leases": documents });
        return format!("{document}\n");
    }
    let mut out = String::new();
    align(&mut out, &rows);
    out.extend(
        notes
            .iter()
            .map(|note| format!("\nThe lag is unknown. {note}\n")),
    );
    out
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
    Ok(items.iter().filter_map(parse_lease).collect())
}

/// Parses an item, if it is a lease.
fn parse_lease(item: &Value) -> Option<Lease> {
    let key = item[LEASE_KEY]["S"].as_str()?;
    let checkpoint = item["checkpoint"]["S"].as_str()?;
    let LeaseKey { stream, shard, .. } = LeaseKey::parse(key);
    Some(Lease {
        key: key.to_owned(),
        stream: stream.map(str::to_owned),
        shard: shard.to_owned(),
        owner: item["leaseOwner"]["S"].as_str().map(str::to_owned),
        checkpoint: checkpoint.to_owned(),
        counter: item["leaseCounter"]["N"]
            .as_str()
            .and_then(|n| n.parse().ok())
            .unwrap_or(0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leases_are_distinguished_from_other_items() {
        let item = json!({
            "leaseKey": { "S": "shardId-000000000001" },
            "leaseOwner": { "S": "worker-1" },
            "leaseCounter": { "N": "17" },
            "checkpoint": { "S": "TRIM_HORIZON" },
        });
        let lease = parse_lease(&item).unwrap();
        assert_eq!((lease.stream, lease.counter), (None, 17));
        assert_eq!(lease.owner.as_deref(), Some("worker-1"));
        let of_many = json!({
            "leaseKey": { "S": "123456789012:orders:1700000000:shardId-000000000002" },
            "checkpoint": { "S": "SHARD_END" },
        });
        let lease = parse_lease(&of_many).unwrap();
        assert_eq!(
            (lease.stream.as_deref(), lease.shard.as_str()),
            (Some("orders"), "shardId-000000000002")
        );
        assert_eq!((lease.owner, lease.counter), (None, 0));
        assert_eq!(
            parse_lease(&json!({ "leaseKey": { "S": "Leader" }, "ownerName": { "S": "w" } })),
            None
        );
    }
}
