//! Faults that take several steps: reverted directories, damaged logs, duplicated nodes and lasting cuts (ADR 83).
//!
//! No other fault starts during an incident, so that it stays within what the cluster must tolerate.

use std::collections::VecDeque;
use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use crate::machine::{Crash, LogDamage};
use crate::net::MachineId;
use crate::random::Random;
use crate::trace::event;
use crate::world::{Failure, World};

/// After the shortest of these times, every peer has stored a state that is newer than a snapshot.
const SNAPSHOT_AGE_MS: RangeInclusive<u64> = 1_500..=3_000;
/// Long enough for the other nodes to elect leaders, and for a starting node to stop waiting for a peer.
const ELECTION_MS: RangeInclusive<u64> = 3_000..=5_000;
/// Long enough for the remaining nodes to replicate what a crashed node has confirmed.
const DOWNTIME_MS: RangeInclusive<u64> = 1_000..=2_000;
/// Every node serves every partition within this time after a link is cut.
const HEAL_MS: u64 = 5_000;

#[derive(Clone, Copy, Debug)]
enum Step {
    Wait(u64),
    Snapshot(MachineId),
    Restore(MachineId),
    Kill(MachineId),
    Start(MachineId),
    Damage(MachineId, LogDamage),
    /// Starts a spare machine on the snapshot, with the peer address of the second machine.
    StartClone(MachineId, MachineId),
    RemoveClone(MachineId),
    Cut(MachineId, MachineId),
    /// Verifies that every member serves every partition, and restores the links.
    Heal,
}

/// The remaining steps of an incident.
pub(crate) struct Incident {
    steps: VecDeque<Step>,
    resumes_at_ms: u64,
    snapshot: PathBuf,
}

impl Incident {
    fn new(steps: impl IntoIterator<Item = Step>) -> Self {
        Self {
            steps: steps.into_iter().collect(),
            resumes_at_ms: 0,
            snapshot: PathBuf::new(),
        }
    }

    /// A node returns from a snapshot.
    pub(crate) fn revert(node: MachineId, random: &mut Random) -> Self {
        Self::new([
            Step::Snapshot(node),
            Step::Wait(random.within(SNAPSHOT_AGE_MS)),
            Step::Kill(node),
            Step::Restore(node),
            Step::Start(node),
        ])
    }

    /// A node returns from a snapshot together with one that lags. The only node with all writes returns later.
    pub(crate) fn revert_beside_lag(
        [node, lagging, current]: [MachineId; 3],
        random: &mut Random,
    ) -> Self {
        Self::new([
            Step::Snapshot(node),
            Step::Wait(random.within(SNAPSHOT_AGE_MS)),
            Step::Kill(lagging),
            Step::Wait(random.within(DOWNTIME_MS)),
            Step::Kill(node),
            Step::Kill(current),
            Step::Restore(node),
            Step::Start(node),
            Step::Start(lagging),
            Step::Wait(random.within(ELECTION_MS)),
            Step::Start(current),
        ])
    }

    pub(crate) fn damage(node: MachineId, damage: LogDamage, random: &mut Random) -> Self {
        Self::new([
            Step::Kill(node),
            Step::Damage(node, damage),
            Step::Wait(random.within(DOWNTIME_MS)),
            Step::Start(node),
        ])
    }

    /// A clone of a node runs on a spare machine, with its own address or the original's. The original may be down.
    pub(crate) fn duplicate(node: MachineId, spare: MachineId, random: &mut Random) -> Self {
        let claims = if random.per_mille(750) { node } else { spare };
        let kill = random.per_mille(600).then_some(Step::Kill(node));
        Self::new(kill.into_iter().chain([
            Step::Snapshot(node),
            Step::StartClone(spare, claims),
            Step::Wait(random.within(ELECTION_MS)),
            Step::Start(node),
            Step::Wait(random.within(DOWNTIME_MS)),
            Step::RemoveClone(spare),
        ]))
    }

    /// One link is cut, in one direction or both.
    pub(crate) fn cut(from: MachineId, to: MachineId, random: &mut Random) -> Self {
        let back = random.per_mille(500).then_some(Step::Cut(to, from));
        Self::new((back.into_iter()).chain([Step::Cut(from, to), Step::Wait(HEAL_MS), Step::Heal]))
    }

    /// Runs the steps that are due. Returns whether any remain.
    pub(crate) fn advance(
        &mut self,
        world: &mut World,
        random: &mut Random,
    ) -> Result<bool, Failure> {
        while world.now_ms >= self.resumes_at_ms {
            let Some(step) = self.steps.pop_front() else {
                return Ok(false);
            };
            event!(world.trace, "incident: {step:?}");
            self.take(step, world, random)?;
        }
        Ok(true)
    }

    /// Skips the remaining steps. The caller must start the members and restore the links.
    pub(crate) fn abort(self, world: &mut World) -> io::Result<()> {
        match self.steps.back() {
            Some(Step::RemoveClone(spare)) => remove_clone(world, *spare),
            _ => Ok(()),
        }
    }

    fn take(&mut self, step: Step, world: &mut World, random: &mut Random) -> Result<(), Failure> {
        match step {
            Step::Wait(ms) => self.resumes_at_ms = world.now_ms + ms,
            Step::Snapshot(node) => self.snapshot = world.machines[node].take_snapshot()?,
            Step::Restore(node) => world.machines[node].restore(&self.snapshot)?,
            Step::Kill(node) => world.crash(node, Crash::Kill)?,
            Step::Start(node) => world.start(node)?,
            Step::Damage(node, damage) => world.machines[node].damage_log(damage, random)?,
            Step::StartClone(spare, claims) => {
                world.machines[spare].restore(&self.snapshot)?;
                world.machines[spare].claims = claims;
                world.start(spare)?;
            }
            Step::RemoveClone(spare) => remove_clone(world, spare)?,
            Step::Cut(from, to) => world.network.set_link(from, to, |link| link.cut = true),
            Step::Heal => {
                check_service(world)?;
                world.network.heal();
            }
        }
        Ok(())
    }
}

fn remove_clone(world: &mut World, spare: MachineId) -> io::Result<()> {
    world.crash(spare, Crash::Kill)?;
    world.machines[spare].wipe()?;
    world.machines[spare].claims = spare;
    world.leave(spare);
    Ok(())
}

/// A partition may be between two leaders, but no member may be unreachable.
fn check_service(world: &World) -> Result<(), Failure> {
    for machine in &world.members {
        let Some(node) = world.machines[*machine].slot().and_then(|slot| slot.node()) else {
            continue;
        };
        let status = node.status();
        let cut_off = status
            .partitions
            .iter()
            .find(|p| p.leader.is_some() && !p.is_available);
        let what = match (node.serving(), cut_off) {
            (Err(reason), _) => reason,
            (Ok(()), Some(partition)) => format!("{} is unavailable", partition.partition),
            (Ok(()), None) => continue,
        };
        return Err(Failure::Violation {
            invariant: "every node serves every partition while one link is cut",
            what: format!("machine {machine}: {what}"),
        });
    }
    Ok(())
}
