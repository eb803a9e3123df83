//! `levada scrub`: starts a verification of the stored data, and shows its progress and findings.

use std::io::Write as _;
use std::time::Duration;

use clap::{Args, Subcommand};
use levada_admin_model::scrub::{NodeScrub, Scrub, Scrubber, StartScrub};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::cluster::CommonArgs;
use crate::display::{format_bytes, format_duration, one_line, print};
use crate::document::parse;
use crate::error::Error;
use crate::view::{format_document, table_of};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// How long the command waits for a node that stops responding during its pass, as in a restart.
const OUTAGE_MAX: Duration = Duration::from_secs(60);
/// The length at which a node's message is cut.
const MESSAGE_CHARS_MAX: usize = 800;

pub(crate) const EXAMPLES: &str = "\
Examples:
  levada scrub
  levada scrub --skip-tiered --no-wait
  levada scrub status --json";

#[derive(Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Options {
    #[command(subcommand)]
    command: Option<Command>,
    /// Return as soon as the passes have started.
    #[arg(long)]
    no_wait: bool,
    /// Do not start a pass over the objects in tiered storage, whose downloads may cost money.
    #[arg(long)]
    skip_tiered: bool,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Subcommand)]
enum Command {
    /// Show the progress or age of each node's pass, and any damaged data.
    Status {
        #[command(flatten)]
        common: CommonArgs,
    },
}

pub(crate) async fn run(options: Options) -> Result<(), Error> {
    if let Some(Command::Status { common }) = &options.command {
        let document: Value = common.node.admin("scrub/status", &json!({})).await?;
        return Ok(print(&format_document(common, &document, render)?)?);
    }
    let (common, skip_tiered) = (&options.common, options.skip_tiered);
    let request = json!(StartScrub { skip_tiered });
    let mut document: Value = common.node.admin("scrub/start", &request).await?;
    let started = parse_selected(&document, skip_tiered)?;
    if !options.no_wait {
        document = wait(&options, &started).await?;
    }
    print(&format_document(common, &document, render)?)?;
    if started.nodes.iter().any(|node| node.error.is_some()) || started.lacks_tiered_scrubber() {
        return Err(Error::Message(
            "failed to start the pass on some nodes; run `levada doctor`, and then this command again".to_owned(),
        ));
    }
    let ended = parse_selected(&document, skip_tiered)?;
    let is_clean = |scrubber: &Scrubber| scrubber.findings.is_empty() && scrubber.unlisted == 0;
    if options.no_wait || (is_complete(&started, &ended) && scrubbers(&ended).all(is_clean)) {
        return Ok(());
    }
    Err(Error::Message(
        "some data is damaged or was not verified; run `levada doctor` for advice".to_owned(),
    ))
}

/// Decodes a response, without the tiered objects if they are skipped.
fn parse_selected(document: &Value, skip_tiered: bool) -> Result<Scrub, Error> {
    let mut scrub: Scrub = parse(document)?;
    for node in scrub.nodes.iter_mut().filter(|_| skip_tiered) {
        (node.tiered, node.tiered_enabled) = (None, false);
    }
    Ok(scrub)
}

fn scrubbers(scrub: &Scrub) -> impl Iterator<Item = &Scrubber> {
    let all = scrub.nodes.iter().flat_map(NodeScrub::scrubbers);
    all.map(|(_, scrubber)| scrubber)
}

/// Each started pass, with the current state of its scrubber if that is known. The tiered pass can move to another node.
fn passes<'a>(
    started: &'a Scrub,
    now: &'a Scrub,
) -> impl Iterator<Item = (&'a Scrubber, Option<&'a Scrubber>)> {
    let tiered = now.nodes.iter().find_map(|node| node.tiered.as_ref());
    started.nodes.iter().flat_map(move |node| {
        let same = now.nodes.iter().find(|other| other.node == node.node);
        let disk = same.and_then(|same| same.disk.as_ref());
        [(&node.disk, disk), (&node.tiered, tiered)]
            .into_iter()
            .filter_map(|(started, now)| Some((started.as_ref()?, now)))
    })
}

fn is_complete(started: &Scrub, now: &Scrub) -> bool {
    passes(started, now).all(|(started, now)| now.is_some_and(|now| now.passes > started.passes))
}

