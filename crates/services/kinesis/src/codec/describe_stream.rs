//! `DescribeStream`.

use levada_types::limits::STREAM_LIST_RESULTS_MAX;
use levada_wire::model::output;
use levada_wire::protocol::member::EpochTime;

use super::constraint::SHARD_ID;
use super::shape::{ResponseShape, stream_input, stream_shape};
use super::{EncryptionType, EnhancedMetrics, Shard, StreamModeDetails, StreamStatus};
use crate::codec::constraint::Constraints;

stream_input! {
    /// Requests a stream and a page of its shards.
    pub struct DescribeStreamRequest {
        /// The page size, from 1 to 10,000. AWS returns at most 100.
        pub limit: Option<i64>,
        /// The last shard of the previous page.
        pub exclusive_start_shard_id: Option<String>,
    }
}

stream_shape!(DescribeStreamRequest, |request, violations| {
    violations.int("limit", request.limit, 1..=STREAM_LIST_RESULTS_MAX);
    violations.text(
        "exclusiveStartShardId",
        &request.exclusive_start_shard_id,
        &SHARD_ID,
    );
});

output! {
    /// The stream.
    pub struct DescribeStreamResponse {
        /// The stream's description.
        pub stream_description: StreamDescription,
    }
}

output! {
    /// A stream and a page of its shards.
    pub struct StreamDescription {
        /// The stream's name.
        pub stream_name: String,
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: String,
        /// The current status.
        pub stream_status: StreamStatus,
        /// The capacity mode.
        pub stream_mode_details: Option<StreamModeDetails>,
        /// The page, in the order of the shards' ids.
        pub shards: Vec<Shard>,
        /// Whether more pages follow.
        pub has_more_shards: bool,
        /// The retention period in hours.
        pub retention_period_hours: u32,
        /// The creation time.
        pub stream_creation_timestamp: EpochTime,
        /// One element, with the enabled shard-level metrics.
        pub enhanced_monitoring: Vec<EnhancedMetrics>,
        /// The encryption type.
        pub encryption_type: Option<EncryptionType>,
        /// The KMS key.
        pub key_id: Option<String>,
    }
}

/// The estimated JSON size of one shard.
const SHARD_BYTES: usize = 384;

impl ResponseShape for DescribeStreamResponse {
    fn size_hint(&self) -> usize {
        1_024 + self.stream_description.shards.len() * SHARD_BYTES
    }
}
