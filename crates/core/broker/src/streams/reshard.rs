//! Splits and merges shards in a stream's row: the children are added as pending, and [`super::reconciler`] does the rest.

use levada_engine::proto::{ShardRow, StreamRow, StreamStatus};

use crate::model::{decode_hash_key, is_open};

/// A split or a merge of shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resharding {
    /// Splits the shard with this number. The second child starts at the given hash key.
    Split(u32, u128),
    /// Merges the two adjacent shards with these numbers.
    Merge(u32, u32),
}

/// Creates `shards` open shards with equal hash key ranges, spread evenly over the partitions, with adjacent shards
/// together.
pub(super) fn evenly_split_shards(shards: u32, partitions: &[u32]) -> Vec<ShardRow> {
    let partition_index = |index: u32| index as usize * partitions.len() / shards as usize;
    let shares =
        (0..shards).filter_map(|index| Some((index, partitions.get(partition_index(index))?)));
    shares
        .map(|(number, partition)| ShardRow {
            number,
            partition: *partition,
            first_hash: encode_hash_key(first_hash_key(number, shards)),
            last_hash: encode_hash_key(last_hash_key(number, shards)),
            ..ShardRow::default()
        })
        .collect()
}

/// The first hash key of shard `number` among `shards` equal ranges.
fn first_hash_key(number: u32, shards: u32) -> u128 {
    let (number, shards) = (u128::from(number), u128::from(shards.max(1)));
    // 2^128 * number / shards, in two steps, as 2^128 itself does not fit.
    let (whole, rest) = (u128::MAX / shards, u128::MAX % shards + 1);
    whole * number + rest * number / shards
}

fn last_hash_key(number: u32, shards: u32) -> u128 {
    if number + 1 == shards {
        u128::MAX
    } else {
        first_hash_key(number + 1, shards) - 1
    }
}

fn encode_hash_key(hash: u128) -> bytes::Bytes {
    hash.to_be_bytes().to_vec().into()
}

/// Returns the stream's row with the status `UPDATING` and the child shards of these splits and merges. A child is put
/// into its parent's partition, except that the second child of a split takes the next of `partitions`, if any is left.
/// A split or merge that names no open shard is skipped; the caller has validated them.
pub(super) fn with_child_shards(
    row: &StreamRow,
    steps: &[Resharding],
    partitions: &[u32],
) -> StreamRow {
    let mut row = row.clone();
    let mut children = Vec::new();
    let mut partitions = partitions.iter().copied();
    let find = |number: u32| row.shards.iter().find(|s| s.number == number && is_open(s));
    let mut child = |partition: u32,
                     first: u128,
                     last: u128,
                     parent: &ShardRow,
                     adjacent: Option<&ShardRow>| {
        children.push(ShardRow {
            number: row.next_shard + children.len() as u32,
            partition,
            first_hash: encode_hash_key(first),
            last_hash: encode_hash_key(last),
            parent: Some(parent.number),
            adjacent_parent: adjacent.map(|shard| shard.number),
            pending: true,
            ..ShardRow::default()
        });
    };
    for step in steps {
        match *step {
            Resharding::Split(number, at) => {
                let Some(parent) = find(number) else { continue };
                let (first, last) = (
                    decode_hash_key(&parent.first_hash),
                    decode_hash_key(&parent.last_hash),
                );
                if first < at && at <= last {
                    let other = partitions.next().unwrap_or(parent.partition);
                    child(parent.partition, first, at - 1, parent, None);
                    child(other, at, last, parent, None);
                }
            }
            Resharding::Merge(number, adjacent) => {
                let (Some(a), Some(b)) = (find(number), find(adjacent)) else {
                    continue;
                };
                let first = decode_hash_key(&a.first_hash).min(decode_hash_key(&b.first_hash));
                let last = decode_hash_key(&a.last_hash).max(decode_hash_key(&b.last_hash));
                child(a.partition, first, last, a, Some(b));
            }
        }
    }
    row.shards.extend(children);
    row.set_status(StreamStatus::Updating);
    row
}

