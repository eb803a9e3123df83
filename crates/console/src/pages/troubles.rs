//! What is wrong, in words, worst first, each with the next step.
//!
//! What the doctor finds in the cluster comes from its own checks; the rest is judged here by the documents of the views.

use levada_admin_model::alarms::AlarmList;
use levada_admin_model::doctor::{Diagnosis, Finding};
use levada_admin_model::firehose::DeliveryStreamList;
use levada_admin_model::functions::FunctionList;
use levada_admin_model::status::{Member, Status};
use levada_admin_model::topics::Failing;
use maud::{Markup, html};
use serde_json::json;

use crate::documents::Refusal;
use crate::inventory::{Inventory, Line};
use crate::view::View;
use crate::words;

/// A queue whose oldest message has waited for so long is told about, in milliseconds.
const OLD_MS: u64 = 5 * 60_000;
/// Troubles of one kind that are told each by itself.
const EACH_MAX: usize = 8;

/// How bad it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    /// Something does not work.
    Problem,
    /// Somebody should see to it.
    Warning,
    /// Good to know.
    Note,
}

/// Something that is wrong.
#[derive(Debug)]
pub(crate) struct Trouble {
    pub(crate) severity: Severity,
    /// Among those that are as bad: the larger the worse.
    pub(crate) weight: u64,
    pub(crate) what: Markup,
    pub(crate) why: String,
    /// The next step: what it is called, and where.
    pub(crate) next: (String, String),
}

/// What `levada doctor` finds in the cluster.
pub(crate) fn of_cluster(view: &View<'_>, findings: &Diagnosis) -> Vec<Trouble> {
    let told = findings.findings.iter().filter_map(|finding| {
        let severity = match finding.severity.as_str() {
            "problem" => Severity::Problem,
            "warning" => Severity::Warning,
            "note" => Severity::Note,
            _ => return None,
        };
        let said = &finding.text;
        // The doctor puts what to do behind a semicolon, or after the first sentence.
        let cut = said.find("; ").or_else(|| said.find(". "));
        let (what, why) = cut.map_or((said.as_str(), ""), |at| (&said[..at], &said[at + 2..]));
        let is_outbox = finding.area == "outbox";
        let next = if is_outbox {
            ("View outbox".to_owned(), view.link(&["outbox"], &[]))
        } else {
            ("View nodes".to_owned(), view.link(&["nodes"], &[]))
        };
        Some(Trouble {
            severity,
            // A cluster that is not well is why the rest is not.
            weight: if is_outbox { 0 } else { u64::MAX },
            what: said_with_code(&words::capital(what)),
            why: words::capital(why),
            next,
        })
    });
    told.collect()
}

/// Members that this node does not hear, as far as the doctor has not told of them: it waits for each of them.
pub(crate) fn of_members(view: &View<'_>, status: &Status, findings: &[Finding]) -> Vec<Trouble> {
    let is_reported = |node: &str| findings.iter().any(|f| f.text.starts_with(node));
    let silent = status
        .members
        .iter()
        .filter(|member| !member.is_up() && !is_reported(&member.node));
    let trouble = |member: &Member| Trouble {
        severity: Severity::Problem,
        weight: u64::MAX,
        what: html! { (member.node) " at " (member.peer_address) " is not responding" },
        why: format!(
            "Connection state: {}. Check the node's process, its log and the network.",
            member.state
        ),
        next: ("View nodes".to_owned(), view.link(&["nodes"], &[])),
    };
    silent.map(trouble).collect()
}

/// A sentence in which commands stand between backticks.
pub(crate) fn said_with_code(said: &str) -> Markup {
    html! { @for (n, part) in said.split('`').enumerate() { @if n % 2 == 1 { code { (part) } } @else { (part) } } }
}

