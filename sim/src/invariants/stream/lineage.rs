//! The open shards cover every hash key exactly once. A closed shard's children cover exactly its keys and open after
//! it. A shard's description never changes, and all nodes describe a version of the stream identically.

use std::collections::BTreeMap;

use levada_broker::decode_hash_key;
use levada_engine::proto::ShardRow;

use super::last_of;
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::net::MachineId;
use crate::stream_event::{Seen, StreamEvent};
use crate::workload::hash_of_key;

#[derive(Default)]
pub(super) struct Lineage {
    /// The shards of each stream version, and the first machine that reported it.
    versions: BTreeMap<u64, (MachineId, Vec<ShardRow>)>,
    /// The first observed description of each shard.
    first: BTreeMap<u32, ShardRow>,
}

fn keys(shard: &ShardRow) -> (u128, u128) {
    (
        decode_hash_key(&shard.first_hash),
        decode_hash_key(&shard.last_hash),
    )
}

/// Whether the ranges cover `first..=last` without gaps or overlaps.
fn cover(mut ranges: Vec<(u128, u128)>, (first, last): (u128, u128)) -> bool {
    ranges.sort_unstable();
    let meet = ranges
        .windows(2)
        .all(|two| two[0].1.checked_add(1) == Some(two[1].0));
    meet && ranges.first().is_some_and(|range| range.0 == first)
        && ranges.last().is_some_and(|range| range.1 == last)
}

fn parents(shard: &ShardRow) -> impl Iterator<Item = u32> {
    [shard.parent, shard.adjacent_parent].into_iter().flatten()
}

/// Checks that the children of a closed shard cover exactly its hash keys.
fn check_children(shard: &ShardRow, shards: &[ShardRow]) -> Verdict {
    let of_it = |child: &&ShardRow| parents(child).any(|parent| parent == shard.number);
    let children: Vec<&ShardRow> = shards.iter().filter(of_it).collect();
    let (first, last) = keys(shard);
    // A merged child's keys are also those of the other parent.
    let shares = children.iter().map(|child| {
        let (from, to) = keys(child);
        (from.max(first), to.min(last))
    });
    if cover(shares.collect(), (first, last)) {
        return Ok(());
    }
    Err(format!(
        "{shard:?} is closed, and its children are {children:?}"
    ))
}

/// Checks that a shard opens after its parents, and that a merged shard covers exactly their hash keys.
fn check_parents(child: &ShardRow, shards: &BTreeMap<u32, &ShardRow>) -> Verdict {
    // Nothing expires during a run, so the parents must still exist.
    let of: Vec<&ShardRow> = parents(child)
        .filter_map(|parent| shards.get(&parent).copied())
        .collect();
    if of.len() != parents(child).count() {
        return Err(format!("{child:?} has lost a parent"));
    }
    let secs = |shard: &ShardRow| shard.opened_at / 1_000;
    let mut parents = of.iter();
    if let Some(parent) = parents.find(|p| p.end == 0 || secs(p) >= secs(child)) {
        return Err(format!("{child:?} does not begin after {parent:?}"));
    }
    let bounds = of.iter().map(|parent| keys(parent));
    if of.len() == 2 && !cover(bounds.collect(), keys(child)) {
        return Err(format!("{child:?} takes other keys than {of:?}"));
    }
    Ok(())
}

impl Lineage {
    fn described(&mut self, machine: MachineId, version: u64, shards: &[ShardRow]) -> Verdict {
        if let Some((first, known)) = self.versions.get(&version) {
            return (known == shards).then_some(()).ok_or_else(|| {
                format!(
                    "version {version} is {known:?} at machine {first} and {shards:?} at machine {machine}"
                )
            });
        }
        self.versions.insert(version, (machine, shards.to_vec()));
        for shard in shards {
            self.check_unchanged(shard)?;
        }
        let open = shards.iter().filter(|shard| shard.end == 0).map(keys);
        if !cover(open.collect(), (0, u128::MAX)) {
            return Err(format!("the open shards of {shards:?} are no whole"));
        }
        let by_number: BTreeMap<u32, &ShardRow> =
            shards.iter().map(|shard| (shard.number, shard)).collect();
        let mut closed = shards.iter().filter(|shard| shard.end != 0);
        closed.try_for_each(|shard| check_children(shard, shards))?;
        let mut children = shards.iter();
        children.try_for_each(|child| check_parents(child, &by_number))
    }

    /// Checks that a shard's description has not changed, except that it may have been closed.
    fn check_unchanged(&mut self, shard: &ShardRow) -> Verdict {
        let first = self
            .first
            .entry(shard.number)
            .or_insert_with(|| shard.clone());
        let open = |shard: &ShardRow| ShardRow {
            end: 0,
            closed_at: 0,
            ..shard.clone()
        };
        if open(first) == open(shard) {
            return Ok(());
        }
        Err(format!("{first:?} became {shard:?}"))
    }

    fn read(&self, shard: u32, records: &[Seen]) -> Verdict {
        let Some(row) = self.first.get(&shard) else {
            return Err(format!(
                "shard {shard} was read to {} and never described",
                last_of(records)
            ));
        };
        let (first, last) = keys(row);
        let misplaced = records
            .iter()
            .find(|record| !(first..=last).contains(&hash_of_key(record.sent.key)));
        misplaced.map_or(Ok(()), |record| {
            Err(format!("{record:?} is not one of the keys of {row:?}"))
        })
    }
}

impl Invariant for Lineage {
    fn description(&self) -> &'static str {
        "a shard's children take its keys after it"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::Stream(StreamEvent::Described {
                machine,
                version,
                shards,
            }) => self.described(*machine, *version, shards),
            Event::Stream(StreamEvent::Read { shard, records, .. }) => self.read(*shard, records),
            _ => Ok(()),
        }
    }
}
