//! Runs one seed, from empty disks to the final check of the invariants.

use std::path::Path;
use std::sync::atomic::Ordering;

use crate::changes::Changes;
use crate::cluster_dump::ClusterDump;
use crate::nemesis::{Canary, Kind, Nemesis};
use crate::services::scenario::Scenario;
use crate::services::{scale, space, stacks};
use crate::trace::event;
use crate::world::{FIRST_MEMBERS, Failure, World};
use crate::{backups, creation, receives, repair, scrub, tiering, workload};

/// The time limit for a cluster to form, or to recover after all faults have ended.
const READY_MS_MAX: u64 = 120_000;
/// The time limit for draining all queues after the last send.
const DRAINED_MS_MAX: u64 = 120_000;
/// The queues count as empty after this long without a client event. Longer than a visibility timeout.
const QUIET_MS: u64 = 5_000;
/// Service workers drain within this time. It exceeds their longest backoff and visibility timeout.
const SERVICES_MS_MAX: u64 = 240_000;
/// How often their progress is checked.
const CHECK_INTERVAL_MS: u64 = 500;

/// The workloads that the clients can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Workload {
    /// Queues, streams, tables, topics and keys, through the broker.
    Core,
    /// Firehose, Lambda and SNS workers with failing destinations, through AWS's APIs.
    Services,
    /// The core workload on five nodes, two of which die in sequence and are repaired.
    Repair,
    /// The core workload with scrub passes, which must repair unread blocks on two nodes.
    Scrub,
    /// Stack operations whose node is killed or paused at a random step.
    Stacks,
    /// A bulk stream, a busy queue and a large topic on four nodes.
    Scale,
    /// Streams and queues fill every disk, and half of their data is deleted.
    Space,
    /// No clients: faults interrupt the creation of the cluster.
    Creation,
    /// Consumers that cancel receives, on queues whose messages become dead letters after one receive.
    Receives,
}

impl Workload {
    pub(crate) fn has_services(self) -> bool {
        matches!(
            self,
            Self::Services | Self::Stacks | Self::Scale | Self::Space
        )
    }
}

/// The options of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options<'a> {
    /// Determines the whole run.
    pub(crate) seed: u64,
    pub(crate) workload: Workload,
    /// Whether tiered storage is enabled.
    pub(crate) tiering: bool,
    /// The duration of the fault phase.
    pub(crate) fault_ms: u64,
    /// Print every event.
    pub(crate) prints: bool,
    /// A bug to inject. All invariants that it violates are collected.
    pub(crate) canary: Option<Canary>,
    /// The faults to choose from. Empty means all.
    pub(crate) faults: &'a [Kind],
}

/// The result of a successful run.
#[derive(Debug)]
pub(crate) struct Report {
    /// The hash of the whole trace.
    pub(crate) hash: u64,
    /// Simulated time.
    pub(crate) simulated_ms: u64,
    /// The number of injected faults.
    pub(crate) faults: u64,
    /// The number of events that the invariants observed.
    pub(crate) events: u64,
}

