//! `levada topics`: shows topics, their subscriptions and the backlog of each.

use std::fmt::Write as _;

use clap::Subcommand;
use levada_admin_model::topics::{DeliveryError, TopicDetails, TopicList};
use serde_json::json;

use super::{
    AccountArgs, VALUE_CHARS_MAX, age, ago, count_or_unknown, explain_unknown, format_document,
    heads, kind, table_of, write_values,
};
use crate::cluster::align;
use crate::display::{one_line, print};
use crate::document::or_dash;
use crate::error::Error;

/// Characters of an endpoint in the output for people.
const ENDPOINT_CHARS_MAX: usize = 100;

/// The subcommands for topics.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// List topics with their subscription counts.
    #[command(after_help = "Columns:
  type            Standard or FIFO
  subscriptions   Confirmed subscriptions
  pending         Subscriptions awaiting confirmation

Examples:
  levada topics list
  AWS_REGION=eu-west-1 levada topics list --json")]
    List {
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Show a topic's subscriptions with their state, filter policy, backlog and last delivery
    /// error.
    #[command(after_help = "Columns:
  state        Whether the subscription is confirmed or pending
  backlog      Messages not yet delivered; `-` for SQS subscriptions, which deliver directly to the queue
  oldest       Age of the oldest undelivered message
  filter       Subscription filter policy
  last error   Most recent failed delivery attempt known to the current partition leaders

Examples:
  levada topics show orders
  levada topics show orders --json | jq '.subscriptions[] | select(.backlog > 100)'")]
    Show {
        /// Topic name.
        name: String,
        #[command(flatten)]
        args: AccountArgs,
    },
}

/// Runs a command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let out = match command {
        Command::List { args } => args.list(("topics/list", "topics"), table).await?,
        Command::Show { name, args } => {
            let question = json!({ "name": name });
            let document = args
                .pages("topics/show", "subscriptions", &question)
                .await?;
            format_document(&args.common, &document, page)?
        }
    };
    Ok(print(&out)?)
}

fn table(document: &TopicList) -> String {
    let columns = ["topic", "type", "subscriptions", "pending"];
    table_of(columns, &document.topics, |topic| {
        [
            topic.name.clone(),
            kind(topic.fifo).to_owned(),
            topic.confirmed.to_string(),
            topic.pending.to_string(),
        ]
    })
}

fn page(document: &TopicDetails) -> String {
    let mut out = String::new();
    // Writing to a String does not fail.
    let _ = writeln!(
        out,
        "{}, a {} topic of account {} in {}",
        document.topic.name,
        kind(document.topic.fifo),
        document.origin.account,
        document.origin.region
    );
    let made = ago(document.origin.at_ms, document.topic.created_at_ms);
    let _ = writeln!(
        out,
        "created {made}; subscriptions: {} confirmed, {} pending, {} deleted",
        document.topic.confirmed, document.topic.pending, document.topic.deleted
    );
    let mut rows = vec![heads([
        "protocol",
        "endpoint",
        "state",
        "backlog",
        "oldest",
        "filter",
        "last error",
    ])];
    rows.extend(document.subscriptions.iter().map(|subscription| {
        let is_confirmed = subscription.confirmed;
        let backlog = if subscription.is_pushed {
            count_or_unknown(subscription.backlog)
        } else {
            "-".to_owned()
        };
        vec![
            one_line(&subscription.protocol, ENDPOINT_CHARS_MAX),
            one_line(&subscription.endpoint, ENDPOINT_CHARS_MAX),
            if is_confirmed { "confirmed" } else { "pending" }.to_owned(),
            backlog,
            age(subscription.oldest_age_ms),
            one_line(&or_dash(subscription.filter.as_ref()), VALUE_CHARS_MAX),
            last_error(document.origin.at_ms, subscription.last_error.as_ref()),
        ]
    }));
    if rows.len() > 1 {
        out.push('\n');
        align(&mut out, &rows);
    }
    write_values(&mut out, &document.attributes, &document.tags);
    explain_unknown(&mut out, &rows);
    out
}

/// When a delivery last failed, whether one has succeeded since, and the error.
fn last_error(now_ms: u64, error: Option<&DeliveryError>) -> String {
    let Some(error) = error else {
        return "-".to_owned();
    };
    let mut out = ago(now_ms, error.at_ms);
    if error.delivered_since {
        out.push_str(", since recovered");
    }
    out.push(':');
    if let Some(status) = error.status {
        let _ = write!(out, " {status}");
    }
    if !error.detail.is_empty() {
        let _ = write!(out, " {}", one_line(&error.detail, VALUE_CHARS_MAX));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::parse;

    #[test]
    fn topics_are_formatted_as_table() {
        let document = json!({ "topics": [{ "name": "orders.fifo", "fifo": true, "confirmed": 3, "pending": 1 }]});
        let expected = "\
topic        type  subscriptions  pending
orders.fifo  FIFO  3              1
";
        assert_eq!(table(&parse(&document).unwrap()), expected);
    }

    #[test]
    fn topic_details_are_formatted_as_text() {
        let document = json!({
            "name": "orders", "fifo": false, "account": "000000000000", "region": "us-east-1", "at_ms": 100_000,
            "created_at_ms": 0, "confirmed": 2, "pending": 1, "deleted": 0, "attributes": { "DisplayName": "Orders" }, "tags": {},
            "subscriptions": [
                { "protocol": "sqs", "endpoint": "arn:q", "confirmed": true, "is_pushed": false, "backlog": null,
                  "oldest_age_ms": null, "filter": "{\"a\":[1]}" },
                { "protocol": "https", "endpoint": "https://a/\u{1b}b", "confirmed": false, "is_pushed": true, "backlog": 4,
                  "oldest_age_ms": 61_000, "filter": null,
                  "last_error": { "at_ms": 88_000, "status": 503, "detail": "busy\u{1b}", "delivered_since": false } },
                { "protocol": "https", "endpoint": "https://c", "confirmed": true, "is_pushed": true, "backlog": null,
                  "oldest_age_ms": null, "filter": null,
                  "last_error": { "at_ms": 90_000, "status": null, "detail": "no TLS", "delivered_since": true } },
            ],
        });
        let expected = "\
orders, a standard topic of account 000000000000 in us-east-1
created 100 s ago; subscriptions: 2 confirmed, 1 pending, 0 deleted

protocol  endpoint           state      backlog  oldest  filter     last error
sqs       arn:q              confirmed  -        -       {\"a\":[1]}  -
https     https://a/\\u{1b}b  pending    4        61 s    -          12 s ago: 503 busy\\u{1b}
https     https://c          confirmed  ?        -       -          10 s ago, since recovered: no TLS

attribute    value
DisplayName  Orders

? = unknown, because a partition leader is not responding; see `levada cluster status`.
";
        assert_eq!(page(&parse(&document).unwrap()), expected);
    }
}
