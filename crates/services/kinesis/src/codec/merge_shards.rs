//! `MergeShards`.

use super::constraint::SHARD_ID;
use super::shape::{stream_input, stream_shape};
use crate::codec::constraint::Constraints;

stream_input! {
    /// Merges two adjacent shards into a new one.
    pub struct MergeShardsRequest {
        /// The ID of the first shard.
        pub shard_to_merge: Option<String>,
        /// The ID of the adjacent shard.
        pub adjacent_shard_to_merge: Option<String>,
    }
}

stream_shape!(MergeShardsRequest, |request, violations| {
    violations.text(
        "shardToMerge",
        &request.shard_to_merge,
        &SHARD_ID.required(),
    );
    let adjacent = &request.adjacent_shard_to_merge;
    violations.text("adjacentShardToMerge", adjacent, &SHARD_ID.required());
});
