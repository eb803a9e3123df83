//! `CreateStream`.

use std::collections::BTreeMap;

use levada_types::limits::{MAX_RECORD_SIZE_KIB_MAX, MAX_RECORD_SIZE_KIB_MIN};
use levada_wire::model::{Values, input};

use super::constraint::STREAM_NAME;
use super::description::StreamModeInput;
use super::{KinesisError, RecordDistributionStrategy, Shape, StreamMode, Violations, tags};
use crate::codec::constraint::Constraints;

input! {
    /// Makes a stream.
    pub struct CreateStreamRequest {
        /// Its name.
        pub stream_name: Option<String>,
        /// Shards of a provisioned stream. Without it and without a mode the stream is one in on-demand mode.
        pub shard_count: Option<i64>,
        /// Who decides how many shards it has.
        pub stream_mode_details: Option<StreamModeInput>,
        /// Its tags.
        pub tags: Option<BTreeMap<String, String>>,
        /// The rate that an on-demand stream shall be ready for, in MiB/s.
        #[serde(rename = "WarmThroughputMiBps")]
        pub warm_throughput_mibps: Option<i64>,
        /// The greatest record that it takes, in KiB.
        #[serde(rename = "MaxRecordSizeInKiB")]
        pub max_record_size_kib: Option<i64>,
        /// A [`RecordDistributionStrategy`] of an on-demand stream.
        pub record_distribution_strategy: Option<String>,
    }
}

impl CreateStreamRequest {
    /// The mode. Who says nothing of it means a provisioned stream, as all did before there were others, if there is a
    /// number of shards; if there is none, AWS makes the four of a stream in on-demand mode.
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

    /// What does not go with the mode. Recorded, but for the exception's name where a distribution strategy is refused.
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

    fn refusal(&self) -> Result<(), KinesisError> {
        if let Some(mismatch) = self.mismatch() {
            return Err(KinesisError::invalid_argument(mismatch));
        }
        tags::check(&self.tags)
    }
}
