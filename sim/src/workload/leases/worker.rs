//! One of the workers that share the leases.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::calls::call;
use super::item::WriteStyle;
use crate::lease_event::{Call, LEASES, Lease, Response, Write};
use crate::net::MachineId;
use crate::random::Random;
use crate::workload::Shared;

/// The maximum delay between calls, in milliseconds.
const DELAY_MS_MAX: u64 = 240;
/// The shares of steps that read a lease, scan the table, query the index, and take or create a lease, per thousand.
/// The remaining steps update a lease that the worker holds.
const READ_PER_MILLE: u64 = 120;
const SCAN_PER_MILLE: u64 = 60;
const QUERY_PER_MILLE: u64 = 120;
const TAKE_PER_MILLE: u64 = 150;
/// The share of updates that write a checkpoint, per thousand. The others renew the lease.
const CHECKPOINT_PER_MILLE: u64 = 600;

/// Runs until all faults have ended.
pub(super) async fn run(shared: Arc<Shared>, random: Random) {
    let mut worker = Worker {
        shared,
        random,
        seen: BTreeMap::new(),
        held: BTreeMap::new(),
    };
    while !worker.shared.is_draining() {
        let pause = worker.random.within(1..=DELAY_MS_MAX);
        tokio::time::sleep(Duration::from_millis(pause)).await;
        worker.step().await;
    }
    worker.shared.leases.mark_worker_finished();
}

struct Worker {
    shared: Arc<Shared>,
    random: Random,
    /// The last observed state of each lease. `None` if it was missing.
    seen: BTreeMap<u64, Option<Lease>>,
    /// The worker's owner ID for each lease that it believes it holds.
    held: BTreeMap<u64, u64>,
}

impl Worker {
    async fn step(&mut self) {
        let machine = self.random.index(self.shared.access.machines());
        let number = self.random.within(0..=LEASES - 1);
        let draw = self.random.within(0..=999);
        let request = self.choose(number, draw);
        let form = WriteStyle {
            increments: self.random.per_mille(500),
            returns_old_item: self.random.per_mille(500),
        };
        // No request can reach a machine that is down, so skip the call and retain the leases.
        if !self.shared.access.is_open(machine) {
            return;
        }
        self.submit(machine, request, form).await;
    }

    fn choose(&mut self, number: u64, draw: u64) -> Call {
        let seen = self.seen.get(&number).copied();
        let below = [
            READ_PER_MILLE,
            SCAN_PER_MILLE,
            QUERY_PER_MILLE,
            TAKE_PER_MILLE,
        ];
        let mut end = 0;
        let choice = below.iter().position(|per_mille| {
            end += per_mille;
            draw < end
        });
        match (choice, seen) {
            (Some(1), _) => Call::Scan,
            (Some(2), Some(Some(lease))) => Call::QueryByOwner(lease.owner),
            (Some(3), Some(lease)) => Call::Write(number, self.take(lease)),
            (None, _) if !self.held.is_empty() => self.hold(),
            (None, Some(None)) => Call::Write(number, self.take(None)),
            _ => Call::Read(number),
        }
    }

    /// The write that takes a lease from its owner, or creates it.
    fn take(&self, lease: Option<Lease>) -> Write {
        let owner = self.shared.take_number();
        match lease {
            None => Write::Create { owner },
            Some(lease) => Write::Take {
                from: lease.owner,
                counter: lease.counter,
                owner,
            },
        }
    }

    /// Renews or checkpoints one of the leases that the worker holds.
    fn hold(&mut self) -> Call {
        let of_them = self.random.index(self.held.len());
        let held = self.held.iter().nth(of_them);
        let (number, owner) = held.map_or((0, 0), |(number, owner)| (*number, *owner));
        let Some(Some(lease)) = self.seen.get(&number) else {
            return Call::Read(number);
        };
        let counter = lease.counter;
        if !self.random.per_mille(CHECKPOINT_PER_MILLE) {
            return Call::Write(number, Write::Renew { owner, counter });
        }
        // The counter is shared by all clients, so checkpoints increase across owners.
        let position = self.shared.take_number();
        Call::Write(number, Write::Checkpoint { owner, position })
    }

    async fn submit(&mut self, machine: MachineId, request: Call, form: WriteStyle) {
        let Some(response) = call(&self.shared, machine, request, form).await else {
            if let Call::Write(number, _) = request {
                self.seen.remove(&number);
                self.held.remove(&number);
            }
            return;
        };
        if let Call::Write(number, write) = request {
            match (&response, write) {
                (Response::ConditionFailed(_), _) => {
                    self.held.remove(&number);
                }
                (_, Write::Create { owner } | Write::Take { owner, .. }) => {
                    self.held.insert(number, owner);
                }
                _ => {}
            }
        }
        for (number, lease) in request.observed_states(&response) {
            // A worker whose lease was stolen finds out only at its next write.
            let mine = self.held.get(&number);
            if mine.is_none() || lease.is_some_and(|lease| Some(&lease.owner) == mine) {
                self.seen.insert(number, lease);
            }
        }
    }
}
