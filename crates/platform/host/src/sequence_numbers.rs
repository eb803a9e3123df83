//! The sequence numbers of stream records, which several services return.

use levada_engine::proto::ShardRow;
use levada_wire::kinesis::SequenceNumber;

/// The sequence number of a position in a shard.
pub fn sequence_number(shard: &ShardRow, position: u64) -> SequenceNumber {
    SequenceNumber {
        opened_secs: shard.opened_at / 1_000,
        epoch: shard.epoch_of(position),
        position,
        shard: shard.number,
    }
}
