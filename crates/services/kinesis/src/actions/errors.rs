//! Converts catalog and routing errors to Kinesis errors.

use levada_broker::{RouteError, Stream};
use levada_engine::proto::CatalogError;
use levada_host::Failure;
use levada_types::AccountId;
use levada_wire::AwsError;
use tracing::error;

use crate::codec::{KinesisError, KinesisErrorKind, ShardId};

/// Converts the error for a stream change that the catalog rejected.
pub(super) fn from_catalog_error(
    catalog_error: CatalogError,
    stream: &str,
    account: AccountId,
) -> Failure {
    match catalog_error {
        CatalogError::NoSuchStream => KinesisError::stream_not_found(stream, account).into(),
        CatalogError::StreamExists => KinesisError::stream_exists(stream, account).into(),
        CatalogError::StreamQueueExists => KinesisError::new(
            KinesisErrorKind::ResourceInUse,
            format!("A queue with this name already exists under account {account}."),
        )
        .into(),
        other => {
            error!(
                stream,
                ?other,
                "a stream metadata update failed with an unexpected result"
            );
            AwsError::internal_failure().into()
        }
    }
}

/// Converts the routing error of a put or a read.
pub(super) fn from_route_error(error: RouteError, stream: &Stream) -> Failure {
    let (name, account) = (&stream.row.name, stream.account);
    match error {
        RouteError::NoSuchStream => KinesisError::stream_not_found(name, account).into(),
        RouteError::Overloaded => KinesisError::new(
            KinesisErrorKind::ProvisionedThroughputExceeded,
            format!("Rate exceeded for stream {name} under account {account}."),
        )
        .into(),
        other => other.into(),
    }
}

/// The error for a put or a read that was over its shard's limits.
pub(super) fn throttled(shard: &str, stream: &Stream) -> KinesisError {
    let (name, account) = (&stream.row.name, stream.account);
    KinesisError::new(
        KinesisErrorKind::ProvisionedThroughputExceeded,
        format!("Rate exceeded for shard {shard} in stream {name} under account {account}."),
    )
}

/// The error for a shard that the stream does not have.
pub(super) fn no_such_shard(shard: u64, stream: &Stream) -> KinesisError {
    KinesisError::shard_does_not_exist(ShardId(shard), &stream.row.name, stream.account)
}

/// The error for an iterator of a stream that was deleted and recreated with the same name.
pub(super) fn stream_was_recreated(shard: ShardId, stream: &Stream) -> KinesisError {
    let (name, account) = (&stream.row.name, stream.account);
    KinesisError::invalid_argument(format!(
        "StartingSequenceNumber used in GetRecords on shard {shard} in stream {name} under account {account} is invalid \
         because it did not come from this stream."
    ))
}

/// The error for a shard of a missing stream.
pub(super) fn no_shard_without_stream(
    text: &str,
    stream: &str,
    account: AccountId,
) -> KinesisError {
    match text.parse() {
        Ok(shard) => KinesisError::shard_does_not_exist(shard, stream, account),
        Err(_) => KinesisError::could_not_find_shard(text, stream, account),
    }
}
