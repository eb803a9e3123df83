//! The list of health checks on resources.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use levada_admin_model::topology::{
    Check, Checks, Kind, Node, QueueTotals, Severity, WithoutDeadLetters,
};
use levada_console::words::{age, of, rate, truncate_line};

use super::snapshot::{Link, Visible};

/// A backlog is reported when its oldest message reaches this age.
const BACKLOG_AGE_MS: u64 = 5 * 60_000;
/// A FIFO group is reported when one message has blocked it for this long.
const BLOCKED_MS: u64 = 60_000;
/// The largest number of findings in a response. Those with the lowest priority are only counted.
const FINDINGS_MAX: usize = 50;
/// The number of findings about one kind of resource that are listed before those of the next kind.
const FINDINGS_PER_KIND: usize = 5;
/// The largest number of notes that name their connection.
const NOTES_MAX: usize = 5;
/// The largest number of resources without a dead-letter destination that a response names.
const EXAMPLES_MAX: usize = 20;
/// Error messages can quote a destination's response.
const ERROR_CHARS_MAX: usize = 300;

/// A failed check of one resource.
pub(super) struct Finding {
    pub(super) severity: Severity,
    summary: String,
    detail: String,
}

impl Finding {
    fn new(is_problem: bool, summary: String, detail: &str) -> Self {
        Self {
            severity: if is_problem {
                Severity::Problem
            } else {
                Severity::Warning
            },
            summary,
            detail: truncate_line(detail, ERROR_CHARS_MAX),
        }
    }
}

/// Checks all visible resources, and returns the most severe findings first.
pub(super) fn run(visible: &Visible<'_>) -> Checks {
    let (mut found, mut queues) = (Vec::new(), QueueTotals::default());
    for (index, node) in visible.nodes() {
        found.extend(
            findings(visible, index, node)
                .into_iter()
                .map(|finding| (finding, index, node)),
        );
        if node.kind == Kind::Queue {
            add_queue(
                &mut queues,
                node,
                is_dead_letter_queue(visible, index, node),
            );
        }
    }
    // Many findings about one kind of resource, such as old queues, must not displace the others.
    found
        .sort_by_key(|(finding, _, node)| (Reverse(finding.severity), Reverse(node.oldest_age_ms)));
    let mut counts = BTreeMap::<_, usize>::new();
    let mut found = Vec::from_iter(found.into_iter().map(|(finding, index, node)| {
        let is_backlog = node.kind == Kind::Queue && !is_dead_letter_queue(visible, index, node);
        let group = (finding.severity, is_backlog, node.kind.noun());
        let count = counts.entry(group).or_default();
        let priority = (
            Reverse(finding.severity),
            *count / FINDINGS_PER_KIND,
            is_backlog,
        );
        *count += 1;
        (finding, index, node, priority)
    }));
    found.sort_by_key(|(.., priority)| *priority);
    let problems = found.partition_point(|(finding, ..)| finding.severity == Severity::Problem);
    let warnings = found.len() - problems;
    let checks = found
        .into_iter()
        .take(FINDINGS_MAX)
        .map(|(finding, index, node, _)| Check {
            severity: finding.severity,
            summary: finding.summary,
            detail: finding.detail,
            resource: Node {
                is_dead_letter_queue: is_dead_letter_queue(visible, index, node),
                ..node.clone()
            },
        });
    Checks {
        at_ms: visible.snapshot.at_ms,
        findings: checks.collect(),
        problems,
        warnings,
        is_incomplete: visible.snapshot.is_incomplete,
        is_restricted: visible.is_restricted(),
        notes: notes(visible),
        queues,
        without_dead_letters: without_dead_letters(visible),
    }
}

/// The queues, functions and enabled routes that would drop a message that keeps failing.
fn without_dead_letters(visible: &Visible<'_>) -> WithoutDeadLetters {
    let mut found = WithoutDeadLetters::default();
    let mut add = |node: &Node, route: &str| {
        found.count += 1;
        if found.examples.len() < EXAMPLES_MAX {
            found
                .examples
                .push(format!("{} ({}){route}", label(node), node.region));
        }
    };
    for (index, node) in visible.nodes() {
        let links = || visible.links(index).filter(|link| !link.edge.is_disabled);
        // These sources invoke a function synchronously, and handle its failures themselves.
        let is_asynchronous = |link: &Link| {
            let source = visible.node(link.from).kind;
            link.to == index
                && link.edge.mapping.is_none()
                && !matches!(source, Kind::Pipe | Kind::DeliveryStream)
        };
        let lacks_destination = match node.kind {
            Kind::Queue => !visible.links(index).any(|link| link.edge.is_dead_letter),
            _ => node.lacks_dead_letter && links().any(is_asynchronous),
        };
        if lacks_destination {
            add(node, "");
        }
        for link in links().filter(|link| link.owner == index && link.edge.lacks_dead_letter) {
            let (word, other) = if link.from == index {
                ("to", link.to)
            } else {
                ("from", link.from)
            };
            add(node, &format!(" {word} {}", label(&visible.node(other))));
        }
    }
    found
}