/// Returns the state when no started pass is running on a node that responds.
async fn wait(options: &Options, started: &Scrub) -> Result<Value, Error> {
    let client = options.common.node.client().await?;
    let (mut all_seen_at, mut printed_at) = (Instant::now(), None::<Instant>);
    loop {
        sleep(POLL_INTERVAL).await;
        let may_wait = all_seen_at.elapsed() < OUTAGE_MAX;
        let document: Value = match client.admin("scrub/status", &json!({})).await {
            Ok(document) => document,
            Err(_) if may_wait => continue,
            Err(error) => return Err(error.into()),
        };
        let now = parse_selected(&document, options.skip_tiered)?;
        let are_all_seen = passes(started, &now).all(|(_, now)| now.is_some());
        if are_all_seen {
            all_seen_at = Instant::now();
        }
        let is_running = passes(started, &now).any(|(started, now)| {
            now.is_some_and(|now| now.running && now.passes <= started.passes)
        });
        if !is_running && (are_all_seen || !may_wait) {
            return Ok(document);
        }
        if printed_at.is_none_or(|common| common.elapsed() >= PROGRESS_INTERVAL) {
            printed_at = Some(Instant::now());
            writeln!(std::io::stderr(), "{}", progress_line(&now))?;
        }
    }
}

fn progress_line(scrub: &Scrub) -> String {
    let sum = |value: fn(&Scrubber) -> u64| scrubbers(scrub).map(value).sum::<u64>();
    let mut line = format!(
        "Scanned {} of {}, repaired {}",
        format_bytes(sum(|scrubber| scrubber.scanned_bytes)),
        format_bytes(sum(|scrubber| scrubber
            .total_bytes
            .max(scrubber.scanned_bytes))),
        sum(|scrubber| scrubber.repaired)
    );
    for error in errors(scrub) {
        line += &format!("; {error}");
    }
    line
}

fn errors(scrub: &Scrub) -> impl Iterator<Item = String> {
    scrub.nodes.iter().flat_map(|node| {
        let of_scrubbers = node.scrubbers().filter_map(|(_, s)| s.error.as_ref());
        let errors = node.error.iter().chain(of_scrubbers);
        errors.map(|error| format!("{}: {}", node.label(), one_line(error, MESSAGE_CHARS_MAX)))
    })
}

fn render(scrub: &Scrub) -> String {
    let rows = scrub.nodes.iter().flat_map(|node| {
        let scrubbers = node.scrubbers();
        scrubbers.map(|(target, scrubber)| (node.label(), target, scrubber))
    });
    let rows: Vec<_> = rows.collect();
    let columns = [
        "node",
        "target",
        "state",
        "last pass",
        "scanned",
        "repaired",
    ];
    let mut out = table_of(columns, &rows, |(node, target, scrubber)| {
        [
            (*node).to_owned(),
            (*target).to_owned(),
            match scrubber.running {
                true => format!("running, {}%", scrubber.percent()),
                false => "idle".to_owned(),
            },
            match scrubber.passes {
                0 => "never".to_owned(),
                _ if scrubber.age_secs < 10 => "just now".to_owned(),
                _ => format!(
                    "{} ago",
                    format_duration(scrubber.age_secs.saturating_mul(1_000))
                ),
            },
            format_bytes(scrubber.scanned_bytes),
            scrubber.repaired.to_string(),
        ]
    });
    let mut notes: Vec<_> = errors(scrub).collect();
    if scrub.lacks_tiered_scrubber() {
        notes.push("No node is verifying the tiered objects.".to_owned());
    }
    for (node, target, scrubber) in rows {
        for finding in &scrubber.findings {
            let (count, condition) = (finding.count, finding.condition.name());
            let text = format!(
                "{}: {count} {condition}: {}",
                finding.resource, finding.detail
            );
            notes.push(format!(
                "{node} ({target}): {}",
                one_line(&text, MESSAGE_CHARS_MAX)
            ));
        }
        if scrubber.unlisted > 0 {
            let count = scrubber.unlisted;
            notes.push(format!(
                "{node} ({target}): {count} more items; see the node's log"
            ));
        }
    }
    if !notes.is_empty() {
        out += &format!("\n{}\n", notes.join("\n"));
    }
    out
}
