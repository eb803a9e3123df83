//! Decides which leases a worker takes. No I/O: the caller supplies the time and the randomness.
//!
//! - A lease is available if it has no owner, or if its counter has not changed for the lease duration *on this
//!   worker's own clock*. Clocks are never compared.
//! - A shard is available only after its parents are fully processed.
//! - A worker takes available leases up to its fair share. If there are none, it steals a few from the most loaded
//!   worker, provided that worker has at least two more. Each steal therefore evens out the load, and stealing
//!   terminates.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use tokio::time::Instant;

use super::lease::Lease;

/// The lease counters that a worker has observed.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    seen: HashMap<String, Seen>,
}

#[derive(Debug)]
struct Seen {
    counter: u64,
    since: Instant,
}

impl Observed {
    /// Records the current leases and discards the deleted ones.
    pub(crate) fn observe(&mut self, leases: &[Lease], now: Instant) {
        let mut seen = HashMap::with_capacity(leases.len());
        for lease in leases {
            let before = self.seen.remove(&lease.key);
            let same = before.filter(|before| before.counter == lease.counter);
            let since = same.map_or(now, |before| before.since);
            seen.insert(
                lease.key.clone(),
                Seen {
                    counter: lease.counter,
                    since,
                },
            );
        }
        self.seen = seen;
    }

    /// Whether the counter has been unchanged for `duration`.
    fn stands_still(&self, lease: &Lease, now: Instant, duration: Duration) -> bool {
        let seen = self.seen.get(&lease.key);
        seen.is_some_and(|seen| now.duration_since(seen.since) >= duration)
    }
}

/// The deciding worker and its limits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rules<'a> {
    pub(crate) worker: &'a str,
    /// A lease expires if it is not renewed within this time.
    pub(crate) lease_duration: Duration,
    /// Maximum number of leases that this worker holds.
    pub(crate) leases_max: usize,
    /// Maximum number of leases to steal from another worker at a time.
    pub(crate) steals_max: usize,
}

/// Returns the leases to take, without duplicates. `busy` holds the shards that this worker is reading or about to stop
/// reading. `below(n)` returns a random number below n.
pub(crate) fn choose<'a>(
    leases: &'a [Lease],
    observed: &Observed,
    busy: &HashSet<String>,
    rules: Rules<'_>,
    now: Instant,
    below: &mut impl FnMut(usize) -> usize,
) -> Vec<&'a Lease> {
    let ready = ready(leases);
    let mut loads: HashMap<&str, usize> = HashMap::from([(rules.worker, 0)]);
    let (mut free, mut owned) = (Vec::new(), Vec::new());
    for lease in ready {
        if busy.contains(&lease.key) {
            *loads.entry(rules.worker).or_default() += 1;
            continue;
        }
        match lease.owner.as_deref() {
            Some(owner)
                if owner != rules.worker
                    && !observed.stands_still(lease, now, rules.lease_duration) =>
            {
                *loads.entry(owner).or_default() += 1;
                owned.push((owner, lease));
            }
            // Unowned, expired, or left over from this worker's previous run.
            _ => free.push(lease),
        }
    }
    let mine = loads[rules.worker];
    let total = free.len() + loads.values().sum::<usize>();
    let fair = total.div_ceil(loads.len()).min(rules.leases_max);
    if !free.is_empty() {
        // Shuffle, so that workers that scan concurrently do not all pick the same lease.
        shuffle(&mut free, below);
        free.truncate(fair.saturating_sub(mine));
        return free;
    }
    let capacity = rules.leases_max.saturating_sub(mine).min(rules.steals_max);
    steal(owned, loads, mine, capacity, below)
}

/// The leases whose shards may be read now.
fn ready(leases: &[Lease]) -> impl Iterator<Item = &Lease> {
    let unended: HashSet<&str> = leases
        .iter()
        .filter(|lease| !lease.ended())
        .map(|lease| lease.key.as_str())
        .collect();
    leases.iter().filter(move |lease| {
        // A parent without a lease has expired, or precedes the application's initial position.
        let waits = lease
            .parents
            .iter()
            .any(|parent| unended.contains(parent.as_str()));
        !lease.ended() && !waits
    })
}

fn steal<'a>(
    mut owned: Vec<(&'a str, &'a Lease)>,
    mut loads: HashMap<&str, usize>,
    mut mine: usize,
    capacity: usize,
    below: &mut impl FnMut(usize) -> usize,
) -> Vec<&'a Lease> {
    let mut stolen = Vec::new();
    shuffle(&mut owned, below);
    for _ in 0..capacity {
        // Break ties by name, so that the result does not depend on map order.
        let most = loads.iter().max_by_key(|(owner, load)| (**load, **owner));
        let Some((victim, load)) = most.map(|(victim, load)| (*victim, *load)) else {
            break;
        };
        if load < mine + 2 {
            break;
        }
        let Some(at) = owned.iter().position(|(owner, _)| *owner == victim) else {
            break;
        };
        stolen.push(owned.swap_remove(at).1);
        mine += 1;
        loads.insert(victim, load - 1);
    }
    stolen
}

/// Fisher-Yates shuffle.
fn shuffle<T>(items: &mut [T], below: &mut impl FnMut(usize) -> usize) {
    for last in (1..items.len()).rev() {
        items.swap(last, below(last + 1));
    }
}
