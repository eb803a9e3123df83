//! Admin operations on topics, their subscriptions and delivery backlogs.
//!
//! An SQS subscription has a backlog only while its queue is unavailable or over quota. A count is null if the leader
//! of a partition did not respond.

use std::sync::Arc;

use levada_admin_model::topics as model;
use levada_broker::{DeliveryFailure, Queue, Topic};
use levada_engine::Subscription;
use levada_host::Host;
use levada_host::admin::{AdminCall, CountsByQueue, PAGE, Request, Scope, ViewError, total_counts};
use levada_host::expressions::{Budget, Expressions};
use levada_types::ResourceId;
use serde_json::{Value, json};

use crate::deliver::redacted_endpoint;
use crate::filters::Sample;

/// Maximum number of topics and subscriptions that `topics/failing` scans.
const SCANNED_ROWS_MAX: usize = 20_000;

/// Lists one page of topics.
pub(super) fn list(call: AdminCall<'_>, scope: &Scope, request: &Request) -> Value {
    let (topics, after) = page(call, scope, request.after.as_deref());
    let summaries = topics.iter().map(|topic| summary(scope, topic));
    json!(model::TopicList {
        origin: scope.origin(),
        topics: summaries.collect(),
        after
    })
}

fn page(call: AdminCall<'_>, scope: &Scope, after: Option<&str>) -> (Vec<Topic>, Option<String>) {
    call.list_page(
        after,
        &|after| {
            scope
                .broker
                .topics()
                .list(scope.account, &scope.region, after, PAGE)
        },
        &|topic: &Topic| (topic.row.name.clone(), topic.arn()),
    )
}

/// Describes one topic, with one page of its subscriptions.
pub(super) async fn show(
    host: &Host,
    scope: &Scope,
    request: &Request,
) -> Result<Value, ViewError> {
    let name = request.name()?;
    let after = match request.after.as_deref() {
        None => 0,
        Some(text) => text.parse().map_err(|_| {
            ViewError::Malformed(format!(
                "invalid pagination cursor {text:?}: use the cursor from the previous response"
            ))
        })?,
    };
    let broker = &scope.broker;
    let found = broker
        .topics()
        .find(scope.account, &scope.region, name)
        .await?;
    let topic = found.ok_or_else(|| scope.missing("topic", name))?;
    let rows = broker
        .topics()
        .subscriptions_of_topic(topic.row.topic, after, PAGE);
    let queues: Vec<Arc<Queue>> = rows
        .iter()
        .filter_map(|row| broker.queues().get(row.backlog_queue()))
        .collect();
    let holds = broker.queues().stats(&queues).await;
    let last = rows.last().filter(|_| rows.len() == PAGE);
    Ok(json!(model::TopicDetails {
        origin: scope.origin(),
        topic: summary(scope, &topic),
        attributes: topic.row.attributes.clone(),
        tags: topic.row.tags.clone(),
        partitions: topic.partitions().iter().map(|p| p.0).collect(),
        subscriptions: rows
            .iter()
            .map(|row| subscription(host, &topic.arn(), row, &holds))
            .collect(),
        after: last.map(|row| row.number.to_string())
    }))
}

pub(super) fn subscription(
    host: &Host,
    topic_arn: &str,
    row: &Subscription,
    holds: &CountsByQueue,
) -> model::Subscription {
    let attributes = row
        .attributes()
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    let failure = host
        .deliveries
        .failure(topic_arn, &row.endpoint)
        .map(|failure| model::DeliveryError {
            at_ms: failure.at_ms,
            status: None,
            detail: failure.message,
            delivered_since: false,
        });
    let held = total_counts(row.backlog_queue(), holds)
        .filter(|held| row.queue != 0 || held.counts.ready + held.counts.in_flight > 0);
    model::Subscription {
        number: row.number.to_string(),
        topic: None,
        protocol: row.protocol.to_string(),
        endpoint: redacted_endpoint(&row.endpoint),
        confirmed: row.is_confirmed(),
        owner: row.account.to_string(),
        created_at_ms: row.created_at,
        filter: row.attribute("FilterPolicy").map(str::to_owned),
        attributes: attributes.collect(),
        is_pushed: row.queue != 0,
        backlog: held.map(|h| h.counts.ready + h.counts.in_flight + h.counts.delayed),
        oldest_age_ms: held.and_then(|h| h.oldest_age_ms),
        last_error: match last_error(row.backlog_queue(), holds) {
            // Prefer the delivery queue's record of the error, because it includes the status code.
            Some(error)
                if !error.delivered_since
                    || failure.is_none()
                    || !row.endpoint.starts_with("arn:") =>
            {
                Some(error)
            }
            _ => failure,
        },
    }
}

/// Reports which subscriptions would receive a sample message, and whether a draft filter policy matches it.
pub(super) async fn try_sample(
    expressions: &Expressions,
    scope: &Scope,
    request: &Request,
) -> Result<Value, ViewError> {
    let name = request.name()?;
    let broker = &scope.broker;
    let found = broker
        .topics()
        .find(scope.account, &scope.region, name)
        .await?;
    let topic = found.ok_or_else(|| scope.missing("topic", name))?;
    let rows = broker
        .topics()
        .subscriptions_of_topic(topic.row.topic, 0, PAGE);
    let tested =
        expressions.run_metered(scope.account, |budget| test_filters(request, &rows, budget));
    tested
        .await?
        .map_err(|error| ViewError::Malformed(error.to_string()))?
}

