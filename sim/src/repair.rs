//! The `repair` workload: five nodes restart one at a time, two die in sequence, and both return.
//!
//! The core workload and its invariants run throughout. Other faults hit the live nodes while replicas move, and some of
//! them outlast the repair delay too.

use std::collections::{BTreeMap, BTreeSet};

use levada_types::{NodeId, PartitionId};

use crate::cluster_dump::ClusterDump;
use crate::machine::Crash;
use crate::nemesis::{Kind, Nemesis};
use crate::net::MachineId;
use crate::random::Random;
use crate::trace::event;
use crate::world::{Failure, World};

/// The size of the cluster.
pub(crate) const MEMBERS: usize = 5;
/// The repair delay.
pub(crate) const DELAY_SECS: u32 = 3;
/// The faults during a repair. None destroys a replica, as a partition has only two at that time.
pub(crate) const FAULTS: [Kind; 12] = [
    Kind::Kill,
    Kind::PowerLoss,
    Kind::PowerLossOfAll,
    Kind::PowerCutInWrite,
    Kind::Stop,
    Kind::Isolate,
    Kind::OneWay,
    Kind::LossyLink,
    Kind::SlowDisk,
    Kind::NoSpace,
    Kind::Clock,
    Kind::Checkpoint,
];
const REPLICAS: usize = 3;
/// The downtime of each node in the rolling restart. Together they exceed the repair delay.
const RESTART_MS: u64 = 700;
/// Without faults, replica placement settles within this time.
const SETTLE_MS_MAX: u64 = 45_000;
const CHECK_INTERVAL_MS: u64 = 100;

type Sets = BTreeMap<PartitionId, BTreeSet<NodeId>>;

/// Sets the repair delay of every machine; 0 disables repair.
pub(crate) fn set_delay(world: &mut World, secs: u32) {
    for machine in &mut world.machines {
        machine.repair.after_secs = secs;
    }
}

/// Runs the scenario, with other faults for `fault_ms` in total.
pub(crate) fn run(
    world: &mut World,
    nemesis: &mut Nemesis,
    seed: u64,
    fault_ms: u64,
) -> Result<(), Failure> {
    let mut random = Random::new(seed, "repair");
    let before = settle(world, nemesis)?;
    for machine in 0..MEMBERS {
        world.crash(machine, Crash::Kill)?;
        advance(world, nemesis, RESTART_MS)?;
        world.start(machine)?;
        let after = settle(world, nemesis)?;
        if after != before {
            return Err(Failure::Violation {
                invariant: "a rolling restart moves no replica",
                what: format!("the sets changed from {before:?} to {after:?}"),
            });
        }
    }
    for _ in 0..2 {
        let live: Vec<MachineId> = world.members.iter().copied().collect();
        let leader = live.iter().find(|machine| leads_catalog(world, **machine));
        let victim = *leader
            .filter(|_| random.per_mille(400))
            .unwrap_or(&live[random.index(live.len())]);
        event!(world.trace, "machine {victim} dies");
        world.crash(victim, [Crash::Kill, Crash::PowerLoss][random.index(2)])?;
        // The nemesis restarts only members.
        world.members.remove(&victim);
        inject_faults(world, nemesis, fault_ms / 3)?;
    }
    let mut loses_disk = random.per_mille(300);
    for machine in 0..MEMBERS {
        if world.members.insert(machine) && std::mem::take(&mut loses_disk) {
            world.machines[machine].wipe()?;
        }
        world.start(machine)?;
    }
    inject_faults(world, nemesis, fault_ms / 3)
}

/// Injects faults, heals them and waits for the replicas to settle.
fn inject_faults(world: &mut World, nemesis: &mut Nemesis, ms: u64) -> Result<(), Failure> {
    // Replicas start to move at about this time.
    advance(world, nemesis, u64::from(DELAY_SECS) * 1_000)?;
    for _ in 0..ms {
        advance(world, nemesis, 1)?;
        nemesis.act(world)?;
    }
    nemesis.end_all_faults(world)?;
    settle(world, nemesis).map(drop)
}

/// Runs for `ms` without new faults.
pub(crate) fn advance(world: &mut World, nemesis: &mut Nemesis, ms: u64) -> Result<(), Failure> {
    for _ in 0..ms {
        for machine in world.tick()? {
            nemesis.ended(world, machine)?;
        }
        nemesis.recover(world)?;
    }
    Ok(())
}

fn settle(world: &mut World, nemesis: &mut Nemesis) -> Result<Sets, Failure> {
    for _ in 0..SETTLE_MS_MAX / CHECK_INTERVAL_MS {
        if let Ok(sets) = settled_sets(world) {
            return Ok(sets);
        }
        advance(world, nemesis, CHECK_INTERVAL_MS)?;
    }
    settled_sets(world).map_err(|reason| Failure::Violation {
        invariant: "every partition regains three live replicas",
        what: format!("{reason}\n{}", ClusterDump(world)),
    })
}

/// The replica sets, if the live nodes are ready and store three voting replicas of each partition, evenly spread.
fn settled_sets(world: &World) -> Result<Sets, String> {
    world.ready()?;
    let nodes = world.members.iter().filter_map(|m| node_of(world, *m));
    let statuses: Vec<_> = nodes.map(levada_node::Node::status).collect();
    let (mut sets, mut counts) = (Sets::new(), BTreeSet::new());
    for status in &statuses {
        let stored = status
            .partitions
            .iter()
            .skip(1)
            .filter(|p| p.replica.is_some());
        counts.insert(stored.clone().count());
        for partition in stored {
            sets.entry(partition.partition)
                .or_default()
                .insert(status.node);
        }
    }
    for partition in statuses.iter().flat_map(|s| s.partitions.iter().skip(1)) {
        let (id, set) = (partition.partition, &partition.replica_set);
        let stored = sets.entry(id).or_default();
        let voters = partition
            .replica
            .as_ref()
            .map_or(set, |replica| &replica.voters);
        if stored.len() != REPLICAS || !stored.iter().eq(set) || voters != set {
            return Err(format!(
                "{id} is stored on {stored:?}, assigned to {set:?}, and has voters {voters:?}"
            ));
        }
    }
    if counts.last().copied() > counts.first().map(|least| least + 1) {
        return Err(format!("the replicas are spread unevenly: {sets:?}"));
    }
    Ok(sets)
}

fn node_of(world: &World, machine: MachineId) -> Option<&levada_node::Node> {
    world.machines[machine].slot()?.node()
}

fn leads_catalog(world: &World, machine: MachineId) -> bool {
    let catalog = node_of(world, machine).and_then(|n| n.replicas().group(PartitionId::CATALOG));
    catalog.is_some_and(|group| group.is_leader())
}
