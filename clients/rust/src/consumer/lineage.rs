//! Decides which leases should exist: one for each shard to be read, none for processed and expired shards. No I/O.

use std::collections::{HashMap, HashSet};

use super::lease::Lease;
use crate::position::Checkpoint;
use crate::shards::Shard;

/// Shards for which neither they, an ancestor nor a descendant has a lease. The initial position decides whether they
/// are read.
pub(crate) fn unaccounted<'a>(shards: &'a [Shard], leases: &[Lease]) -> Vec<&'a Shard> {
    let leased: HashSet<&str> = leases.iter().map(|lease| lease.key.as_str()).collect();
    let by_id: HashMap<&str, &Shard> = shards.iter().map(|shard| (&*shard.id, shard)).collect();
    // Shards with a leased descendant.
    let mut above: HashSet<&str> = HashSet::new();
    let parents = |id: &str| by_id.get(id).map_or(&[][..], |shard| &shard.parents);
    let mut open: Vec<&str> = leased.iter().copied().collect();
    while let Some(id) = open.pop() {
        for parent in parents(id) {
            if let Some(parent) = by_id.get(parent.as_str())
                && above.insert(&parent.id)
            {
                open.push(&parent.id);
            }
        }
    }
    let mut below: HashSet<&str> = leased.clone();
    for shard in parents_first(shards) {
        if shard
            .parents
            .iter()
            .any(|parent| below.contains(parent.as_str()))
        {
            below.insert(&shard.id);
        }
    }
    let found = shards.iter();
    found
        .filter(|shard| !above.contains(&*shard.id) && !below.contains(&*shard.id))
        .collect()
}

/// The leases to create, parents first. `begins` holds the unaccounted shards at the initial position. A descendant of
/// a leased shard is read from its start.
pub(crate) fn missing(
    shards: &[Shard],
    leases: &[Lease],
    begins: &HashSet<String>,
    start: &Checkpoint,
) -> Vec<Lease> {
    let mut leased: HashSet<&str> = leases.iter().map(|lease| lease.key.as_str()).collect();
    let mut made = Vec::new();
    for shard in parents_first(shards) {
        if leased.contains(&*shard.id) {
            continue;
        }
        let follows = shard
            .parents
            .iter()
            .any(|parent| leased.contains(parent.as_str()));
        let checkpoint = if follows {
            Checkpoint::TrimHorizon
        } else if begins.contains(&*shard.id) {
            start.clone()
        } else {
            continue;
        };
        leased.insert(&shard.id);
        made.push(Lease::new(shard, checkpoint));
    }
    made
}

/// Leases that can be deleted: the shard is fully processed and expired, and its children have leases.
pub(crate) fn obsolete<'a>(shards: &[Shard], leases: &'a [Lease]) -> Vec<&'a Lease> {
    let listed: HashSet<&str> = shards.iter().map(|shard| &*shard.id).collect();
    let leased: HashSet<&str> = leases.iter().map(|lease| lease.key.as_str()).collect();
    let expired = leases
        .iter()
        .filter(|lease| lease.ended() && !listed.contains(lease.key.as_str()));
    expired
        .filter(|lease| {
            let children = &lease.children;
            !children.is_empty() && children.iter().all(|child| leased.contains(child.as_str()))
        })
        .collect()
}