/// Queues whose messages are not handled: dead letters, and messages that wait for long.
pub(crate) fn of_queues(view: &View<'_>, inventory: &Inventory) -> Vec<Trouble> {
    let lines = &inventory.lines;
    let mut dead: Vec<Trouble> = lines
        .iter()
        .filter_map(|line| dead_letters(view, line))
        .collect();
    dead.extend(lines.iter().filter_map(|line| missing_target(view, line)));
    let mut old: Vec<Trouble> = lines
        .iter()
        .filter_map(|line| waits_long(view, line))
        .collect();
    let more = |kind: &mut Vec<Trouble>, said: &str, link: String| {
        kind.sort_by_key(|trouble| (trouble.severity, std::cmp::Reverse(trouble.weight)));
        if kind.len() > EACH_MAX {
            let left = kind.split_off(EACH_MAX);
            kind.push(Trouble {
                severity: left[0].severity,
                weight: 0,
                what: html! { (words::of(left.len() as u64, "more queue", "more queues")) " " (said) },
                why: String::new(),
                next: ("View all".to_owned(), link),
            });
        }
    };
    more(
        &mut dead,
        "with dead letters",
        view.link(&["dead-letters"], &[]),
    );
    more(
        &mut old,
        "with old messages",
        view.link(&["queues"], &[("sort", "age")]),
    );
    dead.extend(old);
    dead
}

fn dead_letters(view: &View<'_>, line: &Line) -> Option<Trouble> {
    let messages = line.messages().filter(|messages| *messages > 0)?;
    let source = line.sources.first()?;
    let arriving = line.rates.filter(|rates| rates.taken > 0.0);
    let others = line.sources.len() - 1;
    Some(Trouble {
        severity: if arriving.is_some() {
            Severity::Problem
        } else {
            Severity::Warning
        },
        weight: messages,
        what: html! {
            (words::of(messages, "dead letter", "dead letters")) " from " b { (source) }
            @if others > 0 { " and " (words::of(others as u64, "other queue", "other queues")) }
            @if let Some(rates) = arriving { ", with more arriving at " (words::rate(rates.taken)) }
        },
        why: format!(
            "{} exceeded the maximum receive count and moved to {}{}.",
            if messages == 1 {
                "The message"
            } else {
                "The messages"
            },
            line.name,
            line.oldest_age_ms
                .map(|ms| format!(" (oldest: {})", words::age(ms)))
                .unwrap_or_default()
        ),
        next: (
            "Inspect and redrive".to_owned(),
            view.link(&["dead-letters", &line.name], &[]),
        ),
    })
}

fn missing_target(view: &View<'_>, line: &Line) -> Option<Trouble> {
    let target = line
        .dead_letters
        .as_ref()
        .filter(|dead_letters| !dead_letters.exists)?;
    Some(Trouble {
        severity: Severity::Warning,
        weight: 0,
        what: html! { "The dead-letter queue of " b { (line.name) } " does not exist" },
        why: format!(
            "Failed messages are retried until they expire. Create {}, or change the redrive policy.",
            target.queue
        ),
        next: (
            "View queue".to_owned(),
            view.link(&["queues", &line.name], &[]),
        ),
    })
}

fn waits_long(view: &View<'_>, line: &Line) -> Option<Trouble> {
    let oldest = line.oldest_age_ms.filter(|ms| *ms >= OLD_MS)?;
    if !line.sources.is_empty() {
        return None;
    }
    let waiting = line.waiting.unwrap_or(0);
    let growth = line.growth();
    let in_flight = line.in_flight.unwrap_or(0);
    let why = if in_flight > 0 && growth > 0.0 {
        format!(
            "Messages arrive faster than consumers process them. The backlog is growing by {}.",
            words::rate(growth)
        )
    } else if in_flight > 0 {
        format!(
            "Consumers are active, with {} in flight.",
            words::of(in_flight, "message", "messages")
        )
    } else {
        "No messages are in flight. Check that consumers are running and have permission to receive messages."
            .to_owned()
    };
    Some(Trouble {
        severity: if growth > 0.0 {
            Severity::Problem
        } else {
            Severity::Warning
        },
        weight: oldest,
        what: html! {
            b { (line.name) } " has a backlog: oldest message " (words::age(oldest)) ", "
            (words::of(waiting, "message", "messages")) " available"
            @if growth > 0.0 { ", growing by " (words::rate(growth)) }
        },
        why,
        next: (
            "View messages".to_owned(),
            view.link(&["queues", &line.name], &[]),
        ),
    })
}

