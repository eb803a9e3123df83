//! Admin operations on queues: message counts, in total and by partition, and the waiting messages.
//!
//! A count is null if the leader of one of its partitions did not respond.

mod in_flight;
mod removal;
mod search;
pub(crate) mod topology;

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_admin_model::node_names::NodeNames;
use levada_admin_model::queues as model;
use levada_broker::{DeadLetters, PEEK_MESSAGES_MAX, PartitionStats, Queue, QueuePartition};
use levada_host::Caller;
use levada_host::admin::{
    AdminCall, AdminOperation, AdminResult, CountsByQueue, PAGE, Request, Scope, Target, ViewError,
    total_counts,
};
use levada_types::{PartitionId, ResourceId};
use serde_json::{Value, json};

use crate::actions::{RECEIVE_KEY_OPERATIONS, check_key};

/// The default number of messages for `queues/peek`.
const PEEK_MESSAGES_DEFAULT: usize = 10;
/// Maximum number of source queues that are listed for a dead-letter queue.
const DEAD_LETTER_SOURCES_MAX: usize = 1_000;
/// Maximum number of blocked FIFO groups that `queues/show` lists.
const BLOCKED_GROUPS_MAX: usize = 5;

const QUEUE: Target = Target::Named("sqs", "");
const RECEIVE: &[&str] = &["sqs:receivemessage"];
const REMOVE: &[&str] = &["sqs:receivemessage", "sqs:deletemessage"];

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("queues/list", Target::Collection)
        .equivalent_to(&["sqs:listqueues", "sqs:getqueueattributes"]),
    AdminOperation::view("queues/show", QUEUE).equivalent_to(&["sqs:getqueueattributes"]),
    AdminOperation::view("queues/peek", QUEUE)
        .equivalent_to(RECEIVE)
        .with_key_check(may_decrypt),
    AdminOperation::view("queues/search", QUEUE)
        .granted_by("queues/peek")
        .equivalent_to(RECEIVE)
        .with_key_check(may_decrypt),
    AdminOperation::change("queues/release-messages", QUEUE)
        .granted_by("queues/peek")
        .also_requiring(&["sqs:changemessagevisibility"]),
    AdminOperation::change("queues/delete-messages", QUEUE)
        .granted_by("queues/peek")
        .also_requiring(REMOVE)
        .with_key_check(may_decrypt),
    AdminOperation::change("queues/redrive-messages", QUEUE)
        .granted_by("queues/peek")
        .also_requiring(REMOVE)
        .with_key_check(may_decrypt),
];

/// Checks the queue's KMS key as `ReceiveMessage` does.
fn may_decrypt(call: AdminCall<'_>, caller: &Caller) -> Result<(), ViewError> {
    let (scope, request) = (call.local_scope()?, call.parse::<Request>()?);
    let name = request.name()?;
    let missing = || scope.missing("queue", name);
    let key = (
        scope.account,
        scope.region.clone(),
        name.parse().map_err(|_| missing())?,
    );
    let queue = scope.broker.queues().find_local(&key).ok_or_else(missing)?;
    check_key(call.host, caller, &queue, RECEIVE_KEY_OPERATIONS).map_err(ViewError::denied)
}

pub(crate) async fn call(call: AdminCall<'_>) -> AdminResult {
    let (scope, request) = call.scope().await?;
    match call.name {
        "queues/list" => Ok(list(call, &scope, &request).await),
        "queues/show" => show(call, &scope, request.name()?).await,
        "queues/peek" => peek(call.host, &scope, &request).await,
        "queues/release-messages" => {
            let queue = find(&scope, request.name()?).await?;
            Ok(json!(in_flight::release(call, &queue, &request).await?))
        }
        "queues/search" => {
            let queue = find(&scope, request.name()?).await?;
            Ok(json!(search::step(&scope.broker, &queue, &request).await?))
        }
        "queues/delete-messages" | "queues/redrive-messages" => {
            let queue = find(&scope, request.name()?).await?;
            let target = match &request.to {
                _ if call.name == "queues/delete-messages" => removal::Target::Delete,
                Some(name) => removal::Target::Queue(find(&scope, name).await?),
                None => removal::Target::Source,
            };
            Ok(json!(
                removal::remove(call, &queue, &request.messages, target).await?
            ))
        }
        _ => Err(call.unknown()),
    }
}

