//! Converts shards and records to their API form: IDs, hash key ranges, sequence numbers, parents and children.

use std::sync::Arc;

use levada_broker::{Stream, decode_hash_key};
use levada_engine::proto::{Record as Stored, ShardRow};
use levada_host::encryption::Encryption;
use levada_host::{Failure, sequence_number};
use levada_types::Timestamp;
use levada_wire::protocol::member::Blob;

use super::context::Context;
use super::errors;
use crate::codec::{
    ChildShard, EncryptionType, HashKey, HashKeyRange, KinesisError, Record, SequenceNumber,
    SequenceNumberRange, Shard, ShardId,
};

/// The sequence number of a record that was just stored.
pub(super) fn number_of(shard: u32, opened_at: u64, epoch: u64, position: u64) -> SequenceNumber {
    SequenceNumber {
        opened_secs: opened_at / 1_000,
        epoch,
        position,
        shard,
    }
}

/// The id of a shard.
pub(super) fn id_of(shard: u32) -> ShardId {
    ShardId(u64::from(shard))
}

fn hash_keys(shard: &ShardRow) -> HashKeyRange {
    HashKeyRange {
        starting_hash_key: HashKey(decode_hash_key(&shard.first_hash)),
        ending_hash_key: HashKey(decode_hash_key(&shard.last_hash)),
    }
}

/// Describes a shard for a listing. The result names its parents even after they have expired.
pub(super) fn describe(shard: &ShardRow) -> Shard {
    let number = |position| sequence_number(shard, position);
    Shard {
        shard_id: id_of(shard.number),
        parent_shard_id: shard.parent.map(id_of),
        adjacent_parent_shard_id: shard.adjacent_parent.map(id_of),
        hash_key_range: hash_keys(shard),
        sequence_number_range: SequenceNumberRange {
            starting_sequence_number: number(0),
            ending_sequence_number: (shard.end != 0).then(|| number(shard.end)),
        },
    }
}

/// The shards that took over the hash keys of a closed shard.
pub(super) fn children(stream: &Stream, shard: u32) -> Vec<ChildShard> {
    let children = stream.children(shard);
    children
        .map(|child| ChildShard {
            shard_id: id_of(child.number),
            parent_shards: [child.parent, child.adjacent_parent]
                .into_iter()
                .flatten()
                .map(id_of)
                .collect(),
            hash_key_range: hash_keys(child),
        })
        .collect()
}

/// The children of a shard that has been read to its end. Returns `None` while they are being opened; until then, the
/// end of the shard is not reported to the reader.
pub(super) async fn children_at_end(
    cx: &Context<'_>,
    stream: &Arc<Stream>,
    shard: u32,
) -> Result<Option<Vec<ChildShard>>, Failure> {
    let mut found = children(stream, shard);
    if found.is_empty() {
        // The local catalog may be stale, or the stream was looked up before the children were opened.
        cx.broker.catch_up_catalog().await?;
        let (account, region) = (stream.account, &stream.region);
        let now = cx.broker.streams().find(account, region, &stream.row.name);
        if let Some(now) = now.await?
            && now.row.stream == stream.row.stream
        {
            found = children(&now, shard);
        }
    }
    Ok((!found.is_empty()).then_some(found))
}

/// Like `find`, but with the error message of `GetShardIterator`, which quotes the shard ID as the caller wrote it.
pub(super) fn find_for_iterator<'a>(
    stream: &'a Stream,
    text: &str,
) -> Result<&'a ShardRow, KinesisError> {
    let missing = |_| KinesisError::could_not_find_shard(text, &stream.row.name, stream.account);
    find(stream, text).map_err(missing)
}

/// Finds a shard by its ID.
pub(super) fn find<'a>(stream: &'a Stream, text: &str) -> Result<&'a ShardRow, KinesisError> {
    let (name, account) = (&stream.row.name, stream.account);
    let ShardId(number) = text
        .parse()
        .map_err(|_| KinesisError::could_not_find_shard(text, name, account))?;
    u32::try_from(number)
        .ok()
        .and_then(|number| stream.shard(number))
        .ok_or_else(|| errors::no_such_shard(number, stream))
}

/// Converts a stored record for a response.
pub(super) fn record(
    stream: &Stream,
    shard: &ShardRow,
    stored: Stored,
    encryption: Encryption,
) -> Record {
    Record {
        sequence_number: sequence_number(shard, stored.position),
        approximate_arrival_timestamp: Some(Timestamp::from_millis(stored.sent_at).into()),
        data: Blob(stored.payload),
        // A stream with the distribution strategy `AUTO` needs no partition keys.
        partition_key: Some(stored.group).filter(|key| !key.is_empty()),
        encryption_type: encryption_of(stream, encryption),
    }
}

/// The encryption type of records. Responses have it only if the stream is encrypted.
pub(super) fn encryption_of(stream: &Stream, encryption: Encryption) -> Option<EncryptionType> {
    (!stream.row.encryption_key.is_empty() && encryption.may_report_enabled())
        .then_some(EncryptionType::Kms)
}