/// The connections that would not work on AWS.
fn notes(visible: &Visible<'_>) -> Vec<String> {
    let mut all = visible.nodes().flat_map(|(index, node)| {
        visible
            .links(index)
            .filter(move |link| link.owner == index && link.edge.error.is_none())
            .filter_map(move |link| Some((node, link.to, link.edge.note.as_ref()?)))
    });
    let mut notes: Vec<_> = all
        .by_ref()
        .take(NOTES_MAX)
        .map(|(node, to, note)| {
            format!(
                "{} delivers to {}, but {note}",
                label(node),
                label(&visible.node(to))
            )
        })
        .collect();
    if let omitted @ 1.. = all.count() {
        notes.push(format!(
            "{} would need a policy or role on AWS",
            of(omitted as u64, "other connection", "other connections")
        ));
    }
    notes
}

fn add_queue(totals: &mut QueueTotals, node: &Node, has_dead_letters: bool) {
    totals.count += 1;
    totals.available += node.backlog.unwrap_or(0);
    if let Some((rate, growth)) = node.rate.zip(node.growth) {
        *totals.rate_in.get_or_insert(0.0) += rate;
        *totals.rate_out.get_or_insert(0.0) += rate - growth;
    }
    if !has_dead_letters
        && node.oldest_age_ms
            > totals
                .oldest
                .as_ref()
                .and_then(|oldest| oldest.oldest_age_ms)
    {
        totals.oldest = Some(node.clone());
    }
}

pub(super) fn is_dead_letter_queue(visible: &Visible<'_>, index: usize, node: &Node) -> bool {
    node.kind == Kind::Queue
        && visible
            .links(index)
            .any(|link| link.to == index && link.edge.is_dead_letter)
}

/// Checks a resource and the connections that are configured on it.
pub(super) fn findings(visible: &Visible<'_>, index: usize, node: &Node) -> Vec<Finding> {
    let stored = if is_dead_letter_queue(visible, index, node) {
        dead_letters(visible, index, node)
    } else {
        blocked_group(node, visible.snapshot.at_ms).or_else(|| backlog(node))
    };
    let links = visible.links(index).filter(|link| link.owner == index);
    let links = links.filter_map(|link| connection(visible, node, link));
    let lagging = visible.snapshot.lagging.get(&node.id).into_iter().flatten();
    failure(node)
        .into_iter()
        .chain(lagging.map(|lag| Finding::new(lag.is_problem, lag.summary.clone(), &lag.detail)))
        .chain(stored)
        .chain(links)
        .collect()
}

fn label(node: &Node) -> String {
    format!("{} {}", node.kind.noun(), truncate_line(&node.name, 120))
}

fn failure(node: &Node) -> Option<Finding> {
    let error = node.error.as_deref()?;
    let summary = match (node.kind, node.oldest_age_ms) {
        (Kind::Alarm, Some(ms)) => format!(
            "{} has been in the ALARM state for {}",
            label(node),
            age(ms)
        ),
        _ => format!("{} is failing", label(node)),
    };
    Some(Finding::new(true, summary, error))
}

fn dead_letters(visible: &Visible<'_>, index: usize, node: &Node) -> Option<Finding> {
    let count = Some(node.stored()).filter(|count| *count > 0)?;
    let links = visible
        .links(index)
        .filter(|link| link.to == index && link.edge.is_dead_letter);
    let mut sources: BTreeSet<usize> = links.map(|link| link.from).collect();
    let first = visible.node(sources.pop_first()?);
    let mut summary = format!(
        "{} from {}",
        of(count, "dead letter", "dead letters"),
        first.name
    );
    if !sources.is_empty() {
        summary += &format!(
            " and {}",
            of(sources.len() as u64, "other source", "other sources")
        );
    }
    let arriving = node.rate.filter(|rate| *rate > 0.0);
    if let Some(per_second) = arriving {
        summary += &format!(", with more arriving at {}", rate(per_second));
    }
    let detail = format!(
        "Inspect the messages in {}, fix the cause, then redrive them.",
        node.name
    );
    Some(Finding::new(arriving.is_some(), summary, &detail))
}

