//! Chooses and injects the faults of a seed, at most two at a time. A fault that destroys a replica is injected only
//! while every node reports ready: operators rely on that signal, and losing two of three replicas loses data.

use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use levada_types::PartitionId;

use crate::incident::Incident;
use crate::machine::{Crash, DiskLatency, LogDamage};
use crate::net::{Link, MachineId};
use crate::random::Random;
use crate::trace::event;
use crate::world::{Failure, World};

/// The delay between two faults, in milliseconds.
const DELAY_MS: RangeInclusive<u64> = 300..=4_000;
/// The duration of a hung sync: long enough for the node to transfer its leaderships.
const STALL_MS: u64 = 9_000;
/// The duration of a fault, in milliseconds.
const DURATION_MS: RangeInclusive<u64> = 50..=6_000;
/// The delay before a process that exited is restarted.
const RESTART_MS: RangeInclusive<u64> = 10..=2_000;
/// Restarted nodes are connected after this time, which is far below an election timeout.
const CONNECT_TIME: Duration = Duration::from_millis(40);
/// The maximum number of concurrent faults.
const CONCURRENT_FAULTS_MAX: usize = 2;
/// The sizes of clock jumps: beyond a visibility timeout, a deduplication interval, and every retention period.
const SKEWS_MS: [RangeInclusive<u64>; 3] = [
    15_000..=90_000,
    300_000..=86_400_000,
    86_400_000..=400 * 86_400_000,
];

/// The kinds of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Kind {
    Kill,
    PowerLoss,
    PowerLossOfAll,
    PowerCutInWrite,
    FailedSync,
    Stop,
    Isolate,
    OneWay,
    SlowLink,
    LossyLink,
    SlowDisk,
    NoSpace,
    Wipe,
    FlippedBit,
    Clock,
    StartWithWrongClock,
    Checkpoint,
    /// A node returns from a snapshot of its directory.
    Revert,
    /// The same while a second node lags and the third is down.
    RevertBesideLag,
    /// The end of a log is cut off, or its last write is corrupt.
    LostTail,
    MisdirectedWrite,
    /// A copy of a node runs on another machine.
    Duplicate,
    /// One link is cut until the nodes must have bypassed it.
    CutLink,
    /// All nodes restart from an old checkpoint, and the catalog elects its leader first. Workers then start while their
    /// node's other replicas lag.
    CatalogFirst,
    /// An injected broker bug rather than an environmental fault: see [`Canary::EarlyAnswers`].
    #[value(skip)]
    EarlyAnswers,
}

/// A deliberately injected bug that the invariants must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Canary {
    /// No sync ever does anything, so that a power loss leaves any mixture.
    LyingDisks,
    /// For a few seconds, all nodes respond before they sync. Then a power failure truncates the end of each log.
    /// Raft cannot detect this; only a checker that recorded the responses can.
    EarlyAnswers,
    /// A Firehose worker takes the end of a lagging replica for the end of the shard.
    StaleRead,
    /// Automatic repair is disabled.
    NoRepair,
    /// No scrub pass starts.
    NoScrub,
    /// Corrupt uploads to tiered storage pass their verification.
    UnverifiedUpload,
    /// Tiered objects are never deleted.
    IgnoredDelete,
    /// A backup captures each partition at a different time.
    SeparateCaptures,
    /// Nodes do not compare timelines, so a reverted node votes.
    NoTimelines,
    /// Messages that reach no consumer are not released.
    NoRelease,
    /// Each checkpoint omits one changed page.
    OmittedPage,
}

const KINDS: [Kind; 23] = [
    Kind::Kill,
    Kind::PowerLoss,
    Kind::PowerLossOfAll,
    Kind::PowerCutInWrite,
    Kind::FailedSync,
    Kind::Stop,
    Kind::Isolate,
    Kind::OneWay,
    Kind::SlowLink,
    Kind::LossyLink,
    Kind::SlowDisk,
    Kind::NoSpace,
    Kind::Wipe,
    Kind::FlippedBit,
    Kind::Clock,
    Kind::StartWithWrongClock,
    Kind::Checkpoint,
    Kind::Revert,
    Kind::RevertBesideLag,
    Kind::LostTail,
    Kind::MisdirectedWrite,
    Kind::Duplicate,
    Kind::CutLink,
];

/// The action that ends a fault.
#[derive(Clone, Copy, Debug)]
enum Recovery {
    Start(MachineId),
    Resume(MachineId),
    Heal,
    ResetDiskLatency(MachineId),
    FreeSpace(MachineId),
    SetClock(MachineId),
    /// Cuts the power of all machines, and restarts them.
    PowerCycleAll,
    /// Like `PowerCycleAll`, after which this machine starts an election in the catalog.
    RestartAndElect(MachineId),
}

