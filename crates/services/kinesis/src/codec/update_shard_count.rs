//! `UpdateShardCount`.

use levada_wire::model::{output, values};

use super::shape::{ResponseShape, stream_input, stream_shape};
use crate::codec::constraint::Constraints;

stream_input! {
    /// Splits and merges shards until the stream has the target number of open shards.
    pub struct UpdateShardCountRequest {
        /// The target, between half and twice the current shard count.
        pub target_shard_count: Option<i64>,
        /// A [`ScalingType`].
        pub scaling_type: Option<String>,
    }
}

values! {
    /// How hash keys are divided among the new shards.
    pub enum ScalingType {
        /// All shards get equal ranges.
        #[default]
        UniformScaling = "UNIFORM_SCALING",
    }
}

stream_shape!(UpdateShardCountRequest, |request, violations| {
    violations.required("targetShardCount", &request.target_shard_count);
    violations.int("targetShardCount", request.target_shard_count, 1..=u32::MAX);
    violations.required("scalingType", &request.scaling_type);
    violations.one_of::<ScalingType>("scalingType", &request.scaling_type);
});

output! {
    /// The current and target shard counts.
    pub struct UpdateShardCountResponse {
        /// The stream's name.
        pub stream_name: String,
        /// Open shards now.
        pub current_shard_count: u32,
        /// Open shards when it is done.
        pub target_shard_count: u32,
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: String,
    }
}

impl ResponseShape for UpdateShardCountResponse {}