/// Lists one page of queues.
async fn list(call: AdminCall<'_>, scope: &Scope, request: &Request) -> Value {
    let prefix = request.prefix.as_deref().unwrap_or_default();
    let (queues, after) = call.list_page(
        request.after.as_deref(),
        &|after| {
            scope
                .broker
                .queues()
                .list(scope.account, &scope.region, prefix, after, PAGE)
        },
        &|queue: &Arc<Queue>| (queue.name.to_string(), queue.arn.to_string()),
    );
    let (found, holds) = collect_stats(call, &queues).await;
    let summaries = queues
        .iter()
        .zip(&found)
        .map(|(queue, dead_letter_queue)| summary(queue, dead_letter_queue.as_ref(), &holds));
    json!(model::QueueList {
        origin: scope.origin(),
        queues: summaries.collect(),
        after
    })
}

/// Describes one queue and its partitions.
async fn show(call: AdminCall<'_>, scope: &Scope, name: &str) -> Result<Value, ViewError> {
    let queue = find(scope, name).await?;
    let (found, holds) = collect_stats(call, std::slice::from_ref(&queue)).await;
    let partitions = holds.get(&queue.id).map_or(&[][..], Vec::as_slice);
    let mut sources =
        scope
            .broker
            .queues()
            .dead_letter_sources(queue.id, None, DEAD_LETTER_SOURCES_MAX);
    sources.retain(|source| call.may_list(&source.arn));
    let names = NodeNames::new(scope.broker.peer_addresses());
    let blocked_groups = if may_have_blocked_groups(&queue, total_counts(queue.id, &holds)) {
        in_flight::blocked_groups(&scope.broker, &queue, BLOCKED_GROUPS_MAX).await
    } else {
        Vec::new()
    };
    Ok(json!(model::QueueDetails {
        blocked_groups,
        origin: scope.origin(),
        queue: summary(&queue, found.first().and_then(Option::as_ref), &holds),
        created_at_ms: queue.created_at.as_millis(),
        modified_at_ms: queue.modified_at.as_millis(),
        tags: queue.tags.clone(),
        dead_letter_sources: sources.iter().map(|s| s.name.to_string()).collect(),
        partitions: partitions
            .iter()
            .map(|p| partition_summary(p, &names))
            .collect()
    }))
}

fn may_have_blocked_groups(queue: &Queue, total: Option<PartitionStats>) -> bool {
    queue.settings.fifo
        && total.is_some_and(|total| total.counts.ready > 0 && total.counts.in_flight > 0)
}

/// Returns messages without receiving them.
async fn peek(
    host: &levada_host::Host,
    scope: &Scope,
    request: &Request,
) -> Result<Value, ViewError> {
    let count = request.count.unwrap_or(PEEK_MESSAGES_DEFAULT);
    if !(1..=PEEK_MESSAGES_MAX).contains(&count) {
        return Err(ViewError::Malformed(format!(
            "the message count must be 1 to {PEEK_MESSAGES_MAX}, not {count}; use the cursor in the response to get more"
        )));
    }
    let mut after = match &request.after {
        Some(text) => cursor(text).ok_or_else(|| {
            ViewError::Malformed(format!(
                "invalid pagination cursor {text:?}: use the cursor from the previous response, such as 3:12,5:40"
            ))
        })?,
        None => BTreeMap::new(),
    };
    let queue = find(scope, request.name()?).await?;
    if let Some(partition) = request.partition {
        let others = queue.partitions.iter().filter(|other| other.0 != partition);
        // Skips the other partitions by starting after their last position.
        after.extend(others.map(|other| (*other, u64::MAX)));
    }
    let selection = in_flight::selection(request.state.as_deref())?;
    let peek = scope
        .broker
        .queues()
        .peek(&queue, selection, &after, count)
        .await?;
    let mut messages = Vec::with_capacity(peek.messages.len());
    for message in peek.messages {
        messages.push(crate::actions::describe_message(host, &queue, message).await);
    }
    let after = peek.after.iter().map(|(p, from)| format!("{}:{from}", p.0));
    Ok(json!(model::Peek {
        queue: queue.name.to_string(),
        at_ms: scope.broker.now_ms(),
        messages,
        after: after.collect::<Vec<_>>().join(","),
        more: peek.more,
        unavailable_partitions: peek.unavailable.iter().map(|p| p.0).collect()
    }))
}

async fn find(scope: &Scope, name: &str) -> Result<Arc<Queue>, ViewError> {
    let missing = || scope.missing("queue", name);
    let parsed = name.parse().map_err(|_| missing())?;
    let broker = &scope.broker;
    let found = broker.queues().find(scope.account, &scope.region, &parsed);
    found.await?.ok_or_else(missing)
}

