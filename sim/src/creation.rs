//! Creates a cluster with default settings while nodes crash, pause and lose their links, then replaces one node.
//!
//! In every tick, no node may use an auth mode other than `enforce`, and a node that admits requests must have the newest format.

use std::ops::RangeInclusive;

use levada_engine::FORMAT;
use levada_identity::{AuthMode, ModeSetting};

use crate::cluster_dump::ClusterDump;
use crate::machine::{Crash, DiskLatency};
use crate::net::MachineId;
use crate::random::Random;
use crate::world::{FIRST_MEMBERS, Failure, World};

/// The default setting of a node that other machines can reach.
pub(crate) const REACHABLE: ModeSetting = ModeSetting {
    configured: None,
    is_reachable: true,
};
const INVARIANT: &str = "a new cluster enforces authentication and has the newest format";
/// The machine with the lowest address.
const FOUNDER: MachineId = 0;
/// The time until the next fault. It spans an undisturbed creation.
const FAULT_DELAY_MS: RangeInclusive<u64> = 0..=400;
/// The duration of a fault. It can exceed the request timeout.
const FAULT_MS: RangeInclusive<u64> = 1..=12_000;
const READY_MS_MAX: u64 = 120_000;

/// Returns the number of faults.
pub(crate) fn run(world: &mut World, seed: u64) -> Result<u64, Failure> {
    let mut random = Random::new(seed, "creation");
    for machine in 0..FIRST_MEMBERS {
        let max_ms = random.within(1..=30);
        world.machines[machine].set_disk_latency(DiskLatency { min_ms: 1, max_ms });
        world.start(machine)?;
    }
    let faults = random.within(1..=3);
    for _ in 0..faults {
        advance(world, random.within(FAULT_DELAY_MS))?;
        inject_fault(world, &mut random)?;
    }
    until_ready(world)?;

    let replaced = random.index(FIRST_MEMBERS);
    world.crash(replaced, Crash::Kill)?;
    world.machines[replaced].wipe()?;
    world.start(replaced)?;
    until_ready(world)?;
    Ok(faults + 1)
}

fn inject_fault(world: &mut World, random: &mut Random) -> Result<(), Failure> {
    let machine = if random.per_mille(500) {
        FOUNDER
    } else {
        random.index(FIRST_MEMBERS)
    };
    match random.index(4) {
        0 => world.crash(machine, Crash::Kill)?,
        1 => world.crash(machine, Crash::PowerLoss)?,
        2 => world.machines[machine].stop(),
        _ => {
            for other in (0..FIRST_MEMBERS).filter(|other| *other != machine) {
                world
                    .network
                    .set_link(machine, other, |link| link.cut = true);
                world
                    .network
                    .set_link(other, machine, |link| link.cut = true);
            }
        }
    }
    advance(world, random.within(FAULT_MS))?;
    world.network.heal();
    world.machines[machine].resume(world.now_ms);
    Ok(world.start(machine)?)
}

fn advance(world: &mut World, duration_ms: u64) -> Result<(), Failure> {
    (0..duration_ms).try_for_each(|_| tick(world).map(drop))
}

fn until_ready(world: &mut World) -> Result<(), Failure> {
    for _ in 0..READY_MS_MAX {
        if tick(world)? == FIRST_MEMBERS && world.ready().is_ok() {
            return Ok(());
        }
    }
    Err(Failure::Stuck(format!(
        "the new cluster is not ready after {READY_MS_MAX} ms without faults\n{}",
        ClusterDump(world)
    )))
}

/// Advances by a millisecond and checks the invariant. Returns the number of nodes that admit requests.
fn tick(world: &mut World) -> Result<usize, Failure> {
    world.tick()?;
    let mut serving = 0;
    for (id, machine) in world.machines.iter().enumerate() {
        let Some((node, identity)) = machine.slot().and_then(|s| s.node().zip(s.identity())) else {
            continue;
        };
        let (mode, stored) = (identity.mode(), identity.stored_mode());
        let format = node.broker().format();
        let is_complete = format == FORMAT && stored.is_some();
        if mode != AuthMode::Enforce || (identity.is_settled() && !is_complete) {
            return Err(Failure::Violation {
                invariant: INVARIANT,
                what: format!(
                    "machine {id} has mode {mode} (stored: {stored:?}) and format {format}"
                ),
            });
        }
        serving += usize::from(identity.is_settled());
    }
    Ok(serving)
}
