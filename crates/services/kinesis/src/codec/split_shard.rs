//! `SplitShard`.

use super::constraint::{HASH_KEY, SHARD_ID};
use super::shape::{stream_input, stream_shape};
use super::{HashKey, KinesisError};
use crate::codec::constraint::Constraints;

stream_input! {
    /// Splits a shard into two new ones.
    pub struct SplitShardRequest {
        /// The shard.
        pub shard_to_split: Option<String>,
        /// The lowest hash key of the upper child shard.
        pub new_starting_hash_key: Option<String>,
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

stream_shape!(
    SplitShardRequest,
    |request, violations| {
        violations.text(
            "shardToSplit",
            &request.shard_to_split,
            &SHARD_ID.required(),
        );
        let key = &request.new_starting_hash_key;
        violations.text("newStartingHashKey", key, &HASH_KEY.required());
    },
    fn check_arguments(&self) -> Result<(), KinesisError> {
        self.new_starting_hash_key().map(|_| ())
    }
);