/// The next splits or merges towards `desired` open shards with equal hash key ranges. First, every shard that crosses
/// a target boundary is split once. When none does, adjacent shards within a target range are merged in pairs. The
/// result is empty when the target is reached.
pub(super) fn next_splits_or_merges(row: &StreamRow, desired: u32) -> Vec<Resharding> {
    let mut open: Vec<&ShardRow> = row.shards.iter().filter(|shard| is_open(shard)).collect();
    open.sort_by_key(|shard| decode_hash_key(&shard.first_hash));
    let starts: Vec<u128> = (0..desired)
        .map(|number| first_hash_key(number, desired))
        .collect();
    let inside = |shard: &ShardRow| {
        let (first, last) = (
            decode_hash_key(&shard.first_hash),
            decode_hash_key(&shard.last_hash),
        );
        let from = starts.partition_point(|start| *start <= first);
        let to = starts.partition_point(|start| *start <= last);
        starts[from..to].get((to - from) / 2).copied()
    };
    let splits: Vec<Resharding> = open
        .iter()
        .filter_map(|shard| Some(Resharding::Split(shard.number, inside(shard)?)))
        .collect();
    if !splits.is_empty() {
        return splits;
    }
    let share_of = |shard: &ShardRow| {
        let first = decode_hash_key(&shard.first_hash);
        starts.partition_point(|start| *start <= first)
    };
    open.chunk_by(|a, b| share_of(a) == share_of(b))
        .flat_map(|share| share.as_chunks().0)
        .map(|[lower, upper]| Resharding::Merge(lower.number, upper.number))
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn stream(shards: u32) -> StreamRow {
        let partitions = vec![1; shards as usize];
        StreamRow {
            shards: evenly_split_shards(shards, &partitions),
            next_shard: shards,
            ..StreamRow::default()
        }
    }

    #[test]
    fn adjacent_shards_of_new_stream_are_placed_in_the_same_partition() {
        let partitions = |shards: u32, partitions: &[u32]| -> Vec<u32> {
            let shards = evenly_split_shards(shards, partitions);
            shards.iter().map(|shard| shard.partition).collect()
        };
        assert_eq!(partitions(3, &[7]), [7, 7, 7]);
        assert_eq!(partitions(6, &[7, 9]), [7, 7, 7, 9, 9, 9]);
        assert_eq!(partitions(5, &[7, 9]), [7, 7, 7, 9, 9]);
        assert_eq!(
            partitions(2, &[7, 9, 8]),
            [7, 9],
            "extra partitions are unused"
        );
        assert!(
            partitions(2, &[]).is_empty(),
            "no partitions means no shards"
        );
    }

    /// Completes the pending splits and merges, as the reconciler and the catalog do.
    fn finish_resharding(mut row: StreamRow) -> StreamRow {
        let parents: Vec<u32> = levada_engine::replaced_shards(&row).collect();
        for shard in &mut row.shards {
            if parents.contains(&shard.number) {
                shard.end = 1;
            }
            shard.pending = false;
            row.next_shard = row.next_shard.max(shard.number + 1);
        }
        row
    }

    fn ranges(row: &StreamRow) -> Vec<(u128, u128)> {
        let open = row.shards.iter().filter(|shard| is_open(shard));
        let mut ranges: Vec<_> = open
            .map(|shard| {
                (
                    decode_hash_key(&shard.first_hash),
                    decode_hash_key(&shard.last_hash),
                )
            })
            .collect();
        ranges.sort_unstable();
        ranges
    }

    fn covers_hash_range(ranges: &[(u128, u128)]) -> bool {
        let meet = ranges
            .windows(2)
            .all(|w| w[0].1.checked_add(1) == Some(w[1].0));
        let first = ranges.first().map(|range| range.0);
        let last = ranges.last().map(|range| range.1);
        meet && first == Some(0) && last == Some(u128::MAX)
    }

    #[test]
    fn hash_key_ranges_match_aws() {
        // The starting hash keys that AWS reports for a stream of three shards.
        let starts: Vec<String> = (0..3).map(|n| first_hash_key(n, 3).to_string()).collect();
        assert_eq!(starts[1], "113427455640312821154458202477256070485");
        assert_eq!(starts[2], "226854911280625642308916404954512140970");
        assert!(covers_hash_range(&ranges(&stream(3))));
        assert_eq!(first_hash_key(1, 2), 1 << 127);
    }

    #[test]
    fn split_and_merge_record_parents_and_hash_ranges_of_children() {
        let row = finish_resharding(with_child_shards(
            &stream(1),
            &[Resharding::Split(0, 7)],
            &[5],
        ));
        assert_eq!(ranges(&row), [(0, 6), (7, u128::MAX)]);
        assert_eq!(
            (row.shards[1].parent, row.shards[2].parent),
            (Some(0), Some(0))
        );
        assert_eq!((row.shards[1].partition, row.shards[2].partition), (1, 5));
        let row = finish_resharding(with_child_shards(&row, &[Resharding::Merge(2, 1)], &[]));
        assert_eq!(ranges(&row), [(0, u128::MAX)]);
        let merged = &row.shards[3];
        assert_eq!(
            (merged.number, merged.parent, merged.adjacent_parent),
            (3, Some(2), Some(1))
        );
    }

    #[test]
    fn invalid_split_adds_no_children() {
        let row = stream(2);
        for step in [
            Resharding::Split(0, 0),
            Resharding::Split(0, 1 << 127),
            Resharding::Split(9, 5),
        ] {
            assert_eq!(with_child_shards(&row, &[step], &[]).shards.len(), 2);
        }
    }

    proptest! {
        #[test]
        fn resharding_converges_to_equal_ranges_for_any_shard_counts(from in 1_u32..40, to in 1_u32..40) {
            let mut row = stream(from);
            let mut iterations = 0;
            loop {
                let steps = next_splits_or_merges(&row, to);
                if steps.is_empty() {
                    break;
                }
                row = finish_resharding(with_child_shards(&row, &steps, &[]));
                prop_assert!(covers_hash_range(&ranges(&row)));
                iterations += 1;
                prop_assert!(iterations < 20);
            }
            prop_assert_eq!(ranges(&row), ranges(&stream(to)));
        }
    }
}
