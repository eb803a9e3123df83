//! Adds the consumers that never read a record, because their starting position is after it.

use std::collections::BTreeSet;

use levada_admin_model::topology::{Kind, Node};
use levada_admin_model::trace::{StepKind, TraceStep};
use levada_broker::Broker;
use levada_host::admin::AdminCall;
use levada_host::auth::resource::Arn;
use levada_host::clock::iso_ms;
use levada_host::consumers::StartingPosition;
use levada_host::table_streams::TableStream;
use levada_types::AccountId;
use levada_wire::kinesis::SequenceNumber;

use super::tree::Tree;

/// The records that one lookup examines.
const RECORDS_MAX: usize = 100;
/// The consumers that it shows for each.
const CONSUMERS_MAX: usize = 20;

struct LateConsumer {
    arn: String,
    stream: u64,
    start: StartingPosition,
}

/// Adds the consumers that the caller may read, also to `readable`.
pub(super) async fn add(
    call: AdminCall<'_>,
    account: AccountId,
    tree: &mut Tree,
    readable: &mut BTreeSet<String>,
) {
    let records = records(tree, readable);
    if records.is_empty() {
        return;
    }
    let consumers = late_consumers(call, account);
    for index in records {
        let mut remaining = CONSUMERS_MAX;
        for consumer in &consumers {
            if remaining == 0
                || !skips(call.host.broker(), consumer, &tree.entries[index].step)
                || has_read(tree, index, &consumer.arn)
                || !call.may_trace(&consumer.arn).await
            {
                continue;
            }
            remaining -= 1;
            readable.insert(consumer.arn.clone());
            let at_ms = (consumer.start.created_ms).max(tree.entries[index].step.at_ms);
            let step = TraceStep {
                resource: consumer.arn.clone(),
                ..tree.derive(index, StepKind::Skipped, at_ms, explain(consumer))
            };
            tree.append(index, step);
        }
    }
}

fn records(tree: &Tree, readable: &BTreeSet<String>) -> Vec<usize> {
    let is_record = |index: &usize| {
        let step = &tree.entries[*index].step;
        step.kind == StepKind::Accepted
            && matches!(
                Node::placeholder(&step.resource).kind,
                Kind::Stream | Kind::Table
            )
            && readable.contains(&step.resource)
    };
    (0..tree.entries.len())
        .filter(is_record)
        .take(RECORDS_MAX)
        .collect()
}

fn late_consumers(call: AdminCall<'_>, account: AccountId) -> Vec<LateConsumer> {
    let services = call.host.services();
    let consumers = services.flat_map(|service| service.consumers(call.host, Some(account)));
    let late = consumers.filter_map(|consumer| {
        Some(LateConsumer {
            start: consumer.state.starting_position()?,
            arn: consumer.arn,
            stream: consumer.stream,
        })
    });
    late.collect()
}

fn skips(broker: &Broker, consumer: &LateConsumer, record: &TraceStep) -> bool {
    let LateConsumer { stream, start, .. } = consumer;
    let Ok(number) = record.id.parse::<SequenceNumber>() else {
        // The step of a table does not have the position of its change.
        return record.at_ms + record.duration_ms <= start.created_ms
            && TableStream::with_id(broker, *stream)
                .is_some_and(|stream| stream.table_arn() == record.resource);
    };
    let is_source = || {
        let (stream, arn) = (
            broker.streams().get(*stream)?,
            Arn::parse(&record.resource)?,
        );
        // A recreated stream has the same name, but newer shards.
        Some(
            (stream.account, &stream.region) == (arn.account, &arn.region)
                && arn.name("stream/")? == stream.row.name
                && stream.shard(number.shard)?.opened_at / 1_000 == number.opened_secs,
        )
    };
    let first = start.positions.get(&number.shard);
    first.is_some_and(|first| number.position < *first) && is_source() == Some(true)
}

/// A mapping can have been moved past a record that it has processed.
fn has_read(tree: &Tree, record: usize, consumer: &str) -> bool {
    let children = tree.entries[record].children.iter();
    children
        .map(|child| &tree.entries[*child].step)
        .any(|step| step.resource == consumer)
}

fn explain(consumer: &LateConsumer) -> String {
    let position = match consumer.start.timestamp_ms {
        Some(ms) => format!("AT_TIMESTAMP {}", iso_ms(ms)),
        None => "LATEST".to_owned(),
    };
    let advice = match Node::placeholder(&consumer.arn).kind {
        Kind::Function => "Run `levada functions rewind`, or create the mapping with TRIM_HORIZON.",
        Kind::Pipe => "To read earlier records, create the pipe with TRIM_HORIZON.",
        _ => "It reads only the records that arrive after its creation.",
    };
    format!("The record precedes the starting position {position}. {advice}")
}
