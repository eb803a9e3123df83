//! `DescribeLimits`.

use levada_wire::model::{input, output};

use super::Shape;
use super::shape::ResponseShape;

input! {
    /// Requests the account's limits.
    pub struct DescribeLimitsRequest {}
}

impl Shape for DescribeLimitsRequest {}

output! {
    /// The account's limits and current usage.
    pub struct DescribeLimitsResponse {
        /// Open shards that provisioned streams may have together.
        pub shard_limit: u32,
        /// The number of open shards in provisioned streams.
        pub open_shard_count: u32,
        /// The number of on-demand streams.
        pub on_demand_stream_count: u32,
        /// The maximum number of on-demand streams.
        pub on_demand_stream_count_limit: u32,
        /// The number of channels. Always reported as 0.
        pub channel_count: u32,
        /// The maximum number of channels. Always reported as 0.
        pub channel_count_limit: u32,
    }
}

impl ResponseShape for DescribeLimitsResponse {}
