//! A simulated operator that drains nodes, transfers leadership, and adds and removes machines, as `levada cluster`
//! does. It runs one operation at a time and completes each one, even after the faults have ended.
//!
//! There is one spare machine. A removed machine becomes the spare, and later rejoins with an empty disk.

use std::future::Future;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use levada_cluster::{OperationError, Operator};
use levada_types::PartitionId;

use crate::machine::{Crash, Slot};
use crate::net::{MachineId, address};
use crate::random::Random;
use crate::trace::event;
use crate::workload::Shared;
use crate::world::{FIRST_MEMBERS, World};

/// The delay between two operations, in milliseconds.
const DELAY_MS: RangeInclusive<u64> = 500..=8_000;
/// The delay between two attempts of an operation.
const RETRY_DELAY: Duration = Duration::from_millis(300);
/// How often to check whether a membership change has finished, in milliseconds.
const POLL_INTERVAL_MS: u64 = 50;

/// The progress of the current operation.
enum State {
    /// No operation runs until this time.
    Idle(u64),
    /// A request is in flight. The mutex receives whether it succeeded.
    Requested(Arc<Mutex<Option<bool>>>, Step),
    /// A machine was started and is joining the cluster.
    Joining,
    /// A machine has yet to learn that it was removed.
    Leaving,
}

#[derive(Clone, Copy)]
enum Step {
    MoveLeaders,
    Add(MachineId),
    Remove,
}

/// The simulated operator.
pub(crate) struct Changes {
    random: Random,
    state: State,
    /// The most recently removed machine, until it has left the cluster.
    leaving: Option<MachineId>,
    /// No further operation is started.
    is_stopped: bool,
}

impl Changes {
    /// Creates the operator. For some seeds it does nothing, so that static membership is tested too.
    pub(crate) fn new(seed: u64) -> Self {
        let mut random = Random::new(seed, "operator");
        let is_active = random.per_mille(600);
        let first = random.within(DELAY_MS);
        Self {
            random,
            state: State::Idle(first),
            leaving: None,
            is_stopped: !is_active,
        }
    }

    /// Stops starting new operations.
    pub(crate) fn stop(&mut self) {
        self.is_stopped = true;
    }

