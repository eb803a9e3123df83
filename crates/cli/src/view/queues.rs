//! `levada queues`: shows queues, their backlogs and their messages.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use clap::Subcommand;
use levada_admin_model::common::Origin;
use levada_admin_model::queues::{Counts, Message, Peek, Queue, QueueDetails, QueueList};
use levada_client::JsonService;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    AccountArgs, UNKNOWN, VALUE_CHARS_MAX, age, ago, count_or_unknown, explain_unknown,
    format_document, heads, in_flight, kind, write_values,
};
use crate::cluster::align;
use crate::display::{one_line, print, printable};
use crate::document::{or_dash, parse};
use crate::error::Error;

/// The time between the two samples of `--rates`.
const RATE_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Characters of a body in the output for people.
const BODY_CHARS_MAX: usize = 2_000;
/// Attributes of SQS that other parts of the output have already.
const SHOWN_ELSEWHERE: [&str; 6] = [
    "ApproximateNumberOfMessages",
    "ApproximateNumberOfMessagesNotVisible",
    "ApproximateNumberOfMessagesDelayed",
    "CreatedTimestamp",
    "LastModifiedTimestamp",
    "QueueArn",
];

/// The subcommands for queues.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// List queues with their message counts, oldest message age and dead-letter queue.
    #[command(after_help = "Columns:
  waiting        Messages available to receive
  in flight      Messages received but not yet deleted
  delayed        Messages whose delivery delay has not elapsed
  oldest         Age of the oldest message
  in/s           Messages added per second (with --rates)
  out/s          Messages deleted, expired or moved to another queue per second (with --rates)
  dead letters   Messages in the dead-letter queue

