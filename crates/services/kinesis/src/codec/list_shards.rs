//! Validates the shard filter and the stream reference of `ListShards`.
//!
//! A page token replaces all members except the page size. Some clients repeat the other members: they must identify
//! the token's stream, and are otherwise ignored.

use levada_wire::protocol::member::EpochTime;

use super::{
    KinesisError, ListShardsRequest, Shape, ShardFilterInput, ShardFilterType, StreamReference,
    Values as _, Violations,
};

/// A validated shard filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardFilter<'a> {
    /// Shards after this ID, which is not parsed yet.
    AfterShardId(&'a str),
    /// Shards that were open at the oldest record.
    AtTrimHorizon,
    /// All retained shards.
    FromTrimHorizon,
    /// Open shards.
    AtLatest,
    /// Shards that were open at this time.
    AtTimestamp(EpochTime),
    /// Shards that were open at this time, and all later ones.
    FromTimestamp(EpochTime),
}

impl ShardFilterInput {
    /// Converts the filter. Fails if a member that its type requires is missing.
    fn filter(&self) -> Result<ShardFilter<'_>, KinesisError> {
        let kind = self.kind.as_deref().and_then(ShardFilterType::from_name);
        let kind = kind.unwrap_or(ShardFilterType::AtLatest);
        let time = self.timestamp.ok_or_else(|| {
            KinesisError::invalid_argument(
                "Timestamp must be provided when the ShardFilter Type is AT_TIMESTAMP or FROM_TIMESTAMP.",
            )
        });
        let shard_id = self.shard_id.as_deref().ok_or_else(|| {
            // This message is modeled on the one for a missing timestamp.
            KinesisError::invalid_argument(
                "ShardId must be provided when the ShardFilter Type is AFTER_SHARD_ID.",
            )
        });
        Ok(match kind {
            ShardFilterType::AfterShardId => ShardFilter::AfterShardId(shard_id?),
            ShardFilterType::AtTrimHorizon => ShardFilter::AtTrimHorizon,
            ShardFilterType::FromTrimHorizon => ShardFilter::FromTrimHorizon,
            ShardFilterType::AtLatest => ShardFilter::AtLatest,
            ShardFilterType::AtTimestamp => ShardFilter::AtTimestamp(time?),
            ShardFilterType::FromTimestamp => ShardFilter::FromTimestamp(time?),
        })
    }
}

impl ListShardsRequest {
    /// The filter, or `None` to list all shards.
    pub fn filter(&self) -> Result<Option<ShardFilter<'_>>, KinesisError> {
        self.shard_filter
            .as_ref()
            .map(ShardFilterInput::filter)
            .transpose()
    }
}

impl Shape for ListShardsRequest {
    fn violations(&self, violations: &mut Violations) {
        self.check_constraints(violations);
    }

    fn stream(&self) -> Option<Result<StreamReference<'_>, KinesisError>> {
        if self.stream_name.is_none() && self.stream_arn.is_none() {
            if self.next_token.is_some() {
                return None;
            }
            let message = "Either NextToken or StreamName should be provided.";
            return Some(Err(KinesisError::invalid_argument(message)));
        }
        Some(StreamReference::new(
            self.stream_name.as_deref(),
            self.stream_arn.as_deref(),
        ))
    }

    fn check_arguments(&self) -> Result<(), KinesisError> {
        self.filter().map(|_| ())
    }
}
