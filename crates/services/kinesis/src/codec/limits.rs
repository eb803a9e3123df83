//! `DescribeLimits`.

use levada_wire::model::{input, output};

use super::Shape;
use super::shape::Answer;

input! {
    /// Asks for the account's bounds.
    pub struct DescribeLimitsRequest {}
}

impl Shape for DescribeLimitsRequest {}

output! {
    /// The bounds, and what is taken of them.
    pub struct DescribeLimitsResponse {
        /// Open shards that provisioned streams may have together.
        pub shard_limit: u32,
        /// Those that they have.
        pub open_shard_count: u32,
        /// On-demand streams.
        pub on_demand_stream_count: u32,
        /// How many there may be.
        pub on_demand_stream_count_limit: u32,
        /// Channels, of which there are none.
        pub channel_count: u32,
        /// How many there may be: none either.
        pub channel_count_limit: u32,
    }
}

impl Answer for DescribeLimitsResponse {}