Examples:
  levada queues list
  levada queues list orders- --rates
  AWS_REGION=eu-west-1 levada queues list --json | jq '.queues[] | select(.waiting > 1000)'")]
    List {
        /// List only queues whose names start with this prefix.
        prefix: Option<String>,
        /// Also show incoming and outgoing messages per second, measured over one second.
        #[arg(long)]
        rates: bool,
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Show a queue's attributes, tags, dead-letter queue and message counts per partition.
    #[command(after_help = "Columns:
  leader       Node that leads the partition
  waiting      Messages available to receive
  in flight    Messages received but not yet deleted
  delayed      Messages whose delivery delay has not elapsed
  oldest       Age of the oldest message
  total sent   Messages added since the queue was created

Example:
  levada queues show orders")]
    Show {
        /// Queue name.
        name: String,
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Show a queue's messages, oldest first, without changing their visibility or
    /// receive count.
    #[command(after_help = "Examples:
  levada queues peek orders-dead
  levada queues peek orders --count 100 --json | jq '.messages[].body'
  levada queues peek orders --after 3:12,5:40   # show the next page
  levada queues peek orders --state in-flight

Consumers may receive the messages in a different order.")]
    Peek {
        /// Queue name.
        name: String,
        /// Number of messages to show, up to 100.
        #[arg(long, default_value_t = 10)]
        count: usize,
        /// Continue from the cursor printed by a previous `levada queues peek`.
        #[arg(long, value_name = "CURSOR")]
        after: Option<String>,
        /// Read only this partition [default: all partitions of the queue]
        #[arg(long, value_name = "ID")]
        partition: Option<u32>,
        /// Show the messages in this state [default: available]
        #[arg(long, value_parser = ["available", "in-flight", "delayed", "all"])]
        state: Option<String>,
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Make in-flight messages available again, for example to unblock a FIFO group.
    Release(in_flight::Release),
}

/// The output of `list`.
#[derive(Serialize, Deserialize)]
struct Listing {
    #[serde(flatten)]
    origin: Origin,
    queues: Vec<ListedQueue>,
}

#[derive(Serialize, Deserialize)]
struct ListedQueue {
    #[serde(flatten)]
    queue: Queue,
    #[serde(flatten)]
    rates: Option<Rates>,
}

/// Added by `--rates`. The keys are required but nullable, so that unknown rates differ from absent ones.
#[derive(Serialize, Deserialize)]
struct Rates {
    #[serde(deserialize_with = "Option::deserialize")]
    in_per_s: Option<f64>,
    #[serde(deserialize_with = "Option::deserialize")]
    out_per_s: Option<f64>,
}

/// The output of `show`.
#[derive(Serialize, Deserialize)]
struct Description {
    #[serde(flatten)]
    details: QueueDetails,
    attributes: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AttributesResponse {
    attributes: BTreeMap<String, String>,
}

/// Runs a command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let out = match command {
        Command::List {
            prefix,
            rates,
            args,
        } => {
            let document = all(&args, prefix.as_deref(), rates).await?;
            args.format_list(&document, ("queues", prefix.as_deref()), table)
                .await?
        }
        Command::Show { name, args } => {
            let description = Description {
                details: parse(&args.query("queues/show", json!({ "name": name })).await?)?,
                attributes: attributes(&args, &name).await?,
            };
            format_document(&args.common, &json!(description), page)?
        }
        Command::Release(release) => release.run().await?,
        Command::Peek {
            name,
            count,
            after,
            partition,
            state,
            args,
        } => {
            let question = json!({ "name": name, "count": count, "after": after, "partition": partition, "state": state });
            let document = args.query("queues/peek", question).await?;
            format_document(&args.common, &document, |peek: &Peek| match &state {
                Some(state)
                    if peek.messages.is_empty() && peek.unavailable_partitions.is_empty() =>
                {
                    format!("no messages in {name} match --state {state}\n")
                }
                _ => messages(peek),
            })?
        }
    };
    Ok(print(&out)?)
}

/// All queues, with rates if `rates` is set.
async fn all(args: &AccountArgs, prefix: Option<&str>, rates: bool) -> Result<Value, Error> {
    let more = json!({ "prefix": prefix });
    let document = args.pages("queues/list", "queues", &more).await?;
    if !rates {
        return Ok(document);
    }
    let before = parse::<QueueList>(&document)?.queues.into_iter();
    let before: BTreeMap<_, _> = before.map(|queue| (queue.name, queue.counts)).collect();
    let started = Instant::now();
    tokio::time::sleep(RATE_SAMPLE_INTERVAL).await;
    let mut listing: Listing = parse(&args.pages("queues/list", "queues", &more).await?)?;
    let secs = started.elapsed().as_secs_f64();
    for ListedQueue { queue, rates } in &mut listing.queues {
        let found = before.get(&queue.name);
        let change = found.and_then(|before| rates_between(before, &queue.counts));
        *rates = Some(Rates {
            in_per_s: change.map(|(added, _)| added as f64 / secs),
            out_per_s: change.map(|(_, removed)| removed as f64 / secs),
        });
    }
    Ok(json!(listing))
}

/// The number of messages added and removed between two samples.
fn rates_between(before: &Counts, now: &Counts) -> Option<(u64, u64)> {
    // Less than before: the queue was deleted and created again.
    let added = now.accepted?.checked_sub(before.accepted?)?;
    let removed = (before.total()? + added).saturating_sub(now.total()?);
    Some((added, removed))
}

fn table(document: &Listing) -> String {
    let has_rates = document.queues.iter().any(|queue| queue.rates.is_some());
    let mut rows = vec![heads([
        "queue",
        "waiting",
        "in flight",
        "delayed",
        "oldest",
    ])];
    if has_rates {
        rows[0].extend(heads(["in/s", "out/s"]));
    }
    rows[0].extend(heads(["dead-letter queue", "dead letters"]));
    rows.extend(document.queues.iter().map(|ListedQueue { queue, rates }| {
        let mut row = vec![queue.name.clone()];
        row.extend(count_cells(&queue.counts));
        if let Some(rates) = rates {
            row.extend([rates.in_per_s, rates.out_per_s].map(per_second));
        }
        let target = queue.dead_letters.as_ref();
        row.push(or_dash(target.map(|target| &target.queue)));
        row.push(match target {
            Some(target) if target.exists => count_or_unknown(target.messages),
            Some(_) => "no such queue".to_owned(),
            None => "-".to_owned(),
        });
        row
    }));
    let mut out = String::new();
    align(&mut out, &rows);
    explain_unknown(&mut out, &rows);
    out
}

fn count_cells(holds: &Counts) -> [String; 4] {
    [
        count_or_unknown(holds.waiting),
        count_or_unknown(holds.in_flight),
        count_or_unknown(holds.delayed),
        age(holds.oldest_age_ms),
    ]
}

fn per_second(rate: Option<f64>) -> String {
    match rate {
        None => UNKNOWN.to_owned(),
        Some(rate) if rate < 10.0 => format!("{rate:.1}"),
        Some(rate) => format!("{rate:.0}"),
    }
}

/// A queue's attributes, with the defaults of those that were not set.
async fn attributes(args: &AccountArgs, name: &str) -> Result<BTreeMap<String, String>, Error> {
    let client = args.client().await?;
    let request = json!({ "QueueUrl": name, "AttributeNames": ["All"] });
    let reply = client
        .json(JsonService::Sqs, "GetQueueAttributes", &request)
        .await;
    let reply = match reply {
        // The operator token authorizes the rest of the page, but no SQS request.
        Err(error) if error.code() == "UnrecognizedClientException" => {
            crate::connection::warn(
                "the queue's attributes are omitted, because reading them requires a valid access key",
            );
            return Ok(BTreeMap::new());
        }
        reply => reply?,
    };
    let AttributesResponse { mut attributes } = parse(&reply)?;
    attributes.retain(|name, _| !SHOWN_ELSEWHERE.contains(&name.as_str()));
    Ok(attributes)
}

fn page(description: &Description) -> String {
    let document = &description.details;
    let mut out = String::new();
    let [waiting, in_flight, delayed, oldest] = count_cells(&document.queue.counts);
    // Writing to a String does not fail.
    let _ = writeln!(
        out,
        "{}, a {} queue of account {} in {}",
        document.queue.name,
        kind(document.queue.fifo),
        document.origin.account,
        document.origin.region
    );
    let made = ago(document.origin.at_ms, document.created_at_ms);
    let changed = ago(document.origin.at_ms, document.modified_at_ms);
    let _ = writeln!(out, "created {made}, modified {changed}");
    let _ = writeln!(
        out,
        "{waiting} waiting, the oldest for {oldest}; {in_flight} in flight, {delayed} delayed"
    );
    if let Some(dead_letter_queue) = &document.queue.dead_letters {
        let there = if dead_letter_queue.exists {
            format!(
                "which holds {}",
                count_or_unknown(dead_letter_queue.messages)
            )
        } else {
            "which does not exist, so messages stay in this queue".to_owned()
        };
        let _ = writeln!(
            out,
            "after {} receives, a message moves to the dead-letter queue {}, {there}",
            dead_letter_queue.receive_count_max, dead_letter_queue.queue
        );
    }
    out += &in_flight::blocked_groups(document);
    let sources = &document.dead_letter_sources;
    if !sources.is_empty() {
        let _ = writeln!(out, "dead-letter queue for {}", sources.join(", "));
    }
    let mut rows = vec![heads([
        "partition",
        "leader",
        "waiting",
        "in flight",
        "delayed",
        "oldest",
        "total sent",
    ])];
    rows.extend(document.partitions.iter().map(|part| {
        let mut row = vec![part.partition.to_string(), or_dash(part.leader_label())];
        row.extend(count_cells(&part.counts));
        row.push(count_or_unknown(part.counts.accepted));
        row
    }));
    out.push('\n');
    align(&mut out, &rows);
    write_values(&mut out, &description.attributes, &document.tags);
    explain_unknown(&mut out, &rows);
    out
}

fn messages(document: &Peek) -> String {
    let mut out = String::new();
    for message in &document.messages {
        write_message(&mut out, document, message);
    }
    // Writing to a String does not fail.
    if document.messages.is_empty() {
        let _ = writeln!(out, "no messages available in {}", document.queue);
    }
    let silent: Vec<String> = document
        .unavailable_partitions
        .iter()
        .map(u32::to_string)
        .collect();
    if !silent.is_empty() {
        let _ = writeln!(
            out,
            "Messages in partition {} are not shown because no leader is responding.",
            silent.join(" and ")
        );
    }
    if document.more {
        let _ = writeln!(
            out,
            "More messages are available; continue with --after {}",
            document.after
        );
    }
    out
}

fn write_message(out: &mut String, document: &Peek, message: &Message) {
    let mut facts = Vec::new();
    if let Some(sent) = message.sent_at_ms.map(|at| ago(document.at_ms, at)) {
        facts.push(format!("sent {sent}"));
    }
    facts.push(match message.receive_count {
        0 => "never received".to_owned(),
        1 => "received once".to_owned(),
        count => format!("received {count} times"),
    });
    if let Some(first) = message
        .first_received_at_ms
        .map(|at| ago(document.at_ms, at))
    {
        facts.push(format!("first received {first}"));
    }
    if let Some(state) = message.state {
        let remaining = message.visible_at_ms.map(|at| {
            format!(
                " for another {}",
                age(Some(at.saturating_sub(document.at_ms)))
            )
        });
        facts.push(state.label().to_owned() + &remaining.unwrap_or_default());
    }
    let place = format!(
        "partition {}, position {}",
        message.partition, message.position
    );
    facts.push(place);
    let id = message.message_id.as_deref().unwrap_or("unreadable");
    // Writing to a String does not fail.
    let _ = writeln!(out, "{id}  {}", facts.join(", "));
    for (words, value) in [
        ("group", &message.group),
        ("deduplication id", &message.deduplication_id),
        ("sequence number", &message.sequence_number),
        ("sender", &message.sender_id),
        ("trace", &message.trace_header),
        ("source queue", &message.dead_letter_source),
        ("unreadable", &message.error),
    ] {
        if let Some(value) = value {
            let _ = writeln!(out, "  {words}: {}", one_line(value, VALUE_CHARS_MAX));
        }
    }
    for (name, value) in message.attributes.iter().flatten() {
        let _ = writeln!(
            out,
            "  {} ({}): {}",
            one_line(name, VALUE_CHARS_MAX),
            one_line(&value.data_type, VALUE_CHARS_MAX),
            one_line(value.text(), VALUE_CHARS_MAX)
        );
    }
    if let Some(body) = message.body.as_deref() {
        for line in printable(body, BODY_CHARS_MAX).lines() {
            let _ = writeln!(out, "    {line}");
        }
    }
    out.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_are_formatted_as_table() {
        let document = json!({ "queues": [
            { "name": "orders", "waiting": 1200, "in_flight": 3, "delayed": 0, "oldest_age_ms": 61_000, "taken": 9,
              "dead_letters": { "queue": "dead", "exists": true, "messages": 7 } },
            { "name": "lost", "waiting": null, "in_flight": null, "delayed": null, "oldest_age_ms": null, "taken": null,
              "dead_letters": { "queue": "gone", "exists": false, "messages": null } },
            { "name": "plain", "waiting": 0, "in_flight": 0, "delayed": 0, "oldest_age_ms": null, "taken": 9,
              "dead_letters": null },
        ]});
        let expected = "\
queue   waiting  in flight  delayed  oldest  dead-letter queue  dead letters
orders  1200     3          0        61 s    dead               7
lost    ?        ?          ?        -       gone               no such queue
plain   0        0          0        -       -                  -

? = unknown, because a partition leader is not responding; see `levada cluster status`.
";
        assert_eq!(table(&parse(&document).unwrap()), expected);
        let with_rates = json!({ "queues": [{ "name": "q", "waiting": 0, "in_flight": 0, "delayed": 0,
            "oldest_age_ms": null, "in_per_s": 2.26, "out_per_s": 1234.5 }]});
        let expected = "\
queue  waiting  in flight  delayed  oldest  in/s  out/s  dead-letter queue  dead letters
q      0        0          0        -       2.3   1234   -                  -
";
        assert_eq!(table(&parse(&with_rates).unwrap()), expected);
    }

    #[test]
    fn rates_are_computed_from_two_samples() {
        let sample = |taken: u64, waiting: u64| Counts {
            accepted: Some(taken),
            waiting: Some(waiting),
            in_flight: Some(2),
            delayed: Some(1),
            oldest_age_ms: None,
        };
        assert_eq!(rates_between(&sample(10, 5), &sample(14, 6)), Some((4, 3)));
        assert_eq!(rates_between(&sample(10, 5), &sample(10, 5)), Some((0, 0)));
        assert_eq!(
            rates_between(&sample(10, 5), &sample(3, 0)),
            None,
            "made anew meanwhile"
        );
        let unknown = Counts::default();
        assert_eq!(rates_between(&sample(10, 5), &unknown), None);
    }

    #[test]
    fn message_is_formatted_as_text() {
        let document = json!({
            "queue": "orders", "at_ms": 100_000, "more": true, "after": "3:8", "silent_partitions": [4],
            "messages": [
                { "partition": 3, "position": 7, "message_id": "8a-7f", "sent_at_ms": 70_000, "receive_count": 2,
                  "first_received_at_ms": 99_500, "group": "g", "body": "one\n\u{1b}two",
                  "attributes": { "n": { "type": "Number", "value": "1" }, "b": { "type": "Binary", "base64": "/w==" } } },
                { "partition": 3, "position": 8, "receive_count": 0, "first_received_at_ms": null, "error": "it is damaged" },
            ],
        });
        let expected = "\
8a-7f  sent 30 s ago, received 2 times, first received 500 ms ago, partition 3, position 7
  group: g
  b (Binary): /w==
  n (Number): 1
    one
    \\u{1b}two

unreadable  never received, partition 3, position 8
  unreadable: it is damaged

Messages in partition 4 are not shown because no leader is responding.
More messages are available; continue with --after 3:8
";
        assert_eq!(messages(&parse(&document).unwrap()), expected);
        let empty = json!({ "queue": "orders", "messages": [], "more": false });
        assert_eq!(
            messages(&parse(&empty).unwrap()),
            "no messages available in orders\n"
        );
    }

    #[test]
    fn queue_details_are_formatted_as_text() {
        let document = json!({
            "name": "orders", "fifo": false, "account": "000000000000", "region": "us-east-1", "at_ms": 100_000,
            "created_at_ms": 0, "modified_at_ms": 90_000, "waiting": 2, "in_flight": 1, "delayed": 0, "oldest_age_ms": 5_000,
            "dead_letters": { "queue": "dead", "exists": true, "messages": 4, "receive_count_max": 5 },
            "dead_letters_of": [],
            "partitions": [{ "partition": 3, "leader": "n1", "waiting": 2, "in_flight": 1, "delayed": 0, "oldest_age_ms": 5_000, "taken": 9 }],
            "attributes": { "VisibilityTimeout": "30" }, "tags": {},
        });
        let expected = "\
orders, a standard queue of account 000000000000 in us-east-1
created 100 s ago, modified 10 s ago
2 waiting, the oldest for 5000 ms; 1 in flight, 0 delayed
after 5 receives, a message moves to the dead-letter queue dead, which holds 4

partition  leader  waiting  in flight  delayed  oldest   total sent
3          n1      2        1          0        5000 ms  9

attribute          value
VisibilityTimeout  30
";
        assert_eq!(page(&parse(&document).unwrap()), expected);
    }
}
