//! The `scrub` workload: the core workload with frequent scrub passes, and a stream that no client reads.
//!
//! Under faults, the passes must first report no damage. Bits then flip in the blocks of two nodes, and the scrubbers must
//! repair them under further faults. The third node is erased before the stream is read.

mod cold_stream;

use std::sync::mpsc;
use std::time::Duration;

use levada_admin_model::scrub::Condition;
use levada_node::ScrubSchedule;

pub(crate) use self::cold_stream::NAME as COLD_STREAM;
use crate::machine::{Crash, Machine};
use crate::nemesis::Nemesis;
use crate::random::Random;
use crate::repair::advance;
use crate::trace::event;
use crate::world::{FIRST_MEMBERS, Failure, World};

const NO_FALSE_DAMAGE: &str = "a scrub finds no damage in intact data";
const REPAIRED: &str = "damage to unread blocks is repaired";
const COMPLETES: &str = "scrub passes complete without findings";
const READABLE: &str = "the unread stream is complete on every node";
const INTERVAL: Duration = Duration::from_secs(4);
/// Without faults, each step completes within this time.
const STEP_MS_MAX: u64 = 45_000;
const CHECK_INTERVAL_MS: u64 = 250;
/// Blocks of the unread stream that are damaged on each of the two nodes.
const DAMAGED_BLOCKS: usize = 2;
/// Flips also hit padding and other blocks.
const FLIPS_MAX: usize = 500;

/// Makes passes follow each other closely, or never start.
pub(crate) fn configure(world: &mut World, is_enabled: bool) {
    let schedule = ScrubSchedule {
        interval: if is_enabled { INTERVAL } else { Duration::ZERO },
        mib_per_sec: 4,
    };
    for machine in &mut world.machines {
        machine.scrub.disk = schedule;
        machine.scrub.tiered = Some(schedule);
    }
}

/// Runs the scenario, with faults for `fault_ms` in total.
pub(crate) fn run(
    world: &mut World,
    nemesis: &mut Nemesis,
    seed: u64,
    fault_ms: u64,
) -> Result<(), Failure> {
    let writer = cold_stream::write(world.shared.clone());
    let log = run_client(world, nemesis, "the unread stream is written", writer)?;
    world.machines.iter().for_each(Machine::checkpoint);
    advance(world, nemesis, CHECK_INTERVAL_MS)?;
    inject_faults(world, nemesis, fault_ms / 2, check_no_damage_reported)?;

    let mut random = Random::new(seed, "scrub");
    let intact = random.index(FIRST_MEMBERS);
    for machine in (0..FIRST_MEMBERS).filter(|machine| *machine != intact) {
        damage(&world.machines[machine], log, &mut random)?;
    }
    inject_faults(world, nemesis, fault_ms / 2, |_| Ok(()))?;
    // The delay of a retry is at most the time for which it has been failing.
    let timeout_ms = 3 * INTERVAL.as_millis() as u64 + fault_ms;
    wait_within(world, nemesis, REPAIRED, timeout_ms, |world| {
        for (id, machine) in world.machines.iter().enumerate() {
            if let Some(block) = machine.damaged_blocks().first() {
                return Err(format!("machine {id} cannot read {block:?}"));
            }
        }
        world.ready()
    })?;

    world.crash(intact, Crash::Kill)?;
    world.machines[intact].wipe()?;
    world.start(intact)?;
    wait(world, nemesis, READABLE, World::ready)?;
    let reader = cold_stream::read(world.shared.clone());
    run_client(world, nemesis, READABLE, reader)
}

/// After all faults, including those of the object store, every scrubber must complete a pass without findings.
pub(crate) fn finish(world: &mut World, nemesis: &mut Nemesis) -> Result<(), Failure> {
    let tiered_passes = |world: &World| {
        let mut nodes = world.machines.iter().filter_map(Machine::scrub);
        nodes
            .find_map(|node| node.tiered)
            .map(|tiered| tiered.passes)
    };
    let before = tiered_passes(world);
    wait(world, nemesis, COMPLETES, |world| {
        let nodes: Vec<_> = world.machines.iter().filter_map(Machine::scrub).collect();
        let mut scrubbers = nodes.iter().flat_map(|node| node.scrubbers());
        let is_clean = scrubbers.all(|(_, scrubber)| {
            scrubber.passes > 0 && scrubber.scanned_bytes > 0 && scrubber.findings.is_empty()
        });
        match is_clean && (world.tiering.is_none() || tiered_passes(world) > before) {
            true => Ok(()),
            false => Err(format!("{nodes:?}")),
        }
    })
}

fn damage(machine: &Machine, log: u64, random: &mut Random) -> Result<(), Failure> {
    for _ in 0..FLIPS_MAX {
        let damaged = machine.damaged_blocks().into_iter();
        if damaged.filter(|block| block.log == log).count() >= DAMAGED_BLOCKS {
            return Ok(());
        }
        machine.flip_block_bit(random)?;
    }
    Err(Failure::Stuck(
        "no flipped bit damaged the unread stream".to_owned(),
    ))
}

fn check_no_damage_reported(world: &World) -> Result<(), Failure> {
    let nodes = world.machines.iter().filter_map(Machine::scrub);
    for disk in nodes.filter_map(|node| node.disk) {
        let worst = disk.findings.iter().map(|finding| finding.condition).max();
        if disk.repaired_total > 0 || worst > Some(Condition::Unverified) {
            return Err(Failure::Violation {
                invariant: NO_FALSE_DAMAGE,
                what: format!("{disk:?}"),
            });
        }
    }
    Ok(())
}

/// Injects faults, heals them and waits until every node is ready.
fn inject_faults(
    world: &mut World,
    nemesis: &mut Nemesis,
    ms: u64,
    check: fn(&World) -> Result<(), Failure>,
) -> Result<(), Failure> {
    for elapsed in 0..ms {
        advance(world, nemesis, 1)?;
        nemesis.act(world)?;
        if elapsed.is_multiple_of(CHECK_INTERVAL_MS) {
            check(world)?;
        }
    }
    nemesis.end_all_faults(world)?;
    wait(world, nemesis, "the nodes become ready", World::ready)?;
    check(world)
}

/// Runs without new faults until `check` succeeds.
fn wait<T>(
    world: &mut World,
    nemesis: &mut Nemesis,
    invariant: &'static str,
    check: impl Fn(&World) -> Result<T, String>,
) -> Result<T, Failure> {
    wait_within(world, nemesis, invariant, STEP_MS_MAX, check)
}

fn wait_within<T>(
    world: &mut World,
    nemesis: &mut Nemesis,
    invariant: &'static str,
    timeout_ms: u64,
    check: impl Fn(&World) -> Result<T, String>,
) -> Result<T, Failure> {
    let deadline = world.now_ms + timeout_ms;
    loop {
        match check(world) {
            Ok(value) => {
                event!(world.trace, "scrub: {invariant}");
                return Ok(value);
            }
            Err(what) if world.now_ms >= deadline => {
                return Err(Failure::Violation { invariant, what });
            }
            Err(_) => advance(world, nemesis, CHECK_INTERVAL_MS)?,
        }
    }
}

fn run_client<T: Send + 'static>(
    world: &mut World,
    nemesis: &mut Nemesis,
    invariant: &'static str,
    client: impl Future<Output = T> + Send + 'static,
) -> Result<T, Failure> {
    let (finished, result) = mpsc::channel();
    world.clients.spawn(async move {
        finished.send(client.await).ok();
    });
    wait(world, nemesis, invariant, |_| {
        result
            .try_recv()
            .map_err(|_| "the client keeps failing".to_owned())
    })
}
