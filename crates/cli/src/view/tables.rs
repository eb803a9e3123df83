//! `levada tables`: inspects and deletes DynamoDB tables, and pauses the consumers of their streams.

use clap::Subcommand;
use levada_admin_model::routes::Switch;
use levada_admin_model::tables::{ItemPage, TableDetails, TableList, plain_json};
use levada_client::JsonService;
use serde_json::json;

use super::routes::{self, Listing, Target};
use super::schedule_pipe_shared::{confirmation, facts};
use super::{UNKNOWN, count_or_unknown, format_document, table_of};
use crate::connection::warn;
use crate::display::{format_bytes, one_line, print};
use crate::document::{or_dash, parse};
use crate::error::Error;

const GROUP: &str = "tables";
/// The characters of an item in the output for people.
const ITEM_CHARS_MAX: usize = 2_000;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List tables with their keys, streams and consumers.
    #[command(
        visible_alias = "search",
        after_help = "Examples:
  levada tables list
  levada tables search order"
    )]
    List(Listing),
    /// Show a table's keys, indexes, size, stream and consumers.
    #[command(after_help = "Example:\n  levada tables show orders")]
    Show(Target),
    /// Print a page of a table's items as JSON, one item per line.
    ///
    /// With --json, prints DynamoDB's response, which includes the type of each value.
    #[command(after_help = "Examples:
  levada tables items orders
  levada tables items orders --key customer-17")]
    Items {
        #[command(flatten)]
        table: Target,
        /// Print only the items with this partition key. Give a binary key in Base64.
        #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
        key: Option<String>,
        /// Maximum number of items.
        #[arg(long, value_name = "N", default_value_t = 25, value_parser = clap::value_parser!(u16).range(1..=1_000))]
        count: u16,
        /// Continue after the page that printed this cursor.
        #[arg(long, value_name = "CURSOR")]
        after: Option<String>,
    },
    /// Stop the pipes and event source mappings that read a table's stream.
    ///
    /// The table still accepts writes, and its stream retains changes for 24 hours. A Kinesis destination cannot be paused
    /// without missing changes, so it keeps running and the exit status is 1.
    #[command(after_help = "Example:\n  levada tables pause orders")]
    Pause(Target),
    /// Start all stopped pipes and event source mappings that read a table's stream.
    #[command(after_help = "Example:\n  levada tables resume orders")]
    Resume(Target),
    /// Permanently delete a table and its items.
    #[command(after_help = "Example:\n  levada tables delete orders --yes")]
    Delete {
        #[command(flatten)]
        table: Target,
        /// Delete the table even if it has items.
        #[arg(long)]
        yes: bool,
    },
}

pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let out = match command {
        Command::List(listing) => listing.run((GROUP, "tables"), list).await?,
        Command::Show(table) => {
            format_document(&table.args.common, &table.load(GROUP).await?, show)?
        }
        Command::Items {
            table,
            key,
            count,
            after,
        } => return items(&table, key.as_deref(), after.as_deref(), count).await,
        Command::Pause(table) => table.switch(GROUP, Switch::Pause).await?,
        Command::Resume(table) => table.switch(GROUP, Switch::Resume).await?,
        Command::Delete { table, yes } => delete(&table, yes).await?,
    };
    Ok(print(&out)?)
}

fn list(document: &TableList) -> String {
    let columns = ["table", "key", "indexes", "stream", "consumers", "state"];
    table_of(columns, &document.tables, |table| {
        let schema = table.schema.as_ref();
        let key = schema.map(|schema| one_line(&schema.key.label(), ITEM_CHARS_MAX));
        [
            table.name.clone(),
            key.unwrap_or_else(|| "(access denied)".to_owned()),
            or_dash(schema.map(|schema| schema.indexes.len())),
            or_dash(schema.and_then(|schema| schema.stream_view_type.as_ref())),
            table.usage.total.to_string(),
            or_dash((table.usage.total > 0).then(|| table.usage.state())),
        ]
    })
}

fn show(table: &TableDetails) -> String {
    let (schema, size) = (&table.schema, table.size_bytes.map(format_bytes));
    let stream = schema
        .stream_view_type
        .as_ref()
        .zip(table.stream_arn.as_ref());
    let mut out = facts([
        ("table", Some(table.name.clone())),
        ("ARN", Some(table.arn.clone())),
        ("key", Some(schema.key.label())),
        ("items", Some(count_or_unknown(table.item_count))),
        ("size", Some(size.unwrap_or_else(|| UNKNOWN.to_owned()))),
        (
            "stream",
            Some(or_dash(stream.map(|(view, arn)| format!("{view} {arn}")))),
        ),
        (
            "deletion protection",
            Some(table.has_deletion_protection.to_string()),
        ),
    ]);
    if !schema.indexes.is_empty() {
        out.push('\n');
        out += &table_of(["index", "key", "projection"], &schema.indexes, |index| {
            [&index.name, &index.key.label(), &index.projection]
                .map(|text| one_line(text, ITEM_CHARS_MAX))
        });
    }
    out + &routes::table(&table.usage, "no consumers")
}

async fn items(
    target: &Target,
    key: Option<&str>,
    after: Option<&str>,
    count: u16,
) -> Result<(), Error> {
    let table: TableDetails = parse(&target.load_own(GROUP).await?)?;
    let (action, input) = table
        .read_request(key, after, count.into())
        .map_err(|error| Error::Message(error.to_owned()))?;
    let client = target.args.client().await?;
    let response = client.json(JsonService::DynamoDb, action, &input).await?;
    print(&format_document(
        &target.args.common,
        &response,
        |page: &ItemPage| {
            let lines = page.items.iter().map(plain_json);
            lines
                .map(|line| one_line(&line, ITEM_CHARS_MAX) + "\n")
                .collect()
        },
    )?)?;
    let page: ItemPage = parse(&response)?;
    match page.cursor() {
        _ if target.args.common.json => {}
        Some(cursor) => warn(&format!(
            "more items may follow; add --after {}",
            quoted(&cursor)
        )),
        None if page.items.is_empty() => warn("no items found"),
        None => {}
    }
    Ok(())
}

/// JSON as a shell word. Escapes replace everything that a shell or a terminal would interpret.
fn quoted(json: &str) -> String {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') if byte != b'\'' => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    format!("'{}'", String::from_iter(json.encode_utf16().map(escape)))
}

async fn delete(target: &Target, is_confirmed: bool) -> Result<String, Error> {
    let table: TableDetails = parse(&target.load_own(GROUP).await?)?;
    if let Some(obstacle) = table.deletion_obstacle() {
        return Err(Error::Message(obstacle));
    }
    if !is_confirmed && table.item_count != Some(0) {
        return Err(Error::Message(format!(
            "table {} is not empty (items: {}); add --yes to delete it with its items",
            table.name,
            count_or_unknown(table.item_count)
        )));
    }
    let (client, input) = (
        target.args.client().await?,
        json!({ "TableName": table.name }),
    );
    client
        .json(JsonService::DynamoDb, "DeleteTable", &input)
        .await?;
    Ok(confirmation(&target.args, "deleted", "table", &table.name))
}