/// Returns each queue's dead-letter queue, and the message counts of all these queues that the caller may list.
async fn collect_stats(
    call: AdminCall<'_>,
    queues: &[Arc<Queue>],
) -> (Vec<Option<DeadLetters>>, CountsByQueue) {
    let broker = call.host.broker();
    let found: Vec<Option<DeadLetters>> = queues
        .iter()
        .map(|queue| broker.queues().dead_letters_of(queue))
        .collect();
    let targets = found.iter().flatten().filter_map(|d| d.queue.clone());
    let all: BTreeMap<ResourceId, Arc<Queue>> = queues
        .iter()
        .cloned()
        .chain(targets.filter(|target| call.may_list(&target.arn)))
        .map(|queue| (queue.id, queue))
        .collect();
    let all: Vec<Arc<Queue>> = all.into_values().collect();
    let holds = broker.queues().stats(&all).await;
    (found, holds)
}

fn summary(
    queue: &Queue,
    dead_letter_queue: Option<&DeadLetters>,
    holds: &CountsByQueue,
) -> model::Queue {
    let counts_of = |queue: &Queue| counts(total_counts(queue.id, holds));
    model::Queue {
        name: queue.name.to_string(),
        fifo: queue.settings.fifo,
        counts: counts_of(queue),
        dead_letters: dead_letter_queue.map(|d| model::DeadLetters {
            queue: d.policy.target.name.to_string(),
            receive_count_max: d.policy.receive_count_max.into(),
            exists: d.queue.is_some(),
            messages: d.queue.as_ref().and_then(|queue| counts_of(queue).total()),
        }),
    }
}

fn partition_summary(queue_partition: &QueuePartition, names: &NodeNames) -> model::QueuePartition {
    let leader = queue_partition.leader.map(|node| node.to_string());
    model::QueuePartition {
        partition: queue_partition.partition.0,
        leader_name: leader.as_ref().and_then(|id| names.get(id)).map(Into::into),
        leader,
        counts: counts(queue_partition.stats),
    }
}

fn counts(holds: Option<PartitionStats>) -> model::Counts {
    model::Counts {
        waiting: holds.map(|h| h.counts.ready),
        in_flight: holds.map(|h| h.counts.in_flight),
        delayed: holds.map(|h| h.counts.delayed),
        accepted: holds.map(|h| h.accepted),
        oldest_age_ms: holds.and_then(|h| h.oldest_age_ms),
    }
}

/// Parses a peek cursor, which has a position for each partition.
fn cursor(text: &str) -> Option<BTreeMap<PartitionId, u64>> {
    let entry = |entry: &str| {
        let (partition, from) = entry.split_once(':')?;
        Some((PartitionId(partition.parse().ok()?), from.parse().ok()?))
    };
    text.split(',').map(entry).collect()
}

#[cfg(test)]
mod tests {
    use levada_broker::QueueCounts;

    use super::*;

    fn partition_stats(ready: u64, oldest_age_ms: Option<u64>) -> PartitionStats {
        PartitionStats {
            counts: QueueCounts {
                ready,
                in_flight: 1,
                delayed: 0,
            },
            accepted: 10,
            oldest_age_ms,
        }
    }

    fn queue_stats(of: &[Option<PartitionStats>]) -> CountsByQueue {
        let queue_partition = |(n, holds): (u32, &Option<PartitionStats>)| QueuePartition {
            partition: PartitionId(n),
            leader: None,
            stats: *holds,
            failure: None,
        };
        let partitions = (1..).zip(of).map(queue_partition).collect();
        BTreeMap::from([(ResourceId(1), partitions)])
    }

    #[test]
    fn queue_total_requires_responses_from_all_partitions() {
        let all = queue_stats(&[
            Some(partition_stats(3, Some(70))),
            Some(partition_stats(0, None)),
        ]);
        let sum = total_counts(ResourceId(1), &all).unwrap();
        assert_eq!((sum.counts.ready, sum.counts.in_flight), (3, 2));
        assert_eq!((sum.accepted, sum.oldest_age_ms), (20, Some(70)));
        let some = queue_stats(&[Some(partition_stats(3, Some(70))), None]);
        assert_eq!(total_counts(ResourceId(1), &some), None);
        assert_eq!(counts(None).waiting, None);
    }

    #[test]
    fn peek_cursor_accepts_only_partition_position_pairs() {
        let read = cursor("3:12,5:40").unwrap();
        assert_eq!(read, [(PartitionId(3), 12), (PartitionId(5), 40)].into());
        for bad in ["", "3", "3:", "3:1,", "a:1", "-1:2"] {
            assert_eq!(cursor(bad), None, "{bad}");
        }
    }
}
