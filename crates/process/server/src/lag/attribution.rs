//! Finds the stream of leases whose keys do not name it.
//!
//! A sequence number contains the second in which its shard was opened, so only streams that were created together, or leases
//! without checkpoints, can be ambiguous. No stream is chosen by its name.

use std::collections::BTreeSet;
use std::sync::Arc;

use levada_broker::{Stream, Table, decode_hash_key};
use levada_engine::proto::ShardRow;
use levada_worker::LagMeter;

use super::lease_table::{Checkpoint, Lease, ancestors};

/// With more candidates, only the cheap comparisons are made.
const COMPARED_STREAMS_MAX: usize = 128;

fn shard_of<'s>(stream: &'s Stream, lease: &Lease) -> Option<&'s ShardRow> {
    let shards = &stream.row.shards;
    let index = shards.binary_search_by_key(&lease.shard, |shard| shard.number);
    shards.get(index.ok()?)
}

/// Whether the stream has or had the lease's shard.
fn has_shard(stream: &Stream, lease: &Lease) -> bool {
    let shard = shard_of(stream, lease);
    let is_issued = match (lease.checkpoint, shard) {
        (Checkpoint::Foreign, _) => false,
        (Checkpoint::After(_), _) if lease.is_of_table => true,
        (Checkpoint::After(number), Some(shard)) => number.opened_secs == shard.opened_at / 1_000,
        (Checkpoint::After(number), None) => number.opened_secs >= stream.row.created_at / 1_000,
        (Checkpoint::ShardEnd, Some(shard)) => shard.closed_at != 0,
        _ => true,
    };
    let has_range = |(hashes, shard): ((u128, u128), &ShardRow)| {
        lease.is_of_table
            || hashes
                == (
                    decode_hash_key(&shard.first_hash),
                    decode_hash_key(&shard.last_hash),
                )
    };
    is_issued
        && lease.shard < stream.row.next_shard
        && lease.hashes.zip(shard).is_none_or(has_range)
}

fn has_shards(stream: &Stream, leases: &[Lease]) -> bool {
    leases.iter().all(|lease| has_shard(stream, lease))
}

/// Whether the leases can be from this stream. `meter` must not have read its ends before the leases were read.
pub(super) async fn is_match(meter: &LagMeter, stream: &Stream, leases: &[Lease]) -> bool {
    if !has_shards(stream, leases) {
        return false;
    }
    for lease in leases {
        if let Some(shard) = shard_of(stream, lease)
            && let Some(next) = lease.next(shard)
            && let Some(ends) = meter.ends(shard).await
            // The ending sequence number of a closed shard is the position after its last record.
            && next > ends.next + u64::from(shard.end != 0)
        {
            return false;
        }
    }
    true
}

/// The streams that the leases can be from. `previous` is the ID of the stream that was found earlier, which no longer matches.
pub(super) async fn candidates(
    meter: &LagMeter,
    (table, leases): (&Table, &[Lease]),
    streams: &[Arc<Stream>],
    previous: Option<u64>,
) -> Vec<Arc<Stream>> {
    let is_older = |stream: &Stream| stream.row.created_at <= table.row.created_at;
    let has_checkpoint = |lease: &Lease| matches!(lease.checkpoint, Checkpoint::After(_));
    // The leases that outlive a deleted stream must not move to a similar one.
    let is_orphaned = previous.is_some_and(|id| meter.stream(id).is_none());
    if is_orphaned && !leases.iter().any(has_checkpoint) {
        return Vec::new();
    }
    let mut found = Vec::new();
    for stream in streams {
        if !(is_orphaned && is_older(stream)) && has_shards(stream, leases) {
            found.push(Arc::clone(stream));
        }
    }
    if found.len() <= COMPARED_STREAMS_MAX {
        for stream in std::mem::take(&mut found) {
            if is_match(meter, &stream, leases).await {
                found.push(stream);
            }
        }
    }
    // By default, KCL registers a consumer for enhanced fan-out under the name of its table.
    prefer(&mut found, |stream| {
        let mut consumers = stream.row.consumers.iter();
        consumers.any(|consumer| consumer.name == table.row.name)
    });
    if found.len() <= COMPARED_STREAMS_MAX {
        prefer(&mut found, |stream| covers(stream, leases));
    }
    prefer(&mut found, is_older);
    found
}

/// Retains only the preferred streams, if there are any.
fn prefer(streams: &mut Vec<Arc<Stream>>, is_preferred: impl Fn(&Stream) -> bool) {
    if streams.len() > 1 && streams.iter().any(|stream| is_preferred(stream)) {
        streams.retain(|stream| is_preferred(stream));
    }
}

/// Whether each of the stream's original shards has a lease, or a descendant with one.
fn covers(stream: &Stream, leases: &[Lease]) -> bool {
    let mut known: BTreeSet<u32> = ancestors(stream, leases);
    known.extend(leases.iter().map(|lease| lease.shard));
    stream
        .shards()
        .all(|shard| shard.parent.is_some() || known.contains(&shard.number))
}