/// Subscriptions whose endpoints do not take what is delivered.
pub(crate) async fn of_topics(view: &View<'_>) -> Result<Vec<Trouble>, Refusal> {
    let asked = view.ask::<Failing>("topics/failing", json!({}));
    let found = view.or_before("topics/failing", asked).await?;
    let told = found.subscriptions.iter().map(|subscription| {
        let (topic, endpoint) = (
            subscription.topic.as_deref().unwrap_or_default(),
            &subscription.endpoint,
        );
        let error = subscription.last_error.clone().unwrap_or_default();
        let answer = match error.status {
            Some(status) => format!("HTTP {status}: {}", error.detail),
            None => error.detail,
        };
        let backlog = subscription.backlog.unwrap_or(0);
        Trouble {
            severity: Severity::Problem,
            weight: subscription.oldest_age_ms.unwrap_or(0),
            what: html! {
                b { (topic) } " cannot deliver to " bdi { (words::beginning(endpoint, 80)) }
                @if backlog > 0 { ": " (words::of(backlog, "message pending", "messages pending")) }
            },
            why: format!("Last error: {}", words::beginning(&answer, 300)),
            next: (
                "View subscription".to_owned(),
                view.link(&["topics", topic], &[]),
            ),
        }
    });
    Ok(told.collect())
}

/// Functions that nobody runs, and shards that do not go on.
pub(crate) async fn of_functions(view: &View<'_>) -> Result<Vec<Trouble>, Refusal> {
    let asked = view.ask::<FunctionList>("functions/list", json!({}));
    let found = view.or_before("functions/list", asked).await?;
    let mut told = Vec::new();
    for function in &found.functions {
        let name = &function.name;
        let link = view.link(&["functions", name], &[]);
        let is_run = function.processes() > Some(0);
        for source in &function.sources {
            let arn = &source.arn;
            let from = arn.rsplit([':', '/']).next().unwrap_or_default().to_owned();
            let waiting = source.waiting.unwrap_or(0);
            let behind = source.lag_ms.unwrap_or(0);
            let (severity, what, why) = if !source.is_enabled {
                (
                    Severity::Warning,
                    format!("is paused and receives no events from {from}"),
                    "The event source mapping is disabled.".to_owned(),
                )
            } else if let Some(error) = source.error() {
                (
                    Severity::Problem,
                    format!("is failing to process events from {from}"),
                    error.to_owned(),
                )
            } else if waiting > 0 && !is_run {
                let what = format!(
                    "is not running and has a backlog of {} from {from}",
                    words::of(waiting, "event", "events")
                );
                (
                    Severity::Problem,
                    what,
                    format!("Start the function with `levada functions run {name} -- COMMAND`"),
                )
            } else {
                continue;
            };
            told.push(Trouble {
                severity,
                weight: behind.max(waiting),
                what: html! { "The function " b { (name) } " " (what) },
                why,
                next: ("View function".to_owned(), link.clone()),
            });
        }
    }
    Ok(told)
}

/// Alarms that are on.
pub(crate) async fn of_alarms(view: &View<'_>) -> Result<Vec<Trouble>, Refusal> {
    let asked = view.ask::<AlarmList>("alarms/list", json!({}));
    let found = view.or_before("alarms/list", asked).await?;
    let on = found.alarms.iter().filter(|alarm| alarm.state == "ALARM");
    let told = on.map(|alarm| {
        let name = &alarm.name;
        let since = alarm.since_ms;
        let age_ms = view.now_ms.saturating_sub(since);
        Trouble {
            severity: Severity::Problem,
            weight: age_ms,
            what: html! { "The alarm " b { (name) } " has been in the ALARM state for " (words::age(age_ms)) },
            why: alarm.reason.clone(),
            next: (
                "View alarm".to_owned(),
                view.link(&["alarms", name], &[]),
            ),
        }
    });
    Ok(told.collect())
}

/// Delivery streams whose destination refuses what comes.
pub(crate) async fn of_delivery(view: &View<'_>) -> Result<Vec<Trouble>, Refusal> {
    let asked = view.ask::<DeliveryStreamList>("firehose/list", json!({}));
    let found = view.or_before("firehose/list", asked).await?;
    let told = found.streams.iter().filter_map(|stream| Some((stream, stream.last_error.as_ref()?))).map(|(stream, error)| {
        let name = &stream.name;
        let waiting = stream.waiting.unwrap_or(0);
        Trouble {
            severity: Severity::Problem,
            weight: stream.oldest_age_ms.unwrap_or(0),
            what: html! {
                "The delivery stream " b { (name) } " cannot deliver to " bdi { (stream.destination) }
                @if waiting > 0 { ": " (words::of(waiting, "record pending", "records pending")) }
            },
            why: error.message.clone(),
            next: ("View delivery stream".to_owned(), view.link(&["delivery", name], &[])),
        }
    });
    Ok(told.collect())
}
