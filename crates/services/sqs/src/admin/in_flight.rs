//! Finds blocked FIFO groups, and releases in-flight messages.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_admin_model::queues::{BlockedGroup, Released};
use levada_broker::{Broker, MessageState, PEEK_MESSAGES_MAX, PeekedMessage, Queue, Selection};
use levada_engine::proto::VisibilityResult;
use levada_host::admin::{AdminCall, Request, ViewError};
use levada_host::trace::{SpanContext, StepKind};
use levada_types::Receipt;
use levada_wire::message::Uuid;

/// Parses the `state` of a request.
pub(super) fn selection(state: Option<&str>) -> Result<Selection, ViewError> {
    match state {
        None | Some("available") => Ok(Selection::Available),
        Some("all") => Ok(Selection::All),
        Some("in-flight") => Ok(Selection::InFlight),
        Some("delayed") => Ok(Selection::Delayed),
        Some(other) => Err(ViewError::Malformed(format!(
            "invalid state {other:?}: expected available, in-flight, delayed or all"
        ))),
    }
}

/// Lists up to `max` FIFO groups whose messages wait behind an in-flight message, oldest first. Skips unavailable
/// partitions.
pub(super) async fn blocked_groups(
    broker: &Broker,
    queue: &Queue,
    max: usize,
) -> Vec<BlockedGroup> {
    let describe = |message: PeekedMessage| {
        let (
            record,
            MessageState::InFlight {
                until,
                blocked_messages,
                ..
            },
        ) = (message.record?, message.state)
        else {
            return None;
        };
        Some(BlockedGroup {
            message_id: Uuid::from_stored(&record.message_id).text().to_string(),
            group: record.group,
            first_received_at_ms: message.first_received_at?.as_millis(),
            visible_at_ms: until.as_millis(),
            blocked_messages,
        })
    };
    let peek = broker
        .queues()
        .peek(queue, Selection::Blocking, &BTreeMap::new(), max)
        .await;
    peek.unwrap_or_default()
        .messages
        .into_iter()
        .filter_map(describe)
        .collect()
}

struct InFlight {
    id: String,
    receipt: Receipt,
    span: Option<SpanContext>,
}

/// `queues/release-messages`: ends the visibility timeout of the messages with the requested IDs or FIFO group.
pub(super) async fn release(
    call: AdminCall<'_>,
    queue: &Arc<Queue>,
    request: &Request,
) -> Result<Released, ViewError> {
    let broker = call.host.broker();
    let found = find(broker, queue, request).await?;
    let changes: Vec<_> = found.iter().map(|message| (message.receipt, 0)).collect();
    let mut released = Vec::new();
    for (message, result) in found
        .into_iter()
        .zip(broker.queues().change_visibility(queue, &changes).await?)
    {
        if result == VisibilityResult::Changed {
            if let Some(parent) = message.span {
                call.host
                    .tracer
                    .step(parent, StepKind::Returned, &queue.arn)
                    .detail("It was released with the CLI or the console.")
                    .record();
            }
            released.push(message.id);
        }
    }
    if released.is_empty() {
        return Err(ViewError::Unknown(format!(
            "no such message is in flight; see `levada queues peek {} --state in-flight`",
            queue.name
        )));
    }
    Ok(Released { released })
}

/// Scans the in-flight messages. The queue's in-flight limit bounds the scan.
async fn find(
    broker: &Broker,
    queue: &Queue,
    request: &Request,
) -> Result<Vec<InFlight>, ViewError> {
    if request.group.is_some() && !queue.settings.fifo {
        return Err(ViewError::Malformed(
            "only a group of a FIFO queue can be released; specify message IDs instead".to_owned(),
        ));
    }
    if request.messages.len() > PEEK_MESSAGES_MAX {
        return Err(ViewError::Malformed(format!(
            "select at most {PEEK_MESSAGES_MAX} messages"
        )));
    }
    let mut found = Vec::new();
    for &partition in &queue.partitions {
        let (mut from, mut has_more) = (1, true);
        while has_more && (request.group.is_some() || found.len() < request.messages.len()) {
            let messages;
            (messages, has_more) = broker
                .queues()
                .scan_partition(queue, Selection::InFlight, partition, from, usize::MAX)
                .await?;
            for message in messages {
                from = message.position + 1;
                let (Some(record), MessageState::InFlight { generation, .. }) =
                    (message.record, message.state)
                else {
                    continue;
                };
                let id = Uuid::from_stored(&record.message_id).text().to_string();
                if request.group.as_ref() == Some(&record.group)
                    || request
                        .messages
                        .iter()
                        .any(|requested| requested.trim().eq_ignore_ascii_case(&id))
                {
                    found.push(InFlight {
                        id,
                        receipt: Receipt {
                            partition,
                            queue: queue.id,
                            position: message.position,
                            generation,
                        },
                        span: record.span_context(),
                    });
                }
            }
        }
    }
    Ok(found)
}
