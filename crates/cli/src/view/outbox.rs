//! `levada outbox`: shows unsent email, SMS and push messages as their recipients would see them.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io::Write as _;
use std::time::Duration;

use clap::Subcommand;
use levada_admin_model::outbox::{Entry, EntryDetails, EntryList};
use serde_json::{Value, json};

use super::{ago, format_document, heads};
use crate::cluster::{CommonArgs, align};
use crate::connection::PAGES_MAX;
use crate::display::{one_line, printable};
use crate::document::parse;
use crate::error::Error;

/// Characters of an address or a subject in a table.
const CELL_CHARS_MAX: usize = 60;
/// How often `follow` polls for new entries.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How much later than its own time an entry may appear, in milliseconds, as the nodes' clocks differ.
const LATE_MAX_MS: u64 = 60_000;
const EMPTY: &str = "the outbox is empty

Email, SMS and push messages with no configured transport are stored in the outbox for one day.
To try it, subscribe an email address to a topic; the confirmation email will appear here:
  aws --endpoint-url http://127.0.0.1:4566 sns subscribe --protocol email --notification-endpoint ann@example.com --topic-arn ...
";

/// The subcommands for the outbox.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the email, SMS and push messages in the outbox, oldest first.
    #[command(after_help = "Columns:
  stored    Time at which the message was stored in the outbox
  sent      Whether the message was also sent to its recipient
  subject   Subject, or the start of the body if there is no subject

Examples:
  levada outbox list
  levada outbox list --json | jq -r '.entries[].confirm_url | strings'")]
    List {
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Show the full text of an outbox message, including any confirmation link.
    #[command(after_help = "Examples:
  levada outbox show                    # show the newest message
  levada outbox show 52e08f1c33a07d4b
  curl \"$(levada outbox show --json | jq -r .confirm_url)\"")]
    Show {
        /// Message ID from `levada outbox list` [default: the newest message]
        id: Option<String>,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Print new outbox messages as they arrive, until interrupted.
    #[command(after_help = "\
Examples:
  levada outbox follow
  levada outbox follow --json | jq --unbuffered -r .text")]
    Follow {
        #[command(flatten)]
        common: CommonArgs,
    },
}

/// Runs a command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let out = match command {
        Command::List { common } => {
            let EntryList { at_ms, entries, .. } = entries(&common, 0).await?;
            format_document(
                &common,
                &json!({ "at_ms": at_ms, "entries": entries }),
                table,
            )?
        }
        Command::Show { id, common } => {
            format_document(&common, &entry(&common, id.as_deref()).await?, message)?
        }
        Command::Follow { common } => return follow(&common).await,
    };
    std::io::stdout().write_all(out.as_bytes())?;
    Ok(())
}

/// All entries since a time, without their texts.
async fn entries(common: &CommonArgs, since_ms: u64) -> Result<EntryList, Error> {
    let client = common.node.client().await?;
    let mut all = EntryList::default();
    for _ in 0..PAGES_MAX {
        let request = json!({ "since_ms": since_ms, "after": all.after });
        let page: EntryList = parse(&client.admin("outbox/list", &request).await?)?;
        all.entries.extend(page.entries);
        (all.at_ms, all.after) = (page.at_ms, page.after);
        if all.after.is_none() {
            break;
        }
    }
    Ok(all)
}

async fn entry(common: &CommonArgs, id: Option<&str>) -> Result<Value, Error> {
    let client = common.node.client().await?;
    let question = json!({ "id": id });
    Ok(client.admin("outbox/show", &question).await?)
}

/// Prints new entries until it is interrupted. Waits for a node that is unreachable.
async fn follow(common: &CommonArgs) -> Result<(), Error> {
    let mut seen = Seen::default();
    seen.add(&entries(common, 0).await?);
    print_line("waiting for new outbox messages; press Ctrl-C to stop")?;
    let mut is_away = false;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let new = match new_entries(common, &mut seen).await {
            Err(error @ (Error::Io(_) | Error::Client(levada_client::Error::Transport { .. }))) => {
                if !is_away {
                    print_line(&format!("{error}; retrying"))?;
                }
                is_away = true;
                continue;
            }
            new => new?,
        };
        is_away = false;
        for entry in new {
            let out = if common.json {
                format!("{entry}\n")
            } else {
                format!("{}\n", message(&parse(&entry)?))
            };
            let mut stdout = std::io::stdout();
            stdout.write_all(out.as_bytes())?;
            stdout.flush()?;
        }
    }
}

fn print_line(line: &str) -> Result<(), Error> {
    Ok(writeln!(std::io::stderr(), "{line}")?)
}

/// New entries, with their texts.
async fn new_entries(common: &CommonArgs, seen: &mut Seen) -> Result<Vec<Value>, Error> {
    let since_ms = seen.since_ms;
    let listed = entries(common, since_ms).await?;
    let mut new = Vec::new();
    for id in seen.clone().add(&listed) {
        match entry(common, Some(&id)).await {
            // The entry has already been evicted.
            Err(Error::Message(_)) => {}
            found => new.push(found?),
        }
    }
    // Mark entries as seen only now, so that they are read again after an error.
    seen.add(&listed);
    Ok(new)
}

/// The entries that `follow` has seen: those of the last minute, as an entry may appear that late.
#[derive(Clone, Default)]
struct Seen {
    ids: BTreeSet<String>,
    since_ms: u64,
}

impl Seen {
    /// Adds a list of the entries since `since_ms`. Returns the ids that no earlier list had.
    fn add(&mut self, listed: &EntryList) -> Vec<String> {
        let ids: Vec<String> = listed.entries.iter().map(|e| e.id.clone()).collect();
        let new = ids.iter().filter(|id| !self.ids.contains(*id));
        let new = new.cloned().collect();
        self.ids = ids.into_iter().collect();
        let at_ms = listed.at_ms;
        self.since_ms = self.since_ms.max(at_ms.saturating_sub(LATE_MAX_MS));
        new
    }
}