/// Sorts shards topologically, parents first.
fn parents_first(shards: &[Shard]) -> Vec<&Shard> {
    let listed: HashSet<&str> = shards.iter().map(|shard| &*shard.id).collect();
    let mut done: HashSet<&str> = HashSet::new();
    let mut order = Vec::with_capacity(shards.len());
    let mut rest: Vec<&Shard> = shards.iter().collect();
    rest.sort_by(|a, b| a.id.cmp(&b.id));
    // Children have greater IDs, so one pass suffices. The loop also terminates on an invalid cycle.
    while !rest.is_empty() {
        let before = order.len();
        rest.retain(|shard| {
            let waits = |parent: &String| {
                listed.contains(parent.as_str()) && !done.contains(parent.as_str())
            };
            if shard.parents.iter().any(waits) {
                return true;
            }
            done.insert(&shard.id);
            order.push(*shard);
            false
        });
        if order.len() == before {
            break;
        }
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shards::tests::even;

    fn child(id: &str, parents: &[&Shard]) -> Shard {
        Shard {
            id: id.into(),
            parents: parents.iter().map(|parent| parent.id.to_string()).collect(),
            ..even(1).remove(0)
        }
    }

    fn ids<'a>(shards: impl IntoIterator<Item = &'a Shard>) -> HashSet<String> {
        shards
            .into_iter()
            .map(|shard| shard.id.to_string())
            .collect()
    }

    fn keys(leases: &[Lease]) -> Vec<&str> {
        leases.iter().map(|lease| lease.key.as_str()).collect()
    }

    #[test]
    fn new_application_starts_at_initial_position() {
        let mut shards = even(2);
        shards.push(child("shardId-9", &[&shards[0]]));
        let begins = ids(unaccounted(&shards, &[]));
        assert_eq!(begins.len(), 3);
        // LATEST selects the open shards.
        let open = ids([&shards[1], &shards[2]]);
        let made = missing(&shards, &[], &open, &Checkpoint::Latest);
        assert!(
            made.iter()
                .all(|lease| lease.checkpoint == Checkpoint::Latest)
        );
        assert_eq!(keys(&made), [&*shards[1].id, "shardId-9"]);
        // TRIM_HORIZON selects the oldest shards and their descendants.
        let oldest = ids([&shards[0], &shards[1]]);
        let made = missing(&shards, &[], &oldest, &Checkpoint::TrimHorizon);
        assert_eq!(made.len(), 3);
    }

    #[test]
    fn children_of_leased_shard_are_read_from_start() {
        let mut shards = even(2);
        let leases: Vec<Lease> = shards
            .iter()
            .map(|s| Lease::new(s, Checkpoint::Latest))
            .collect();
        let merged = child("shardId-8", &[&shards[0], &shards[1]]);
        let again = child("shardId-9", &[&merged]);
        shards.extend([again, merged]);
        assert!(unaccounted(&shards, &leases).is_empty());
        let made = missing(&shards, &leases, &HashSet::new(), &Checkpoint::Latest);
        assert_eq!(keys(&made), ["shardId-8", "shardId-9"]);
        assert!(
            made.iter()
                .all(|lease| lease.checkpoint == Checkpoint::TrimHorizon)
        );
        assert_eq!(made[0].parents.len(), 2);
    }

    #[test]
    fn lease_missing_after_crash_is_created_unless_before_initial_position() {
        let mut shards = even(3);
        let merged = child("shardId-9", &[&shards[1], &shards[2]]);
        shards.push(merged);
        // The application started at the merged shard and crashed before it created the first shard's lease.
        let leases = [Lease::new(&shards[3], Checkpoint::Latest)];
        let hole = unaccounted(&shards, &leases);
        assert_eq!(ids(hole), ids([&shards[0]]));
    }

    #[test]
    fn lease_is_obsolete_when_shard_expired_and_children_are_leased() {
        let shards = even(1);
        let parent = child("shardId-old", &[]);
        let mut old = Lease::new(&parent, Checkpoint::ShardEnd);
        let new = Lease::new(&shards[0], Checkpoint::TrimHorizon);
        assert!(
            obsolete(&shards, &[old.clone(), new.clone()]).is_empty(),
            "its children are not known"
        );
        old.children = vec![new.key.clone()];
        assert!(
            obsolete(&shards, &[old.clone()]).is_empty(),
            "its child has no lease"
        );
        let both = [old, new];
        assert_eq!(obsolete(&shards, &both), [&both[0]]);
        let listed = [shards[0].clone(), parent];
        assert!(obsolete(&listed, &both).is_empty(), "its shard is there");
    }
}
