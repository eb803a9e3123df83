//! Pure functions that decide which blocks to upload.

use std::time::Duration;

/// The target size of a tiered object. Blocks are added to an object until it reaches this size.
pub(super) const OBJECT_TARGET_BYTES: u64 = 16 << 20;
/// Maximum number of blocks in one object. Blocks have about 256 KiB or more, so this many always reach
/// [`OBJECT_TARGET_BYTES`].
pub(super) const OBJECT_BLOCKS_MAX: usize = 128;
/// How long blocks that are old enough to upload wait for more blocks to fill an object.
const FILL_WAIT_MAX: Duration = Duration::from_secs(3_600);

/// A local block.
#[derive(Clone, Copy, Debug)]
pub(super) struct Block {
    pub(super) first: u64,
    pub(super) bytes: u64,
    pub(super) age: Duration,
}

/// The size to which the largest shards must shrink so that all fit into `limit`. `None` if they fit already.
pub(super) fn shard_limit(mut sizes: Vec<u64>, mut limit: u64) -> Option<u64> {
    sizes.sort_unstable();
    for (index, size) in sizes.iter().enumerate() {
        let share = limit / (sizes.len() - index) as u64;
        if *size > share {
            return Some(share);
        }
        limit -= size;
    }
    None
}

/// How many of a shard's oldest blocks form its next object; 0 if no upload is due.
pub(super) fn blocks_to_upload(
    blocks: &[Block],
    local_age: Duration,
    is_over_limit: bool,
) -> usize {
    let (mut count, mut bytes) = (0, 0);
    for block in blocks
        .iter()
        .take_while(|block| is_over_limit || block.age >= local_age)
    {
        count += 1;
        bytes += block.bytes;
        if bytes >= OBJECT_TARGET_BYTES {
            return count;
        }
    }
    let overdue = local_age.saturating_add(local_age.min(FILL_WAIT_MAX));
    let is_overdue = blocks.first().is_some_and(|block| block.age >= overdue);
    if is_over_limit || is_overdue {
        count
    } else {
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_byte_limit_shrinks_only_the_largest_shards() {
        assert_eq!(shard_limit(vec![], 0), None);
        assert_eq!(shard_limit(vec![90, 10], 100), None);
        assert_eq!(shard_limit(vec![500, 10, 0, 60], 100), Some(45));
        assert_eq!(shard_limit(vec![0, 1], 0), Some(0));
    }

    #[test]
    fn partial_object_is_uploaded_only_when_overdue_or_over_local_limit() {
        let count = |ages_min: &[u64], is_over_limit| {
            let block = |age: &u64| Block {
                first: 0,
                bytes: OBJECT_TARGET_BYTES / 3 + 1,
                age: Duration::from_secs(age * 60),
            };
            let blocks: Vec<_> = ages_min.iter().map(block).collect();
            blocks_to_upload(&blocks, Duration::from_secs(100 * 60), is_over_limit)
        };
        assert_eq!(count(&[100; 5], false), 3);
        assert_eq!(count(&[159, 100, 99], false), 0);
        assert_eq!(count(&[160, 100, 99], false), 2);
        assert_eq!(count(&[0; 5], true), 3);
        assert_eq!(count(&[0], true), 1);
        assert_eq!(count(&[], true), 0);
    }
}