/// The fault injector.
pub(crate) struct Nemesis {
    random: Random,
    next_ms: u64,
    recoveries: Vec<(u64, Recovery)>,
    kinds: Vec<Kind>,
    /// A destructive fault that is pending. It is injected as soon as every node reports ready.
    waiting: Option<(Kind, MachineId)>,
    incident: Option<Incident>,
    /// The one machine whose clock jumps, so that wrong clocks stay a minority.
    bad_clock: Option<MachineId>,
    pub(crate) faults: u64,
}

impl Nemesis {
    /// Uses the fault kinds in `of`, or a random subset of all kinds if `of` is empty. Some seeds get few kinds, so
    /// that each kind is also tested with little interference.
    pub(crate) fn new(seed: u64, of: &[Kind]) -> Self {
        let mut random = Random::new(seed, "nemesis");
        let share = random.within(200..=1_000);
        let chosen = KINDS
            .into_iter()
            .filter(|_| random.per_mille(share))
            .collect();
        let mut kinds = if of.is_empty() { chosen } else { of.to_vec() };
        if kinds.is_empty() {
            kinds.push(Kind::Kill);
        }
        let next_ms = random.within(DELAY_MS);
        Self {
            random,
            next_ms,
            recoveries: Vec::new(),
            kinds,
            waiting: None,
            incident: None,
            bad_clock: None,
            faults: 0,
        }
    }

    /// Adds a fault to those that the seed chose.
    pub(crate) fn with(mut self, kind: Kind) -> Self {
        self.kinds.push(kind);
        self
    }

    /// Creates a nemesis with the fault that exposes a canary's bug.
    pub(crate) fn for_canary(seed: u64, canary: Canary) -> Self {
        let kinds: &[Kind] = match canary {
            Canary::LyingDisks => &[Kind::PowerLossOfAll],
            Canary::EarlyAnswers => &[Kind::EarlyAnswers],
            Canary::NoTimelines => &[Kind::RevertBesideLag],
            Canary::StaleRead | Canary::OmittedPage => &[Kind::CatalogFirst],
            Canary::SeparateCaptures
            | Canary::NoRelease
            | Canary::NoRepair
            | Canary::NoScrub
            | Canary::UnverifiedUpload
            | Canary::IgnoredDelete => &[Kind::Checkpoint],
        };
        Self::new(seed, kinds)
    }

    /// Schedules the restart of a process that exited after a disk failure.
    pub(crate) fn ended(&mut self, world: &mut World, machine: MachineId) -> io::Result<()> {
        let how = if world.machines[machine].has_power() {
            Crash::Kill
        } else {
            Crash::PowerLoss
        };
        world.crash(machine, how)?;
        let at = world.now_ms + self.random.within(RESTART_MS);
        self.recoveries.push((at, Recovery::Start(machine)));
        Ok(())
    }

    /// Ends the faults that have expired, and restarts nodes that failed to start. Injects no new faults.
    pub(crate) fn recover(&mut self, world: &mut World) -> io::Result<()> {
        let now_ms = world.now_ms;
        let (due, later) = std::mem::take(&mut self.recoveries)
            .into_iter()
            .partition(|(at, _)| *at <= now_ms);
        self.recoveries = later;
        for (_, recovery) in due {
            apply(world, recovery)?;
        }
        self.restart_failed_nodes(world)
    }

    /// Ends the faults that have expired, and injects those that are due.
    pub(crate) fn act(&mut self, world: &mut World) -> Result<(), Failure> {
        self.recover(world)?;
        self.continue_incident(world)?;
        self.inject_pending_fault(world)?;
        let now_ms = world.now_ms;
        if now_ms < self.next_ms || self.has_incident() {
            return Ok(());
        }
        self.next_ms = now_ms + self.random.within(DELAY_MS);
        if self.recoveries.len() < CONCURRENT_FAULTS_MAX {
            self.inject_fault(world)?;
        }
        Ok(())
    }

    /// Runs the due steps of the current incident. Call it after the faults have ended, or its nodes can stay down.
    pub(crate) fn continue_incident(&mut self, world: &mut World) -> Result<(), Failure> {
        if let Some(incident) = &mut self.incident
            && !incident.advance(world, &mut self.random)?
        {
            self.incident = None;
        }
        Ok(())
    }

    /// Whether an incident is in progress. The operator waits for its end.
    pub(crate) fn has_incident(&self) -> bool {
        self.incident.is_some()
    }

    /// Restarts nodes that failed to start, as a process supervisor would.
    fn restart_failed_nodes(&mut self, world: &mut World) -> io::Result<()> {
        for machine in 0..world.machines.len() {
            let failed = world.machines[machine]
                .slot()
                .is_some_and(|slot| slot.failure().is_some());
            if failed && !world.machines[machine].was_removed() {
                world.crash(machine, Crash::Kill)?;
                let at = world.now_ms + self.random.within(RESTART_MS);
                self.recoveries.push((at, Recovery::Start(machine)));
            }
        }
        Ok(())
    }

