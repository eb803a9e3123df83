//! The commands that inspect resources, such as `levada queues`, `levada streams` and `levada topics`, and their shared
//! formatting.

pub(crate) mod alarms;
pub(crate) mod endpoints;
pub(crate) mod firehose;
pub(crate) mod in_flight;
pub(crate) mod outbox;
pub(crate) mod patterns;
pub(crate) mod pipes;
pub(crate) mod queues;
mod replay;
mod routes;
mod schedule_pipe_shared;
pub(crate) mod schedules;
pub(crate) mod streams;
pub(crate) mod tables;
pub(crate) mod topics;

use std::collections::BTreeMap;
use std::io::Write as _;

use clap::Args;
use levada_client::Client;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::cluster::{CommonArgs, align};
use crate::connection::{PAGES_MAX, ScopeArgs};
use crate::display::{format_duration, one_line};
use crate::document::{or_dash, parse};
use crate::error::Error;

/// Characters of an attribute, a tag or a filter in the output for people.
pub(crate) const VALUE_CHARS_MAX: usize = 200;
/// Printed instead of a count if a partition's leader did not respond.
const UNKNOWN: &str = "?";
/// The explanation of [`UNKNOWN`] below a table.
const UNKNOWN_MEANS: &str =
    "\n? = unknown, because a partition leader is not responding; see `levada cluster status`.\n";

/// The node to query, and the account to show.
#[derive(Args)]
pub(crate) struct AccountArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    #[command(flatten)]
    scope: ScopeArgs,
}

/// One page of any list: its cursor, and the other keys unchanged.
#[derive(Default, Deserialize)]
struct Page {
    after: Option<String>,
    #[serde(flatten)]
    content: Map<String, Value>,
}

impl AccountArgs {
    /// A client for the selected region and account.
    pub(crate) async fn client(&self) -> Result<Client, Error> {
        Ok(self.scope.apply(self.common.node.client().await?))
    }

    /// Explains an empty list on standard error: another region or account may have entries.
    pub(crate) async fn print_empty_hint(&self, what: &str) -> Result<(), Error> {
        let client = self.client().await?;
        Ok(writeln!(
            std::io::stderr(),
            "no {what} in {}; select another region with --region or AWS_REGION, or another \
             account with --access-key or AWS_ACCESS_KEY_ID",
            client.region()
        )?)
    }

    /// Calls an admin operation for the selected account and region.
    pub(crate) async fn query(&self, name: &str, more: Value) -> Result<Value, Error> {
        let client = self.client().await?;
        let credentials = client.credentials().await?.unwrap_or_default();
        let access_key = self
            .scope
            .access_key
            .as_ref()
            .unwrap_or(&credentials.access_key);
        let mut question = json!({ "access_key": access_key, "region": client.region() });
        if let (Some(question), Value::Object(more)) = (question.as_object_mut(), more) {
            question.extend(more.into_iter().filter(|(_, value)| !value.is_null()));
        }
        Ok(client.admin(name, &question).await?)
    }

    /// Fetches all pages of a response, and concatenates their lists in the field `key`.
    pub(crate) async fn pages(&self, name: &str, key: &str, more: &Value) -> Result<Value, Error> {
        let (mut page, mut all) = (Page::default(), Vec::new());
        let mut request = more.as_object().cloned().unwrap_or_default();
        for _ in 0..PAGES_MAX {
            page = parse(&self.query(name, json!(request)).await?)?;
            if let Some(Value::Array(items)) = page.content.remove(key) {
                all.extend(items);
            }
            let Some(after) = page.after.take() else {
                break;
            };
            request.insert("after".to_owned(), after.into());
        }
        page.content.insert(key.to_owned(), all.into());
        Ok(page.content.into())
    }

    /// Lists all resources of a kind. The kind names both the operation and the list in its response.
    pub(crate) async fn list<T: DeserializeOwned>(
        &self,
        (name, key): (&str, &str),
        table: fn(&T) -> String,
    ) -> Result<String, Error> {
        let document = self.pages(name, key, &json!({})).await?;
        self.format_list(&document, (key, None), table).await
    }

    /// Fetches one resource by name.
    pub(crate) async fn show<T: DeserializeOwned>(
        &self,
        question: &str,
        name: &str,
        page: fn(&T) -> String,
    ) -> Result<String, Error> {
        let document = self.query(question, json!({ "name": name })).await?;
        format_document(&self.common, &document, page)
    }

    /// Formats a list as JSON or text. If it is empty, prints a hint about other regions and accounts to standard
    /// error.
    pub(crate) async fn format_list<T: DeserializeOwned>(
        &self,
        document: &Value,
        (key, prefix): (&str, Option<&str>),
        table: fn(&T) -> String,
    ) -> Result<String, Error> {
        if !self.common.json && document.get(key) == Some(&json!([])) {
            let what = prefix.map_or_else(
                || key.to_owned(),
                |prefix| format!("{key} whose names begin with {prefix}"),
            );
            self.print_empty_hint(&what).await?;
        }
        format_document(&self.common, document, table)
    }
}

/// Formats a document as JSON or text.
pub(crate) fn format_document<T: DeserializeOwned>(
    at: &CommonArgs,
    document: &Value,
    to_text: impl Fn(&T) -> String,
) -> Result<String, Error> {
    Ok(if at.json {
        format!("{document:#}\n")
    } else {
        to_text(&parse(document)?)
    })
}

/// Formats a count, or [`UNKNOWN`].
pub(crate) fn count_or_unknown(value: Option<u64>) -> String {
    value.map_or_else(|| UNKNOWN.to_owned(), |value| value.to_string())
}

/// A duration from milliseconds, or `-`.
pub(crate) fn age(ms: Option<u64>) -> String {
    or_dash(ms.map(format_duration))
}

/// How long before the response an event happened. The two times may come from different nodes' clocks.
pub(crate) fn ago(now_ms: u64, at_ms: u64) -> String {
    format!("{} ago", format_duration(now_ms.saturating_sub(at_ms)))
}

/// The type of a queue or topic.
fn kind(is_fifo: bool) -> &'static str {
    if is_fifo { "FIFO" } else { "standard" }
}

/// A table of the attributes that a document has, and one of its tags.
fn write_values(
    out: &mut String,
    attributes: &BTreeMap<String, String>,
    tags: &BTreeMap<String, String>,
) {
    for (head, values) in [("attribute", attributes), ("tag", tags)] {
        if values.is_empty() {
            continue;
        }
        let mut rows = vec![heads([head, "value"])];
        rows.extend(values.iter().map(|(name, value)| {
            vec![
                one_line(name, VALUE_CHARS_MAX),
                one_line(value, VALUE_CHARS_MAX),
            ]
        }));
        out.push('\n');
        align(out, &rows);
    }
}

/// Formats a table with a header and one row per item.
pub(crate) fn table_of<T, const N: usize>(
    columns: [&str; N],
    things: &[T],
    row: impl Fn(&T) -> [String; N],
) -> String {
    let mut rows = vec![heads(columns)];
    rows.extend(things.iter().map(|thing| row(thing).to_vec()));
    let mut out = String::new();
    align(&mut out, &rows);
    explain_unknown(&mut out, &rows);
    out
}

/// Explains [`UNKNOWN`] below a table that has it.
fn explain_unknown(out: &mut String, rows: &[Vec<String>]) {
    if rows.iter().flatten().any(|cell| cell == UNKNOWN) {
        out.push_str(UNKNOWN_MEANS);
    }
}

/// The header row of a table.
fn heads<const N: usize>(titles: [&str; N]) -> Vec<String> {
    titles.map(str::to_owned).to_vec()
}