fn test_filters(
    request: &Request,
    rows: &[Arc<levada_engine::Subscription>],
    budget: &Budget,
) -> Result<Value, ViewError> {
    let text = request.record.as_deref().unwrap_or_default();
    let sample = Sample::new(&request.attributes, text);
    let draft = request.policy.as_deref().map(|policy| {
        let policy_scope = request.policy_scope.as_deref().unwrap_or_default();
        sample.rejection_by_draft(policy, policy_scope, budget)
    });
    let draft = draft
        .transpose()
        .map_err(|why| ViewError::Malformed(format!("invalid filter policy: {why}")))?;
    let subscriptions = rows.iter().map(|row| {
        let reason = sample
            .rejection_by(row, budget)
            .map(|mismatch| mismatch.to_string());
        model::FilterResult {
            number: row.number.to_string(),
            passes: reason.is_none(),
            reason,
        }
    });
    Ok(json!(model::FilterTest {
        passes: draft.as_ref().map(Option::is_none),
        reason: draft.flatten().map(|mismatch| mismatch.to_string()),
        subscriptions: subscriptions.collect()
    }))
}

/// Lists the subscriptions of all topics whose latest delivery failed.
pub(super) async fn failing(call: AdminCall<'_>, scope: &Scope) -> Value {
    let (host, broker) = (call.host, &scope.broker);
    let mut found = Vec::new();
    let (mut after, mut scanned) = (None, 0);
    while scanned < SCANNED_ROWS_MAX {
        let (topics, next) = page(call, scope, after.as_deref());
        let mut rows = Vec::new();
        for topic in &topics {
            let subscriptions = broker
                .topics()
                .subscriptions_of_topic(topic.row.topic, 0, PAGE);
            rows.extend(subscriptions.into_iter().map(|row| (topic, row)));
        }
        let queues = rows
            .iter()
            .filter_map(|(_, row)| broker.queues().get(row.backlog_queue()));
        let holds = broker.queues().stats(&queues.collect::<Vec<_>>()).await;
        for (topic, row) in &rows {
            let mut summary = subscription(host, &topic.arn(), row, &holds);
            if summary.is_failing() {
                summary.topic = Some(topic.row.name.clone());
                found.push(summary);
            }
        }
        scanned += rows.len() + topics.len();
        after = next;
        if after.is_none() {
            break;
        }
    }
    json!(model::Failing {
        at_ms: broker.now_ms(),
        subscriptions: found
    })
}

/// Returns the latest failure across all queue partitions, and whether a message was delivered after it.
fn last_error(queue: ResourceId, holds: &CountsByQueue) -> Option<model::DeliveryError> {
    let partitions = holds.get(&queue)?.iter();
    let failures: Vec<&DeliveryFailure> = partitions.filter_map(|p| p.failure.as_ref()).collect();
    let last = failures.iter().max_by_key(|failure| failure.at)?;
    let delivered_at = failures.iter().filter_map(|f| f.delivered_at).max();
    Some(model::DeliveryError {
        at_ms: last.at.as_millis(),
        status: last.status,
        detail: last.detail.clone(),
        delivered_since: delivered_at >= Some(last.at),
    })
}

fn summary(scope: &Scope, topic: &Topic) -> model::Topic {
    let counts = scope.broker.topics().subscription_counts(topic.row.topic);
    model::Topic {
        name: topic.row.name.clone(),
        fifo: topic.is_fifo(),
        created_at_ms: topic.row.created_at,
        confirmed: counts.confirmed as u64,
        pending: counts.pending as u64,
        deleted: counts.deleted,
    }
}

#[cfg(test)]
mod tests {
    use levada_broker::QueuePartition;
    use levada_types::{PartitionId, Timestamp};

    use super::*;

    #[test]
    fn last_error_is_latest_failure_across_partitions() {
        let queue_partition = |n: u32, failure: Option<(u64, Option<u64>)>| QueuePartition {
            partition: PartitionId(n),
            leader: None,
            stats: None,
            failure: failure.map(|(at, delivered_at)| DeliveryFailure {
                at: Timestamp::from_millis(at),
                status: None,
                detail: format!("of partition {n}"),
                delivered_at: delivered_at.map(Timestamp::from_millis),
            }),
        };
        let error_state = |partitions: Vec<QueuePartition>| {
            let error = last_error(
                ResourceId(1),
                &CountsByQueue::from([(ResourceId(1), partitions)]),
            )?;
            Some((error.at_ms, error.delivered_since))
        };
        assert_eq!(
            error_state(vec![queue_partition(1, None), queue_partition(2, None)]),
            None
        );
        let first = || queue_partition(1, Some((10, Some(15))));
        let failed = Some((20, false));
        assert_eq!(
            error_state(vec![first(), queue_partition(2, Some((20, None)))]),
            failed
        );
        assert_eq!(
            error_state(vec![first(), queue_partition(2, None)]),
            Some((10, true))
        );
        // A later delivery from another partition shows that the endpoint has recovered.
        let later = queue_partition(1, Some((10, Some(25))));
        let well = Some((20, true));
        assert_eq!(
            error_state(vec![later, queue_partition(2, Some((20, None)))]),
            well
        );
    }
}