/// Runs a seed in an empty directory. Call it only once per process, because statics would differ in a second run.
pub(crate) fn run(options: Options<'_>, dir: &Path) -> Result<Report, Failure> {
    let has_services = options.workload.has_services();
    let has_stacks = options.workload == Workload::Stacks;
    if has_services {
        // Tokio would catch a worker's panic, and a restart could hide it.
        std::panic::set_hook(Box::new(|panic| {
            // The log store catches these: they are how its library reports a failed sync.
            if !panic
                .location()
                .is_some_and(|at| at.file().contains("raft-engine"))
            {
                println!("{panic}");
                std::process::exit(1);
            }
        }));
    }
    let repairs = options.workload == Workload::Repair;
    let members = match options.workload {
        Workload::Repair => repair::MEMBERS,
        Workload::Scale => scale::MEMBERS,
        _ => FIRST_MEMBERS,
    };
    let mut world = World::new(options.seed, dir, options.prints, has_services, members)?;
    if repairs {
        repair::set_delay(&mut world, repair::DELAY_SECS);
    }
    let scrubs = options.workload == Workload::Scrub;
    if scrubs {
        scrub::configure(&mut world, options.canary != Some(Canary::NoScrub));
    }
    let scales = options.workload == Workload::Scale;
    if scales {
        world
            .machines
            .iter_mut()
            .skip(1)
            .for_each(|machine| machine.keep_blocks_linked());
    }
    let fills = options.workload == Workload::Space;
    for machine in &mut world.machines {
        machine.has_small_volume = fills;
    }
    let mut nemesis = match options.canary {
        Some(canary) if options.faults.is_empty() => Nemesis::for_canary(options.seed, canary),
        None if has_stacks && options.faults.is_empty() => {
            Nemesis::new(options.seed, &stacks::FAULTS)
        }
        None if fills && options.faults.is_empty() => Nemesis::new(options.seed, &space::FAULTS),
        None if has_services && options.faults.is_empty() => {
            Nemesis::new(options.seed, &[]).with(Kind::CatalogFirst)
        }
        None if (repairs || scrubs) && options.faults.is_empty() => {
            Nemesis::new(options.seed, &repair::FAULTS)
        }
        _ => Nemesis::new(options.seed, options.faults),
    };
    world.collects_violations = options.canary.is_some();
    // Timelines would stop the nodes before the other invariants see the loss.
    let loses_writes = [
        Canary::LyingDisks,
        Canary::EarlyAnswers,
        Canary::NoTimelines,
    ];
    for machine in &mut world.machines {
        machine.checks_timelines = options.canary.is_none_or(|c| !loses_writes.contains(&c));
    }
    match options.canary {
        Some(Canary::LyingDisks) => world.machines.iter().for_each(|m| m.ignore_syncs()),
        Some(Canary::EarlyAnswers) => {
            let machines = world.machines.iter_mut();
            machines.for_each(|m| m.use_single_log_file());
        }
        Some(Canary::StaleRead) => levada_worker::STALE_READ_CANARY.store(true, Ordering::Relaxed),
        Some(Canary::NoRelease) => levada_broker::NO_RELEASE_CANARY.store(true, Ordering::Relaxed),
        Some(Canary::OmittedPage) => world
            .machines
            .iter_mut()
            .for_each(|m| m.omits_changed_page = true),
        Some(Canary::NoRepair) => repair::set_delay(&mut world, 0),
        Some(
            Canary::UnverifiedUpload
            | Canary::SeparateCaptures
            | Canary::IgnoredDelete
            | Canary::NoScrub
            | Canary::NoTimelines,
        )
        | None => {}
    }
    if options.tiering {
        tiering::scenario::enable(&mut world, options.canary);
    }
    let mut changes = Changes::new(options.seed);
    if options.canary.is_some() || repairs || scrubs || has_stacks || scales || fills {
        changes.stop();
    }
    let result = run_workload(&mut world, &mut nemesis, &mut changes, options);
    match (result, world.violations.is_empty()) {
        (Ok(()), true) => {}
        (Err(failure), true) => return Err(failure),
        (result, false) => {
            let violations = std::mem::take(&mut world.violations);
            let ended = result.err().map_or_else(String::new, |e| e.to_string());
            return Err(Failure::Collected { violations, ended });
        }
    }
    Ok(Report {
        hash: world.trace.hash(),
        simulated_ms: world.now_ms - world.skipped_ms,
        faults: nemesis.faults,
        events: world.events,
    })
}

/// Starts the cluster, runs the workload under faults, and performs the final checks.
fn run_workload(
    world: &mut World,
    nemesis: &mut Nemesis,
    changes: &mut Changes,
    options: Options<'_>,
) -> Result<(), Failure> {
    if options.workload == Workload::Creation {
        nemesis.faults = creation::run(world, options.seed)?;
        return Ok(());
    }
    let fault_ms = options.fault_ms;
    for machine in world.members.clone() {
        world.start(machine)?;
    }
    until_ready(world, nemesis, changes)?;
    event!(world.trace, "the cluster is ready");
    if options.workload == Workload::Stacks {
        return stacks::run(world, nemesis, fault_ms);
    }
    if options.workload == Workload::Scale {
        return scale::run(world, nemesis, fault_ms);
    }
    if options.workload == Workload::Receives {
        return receives::run(world, nemesis, fault_ms);
    }
    if options.workload == Workload::Space {
        return space::run(world, nemesis, fault_ms);
    }
    let destinations = world.destinations.clone();
    let scenario = destinations.map(|destinations| Scenario::start(world, destinations, fault_ms));
    match &scenario {
        Some(scenario) => until_ok(world, nemesis, None, |_| scenario.check_created())?,
        None => workload::start(&world.shared, &world.clients),
    }
    // A backup would read the blocks that only the scrubber may find.
    let scrubs = options.workload == Workload::Scrub;
    let takes_backups = !scrubs && matches!(options.canary, None | Some(Canary::SeparateCaptures));
    if takes_backups {
        backups::start(world, options.canary.is_none());
    }
    if options.workload == Workload::Repair {
        repair::run(world, nemesis, options.seed, fault_ms)?;
    } else if scrubs {
        scrub::run(world, nemesis, options.seed, fault_ms)?;
    } else {
        let end = world.now_ms + fault_ms;
        while world.now_ms < end {
            tick(world, nemesis)?;
            nemesis.act(world)?;
            if !nemesis.has_incident() {
                changes.act(world)?;
            }
        }
    }
    nemesis.end_all_faults(world)?;
    changes.stop();
    until_ready(world, nemesis, changes)?;
    event!(world.trace, "the cluster is whole again");
    tiering::scenario::heal(world, nemesis)?;
    if scrubs {
        scrub::finish(world, nemesis)?;
    }
    if takes_backups {
        until_ok(world, nemesis, Some(changes), |world| {
            let failure = || Failure::Stuck("every backup fails".to_owned());
            world
                .shared
                .backups
                .has_backup()
                .then_some(())
                .ok_or_else(failure)
        })?;
    }
    world.shared.drain(&world.members);
    match &scenario {
        Some(scenario) => until_ok(world, nemesis, Some(changes), |world| {
            scenario.check_drained(world)?;
            let lagging =
                || Failure::Stuck(format!("a replica keeps lagging\n{}", ClusterDump(world)));
            world.replicas_converged().then_some(()).ok_or_else(lagging)
        })?,
        None => drain(world, nemesis, changes)?,
    }
    world.check_final_state()?;
    tiering::scenario::expire(world, nemesis)?;
    if takes_backups {
        backups::verify(world, scenario.as_ref())?;
    }
    Ok(())
}

