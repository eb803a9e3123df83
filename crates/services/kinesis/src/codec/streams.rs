//! Validation beyond the model's constraints for the actions on streams and on the account.

use levada_types::limits::{STREAM_RETENTION_HOURS_MAX, STREAM_RETENTION_HOURS_MIN};

use super::shape::{impl_shape, stream_by_arn, stream_by_name_or_arn};
use super::{
    CreateStreamRequest, HashKey, KinesisError, Shape, SplitShardRequest, StreamMode, Values as _,
    Violations, tags,
};

impl_shape!(
    DeleteResourcePolicyRequest,
    DescribeAccountSettingsRequest,
    DescribeLimitsRequest,
    GetResourcePolicyRequest,
    ListStreamsRequest,
    PutResourcePolicyRequest,
    UpdateAccountSettingsRequest {}
);

impl_shape!(
    DeleteStreamRequest,
    DescribeStreamRequest,
    DescribeStreamSummaryRequest,
    DisableEnhancedMonitoringRequest,
    EnableEnhancedMonitoringRequest,
    MergeShardsRequest,
    StartStreamEncryptionRequest,
    StopStreamEncryptionRequest,
    UpdateShardCountRequest,
    UpdateStreamWarmThroughputRequest {
        stream_by_name_or_arn!();
    }
);

impl_shape!(
    UpdateMaxRecordSizeRequest,
    UpdateStreamModeRequest,
    UpdateStreamRecordDistributionStrategyRequest {
        stream_by_arn!();
    }
);

impl CreateStreamRequest {
    /// The capacity mode. If none is specified, a request with a shard count creates a provisioned stream, and one
    /// without creates an on-demand stream with four shards, as on AWS.
    pub fn mode(&self) -> StreamMode {
        match &self.stream_mode_details {
            Some(details) => {
                let name = details.stream_mode.as_deref();
                name.and_then(StreamMode::from_name)
                    .unwrap_or(StreamMode::Provisioned)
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
        self.check_constraints(violations);
    }

    fn check_arguments(&self) -> Result<(), KinesisError> {
        if let Some(mismatch) = self.mismatch() {
            return Err(KinesisError::invalid_argument(mismatch));
        }
        tags::check(&self.tags)
    }
}

impl SplitShardRequest {
    /// Parses the lowest hash key of the upper child shard.
    pub fn new_starting_hash_key(&self) -> Result<HashKey, KinesisError> {
        let key = self.new_starting_hash_key.as_deref().unwrap_or_default();
        key.parse()
            .map_err(|_| KinesisError::hash_key_out_of_range("NewStartingHashKey", key))
    }
}

impl_shape!(SplitShardRequest {
    stream_by_name_or_arn!();

    fn check_arguments(&self) -> Result<(), KinesisError> {
        self.new_starting_hash_key().map(drop)
    }
});

impl_shape!(DecreaseStreamRetentionPeriodRequest, IncreaseStreamRetentionPeriodRequest {
    stream_by_name_or_arn!();

    fn check_arguments(&self) -> Result<(), KinesisError> {
        check_retention(self.retention_period_hours)
    }
});

/// Checks that the retention period is within the service limits.
fn check_retention(hours: Option<i64>) -> Result<(), KinesisError> {
    let hours = hours.unwrap_or_default();
    let (min, max) = (STREAM_RETENTION_HOURS_MIN, STREAM_RETENTION_HOURS_MAX);
    if hours < i64::from(min) {
        return Err(KinesisError::invalid_argument(format!(
            "Minimum allowed retention period is {min} hours. Requested retention period ({hours} hours) is too short."
        )));
    }
    if hours > i64::from(max) {
        return Err(KinesisError::invalid_argument(format!(
            "Maximum allowed retention period is {max} hours. Requested retention period ({hours} hours) is too long."
        )));
    }
    Ok(())
}
