//! Explains an unread message with the consumers of a queue or stream that has the same or a similar name.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use levada_admin_model::topology::{Graph, Kind, Node};
use levada_admin_model::trace::{StepKind, duration};
use levada_host::admin::AdminCall;
use levada_host::auth::resource::Arn;
use levada_host::trace::{Poll, Query};
use tokio::time::Instant;

use super::hints;
use super::members::Members;
use super::tree::Tree;

/// The resources that one lookup explains.
const RESOURCES_MAX: usize = 4;
/// The consumers that it names for each.
const CONSUMERS_MAX: usize = 3;
/// A poll counts if it was made after the message arrived, or at most this long before.
const EARLIER_POLL_MS_MAX: u64 = 300_000;

pub(super) async fn add(
    call: AdminCall<'_>,
    members: &mut Members<'_>,
    tree: &mut Tree,
    readable: &BTreeSet<String>,
) {
    let deadline = Instant::now() + hints::TIMEOUT;
    let mut known = BTreeMap::new();
    for (index, arrived_ms) in unread(tree) {
        let step = &mut tree.entries[index].step;
        if known.len() < RESOURCES_MAX
            && readable.contains(&step.resource)
            && !known.contains_key(&step.resource)
        {
            let own = Node::placeholder(&step.resource);
            let hints = explain(call, members, &own, arrived_ms, deadline).await;
            known.insert(own.id, hints);
        }
        for hint in known.get(&step.resource).into_iter().flatten() {
            step.detail = format!("{} {hint}", step.detail);
        }
    }
}

/// The current steps of the messages that no consumer has received, each with the time of its arrival.
fn unread(tree: &Tree) -> Vec<(usize, u64)> {
    let kind = |index: &usize| tree.entries[*index].step.kind;
    let stays = tree.entries.iter().filter_map(|entry| {
        let waiting = *(entry.children.last()).filter(|last| kind(last) == StepKind::Waiting)?;
        let resource = Node::placeholder(&entry.step.resource).kind;
        let is_received = entry
            .children
            .iter()
            .any(|child| kind(child) == StepKind::Received);
        (matches!(resource, Kind::Queue | Kind::Stream) && !is_received)
            .then_some((waiting, entry.step.at_ms))
    });
    stays.collect()
}

async fn explain(
    call: AdminCall<'_>,
    members: &mut Members<'_>,
    own: &Node,
    arrived_ms: u64,
    deadline: Instant,
) -> Vec<String> {
    let query = Query {
        polled_name: Some(own.name.clone()),
        // Without a caller, any account can be inspected.
        includes_other_accounts: call.caller.is_none(),
        ..Query::default()
    };
    let responses = members.query(query).await.into_iter();
    let mut polls = Vec::from_iter(responses.flat_map(|(found, _)| found.polls));
    polls.retain(|poll| Node::placeholder(&poll.resource).kind == own.kind);
    polls.sort_by_key(|poll| Reverse(poll.at_ms));
    // The resource has an active consumer, which has not reached the message yet.
    let is_consumer =
        |poll: &Poll| poll.resource == own.id && poll.error.is_empty() && poll.at_ms > arrived_ms;
    if polls.iter().any(is_consumer) {
        return Vec::new();
    }
    let (mut sentences, mut seen) = (Vec::new(), BTreeSet::new());
    for poll in &polls {
        // A request can have failed only because it preceded the creation of the queue.
        let is_relevant = if poll.resource == own.id {
            !poll.error.is_empty() && poll.at_ms >= arrived_ms
        } else {
            poll.at_ms + EARLIER_POLL_MS_MAX >= arrived_ms
        };
        if seen.insert(&poll.resource) && is_relevant && call.may_trace(&poll.resource).await {
            sentences.push(describe_poll(poll, own, call.host.now_ms()));
        }
    }
    let graph = hints::topology(call, members.account, "topology/graph", &own.name, deadline).await;
    sentences.extend(describe_routes(&graph, own));
    sentences.truncate(CONSUMERS_MAX);
    sentences
}

fn describe_poll(poll: &Poll, own: &Node, now_ms: u64) -> String {
    let (consumer, error) = (&poll.consumer, &poll.error);
    let ago = duration(now_ms.saturating_sub(poll.at_ms));
    if poll.resource == own.id {
        return format!(
            "A request of {consumer} to receive from it failed {ago} ago with {error}."
        );
    }
    let (location, mistake) = difference(own, &Node::placeholder(&poll.resource));
    let result = if error.is_empty() {
        String::new()
    } else {
        format!(", and got {error}")
    };
    format!("The consumer {consumer} polled {location} {ago} ago{result}: check its {mistake}.")
}

/// The mappings, pipes and delivery streams of a similarly named resource, if the resource itself has none.
fn describe_routes(graph: &Graph, own: &Node) -> Vec<String> {
    let routes = graph.edges.iter().filter(|edge| !edge.is_dead_letter);
    if routes.clone().any(|edge| edge.from == own.id) {
        return Vec::new();
    }
    let sentences = routes.filter_map(|edge| {
        let (source, consumer) = (Node::placeholder(&edge.from), Node::placeholder(&edge.to));
        ((source.kind, &source.name) == (own.kind, &own.name)).then(|| {
            let (location, mistake) = difference(own, &source);
            let (noun, name) = (consumer.kind.noun(), &consumer.name);
            format!("The {noun} {name} reads {location}: check its {mistake}.")
        })
    });
    sentences.collect()
}

/// Describes the other resource, and names the setting that differs.
fn difference(own: &Node, other: &Node) -> (String, &'static str) {
    let account = |node: &Node| Arn::parse(&node.id).map(|arn| arn.account);
    let location = format!(
        "the {} {} in {}",
        other.kind.noun(),
        other.name,
        other.region
    );
    match account(other).filter(|other| Some(*other) != account(own)) {
        Some(account) => (format!("{location} of account {account}"), "access key"),
        None if other.region != own.region => (location, "region"),
        None => (location, "spelling of the name"),
    }
}