    fn inject_fault(&mut self, world: &mut World) -> io::Result<()> {
        let kind = self.kinds[self.random.index(self.kinds.len())];
        let members: Vec<MachineId> = world.members.iter().copied().collect();
        let machine = members[self.random.index(members.len())];
        let until = world.now_ms + self.random.within(DURATION_MS);
        if !world.machines[machine].is_running() {
            return Ok(());
        }
        let mut ends_by = |recovery| self.recoveries.push((until, recovery));
        match kind {
            Kind::Kill => {
                world.crash(machine, Crash::Kill)?;
                ends_by(Recovery::Start(machine));
            }
            Kind::PowerLoss => {
                world.crash(machine, Crash::PowerLoss)?;
                ends_by(Recovery::Start(machine));
            }
            Kind::PowerLossOfAll => {
                for machine in members {
                    world.crash(machine, Crash::PowerLoss)?;
                    ends_by(Recovery::Start(machine));
                }
            }
            Kind::PowerCutInWrite => {
                let calls = self.random.within(0..=12);
                world.machines[machine].cut_power_in_write(calls);
            }
            Kind::FailedSync => world.machines[machine].fail_sync(),
            // Not a fault, but a state that faults should meet: a purged log, and snapshots instead of entries.
            Kind::Checkpoint => world.machines[machine].checkpoint(),
            Kind::CatalogFirst => {
                world.machines.iter().for_each(|m| m.checkpoint());
                ends_by(Recovery::RestartAndElect(machine));
            }
            Kind::Stop => {
                world.machines[machine].stop();
                ends_by(Recovery::Resume(machine));
            }
            Kind::Isolate | Kind::OneWay | Kind::SlowLink | Kind::LossyLink => {
                self.degrade_links(world, kind, machine);
                self.recoveries.push((until, Recovery::Heal));
            }
            Kind::SlowDisk => {
                let (min_ms, max_ms) = if self.random.per_mille(250) {
                    (STALL_MS, STALL_MS)
                } else {
                    (10, self.random.within(20..=300))
                };
                world.machines[machine].set_disk_latency(DiskLatency { min_ms, max_ms });
                self.recoveries
                    .push((until, Recovery::ResetDiskLatency(machine)));
            }
            Kind::NoSpace => {
                world.machines[machine].set_free(Some(0));
                ends_by(Recovery::FreeSpace(machine));
            }
            Kind::Wipe
            | Kind::FlippedBit
            | Kind::Revert
            | Kind::RevertBesideLag
            | Kind::LostTail
            | Kind::MisdirectedWrite
            | Kind::Duplicate
            | Kind::CutLink => {
                self.waiting = Some((kind, machine));
                return self.inject_pending_fault(world);
            }
            Kind::EarlyAnswers => {
                // Only without other faults, so that the lost log tail is the only damage that the invariants can find.
                if self.recoveries.is_empty() && world.ready().is_ok() {
                    event!(world.trace, "every node answers before it syncs");
                    world.machines.iter().for_each(|m| m.ignore_syncs());
                    self.recoveries.push((until, Recovery::PowerCycleAll));
                }
            }
            Kind::Clock | Kind::StartWithWrongClock => {
                let machine = *self.bad_clock.get_or_insert(machine);
                let sizes = SKEWS_MS[self.random.index(SKEWS_MS.len())].clone();
                let sign = if self.random.per_mille(700) { 1 } else { -1 };
                world.machines[machine].set_skew(sign * self.random.within(sizes).cast_signed());
                if kind == Kind::StartWithWrongClock
                    && members.contains(&machine)
                    && world.machines[machine].is_running()
                {
                    world.crash(machine, Crash::Kill)?;
                    world.start(machine)?;
                }
                self.recoveries.push((until, Recovery::SetClock(machine)));
            }
        }
        self.faults += 1;
        Ok(())
    }

    /// Injects the pending destructive fault, if there is one and every node reports ready.
    fn inject_pending_fault(&mut self, world: &mut World) -> io::Result<()> {
        let is_time = self.waiting.is_some()
            && self.recoveries.is_empty()
            && !self.has_incident()
            && world.ready().is_ok();
        let Some((kind, machine)) = self.waiting.take_if(|_| is_time) else {
            return Ok(());
        };
        if !world.members.contains(&machine) {
            return Ok(());
        }
        if !matches!(kind, Kind::Wipe | Kind::FlippedBit) {
            self.incident = self.plan_incident(world, kind, machine);
            self.faults += u64::from(self.has_incident());
            return Ok(());
        }
        world.crash(machine, Crash::Kill)?;
        if kind == Kind::Wipe {
            world.machines[machine].wipe()?;
        } else {
            world.machines[machine].flip_bit(&mut self.random)?;
        }
        let until = world.now_ms + self.random.within(DURATION_MS);
        self.recoveries.push((until, Recovery::Start(machine)));
        self.faults += 1;
        Ok(())
    }

