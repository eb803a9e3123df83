//! The actions that change a stream's mode, maximum record size, warm throughput and record distribution strategy.

use levada_types::limits::{MAX_RECORD_SIZE_KIB_MAX, MAX_RECORD_SIZE_KIB_MIN};
use levada_wire::model::{input, output};

use super::constraint::STREAM_ARN;
use super::description::StreamModeInput;
use super::shape::{ResponseShape, stream_input, stream_shape};
use super::{
    KinesisError, RecordDistributionStrategy, Shape, StreamReference, Violations, WarmThroughput,
};
use crate::codec::constraint::Constraints;

input! {
    /// Changes the capacity mode of a stream.
    pub struct UpdateStreamModeRequest {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: Option<String>,
        /// The mode.
        pub stream_mode_details: Option<StreamModeInput>,
        /// The warm throughput of an on-demand stream, in MiB/s.
        #[serde(rename = "WarmThroughputMiBps")]
        pub warm_throughput_mibps: Option<i64>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for UpdateStreamModeRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.required("streamModeDetails", &self.stream_mode_details);
        if let Some(details) = &self.stream_mode_details {
            details.violations(violations);
        }
        violations.int(
            "warmThroughputMiBps",
            self.warm_throughput_mibps,
            0..=u32::MAX,
        );
        violations.text("streamARN", &self.stream_arn, &STREAM_ARN.required());
        violations.stream_id(&self.stream_id);
    }

    fn stream(&self) -> Option<Result<StreamReference<'_>, KinesisError>> {
        Some(StreamReference::new(None, self.stream_arn.as_deref()))
    }
}

input! {
    /// Changes the maximum record size of a stream.
    pub struct UpdateMaxRecordSizeRequest {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: Option<String>,
        /// The size, in KiB; 1,024 to 10,240.
        #[serde(rename = "MaxRecordSizeInKiB")]
        pub max_record_size_kib: Option<i64>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for UpdateMaxRecordSizeRequest {
    fn violations(&self, violations: &mut Violations) {
        let sizes = MAX_RECORD_SIZE_KIB_MIN..=MAX_RECORD_SIZE_KIB_MAX;
        violations.required("maxRecordSizeInKiB", &self.max_record_size_kib);
        violations.int("maxRecordSizeInKiB", self.max_record_size_kib, sizes);
        violations.text("streamARN", &self.stream_arn, &STREAM_ARN);
        violations.stream_id(&self.stream_id);
    }

    fn stream(&self) -> Option<Result<StreamReference<'_>, KinesisError>> {
        Some(StreamReference::new(None, self.stream_arn.as_deref()))
    }
}

stream_input! {
    /// Changes the warm throughput of an on-demand stream.
    pub struct UpdateStreamWarmThroughputRequest {
        /// The rate, in MiB/s.
        #[serde(rename = "WarmThroughputMiBps")]
        pub warm_throughput_mibps: Option<i64>,
    }
}

stream_shape!(UpdateStreamWarmThroughputRequest, |request, violations| {
    violations.required("warmThroughputMiBps", &request.warm_throughput_mibps);
    violations.int(
        "warmThroughputMiBps",
        request.warm_throughput_mibps,
        0..=u32::MAX,
    );
});

output! {
    /// The stream and its new warm throughput.
    pub struct UpdateStreamWarmThroughputResponse {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: String,
        /// The stream's name.
        pub stream_name: String,
        /// The target and current warm throughput.
        pub warm_throughput: WarmThroughput,
    }
}

impl ResponseShape for UpdateStreamWarmThroughputResponse {}

input! {
    /// Changes how records are assigned to shards.
    pub struct UpdateStreamRecordDistributionStrategyRequest {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: Option<String>,
        /// A [`RecordDistributionStrategy`].
        pub record_distribution_strategy: Option<String>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for UpdateStreamRecordDistributionStrategyRequest {
    fn violations(&self, violations: &mut Violations) {
        let (path, strategy) = (
            "recordDistributionStrategy",
            &self.record_distribution_strategy,
        );
        violations.required(path, strategy);
        violations.unquoted(|violations| {
            violations.one_of::<RecordDistributionStrategy>(path, strategy);
        });
        violations.text("streamARN", &self.stream_arn, &STREAM_ARN.required());
        violations.stream_id(&self.stream_id);
    }

    fn stream(&self) -> Option<Result<StreamReference<'_>, KinesisError>> {
        Some(StreamReference::new(None, self.stream_arn.as_deref()))
    }
}
