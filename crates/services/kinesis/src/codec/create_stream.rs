//! `CreateStream`.

use std::collections::BTreeMap;

use levada_types::limits::{MAX_RECORD_SIZE_KIB_MAX, MAX_RECORD_SIZE_KIB_MIN};
use levada_wire::model::{Values, input};

use super::constraint::STREAM_NAME;
use super::description::StreamModeInput;
use super::{KinesisError, RecordDistributionStrategy, Shape, StreamMode, Violations, tags};
use crate::codec::constraint::Constraints;

input! {
    /// Creates a stream.
    pub struct CreateStreamRequest {
        /// The stream's name.
        pub stream_name: Option<String>,
        /// The shard count of a provisioned stream. If this and the mode are absent, the stream is on-demand.
        pub shard_count: Option<i64>,
        /// The capacity mode.
        pub stream_mode_details: Option<StreamModeInput>,
        /// The tags.
        pub tags: Option<BTreeMap<String, String>>,
        /// The warm throughput of an on-demand stream, in MiB/s.
        #[serde(rename = "WarmThroughputMiBps")]
        pub warm_throughput_mibps: Option<i64>,
        /// The maximum record size in KiB.
        #[serde(rename = "MaxRecordSizeInKiB")]
        pub max_record_size_kib: Option<i64>,
        /// A [`RecordDistributionStrategy`] of an on-demand stream.
        pub record_distribution_strategy: Option<String>,
    }
}

impl CreateStreamRequest {
    /// The capacity mode. If none is specified, a request with a shard count creates a provisioned stream, and one
    /// without creates an on-demand stream with four shards, as on AWS.
    pub fn mode(&self) -> StreamMode {
        match &self.stream_mode_details {
            Some(details) => {
                let name = details.stream_mode.as_deref();
                name.and_then(StreamMode::from_name).unwrap_or_default()
            }
            None if self.shard_count.is_none() => StreamMode::OnDemand,
            None => StreamMode::Provisioned,
        }
    }

    /// The error message for a member that conflicts with the mode. Recorded from AWS, except for the exception type
    /// when a distribution strategy is rejected.
    fn mismatch(&self) -> Option<&'static str> {
        match self.mode() {
            StreamMode::OnDemand => self
                .shard_count
                .map(|_| "ShardCount cannot be set while creating stream in On-Demand StreamMode"),
            StreamMode::Provisioned if self.warm_throughput_mibps.is_some() => Some(
                "WarmThroughputMiBps cannot be set while creating stream in Provisioned StreamMode",
            ),
            StreamMode::Provisioned => self
                .record_distribution_strategy
                .as_ref()
                .map(|_| "RecordDistributionStrategy can only be set for On-Demand streams"),
        }
    }
}

impl Shape for CreateStreamRequest {
    fn violations(&self, violations: &mut Violations) {
        if self.mode() == StreamMode::Provisioned {
            violations.required("shardCount", &self.shard_count);
        }
        violations.int("shardCount", self.shard_count, 1..=u32::MAX);
        if let Some(details) = &self.stream_mode_details {
            details.violations(violations);
        }
        violations.tags(&self.tags);
        violations.int(
            "warmThroughputMiBps",
            self.warm_throughput_mibps,
            0..=u32::MAX,
        );
        let sizes = MAX_RECORD_SIZE_KIB_MIN..=MAX_RECORD_SIZE_KIB_MAX;
        violations.int("maxRecordSizeInKiB", self.max_record_size_kib, sizes);
        let strategy = &self.record_distribution_strategy;
        violations.unquoted(|violations| {
            violations.one_of::<RecordDistributionStrategy>("recordDistributionStrategy", strategy);
        });
        violations.text("streamName", &self.stream_name, &STREAM_NAME.required());
    }

    fn check_arguments(&self) -> Result<(), KinesisError> {
        if let Some(mismatch) = self.mismatch() {
            return Err(KinesisError::invalid_argument(mismatch));
        }
        tags::check(&self.tags)
    }
}