    fn plan_incident(&mut self, world: &World, kind: Kind, node: MachineId) -> Option<Incident> {
        if world.is_changing() {
            return None;
        }
        world.machines.iter().for_each(|m| m.disarm());
        let random = &mut self.random;
        let mut others: Vec<MachineId> = world.members.iter().copied().collect();
        others.retain(|other| *other != node);
        let second = others.swap_remove(random.index(others.len()));
        Some(match kind {
            Kind::Revert => Incident::revert(node, random),
            Kind::RevertBesideLag => {
                Incident::revert_beside_lag([node, second, *others.first()?], random)
            }
            Kind::LostTail if random.per_mille(500) => {
                Incident::damage(node, LogDamage::Truncated, random)
            }
            Kind::LostTail => Incident::damage(node, LogDamage::LastWriteFlipped, random),
            Kind::MisdirectedWrite => Incident::damage(node, LogDamage::Misdirected, random),
            Kind::Duplicate => {
                let spare = (0..world.machines.len()).find(|m| !world.members.contains(m))?;
                Incident::duplicate(node, spare, random)
            }
            _ => Incident::cut(node, second, random),
        })
    }

    fn degrade_links(&mut self, world: &World, kind: Kind, machine: MachineId) {
        let to_all = self.random.per_mille(500);
        let machines = world.machines.len();
        let one = (machine + 1 + self.random.index(machines - 1)) % machines;
        let outwards = self.random.per_mille(500);
        let degraded = match kind {
            Kind::SlowLink => Link {
                delay_ms_min: 5,
                delay_ms_max: self.random.within(20..=400),
                ..Link::default()
            },
            Kind::LossyLink => Link {
                lost_per_mille: self.random.within(10..=300),
                ..Link::default()
            },
            _ => Link {
                cut: true,
                ..Link::default()
            },
        };
        let others = (0..machines).filter(|other| *other != machine);
        for other in others.filter(|other| to_all || *other == one) {
            let both = kind != Kind::OneWay;
            if both || outwards {
                world
                    .network
                    .set_link(machine, other, |link| *link = degraded);
            }
            if both || !outwards {
                world
                    .network
                    .set_link(other, machine, |link| *link = degraded);
            }
            event!(
                world.trace,
                "links of {machine} and {other}: {kind:?} {degraded:?}, outwards {outwards}"
            );
        }
    }

    /// Ends every fault.
    pub(crate) fn end_all_faults(&mut self, world: &mut World) -> io::Result<()> {
        event!(world.trace, "no more faults");
        if let Some(incident) = self.incident.take() {
            incident.abort(world)?;
        }
        for (_, recovery) in std::mem::take(&mut self.recoveries) {
            apply(world, recovery)?;
        }
        world.machines.iter().for_each(|m| m.disarm());
        for machine in world.members.clone() {
            world.start(machine)?;
        }
        world.network.heal();
        Ok(())
    }
}

fn apply(world: &mut World, recovery: Recovery) -> io::Result<()> {
    let now_ms = world.now_ms;
    match recovery {
        // The machine may have left the cluster in the meantime.
        Recovery::Start(machine) => {
            if world.members.contains(&machine) {
                world.start(machine)?;
            }
        }
        Recovery::Resume(machine) => world.machines[machine].resume(now_ms),
        Recovery::Heal => {
            event!(world.trace, "every link is whole");
            world.network.heal();
        }
        Recovery::ResetDiskLatency(machine) => {
            world.machines[machine].set_disk_latency(DiskLatency::default())
        }
        Recovery::FreeSpace(machine) => world.machines[machine].set_free(None),
        Recovery::SetClock(machine) => world.machines[machine].set_skew(0),
        Recovery::RestartAndElect(machine) => {
            apply(world, Recovery::PowerCycleAll)?;
            if let Some((runtime, slot)) = world.machines[machine].process_handle() {
                runtime.spawn(async move {
                    tokio::time::sleep(CONNECT_TIME).await;
                    let groups = slot.node().map(|node| node.replicas().groups());
                    let mut groups = groups.into_iter().flatten();
                    if let Some(catalog) = groups.find(|group| group.id() == PartitionId::CATALOG) {
                        catalog.elect().await;
                    }
                });
            }
        }
        Recovery::PowerCycleAll => {
            for machine in world.members.clone() {
                world.crash(machine, Crash::PowerLoss)?;
                world.machines[machine].honor_syncs();
                world.start(machine)?;
            }
        }
    }
    Ok(())
}
