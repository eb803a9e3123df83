//! `queues/delete-messages` and `queues/redrive-messages`: remove chosen messages without receiving any others.
//!
//! Each message can have its own destination, so destinations are authorized here. Every message is validated
//! before the first one is removed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use levada_admin_model::queues::Removed;
use levada_broker::{Broker, PEEK_MESSAGES_MAX, Queue, RouteError, Selection};
use levada_engine::proto::{Record, Removal};
use levada_host::admin::{AdminCall, ViewError};
use levada_host::random;
use levada_host::trace::StepKind;
use levada_types::{PartitionId, ResourceId};
use levada_wire::message::Uuid;

use crate::actions::{SEND_KEY_OPERATIONS, check_key};

/// The destination of removed messages.
pub(super) enum Target {
    Delete,
    /// The queue that each dead letter came from.
    Source,
    Queue(Arc<Queue>),
}

pub(super) async fn remove(
    call: AdminCall<'_>,
    queue: &Queue,
    selectors: &[String],
    target: Target,
) -> Result<Removed, ViewError> {
    let broker = call.host.broker();
    if selectors.len() > PEEK_MESSAGES_MAX {
        return Err(invalid(&format!(
            "select at most {PEEK_MESSAGES_MAX} messages"
        )));
    }
    // Sorting by position preserves the order within a FIFO group.
    let selected: Option<BTreeSet<_>> = selectors.iter().map(|text| parse_selector(text)).collect();
    let selected =
        selected.ok_or_else(|| invalid("specify each message as PARTITION:POSITION:MESSAGE_ID"))?;
    let mut commands: BTreeMap<PartitionId, Vec<Removal>> = BTreeMap::new();
    let mut deleted_spans = Vec::new();
    for &(partition, position, id) in &selected {
        let Some(record) = read(broker, queue, partition, position, id).await? else {
            continue;
        };
        let mut removal = Removal {
            position,
            group: record.group.clone(),
            ..Removal::default()
        };
        if let Some(to) = destination(broker, queue, &record, &target)? {
            authorize_send(call, &to).await?;
            removal.to_queue = to.id.0;
            removal.to_partition = to
                .partition_for(&record.group, position)
                .ok_or(RouteError::Unavailable)?
                .0;
            removal.new_message_id = Bytes::copy_from_slice(&random::uuid().0);
        }
        deleted_spans.extend(
            record
                .span_context()
                .filter(|_| removal.to_queue == 0)
                .map(|span| (partition, span)),
        );
        commands.entry(partition).or_default().push(removal);
    }
    let mut removed = 0;
    for (partition, removals) in commands {
        let requested = removals.len() as u32;
        let count = broker
            .queues()
            .remove_messages(queue, partition, removals)
            .await?;
        removed += u64::from(count);
        // Trace the deletions only if all succeeded, because a partial result does not say which messages were removed.
        for (_, parent) in deleted_spans
            .iter()
            .filter(|(of, _)| *of == partition && count == requested)
        {
            call.host
                .tracer
                .step(*parent, StepKind::Deleted, &queue.arn)
                .detail("It was deleted in the console.")
                .record();
        }
    }
    Ok(Removed {
        removed,
        missing: selected.len() as u64 - removed,
    })
}

fn parse_selector(text: &str) -> Option<(PartitionId, u64, &str)> {
    let mut fields = text.splitn(3, ':');
    Some((
        PartitionId(fields.next()?.parse().ok()?),
        fields.next()?.parse().ok()?,
        fields.next()?,
    ))
}

/// Reads an available message. The ID distinguishes it from one at the same position in a recreated queue.
async fn read(
    broker: &Broker,
    queue: &Queue,
    partition: PartitionId,
    position: u64,
    id: &str,
) -> Result<Option<Record>, RouteError> {
    if !queue.partitions.contains(&partition) {
        return Ok(None);
    }
    let (mut messages, _) = broker
        .queues()
        .scan_partition(queue, Selection::Available, partition, position, 1)
        .await?;
    let record = messages.pop().and_then(|message| message.record);
    Ok(record.filter(|record| {
        record.position == position && Uuid::from_stored(&record.message_id).text().as_str() == id
    }))
}

fn destination(
    broker: &Broker,
    queue: &Queue,
    record: &Record,
    target: &Target,
) -> Result<Option<Arc<Queue>>, ViewError> {
    let to = match target {
        Target::Delete => return Ok(None),
        Target::Queue(to) => Arc::clone(to),
        Target::Source => broker.queues().get(ResourceId(record.dead_letter_source)).ok_or_else(|| {
            invalid("the message's source queue is unknown or was deleted; specify a destination queue")
        })?,
    };
    if to.id == queue.id {
        return Err(invalid("the destination must be a different queue"));
    }
    if to.settings.fifo != queue.settings.fifo {
        return Err(invalid(
            "both queues must be of the same type, standard or FIFO",
        ));
    }
    Ok(Some(to))
}

async fn authorize_send(call: AdminCall<'_>, queue: &Queue) -> Result<(), ViewError> {
    call.require("sqs:sendmessage", &queue.arn).await?;
    call.caller.map_or(Ok(()), |caller| {
        let caller = caller.in_region(&queue.region);
        check_key(call.host, &caller, queue, SEND_KEY_OPERATIONS).map_err(ViewError::denied)
    })
}

fn invalid(message: &str) -> ViewError {
    ViewError::Malformed(message.to_owned())
}
