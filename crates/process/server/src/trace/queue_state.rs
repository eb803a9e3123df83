//! Adds the steps that no request records: the current state of a queued message, and its timeouts and expiry.

use std::time::Duration;

use futures::future::{join_all, try_join_all};
use levada_admin_model::trace::{StepKind, TraceStep, duration};
use levada_broker::{Broker, MessageState, PeekedMessage, Queue, RouteError};
use levada_host::trace::Location;
use levada_types::ResourceId;
use levada_types::limits::MESSAGE_RETENTION_SECS_DEFAULT;
use levada_wire::message::Uuid;
use tokio::time::timeout;

use super::tree::Tree;

/// The copies whose state one lookup reads, and the time for that.
const READS_MAX: usize = 32;
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// `is_complete` says whether all recorded steps were found. Returns the number of copies whose state is unknown.
pub(super) async fn add(broker: &Broker, tree: &mut Tree, is_complete: bool) -> usize {
    let stays: Vec<_> = tree
        .entries
        .iter()
        .enumerate()
        .filter_map(|(index, entry)| Some((index, entry.location?)))
        .collect();
    let (mut unknown, mut reads) = (0, Vec::new());
    for &(index, location) in stays.iter().filter(|(index, _)| !has_left(tree, *index)) {
        unknown += 1;
        if reads.len() < READS_MAX {
            let state = state(broker, tree, index, location, is_complete);
            reads.push(
                async move { Some((index, timeout(READ_TIMEOUT, state).await.ok()?.ok()??)) },
            );
        }
    }
    for (index, step) in join_all(reads).await.into_iter().flatten() {
        tree.append(index, step);
        unknown -= 1;
    }
    for (index, _) in stays {
        add_timeouts(tree, index);
    }
    unknown
}

fn has_left(tree: &Tree, index: usize) -> bool {
    let mut children = tree.entries[index]
        .children
        .iter()
        .map(|child| &tree.entries[*child]);
    children.any(|child| {
        child.location.is_some()
            || matches!(
                child.step.kind,
                StepKind::Deleted | StepKind::Delivered | StepKind::Dropped
            )
    })
}

/// `None` if the message was removed for an unknown reason.
async fn state(
    broker: &Broker,
    tree: &Tree,
    index: usize,
    location: Location,
    is_complete: bool,
) -> Result<Option<TraceStep>, RouteError> {
    broker.catch_up_catalog().await?;
    let Some(queue) = broker.queues().get(ResourceId(location.queue)) else {
        return Ok(is_complete.then(|| {
            tree.derive(
                index,
                StepKind::Dropped,
                broker.now_ms(),
                "Its queue or subscription has been deleted.",
            )
        }));
    };
    let mut reads = Vec::new();
    for partition in queue.partitions.iter().filter(|partition| {
        location
            .partition
            .is_none_or(|number| number == partition.0)
    }) {
        reads.push(
            broker
                .queues()
                .message_at(&queue, *partition, location.position),
        );
    }
    let span_of = |message: &PeekedMessage| Some(message.record.as_ref()?.span_context()?.span);
    let found = try_join_all(reads)
        .await?
        .into_iter()
        .flatten()
        .find(|message| span_of(message) == Some(tree.entries[index].span));
    match found {
        Some(message) => current(
            broker,
            &queue,
            message,
            tree.derive(index, StepKind::Waiting, broker.now_ms(), ""),
        )
        .await
        .map(Some),
        None => Ok(removal(tree, index, &queue, broker.now_ms()).filter(|_| is_complete)),
    }
}

