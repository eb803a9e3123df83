//! `DescribeStreamSummary`.

use levada_wire::model::output;
use levada_wire::protocol::member::EpochTime;

use super::shape::{ResponseShape, stream_input, stream_shape};
use super::{
    EncryptionType, EnhancedMetrics, RecordDistributionStrategy, StreamModeDetails, StreamStatus,
    WarmThroughput,
};
use crate::codec::constraint::Constraints;

stream_input! {
    /// Requests a stream without its shards.
    pub struct DescribeStreamSummaryRequest {}
}

stream_shape!(DescribeStreamSummaryRequest, |_request, _violations| {});

output! {
    /// The stream.
    pub struct DescribeStreamSummaryResponse {
        /// The stream's summary.
        pub stream_description_summary: StreamDescriptionSummary,
    }
}

output! {
    /// A stream without its shards. The model's `StreamId` must never be returned: an SDK that receives one stops using
    /// the configured endpoint.
    pub struct StreamDescriptionSummary {
        /// The stream's name.
        pub stream_name: String,
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: String,
        /// The current status.
        pub stream_status: StreamStatus,
        /// The capacity mode.
        pub stream_mode_details: Option<StreamModeDetails>,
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
        /// The number of open shards.
        pub open_shard_count: u32,
        /// Consumers with enhanced fan-out.
        pub consumer_count: Option<u32>,
        /// The warm throughput.
        pub warm_throughput: Option<WarmThroughput>,
        /// The maximum record size in KiB.
        #[serde(rename = "MaxRecordSizeInKiB")]
        pub max_record_size_kib: Option<u32>,
        /// The record distribution strategy of an on-demand stream.
        pub record_distribution_strategy: Option<RecordDistributionStrategy>,
        /// The number of channels.
        pub channel_count: u32,
        /// The number of queues.
        pub queue_count: u32,
    }
}

impl ResponseShape for DescribeStreamSummaryResponse {
    fn size_hint(&self) -> usize {
        1_024
    }
}
