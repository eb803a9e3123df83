//! The machines, the network and the clients, advanced together one millisecond at a time.
//!
//! Within a tick the machines run sequentially, and what they send arrives in a later tick. Nothing here depends on
//! real time.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use levada_replica::Group;
use levada_types::PartitionId;

use crate::event::Event;
use crate::invariants::{self, Invariant};
use crate::lease_event::LeaseEvent;
use crate::machine::{Crash, Machine};
use crate::net::{MachineId, Network, tls};
use crate::random::Random;
use crate::services::destinations::Destinations;
use crate::stepped::SteppedRuntime;
use crate::tiering::references::{self, References};
use crate::trace::{self, Trace, event};
use crate::workload::{Access, Shared, held_by};

/// The initial number of cluster members.
pub(crate) const FIRST_MEMBERS: usize = 3;
/// The total number of machines. The spare ones are empty until the operator adds them.
const MACHINES: usize = 4;
/// The number of partitions, excluding the catalog.
const PARTITIONS: u32 = 3;
/// The number of partitions in workloads with services, whose runs are longer.
const SERVICE_PARTITIONS: u32 = 2;
/// The interval between samples of the replicas, in milliseconds.
const POLL_INTERVAL_MS: u64 = 20;
const SERVICE_POLL_INTERVAL_MS: u64 = 200;
/// A replica's state is hashed only at applied indexes that are multiples of this.
const HASH_INTERVAL: u64 = 4;

