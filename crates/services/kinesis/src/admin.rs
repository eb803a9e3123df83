//! Admin views of streams, their shards and the data that each shard retains.
//!
//! A shard's statistics are null if its leader did not respond.

mod search;
pub(crate) mod topology;

use levada_admin_model::streams as model;
use levada_broker::{ShardEnds, Stream, decode_hash_key};
use serde_json::{Value, json};

use levada_host::admin::{
    AdminCall, AdminOperation, AdminResult, PAGE, Request, Scope, Target, ViewError,
};

const STREAM: Target = Target::Named("kinesis", "stream/");

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("streams/list", Target::Collection)
        .equivalent_to(&["kinesis:ListStreams", "kinesis:DescribeStreamSummary"]),
    AdminOperation::view("streams/show", STREAM).equivalent_to(&[
        "kinesis:DescribeStreamSummary",
        "kinesis:DescribeStream",
        "kinesis:ListShards",
    ]),
    AdminOperation::view("streams/search", STREAM)
        .granted_by("streams/show")
        .also_requiring(&["kinesis:GetRecords"])
        .with_key_check(search::may_decrypt),
];

pub(crate) async fn call(call: AdminCall<'_>) -> AdminResult {
    let (scope, request) = call.scope().await?;
    match call.name {
        "streams/list" => Ok(list(call, &scope, &request)),
        "streams/show" => show(&scope, request.name()?).await,
        "streams/search" => {
            let stream = search::find(&scope, &request)?;
            Ok(json!(search::step(call, &stream, &request).await?))
        }
        _ => Err(call.unknown()),
    }
}

/// Lists one page of streams.
fn list(call: AdminCall<'_>, scope: &Scope, request: &Request) -> Value {
    let (streams, after) = call.list_page(
        request.after.as_deref(),
        &|after| {
            scope
                .broker
                .streams()
                .list(scope.account, &scope.region, after, PAGE)
        },
        &|stream: &Stream| {
            let name = stream.row.name.clone();
            let arn = scope.arn("kinesis", &format!("stream/{name}"));
            (name, arn)
        },
    );
    json!(model::StreamList {
        origin: scope.origin(),
        streams: streams.iter().map(summary).collect(),
        after
    })
}

/// Describes one stream and its shards.
async fn show(scope: &Scope, name: &str) -> Result<Value, ViewError> {
    let found = scope
        .broker
        .streams()
        .find(scope.account, &scope.region, name)
        .await?;
    let stream = found.ok_or_else(|| scope.missing("stream", name))?;
    let shard_ends = scope.broker.streams().inspect_shards(&stream).await;
    let at_ms = scope.broker.now_ms();
    let shards = shard_ends.iter().map(|(row, ends)| model::Shard {
        shard: format_shard_id(row.number),
        open: row.closed_at == 0,
        first_hash: decode_hash_key(&row.first_hash).to_string(),
        last_hash: decode_hash_key(&row.last_hash).to_string(),
        parents: [row.parent, row.adjacent_parent]
            .into_iter()
            .flatten()
            .map(format_shard_id)
            .collect(),
        partition: row.partition,
        ..shard_usage(ends.as_ref(), at_ms)
    });
    let consumers = stream.row.consumers.iter().map(|consumer| model::Consumer {
        name: consumer.name.clone(),
        active: consumer.active,
    });
    let queues = stream.row.queues.iter().map(|queue| model::StreamQueue {
        name: queue.name.clone(),
        status: status(queue.status().as_str_name()).to_owned(),
    });
    Ok(json!(model::StreamDetails {
        origin: scope.origin(),
        stream: summary(&stream),
        tags: stream.row.tags.clone(),
        consumers: consumers.collect(),
        queues: queues.collect(),
        shards: shards.collect()
    }))
}

fn summary(stream: &Stream) -> model::Stream {
    let row = &stream.row;
    model::Stream {
        name: row.name.clone(),
        status: status(row.status().as_str_name()).to_owned(),
        on_demand: row.on_demand,
        created_at_ms: row.created_at,
        retention_hours: row.retention_hours.into(),
        open_shards: stream.open_shards().len() as u64,
        closed_shards: stream.shards().filter(|shard| shard.closed_at != 0).count() as u64,
        consumer_count: row.consumers.len() as u64,
        queue_count: row.queues.len() as u64,
    }
}

/// A shard's retained records and bytes. Expired bytes are not tracked, so the bytes are estimated in proportion to the
/// records.
fn shard_usage(ends: Option<&ShardEnds>, at_ms: u64) -> model::Shard {
    let records = ends.map(|ends| ends.next.saturating_sub(ends.horizon));
    let bytes = ends.and_then(|ends| {
        let retained = u128::from(ends.next.saturating_sub(ends.horizon));
        let ever = u128::from(ends.next.saturating_sub(1)).max(1);
        u64::try_from(u128::from(ends.bytes_written) * retained / ever).ok()
    });
    let newest = ends.and_then(|ends| ends.newest_at);
    model::Shard {
        records,
        estimated_bytes: bytes,
        newest_age_ms: newest.map(|at| at_ms.saturating_sub(at.as_millis())),
        ..model::Shard::default()
    }
}

/// Formats a shard number as an AWS shard ID.
fn format_shard_id(number: u32) -> String {
    format!("shardId-{number:012}")
}

/// Converts a stored status to AWS's name.
fn status(name: &str) -> &str {
    name.trim_start_matches("STREAM_STATUS_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retained_bytes_are_estimated_in_proportion_to_records() {
        let ends = ShardEnds {
            horizon: 61,
            next: 101,
            bytes_written: 5_000,
            ..ShardEnds::default()
        };
        let shard = shard_usage(Some(&ends), 9);
        assert_eq!(shard.records, Some(40));
        assert_eq!(shard.estimated_bytes, Some(2_000));
        assert_eq!(shard.newest_age_ms, None);
        let empty = ShardEnds {
            horizon: 1,
            next: 1,
            ..ShardEnds::default()
        };
        assert_eq!(shard_usage(Some(&empty), 9).estimated_bytes, Some(0));
        assert_eq!(shard_usage(None, 9).records, None);
        assert_eq!(format_shard_id(7), "shardId-000000000007");
        assert_eq!(status("STREAM_STATUS_ACTIVE"), "ACTIVE");
    }
}