async fn current(
    broker: &Broker,
    queue: &Queue,
    message: PeekedMessage,
    mut step: TraceStep,
) -> Result<TraceStep, RouteError> {
    let group = message
        .record
        .map(|record| record.group)
        .unwrap_or_default();
    let mut remaining = |until: levada_types::Timestamp| {
        duration(
            step.visible_at_ms
                .insert(until.as_millis())
                .saturating_sub(step.at_ms),
        )
    };
    (step.kind, step.detail) = match message.state {
        MessageState::InFlight { until, .. } if queue.subscription.is_some() => (
            StepKind::Waiting,
            format!("The next attempt starts within {}.", remaining(until)),
        ),
        MessageState::Available if queue.subscription.is_some() => (
            StepKind::Waiting,
            "It waits for a delivery attempt.".to_owned(),
        ),
        MessageState::Available => (
            StepKind::Waiting,
            "It is available to consumers.".to_owned(),
        ),
        MessageState::Delayed(until) => (
            StepKind::Delayed,
            format!("Its delay ends in {}.", remaining(until)),
        ),
        MessageState::InFlight {
            until,
            blocked_messages,
            ..
        } => {
            let mut detail = format!(
                "It has not been deleted. Its visibility timeout ends in {}.",
                remaining(until)
            );
            if blocked_messages > 0 {
                detail += &format!(" It blocks {blocked_messages} more in group {group}.");
                step.blocked_group = group;
            }
            (StepKind::InFlight, detail)
        }
        MessageState::BlockedBy(position) => {
            let cause = match broker
                .queues()
                .message_at(queue, message.partition, position)
                .await?
            {
                Some(PeekedMessage {
                    record: Some(record),
                    state: MessageState::InFlight { until, .. },
                    ..
                }) => format!(
                    "message {}, which was received but not deleted. Its visibility timeout ends in {}",
                    Uuid::from_stored(&record.message_id).text(),
                    remaining(until)
                ),
                _ => "an earlier message".to_owned(),
            };
            step.blocked_group.clone_from(&group);
            (
                StepKind::Blocked,
                format!("Group {group} waits for {cause}."),
            )
        }
    };
    Ok(step)
}

/// Why a message was removed although no consumer deleted or moved it.
fn removal(tree: &Tree, index: usize, queue: &Queue, now_ms: u64) -> Option<TraceStep> {
    // In a standard queue, a dead letter retains its age.
    let mut origin = &tree.entries[index];
    while origin.step.kind == StepKind::DeadLettered
        && !queue.settings.fifo
        && let Some(parent) = origin
            .parent
            .filter(|parent| tree.entries[*parent].step.at_ms < origin.step.at_ms)
    {
        origin = &tree.entries[parent];
    }
    let retention_secs = queue
        .attributes
        .get("MessageRetentionPeriod")
        .and_then(|secs| secs.parse().ok())
        .unwrap_or(MESSAGE_RETENTION_SECS_DEFAULT);
    let retention_ms = u64::from(retention_secs) * 1_000;
    let (expired_ms, purged_ms) = (
        origin.step.at_ms + retention_ms,
        queue.purged_at.as_millis(),
    );
    if (tree.entries[index].step.at_ms..expired_ms).contains(&purged_ms) {
        return Some(tree.derive(index, StepKind::Purged, purged_ms, "PurgeQueue deleted it."));
    }
    (expired_ms <= now_ms).then(|| {
        tree.derive(
            index,
            StepKind::Expired,
            expired_ms,
            format!(
                "Nobody deleted it within the MessageRetentionPeriod of {}.",
                duration(retention_ms)
            ),
        )
    })
}

/// Inserts a step wherever a message became available again although its consumer did not return it.
fn add_timeouts(tree: &mut Tree, parent: usize) {
    let mut children = std::mem::take(&mut tree.entries[parent].children);
    // A receive is recorded after its commit, when a short timeout can already have moved the message.
    let moved = children
        .iter()
        .position(|child| tree.entries[*child].location.is_some());
    let received = children
        .iter()
        .rposition(|child| tree.entries[*child].step.kind == StepKind::Received);
    if let (Some(moved), Some(received)) = (moved, received)
        && moved < received
    {
        children[moved..=received].rotate_left(1);
    }
    let mut deadline_ms = None;
    for child in children {
        let TraceStep {
            kind,
            at_ms,
            visible_at_ms,
            ..
        } = tree.entries[child].step;
        if matches!(
            kind,
            StepKind::Received | StepKind::DeadLettered | StepKind::Waiting | StepKind::Blocked
        ) && let Some(deadline_ms) = deadline_ms.take()
        {
            tree.append(
                parent,
                tree.derive(
                    parent,
                    StepKind::Returned,
                    at_ms.min(deadline_ms),
                    "It was not deleted within its visibility timeout.",
                ),
            );
        }
        match kind {
            StepKind::Received | StepKind::VisibilityChanged => deadline_ms = visible_at_ms,
            StepKind::Returned | StepKind::Deleted => deadline_ms = None,
            _ => {}
        }
        tree.entries[parent].children.push(child);
    }
}