fn table(document: &EntryList) -> String {
    let entries = &document.entries;
    if entries.is_empty() {
        return EMPTY.to_owned();
    }
    let mut rows = vec![heads(["id", "stored", "sent", "protocol", "to", "subject"])];
    let mut reasons = BTreeSet::new();
    for entry in entries {
        let about = entry.subject.as_ref().unwrap_or(&entry.preview);
        reasons.extend(entry.unsent_reason.as_deref());
        rows.push(vec![
            entry.id.clone(),
            ago(document.at_ms, entry.at_ms),
            is_sent(entry).to_owned(),
            entry.protocol.clone(),
            cell(&entry.to),
            cell(about),
        ]);
    }
    let mut out = String::new();
    align(&mut out, &rows);
    for reason in reasons {
        // Writing to a String does not fail.
        let _ = write!(out, "\nnot sent: {reason}");
    }
    out.push('\n');
    out
}

fn is_sent(entry: &Entry) -> &'static str {
    if entry.unsent_reason.is_none() {
        "yes"
    } else {
        "no"
    }
}

/// The beginning of a user's text, in one line.
fn cell(whole: &str) -> String {
    let line = one_line(
        &whole.chars().take(CELL_CHARS_MAX).collect::<String>(),
        CELL_CHARS_MAX,
    );
    if whole.chars().nth(CELL_CHARS_MAX).is_some() {
        return line + "...";
    }
    line
}

/// A message as its recipient would see it.
fn message(details: &EntryDetails) -> String {
    let entry = &details.entry;
    let mut out = String::new();
    let mut line = |name: &str, value: &str| {
        if !value.is_empty() {
            // Writing to a String does not fail.
            let _ = writeln!(out, "{name:<9}{}", one_line(value, value.len()));
        }
    };
    line("Id:", &entry.id);
    line("From:", entry.from.as_deref().unwrap_or_default());
    line("To:", &entry.to);
    line("Subject:", entry.subject.as_deref().unwrap_or_default());
    line("Stored:", &ago(details.now_ms, entry.at_ms));
    line(
        "Sent:",
        &match &entry.unsent_reason {
            Some(reason) => format!("no: {reason}"),
            None => "yes".to_owned(),
        },
    );
    let body = &details.text;
    out.push('\n');
    out.push_str(printable(body, body.len()).trim_end());
    out.push('\n');
    // The text of a mail has the link already.
    let link = entry.confirm_url.as_deref().unwrap_or_default();
    if !link.is_empty() && !body.lines().any(|line| line == link) {
        let _ = write!(out, "\nTo confirm the subscription:\n{link}\n");
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry() -> Value {
        json!({
            "id": "52e08f1c33a07d4b", "at_ms": 88_000, "protocol": "email", "to": "ann@example.com", "from": "Shop",
            "subject": "Hi\u{1b}", "beginning": "b", "not_sent": "no mail server", "confirm_url": "http://a/?b",
        })
    }

    #[test]
    fn outbox_is_formatted_as_table() {
        let mut sms = entry();
        sms["subject"] = Value::Null;
        sms["beginning"] = json!("x".repeat(100));
        sms["not_sent"] = Value::Null;
        let document = json!({ "at_ms": 100_000, "entries": [entry(), sms] });
        let expected = format!(
            "\
id                stored    sent  protocol  to               subject
52e08f1c33a07d4b  12 s ago  no    email     ann@example.com  Hi\\u{{1b}}
52e08f1c33a07d4b  12 s ago  yes   email     ann@example.com  {}...

not sent: no mail server
",
            "x".repeat(60)
        );
        assert_eq!(table(&parse(&document).unwrap()), expected);
        assert_eq!(table(&parse(&json!({ "entries": [] })).unwrap()), EMPTY);
    }

    #[test]
    fn confirmation_link_is_on_its_own_line() {
        let mut mail = entry();
        mail["now_ms"] = json!(100_000);
        mail["text"] = json!("visit\nhttp://a/?b\n\nbye\n");
        let expected = "\
Id:      52e08f1c33a07d4b
From:    Shop
To:      ann@example.com
Subject: Hi\\u{1b}
Stored:  12 s ago
Sent:    no: no mail server

visit
http://a/?b

bye
";
        assert_eq!(message(&parse(&mail).unwrap()), expected);
        mail["text"] = json!("{\"SubscribeURL\":\"http://a/?b\"}");
        let shown = message(&parse(&mail).unwrap());
        assert!(
            shown.ends_with("\nTo confirm the subscription:\nhttp://a/?b\n"),
            "{shown}"
        );
    }

    #[test]
    fn follow_reports_each_entry_once_including_late_ones() {
        let listed = |at_ms: u64, ids: &[&str]| {
            let entries: Vec<Value> = ids.iter().map(|id| json!({ "id": id })).collect();
            json!({ "at_ms": at_ms, "entries": entries })
        };
        let mut seen = Seen::default();
        assert_eq!(seen.add(&parse(&listed(100_000, &["a"])).unwrap()), ["a"]);
        assert_eq!(seen.since_ms, 100_000 - LATE_MAX_MS);
        // A late entry, whose time precedes that of an entry already seen.
        assert_eq!(
            seen.add(&parse(&listed(101_000, &["late", "a", "b"])).unwrap()),
            ["late", "b"]
        );
        assert_eq!(
            seen.add(&parse(&listed(200_000, &["b"])).unwrap()),
            Vec::<String>::new()
        );
        assert_eq!(seen.since_ms, 200_000 - LATE_MAX_MS);
    }
}