/// Why a run failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// An invariant does not hold.
    #[error("broken: {invariant}: {what}")]
    Violation {
        /// The violated invariant.
        invariant: &'static str,
        /// What was observed.
        what: String,
    },
    /// The violations that a canary caused, and the error that ended the run.
    #[error("{list}{ended}", list = list(.violations))]
    Collected {
        /// Each violated invariant, with what was observed.
        violations: Vec<(&'static str, String)>,
        /// The error that ended the run early, or an empty string.
        ended: String,
    },
    /// The cluster makes no progress although all faults have ended.
    #[error("stuck: {0}")]
    Stuck(String),
    /// The simulator itself failed.
    #[error("the simulator failed: {0}")]
    Io(#[from] io::Error),
}

fn list(violations: &[(&'static str, String)]) -> String {
    let lines = violations.iter();
    lines
        .map(|(invariant, what)| format!("broken: {invariant}: {what}\n"))
        .collect()
}

/// Numbers a machine's successive replicas of a partition, and detects their removal.
#[derive(Default)]
struct ReplicaTracker {
    last: BTreeMap<(MachineId, PartitionId), (Weak<Group>, u64)>,
    present: BTreeMap<MachineId, BTreeSet<PartitionId>>,
}

impl ReplicaTracker {
    fn number(&mut self, machine: MachineId, group: &Arc<Group>) -> u64 {
        let now = Arc::downgrade(group);
        let (last, number) = self.last.entry((machine, group.id())).or_default();
        if !last.ptr_eq(&now) {
            *last = now;
            *number += 1;
        }
        *number
    }

    /// The partitions whose replicas have been removed from the machine since the last call.
    fn removed(&mut self, machine: MachineId, groups: &[Arc<Group>]) -> Vec<PartitionId> {
        let now: BTreeSet<PartitionId> = groups.iter().map(|group| group.id()).collect();
        let here = self.present.entry(machine).or_default();
        let removed = here.difference(&now).copied().collect();
        *here = now;
        removed
    }
}

/// Everything that is simulated.
pub(crate) struct World {
    pub(crate) now_ms: u64,
    /// The part of `now_ms` that was skipped.
    pub(crate) skipped_ms: u64,
    pub(crate) partitions: u32,
    pub(crate) trace: Arc<Trace>,
    pub(crate) network: Arc<Network>,
    pub(crate) machines: Vec<Machine>,
    /// The machines that are members of the cluster, or are joining or leaving it.
    pub(crate) members: BTreeSet<MachineId>,
    pub(crate) clients: SteppedRuntime,
    pub(crate) shared: Arc<Shared>,
    /// Present if the nodes run services.
    pub(crate) destinations: Option<Destinations>,
    /// Present if tiered storage is enabled.
    pub(crate) tiering: Option<References>,
    replica_tracker: ReplicaTracker,
    invariants: Vec<Box<dyn Invariant>>,
    /// By machine and partition: the entry at which the state was last hashed.
    hashed: BTreeMap<(usize, u32), u64>,
    /// The machines that have left since the last tick.
    left: Vec<MachineId>,
    pub(crate) events: u64,
    /// If set, each violated invariant is recorded once and the run continues.
    pub(crate) collects_violations: bool,
    pub(crate) violations: Vec<(&'static str, String)>,
}

impl World {
    /// Machines with empty disks under `dir`.
    pub(crate) fn new(
        seed: u64,
        dir: &Path,
        prints: bool,
        has_services: bool,
        first_members: usize,
    ) -> io::Result<Self> {
        let machine_count = MACHINES.max(first_members);
        let trace = Arc::new(Trace::new(prints));
        let network = Network::new(machine_count, Random::new(seed, "network"), trace.clone());
        // Half of the clusters without services speak TLS and encrypt their disks.
        let tls = !has_services && Random::new(seed, "security").per_mille(500);
        let tls = tls.then(tls::certificate).transpose()?;
        let partitions = if has_services && first_members > FIRST_MEMBERS {
            first_members as u32
        } else if has_services {
            SERVICE_PARTITIONS
        } else {
            PARTITIONS
        };
        let machines = (0..machine_count).map(|id| {
            let dir = dir.join(format!("n{id}"));
            let mut machine = Machine::new(
                id,
                if id < first_members {
                    first_members
                } else {
                    machine_count
                },
                partitions,
                dir,
                network.clone(),
                trace.clone(),
                seed,
            );
            machine.tls.clone_from(&tls);
            machine
        });
        let access = Access::new(machine_count);
        Ok(Self {
            now_ms: 0,
            skipped_ms: 0,
            partitions,
            machines: machines.collect(),
            members: (0..first_members).collect(),
            clients: SteppedRuntime::new(0)?,
            shared: Shared::new(access, trace.clone(), seed),
            tiering: None,
            replica_tracker: ReplicaTracker::default(),
            invariants: invariants::all(!has_services),
            destinations: has_services.then(|| Destinations::new(seed, trace.clone())),
            hashed: BTreeMap::new(),
            trace,
            network,
            left: Vec::new(),
            events: 0,
            collects_violations: false,
            violations: Vec::new(),
        })
    }

    /// Starts a machine's process, if none runs.
    pub(crate) fn start(&mut self, machine: MachineId) -> io::Result<()> {
        self.machines[machine].start(self.now_ms, self.destinations.clone())?;
        self.shared
            .access
            .set(machine, self.machines[machine].process_handle());
        Ok(())
    }

    /// Ends a machine's process.
    pub(crate) fn crash(&mut self, machine: MachineId, how: Crash) -> io::Result<()> {
        self.shared.access.set(machine, None);
        self.machines[machine].crash(how)
    }

    /// Skips time, as if every machine had been suspended.
    pub(crate) fn suspend(&mut self, duration_ms: u64) {
        self.now_ms += duration_ms;
        self.skipped_ms += duration_ms;
        trace::set_now(self.now_ms);
        self.network.deliver(self.now_ms);
        self.clients.jump_to(self.now_ms);
        for machine in &mut self.machines {
            machine.stop();
            machine.resume(self.now_ms);
        }
    }

    /// Turns every machine off for a long time, which is skipped.
    pub(crate) fn outage(&mut self, duration_ms: u64) -> io::Result<()> {
        for machine in 0..self.machines.len() {
            self.crash(machine, Crash::PowerLoss)?;
        }
        self.suspend(duration_ms);
        self.members
            .clone()
            .into_iter()
            .try_for_each(|machine| self.start(machine))
    }

    /// Stops the clients, erases every disk, and drops the invariants, which describe one cluster.
    pub(crate) fn destroy_cluster(&mut self) -> io::Result<()> {
        self.clients = SteppedRuntime::new(self.now_ms)?;
        for machine in 0..self.machines.len() {
            self.crash(machine, Crash::Kill)?;
            self.machines[machine].wipe()?;
        }
        self.members.clear();
        self.invariants.clear();
        self.tiering = None;
        Ok(())
    }

    /// Records that a machine has left the cluster.
    pub(crate) fn leave(&mut self, machine: MachineId) {
        self.members.remove(&machine);
        self.left.push(machine);
    }

    /// Advances time by a millisecond. Returns the machines whose processes have exited.
    pub(crate) fn tick(&mut self) -> Result<Vec<MachineId>, Failure> {
        self.now_ms += 1;
        trace::set_now(self.now_ms);
        self.network.deliver(self.now_ms);
        let mut ended = Vec::new();
        for machine in 0..self.machines.len() {
            if self.machines[machine].step(self.now_ms) {
                ended.push(machine);
            }
        }
        self.clients.step(self.now_ms);
        for event in self.shared.take_events() {
            self.observe(&event)?;
        }
        for machine in std::mem::take(&mut self.left) {
            self.observe(&Event::Left { machine })?;
        }
        let interval_ms = if self.destinations.is_some() {
            SERVICE_POLL_INTERVAL_MS
        } else {
            POLL_INTERVAL_MS
        };
        if self.now_ms.is_multiple_of(interval_ms) {
            self.inspect_replicas(HASH_INTERVAL)?;
            self.step_tiering()?;
            let fences = self.machines.iter().try_for_each(Machine::check_fence);
            self.require("only a node that has lost writes is fenced", fences)?;
        }
        Ok(ended)
    }

    /// Advances the object store, and checks the objects that partitions refer to.
    fn step_tiering(&mut self) -> Result<(), Failure> {
        let Some(tiering) = &mut self.tiering else {
            return Ok(());
        };
        tiering.store.advance();
        let verdict = tiering.check(&self.machines);
        self.require(references::INVARIANT, verdict)
    }

    /// Fails if an invariant is violated, or records that for a canary.
    fn require(
        &mut self,
        invariant: &'static str,
        verdict: invariants::Verdict,
    ) -> Result<(), Failure> {
        match verdict {
            Err(what) if !self.collects_violations => {
                return Err(Failure::Violation { invariant, what });
            }
            Err(what)
                if self
                    .violations
                    .iter()
                    .all(|(violated, _)| *violated != invariant) =>
            {
                self.violations.push((invariant, what))
            }
            _ => {}
        }
        Ok(())
    }

    /// Samples every replica. Its state is hashed if its applied index is a multiple of `hash_interval`.
    fn inspect_replicas(&mut self, hash_interval: u64) -> Result<(), Failure> {
        let mut seen = Vec::new();
        for (id, machine) in self.machines.iter().enumerate() {
            let Some(node) = machine.slot().and_then(|slot| slot.node()) else {
                continue;
            };
            let groups = node.replicas().groups();
            for partition in self.replica_tracker.removed(id, &groups) {
                let machine = id;
                seen.push(Event::ReplicaRemoved { machine, partition });
            }
            for group in groups {
                let applied_index = group.applied_index();
                let last_hashed = self.hashed.entry((id, group.id().0)).or_default();
                let due =
                    applied_index != *last_hashed && applied_index.is_multiple_of(hash_interval);
                let state = due.then(|| {
                    *last_hashed = applied_index;
                    let mut hasher = DefaultHasher::new();
                    group
                        .read(|partition| partition.snapshot())
                        .hash(&mut hasher);
                    hasher.finish()
                });
                seen.push(Event::Replica {
                    machine: id,
                    boot: machine.boots(),
                    partition: group.id(),
                    replica_number: self.replica_tracker.number(id, &group),
                    applied_index,
                    committed_index: group.committed_index(),
                    ahead_ms: group
                        .read(|p| p.last_applied_at())
                        .millis_since(crate::machine::true_time()),
                    leads_by_vote: group.leader_vote(),
                    state,
                });
            }
        }
        for event in seen {
            if let Event::Replica {
                applied_index,
                state: Some(state),
                ..
            } = &event
            {
                self.trace.bytes(*applied_index, &state.to_be_bytes());
            }
            self.observe(&event)?;
        }
        Ok(())
    }

    /// Reports the contents of each replica of the lease table to the invariants.
    fn inspect_leases(&mut self) -> Result<(), Failure> {
        let mut seen = Vec::new();
        for &machine in &self.members {
            let slot = self.machines[machine].slot();
            let Some(node) = slot.and_then(|slot| slot.node()) else {
                continue;
            };
            for group in node.replicas().groups() {
                if let Some((items, indexed)) = group.read(held_by) {
                    seen.push(LeaseEvent::Replica {
                        machine,
                        items,
                        indexed,
                    });
                }
            }
        }
        let mut seen = seen.into_iter();
        seen.try_for_each(|event| {
            event!(self.trace, "{event:?}");
            self.observe(&Event::Lease(event))
        })
    }

    fn observe(&mut self, event: &Event) -> Result<(), Failure> {
        self.events += 1;
        self.check_invariants(|invariant| invariant.observe(event))
    }

    /// Runs the final check of every invariant.
    pub(crate) fn check_final_state(&mut self) -> Result<(), Failure> {
        self.inspect_replicas(1)?;
        self.inspect_leases()?;
        self.check_invariants(|invariant| invariant.check_final_state())?;
        event!(self.trace, "the end");
        Ok(())
    }

    /// Runs a check on every invariant that has not been violated yet.
    fn check_invariants(
        &mut self,
        check: impl Fn(&mut dyn Invariant) -> invariants::Verdict,
    ) -> Result<(), Failure> {
        for invariant in &mut self.invariants {
            let description = invariant.description();
            if self
                .violations
                .iter()
                .any(|(violated, _)| *violated == description)
            {
                continue;
            }
            let Err(what) = check(&mut **invariant) else {
                continue;
            };
            if !self.collects_violations {
                return Err(Failure::Violation {
                    invariant: description,
                    what,
                });
            }
            self.violations.push((description, what));
        }
        Ok(())
    }

    /// Checks that every node runs, votes in each of its partitions, and knows a live leader.
    pub(crate) fn ready(&self) -> Result<(), String> {
        for id in &self.members {
            let slot = self.machines[*id]
                .slot()
                .ok_or_else(|| format!("machine {id} is down"))?;
            if let Some(failure) = slot.failure() {
                return Err(format!("machine {id} did not start: {failure}"));
            }
            let node = slot
                .node()
                .ok_or_else(|| format!("machine {id} is starting"))?;
            node.ready().map_err(|why| format!("machine {id}: {why}"))?;
        }
        Ok(())
    }

    /// Whether every partition has a replica, and all of its replicas have applied the same entry.
    pub(crate) fn replicas_converged(&self) -> bool {
        let mut indexes: BTreeMap<PartitionId, BTreeSet<u64>> = BTreeMap::new();
        for machine in &self.members {
            let slot = self.machines[*machine].slot();
            let Some(node) = slot.and_then(|slot| slot.node()) else {
                return false;
            };
            for group in node.replicas().groups() {
                let of_it = indexes.entry(group.id()).or_default();
                of_it.insert(group.applied_index());
            }
        }
        let count = usize::try_from(self.partitions).unwrap_or(usize::MAX) + 1;
        indexes.len() == count && indexes.values().all(|of_it| of_it.len() == 1)
    }

    /// Whether every replica's outbox is empty, so that no message is in transit between partitions.
    pub(crate) fn outboxes_empty(&self) -> bool {
        self.members.iter().all(|machine| {
            let slot = self.machines[*machine].slot();
            let node = slot.and_then(|slot| slot.node());
            node.is_some_and(|node| {
                let groups = node.replicas().groups();
                groups
                    .iter()
                    .all(|group| group.read(|partition| partition.outbox_item_count()) == 0)
            })
        })
    }

    /// Whether any member knows of a membership change in progress.
    pub(crate) fn is_changing(&self) -> bool {
        self.members.iter().any(|machine| {
            let slot = self.machines[*machine].slot();
            let node = slot.and_then(|slot| slot.node());
            node.is_some_and(|node| node.status().change.is_some())
        })
    }
}