    /// Whether no operation is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.state, State::Idle(_))
    }

    /// Advances the current operation, or starts a new one.
    pub(crate) fn act(&mut self, world: &mut World) -> std::io::Result<()> {
        let now_ms = world.now_ms;
        self.retire_removed_machine(world)?;
        match &self.state {
            State::Idle(until) => {
                if now_ms >= *until && !self.is_stopped {
                    self.start_operation(world);
                }
            }
            State::Requested(done, step) => {
                let done = *done.lock().unwrap_or_else(PoisonError::into_inner);
                match (done, *step) {
                    (None, _) => {}
                    (Some(true), Step::Add(machine)) => {
                        world.members.insert(machine);
                        world.start(machine)?;
                        self.state = State::Joining;
                    }
                    (Some(true), Step::Remove) => self.state = State::Leaving,
                    (Some(_), _) => self.set_idle(now_ms),
                }
            }
            State::Joining => {
                if now_ms.is_multiple_of(POLL_INTERVAL_MS) && world.ready().is_ok() {
                    event!(world.trace, "the operator sees that the newcomer is ready");
                    self.set_idle(now_ms);
                }
            }
            // The machine has left, or was wiped in the meantime and has rejoined.
            State::Leaving => {
                let is_over = now_ms.is_multiple_of(POLL_INTERVAL_MS)
                    && world.ready().is_ok()
                    && !world.is_changing();
                if is_over {
                    event!(world.trace, "the operator sees that nobody leaves any more");
                    self.set_idle(now_ms);
                }
            }
        }
        Ok(())
    }

    fn set_idle(&mut self, now_ms: u64) {
        self.state = State::Idle(now_ms + self.random.within(DELAY_MS));
    }

    fn start_operation(&mut self, world: &World) {
        let members: Vec<MachineId> = world.members.iter().copied().collect();
        let target = members[self.random.index(members.len())];
        let name = address(target).to_string();
        let spare = (0..world.machines.len()).find(|machine| !members.contains(machine));
        let done = Arc::default();
        let step = match self.random.within(0..=5) {
            0 | 1 => {
                let what = self.random.within(0..=3);
                let partition =
                    PartitionId(self.random.within(0..=u64::from(world.partitions)) as u32);
                event!(world.trace, "the operator moves leaders: {what} of {name}");
                let lead = move |operator: Operator, _| {
                    let name = name.clone();
                    async move {
                        match what {
                            0 => operator.set_draining(&name, true).await.map(|_| ()),
                            1 => operator.set_draining(&name, false).await.map(|_| ()),
                            2 => operator.transfer_leader(partition, &name).await.map(|_| ()),
                            _ => operator.rebalance_leaders().await,
                        }
                    }
                };
                self.submit(world, 1, &done, lead);
                Step::MoveLeaders
            }
            _ => match spare {
                Some(machine) if members.len() == FIRST_MEMBERS => {
                    event!(world.trace, "the operator adds machine {machine}");
                    let name = address(machine).to_string();
                    self.submit(world, 20, &done, move |operator: Operator, tries| {
                        let name = name.clone();
                        async move { accept_if_in_progress(operator.add_member(&name).await, tries) }
                    });
                    Step::Add(machine)
                }
                _ => {
                    event!(world.trace, "the operator takes machine {target} out");
                    self.leaving = Some(target);
                    self.submit(world, 20, &done, move |operator: Operator, tries| {
                        let name = name.clone();
                        async move {
                            accept_if_in_progress(
                                operator.remove_member(&name).await.map(|_| ()),
                                tries,
                            )
                        }
                    });
                    Step::Remove
                }
            },
        };
        self.state = State::Requested(done, step);
    }

    /// Shuts down and wipes a removed machine, once it has learned of its removal or can no longer learn of it because
    /// it lost its disk.
    fn retire_removed_machine(&mut self, world: &mut World) -> std::io::Result<()> {
        let is_removed = |machine: &MachineId| {
            let is_rejoining =
                Some(*machine) == self.leaving && is_unknown_to_cluster(world, *machine);
            world.machines[*machine].was_removed() || is_rejoining
        };
        let Some(machine) = world.members.iter().copied().find(is_removed) else {
            return Ok(());
        };
        event!(world.trace, "machine {machine} is no member any more");
        self.leaving = None;
        world.crash(machine, Crash::Kill)?;
        world.machines[machine].wipe()?;
        world.leave(machine);
        Ok(())
    }

    /// Sends the operation to each member in rotation until one succeeds, at most `tries_max` times. If the outcome is
    /// unknown, later polls of the cluster state reveal it.
    fn submit<F>(
        &mut self,
        world: &World,
        tries_max: u32,
        done: &Arc<Mutex<Option<bool>>>,
        what: impl Fn(Operator, u32) -> F + Send + Clone + 'static,
    ) where
        F: Future<Output = Result<(), OperationError>> + Send + 'static,
    {
        let (shared, done): (Arc<Shared>, _) = (world.shared.clone(), done.clone());
        let machines: Vec<MachineId> = world.members.iter().copied().collect();
        let first = self.random.index(machines.len());
        world.clients.spawn(async move {
            let mut unknown_outcomes = 0;
            for attempt in 0..tries_max as usize {
                let machine = machines[(first + attempt) % machines.len()];
                let what = what.clone();
                let tried = unknown_outcomes;
                let response = shared
                    .access
                    .operate(machine, move |operator| what(operator, tried))
                    .await;
                event!(
                    shared.trace,
                    "the operation's answer of machine {machine}: {response:?}"
                );
                match response {
                    Some(Ok(())) => {
                        *done.lock().unwrap_or_else(PoisonError::into_inner) = Some(true);
                        return;
                    }
                    None | Some(Err(OperationError::Unavailable(_))) => unknown_outcomes += 1,
                    Some(Err(_)) => {}
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
            *done.lock().unwrap_or_else(PoisonError::into_inner) = Some(false);
        });
    }
}

/// Whether the machine is still waiting to join, while all other members are running and have no member at its address.
fn is_unknown_to_cluster(world: &World, machine: MachineId) -> bool {
    let node = |machine: MachineId| world.machines[machine].slot().and_then(Slot::node);
    let slot = world.machines[machine].slot();
    if !slot.is_some_and(|slot| slot.node().is_none() && slot.failure().is_none()) {
        return false;
    }
    let address = address(machine).to_string();
    let mut others = world.members.iter().filter(|other| **other != machine);
    others.all(|other| {
        node(*other).is_some_and(|node| {
            let status = node.status();
            let knows = status.members.iter().any(|m| m.peer_address == address);
            status.change.is_none() && !knows
        })
    })
}

/// Treats an "already in progress" error as success on a retry, because an earlier attempt without a response may have
/// been applied.
fn accept_if_in_progress(
    response: Result<(), OperationError>,
    tries: u32,
) -> Result<(), OperationError> {
    match response {
        Err(OperationError::Rejected(why)) if tries > 0 && why.contains("expected at") => Ok(()),
        Err(OperationError::Rejected(why)) if tries > 0 && why.contains("still being removed") => {
            Ok(())
        }
        other => other,
    }
}