/// Runs without new faults until `check` succeeds, or returns its last failure.
fn until_ok(
    world: &mut World,
    nemesis: &mut Nemesis,
    mut changes: Option<&mut Changes>,
    check: impl Fn(&mut World) -> Result<(), Failure>,
) -> Result<(), Failure> {
    for ms in 0..SERVICES_MS_MAX {
        if ms.is_multiple_of(CHECK_INTERVAL_MS) && check(world).is_ok() {
            return Ok(());
        }
        tick(world, nemesis)?;
        nemesis.recover(world)?;
        if let Some(changes) = &mut changes {
            changes.act(world)?;
        }
    }
    check(world)
}

fn tick(world: &mut World, nemesis: &mut Nemesis) -> Result<(), Failure> {
    for machine in world.tick()? {
        nemesis.ended(world, machine)?;
    }
    Ok(())
}

fn until_ready(
    world: &mut World,
    nemesis: &mut Nemesis,
    changes: &mut Changes,
) -> Result<(), Failure> {
    let deadline = world.now_ms + READY_MS_MAX;
    let is_ready = |world: &World, changes: &Changes| {
        world.ready()?;
        let is_idle = changes.is_idle() && !world.is_changing();
        is_idle
            .then_some(())
            .ok_or("the members are changing".to_owned())
    };
    while let Err(why) = is_ready(world, changes) {
        if world.now_ms >= deadline {
            return Err(Failure::Stuck(format!(
                "not ready after {READY_MS_MAX} ms without faults: {why}\n{}",
                ClusterDump(world)
            )));
        }
        tick(world, nemesis)?;
        nemesis.recover(world)?;
        changes.act(world)?;
    }
    Ok(())
}

/// Waits until every queue is empty, the stream and the leases have been read, no message is in transit between
/// partitions, and all replicas have converged.
fn drain(world: &mut World, nemesis: &mut Nemesis, changes: &mut Changes) -> Result<(), Failure> {
    let deadline = world.now_ms + DRAINED_MS_MAX;
    loop {
        let quiet_since = world.shared.last_event_ms();
        let is_quiet = world.now_ms >= quiet_since + QUIET_MS;
        let shared = &world.shared;
        let is_swept =
            shared.stream.is_swept() && shared.leases.is_swept() && shared.keys.has_ended();
        let is_over = is_swept && shared.topics.has_ended();
        if is_quiet && is_over && world.replicas_converged() && world.outboxes_empty() {
            return Ok(());
        }
        if world.now_ms >= deadline {
            return Err(Failure::Stuck(format!(
                "the queues are not empty, the replicas not level, the outboxes not empty (they are: {}), the stream not \
                 read (it is: {}), the leases not (they are: {}), the last key not tried (it is: {}) or the topics still worked on (they are not: {}) \
                 {DRAINED_MS_MAX} ms after the last send; the last event was at {quiet_since} ms\n{}",
                world.outboxes_empty(),
                world.shared.stream.is_swept(),
                world.shared.leases.is_swept(),
                world.shared.keys.has_ended(),
                world.shared.topics.has_ended(),
                ClusterDump(world)
            )));
        }
        tick(world, nemesis)?;
        nemesis.recover(world)?;
        // A removed machine may learn of its removal only now.
        changes.act(world)?;
    }
}