fn blocked_group(node: &Node, now_ms: u64) -> Option<Finding> {
    let blocked = node.blocked_group.as_ref()?;
    let blocked_ms =
        Some(now_ms.saturating_sub(blocked.first_received_at_ms)).filter(|ms| *ms >= BLOCKED_MS)?;
    let summary = format!(
        "{} has {} blocked in group {} for {}",
        label(node),
        of(blocked.blocked_messages, "message", "messages"),
        blocked.group,
        age(blocked_ms)
    );
    let detail = format!(
        "Message {} was received but not deleted, and returns in {}. More consumers cannot help. If its consumer has stopped, release it on the queue's page or with `levada queues release`.",
        blocked.message_id,
        age(blocked.visible_at_ms.saturating_sub(now_ms))
    );
    Some(Finding::new(false, summary, &detail))
}

fn backlog(node: &Node) -> Option<Finding> {
    let count = node.backlog.filter(|count| *count > 0)?;
    if node.is_stopped {
        return Some(not_running(
            node,
            &of(count, "asynchronous event", "asynchronous events"),
        ));
    }
    let oldest_ms = node.oldest_age_ms.filter(|ms| *ms >= BACKLOG_AGE_MS)?;
    let mut summary = format!(
        "{} has a backlog of {}, the oldest {} old",
        label(node),
        of(count, "message", "messages"),
        age(oldest_ms)
    );
    let growth = node.growth.filter(|growth| *growth > 0.0);
    if let Some(growth) = growth {
        summary += &format!(", growing by {}", rate(growth));
    }
    let detail = match (node.kind, node.in_flight) {
        (Kind::Function, _) => "Check the function's errors and its concurrency limit.",
        (_, Some(0)) => {
            "No messages are in flight. Check that consumers are running and have permission to receive messages."
        }
        _ => "Consumers are active but behind. Check them for errors, or add more.",
    };
    Some(Finding::new(growth.is_some(), summary, detail))
}

fn not_running(function: &Node, backlog: &str) -> Finding {
    let summary = format!(
        "{} is not running and has a backlog of {backlog}",
        label(function)
    );
    let detail = format!(
        "Start it with `levada functions run {} -- COMMAND`, or run uploaded code with `levada functions host`.",
        function.name
    );
    Finding::new(true, summary, &detail)
}

fn connection(visible: &Visible<'_>, owner: &Node, link: &Link) -> Option<Finding> {
    let (edge, is_source) = (&link.edge, link.owner != link.from);
    let other = visible.node(if is_source { link.from } else { link.to });
    let count = edge.backlog.unwrap_or(0);
    let finding = |is_problem: bool, verb: &str, detail: &str| {
        let mut summary = format!("{} {verb} {}", label(owner), label(&other));
        if count > 0 {
            summary += &format!(": {} pending", of(count, "message", "messages"));
        }
        Some(Finding::new(is_problem, summary, detail))
    };
    let is_late = count > 0 && edge.oldest_age_ms >= Some(BACKLOG_AGE_MS);
    match &edge.error {
        Some(error) if is_source => finding(true, "is failing to process events from", error),
        Some(error) => finding(true, "cannot deliver to", error),
        None if edge.is_disabled && is_source => finding(
            false,
            "is paused and receives no events from",
            "Enable the event source to resume.",
        ),
        None if edge.is_disabled => None,
        None if other.is_missing => {
            let verb = if edge.is_dead_letter {
                "sends dead letters to missing"
            } else {
                "is connected to missing"
            };
            finding(
                false,
                verb,
                &format!(
                    "{} does not exist. Create it, or change the configuration.",
                    other.id
                ),
            )
        }
        None if is_source && owner.is_stopped && count > 0 => Some(not_running(
            owner,
            &format!("{} from {}", of(count, "event", "events"), other.name),
        )),
        None if is_late => {
            let verb = if is_source {
                "is behind in reading"
            } else {
                "is behind in delivering to"
            };
            finding(
                false,
                verb,
                &format!("The oldest message is {} old.", age(edge.oldest_age_ms?)),
            )
        }
        None => None,
    }
}
