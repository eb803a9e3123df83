//! `ListShards`.

use levada_types::limits::STREAM_LIST_RESULTS_MAX;
use levada_wire::model::{Values, input, output, values};
use levada_wire::protocol::member::EpochTime;

use super::constraint::{NEXT_TOKEN, SHARD_ID, STREAM_ARN, STREAM_NAME};
use super::shape::ResponseShape;
use super::{KinesisError, Shape, Shard, StreamReference, Violations};
use crate::codec::constraint::Constraints;

input! {
    /// Requests a page of a stream's shards. A page token replaces all members except the page size. Some clients
    /// repeat the other members: they must identify the token's stream, and are otherwise ignored.
    pub struct ListShardsRequest {
        /// The stream's name.
        pub stream_name: Option<String>,
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: Option<String>,
        /// The token from the previous page.
        pub next_token: Option<String>,
        /// The shard after which the page starts.
        pub exclusive_start_shard_id: Option<String>,
        /// The page size, from 1 to 10,000. AWS returns at most 1,000.
        pub max_results: Option<i64>,
        /// Distinguishes streams that reuse a name.
        pub stream_creation_timestamp: Option<EpochTime>,
        /// The filter on shards.
        pub shard_filter: Option<ShardFilterInput>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

input! {
    /// A shard filter as it appears in a request.
    pub struct ShardFilterInput {
        /// A [`ShardFilterType`].
        #[serde(rename = "Type")]
        pub kind: Option<String>,
        /// The shard ID, for `AFTER_SHARD_ID`.
        pub shard_id: Option<String>,
        /// The time, for `AT_TIMESTAMP` and `FROM_TIMESTAMP`.
        pub timestamp: Option<EpochTime>,
    }
}

values! {
    /// The kinds of filters.
    pub enum ShardFilterType {
        /// Shards whose ids are greater.
        AfterShardId = "AFTER_SHARD_ID",
        /// Shards that were open at the oldest record.
        AtTrimHorizon = "AT_TRIM_HORIZON",
        /// All retained shards.
        FromTrimHorizon = "FROM_TRIM_HORIZON",
        /// Shards that are open.
        #[default]
        AtLatest = "AT_LATEST",
        /// Shards that were open at a time.
        AtTimestamp = "AT_TIMESTAMP",
        /// Shards that were open at a time, and all later ones.
        FromTimestamp = "FROM_TIMESTAMP",
    }
}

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
        let kind = kind.unwrap_or_default();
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
        violations.text("nextToken", &self.next_token, &NEXT_TOKEN);
        violations.text(
            "exclusiveStartShardId",
            &self.exclusive_start_shard_id,
            &SHARD_ID,
        );
        violations.int("maxResults", self.max_results, 1..=STREAM_LIST_RESULTS_MAX);
        if let Some(filter) = &self.shard_filter {
            violations.required("shardFilter.type", &filter.kind);
            violations.one_of::<ShardFilterType>("shardFilter.type", &filter.kind);
            violations.text("shardFilter.shardId", &filter.shard_id, &SHARD_ID);
        }
        violations.text("streamName", &self.stream_name, &STREAM_NAME);
        violations.text("streamARN", &self.stream_arn, &STREAM_ARN);
        violations.stream_id(&self.stream_id);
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

output! {
    /// A page of shards.
    pub struct ListShardsResponse {
        /// The shards, sorted by ID.
        pub shards: Vec<Shard>,
        /// The token for the next page, if there is one.
        pub next_token: Option<String>,
    }
}

/// The estimated JSON size of one shard.
const SHARD_BYTES: usize = 384;

impl ResponseShape for ListShardsResponse {
    fn size_hint(&self) -> usize {
        64 + self.shards.len() * SHARD_BYTES
    }
}
