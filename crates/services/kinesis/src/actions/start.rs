//! Resolves the five types of starting position for iterators and subscriptions. Both use AWS's error messages for
//! iterators.

use levada_broker::Stream;
use levada_engine::proto::ShardRow;
use levada_host::{Failure, sequence_number};
use levada_types::Timestamp;

use super::context::Context;
use super::errors;
use super::shards::id_of;
use crate::codec::{KinesisError, Position, SequenceNumber};

/// How far a timestamp may lie in the future, in milliseconds, because the caller's clock may be ahead.
const CLOCK_SKEW_MAX_MS: u64 = 1_000;
/// Set in the shard field of a sequence number that lies between a record and the next one. No shard's number has this
/// bit.
const AFTER_RECORD_FLAG: u32 = 1 << 31;

/// Returns a sequence number between this record's and the next record's. With it, `AT_SEQUENCE_NUMBER` and
/// `AFTER_SEQUENCE_NUMBER` both resume at the next record.
pub(super) fn number_after(record: SequenceNumber) -> SequenceNumber {
    SequenceNumber {
        shard: record.shard | AFTER_RECORD_FLAG,
        ..record
    }
}

/// Resolves a starting position to the first shard position to read.
pub(super) async fn position_of(
    cx: &Context<'_>,
    stream: &Stream,
    shard: &ShardRow,
    position: Position<'_>,
) -> Result<u64, Failure> {
    let fail = |error| errors::from_route_error(error, stream);
    Ok(match position {
        Position::AtSequenceNumber(number) => {
            let number = parse_sequence_number(cx, stream, shard, number)?;
            let is_after = number.shard & AFTER_RECORD_FLAG != 0;
            shard.resume_position(
                number.position.saturating_add(is_after.into()),
                number.epoch,
            )
        }
        Position::AfterSequenceNumber(number) => {
            let number = parse_sequence_number(cx, stream, shard, number)?;
            shard.resume_position(number.position.saturating_add(1), number.epoch)
        }
        Position::TrimHorizon => 0,
        Position::Latest => {
            cx.broker
                .streams()
                .shard_ends(shard, None)
                .await
                .map_err(fail)?
                .next
        }
        Position::AtTimestamp(time) => {
            let at = Timestamp::from(time);
            check_not_in_future(at, cx.host.now_ms())?;
            let ends = cx
                .broker
                .streams()
                .shard_ends(shard, Some(at))
                .await
                .map_err(fail)?;
            ends.since
        }
    })
}

/// Rejects a timestamp in the future.
pub(super) fn check_not_in_future(at: Timestamp, now_ms: u64) -> Result<(), KinesisError> {
    if at.as_millis() <= now_ms.saturating_add(CLOCK_SKEW_MAX_MS) {
        return Ok(());
    }
    Err(KinesisError::invalid_argument(format!(
        "The timestampInMillis parameter cannot be greater than the currentTimestampInMillis. timestampInMillis: {}, \
         currentTimestampInMillis: {now_ms}",
        at.as_millis(),
    )))
}

/// Parses a sequence number, and rejects one that belongs to another shard.
fn parse_sequence_number(
    cx: &Context<'_>,
    stream: &Stream,
    shard: &ShardRow,
    text: &str,
) -> Result<SequenceNumber, KinesisError> {
    let (action, id) = (cx.action.name(), id_of(shard.number));
    let (name, account) = (&stream.row.name, stream.account);
    let invalid = |why: &str| {
        KinesisError::invalid_argument(format!(
            "StartingSequenceNumber {text} used in {action} on shard {id} in stream {name} under account {account} is \
             invalid{why}."
        ))
    };
    let number: SequenceNumber = text.parse().map_err(|_| invalid(""))?;
    let encoded_shard = number.shard & !AFTER_RECORD_FLAG;
    if encoded_shard != shard.number {
        return Err(KinesisError::invalid_argument(format!(
            "Invalid StartingSequenceNumber. It encodes {}, while it was used in a call to a shard with {}",
            id_of(encoded_shard),
            id_of(shard.number),
        )));
    }
    let first = sequence_number(shard, 0);
    let is_beyond = number.epoch > shard.epoch()
        || (shard.end != 0 && shard.resume_position(number.position, number.epoch) > shard.end);
    if number.opened_secs == first.opened_secs && !is_beyond {
        Ok(number)
    } else {
        Err(invalid(" because it did not come from this stream"))
    }
}
