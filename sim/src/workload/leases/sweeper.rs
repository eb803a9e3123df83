//! Runs after the faults and the workers have ended. Takes every lease, creating any that are missing, and then reads,
//! scans and queries them on each machine.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::RETRY_DELAY;
use super::calls::call;
use super::item::WriteStyle;
use crate::event::Event;
use crate::lease_event::{Call, LEASES, LeaseEvent, Response, Write};
use crate::net::MachineId;
use crate::trace::event;
use crate::workload::Shared;

const FORM: WriteStyle = WriteStyle {
    increments: false,
    returns_old_item: false,
};
/// After this many failures, a machine is assumed to have left the cluster.
const FAILURES_MAX: u32 = 50;

/// Returns when it has read everything.
pub(super) async fn run(shared: Arc<Shared>) {
    while !(shared.is_draining() && shared.leases.workers_finished()) {
        tokio::time::sleep(RETRY_DELAY).await;
    }
    for number in 0..LEASES {
        take(&shared, number).await;
    }
    for machine in 0..shared.access.machines() {
        if sweep(&shared, machine).await {
            shared.record(Event::Lease(LeaseEvent::Swept { machine }));
        }
    }
    shared.leases.swept.store(true, Ordering::Relaxed);
}

async fn take(shared: &Shared, number: u64) {
    let mut machine = 0;
    loop {
        if shared.access.is_open(machine) && try_take(shared, machine, number).await {
            return;
        }
        machine = (machine + 1) % shared.access.machines();
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Reads a lease and takes it from its owner. Returns whether that succeeded.
async fn try_take(shared: &Shared, machine: MachineId, number: u64) -> bool {
    let Some(Response::Found(found)) = call(shared, machine, Call::Read(number), FORM).await else {
        return false;
    };
    let owner = shared.take_number();
    let write = match found.first() {
        None => Write::Create { owner },
        Some(lease) => Write::Take {
            from: lease.owner,
            counter: lease.counter,
            owner,
        },
    };
    let done = call(shared, machine, Call::Write(number, write), FORM).await;
    matches!(done, Some(Response::Written(_)))
}

/// Returns whether all leases could be read.
async fn sweep(shared: &Shared, machine: MachineId) -> bool {
    let Some(Response::Found(found)) = call_with_retries(shared, machine, Call::Scan).await else {
        return false;
    };
    for number in 0..LEASES {
        if call_with_retries(shared, machine, Call::Read(number))
            .await
            .is_none()
        {
            return false;
        }
    }
    for lease in found {
        let request = Call::QueryByOwner(lease.owner);
        if call_with_retries(shared, machine, request).await.is_none() {
            return false;
        }
    }
    true
}

async fn call_with_retries(shared: &Shared, machine: MachineId, request: Call) -> Option<Response> {
    for _ in 0..FAILURES_MAX {
        if !shared.access.is_open(machine) {
            return None;
        }
        if let Some(response) = call(shared, machine, request, FORM).await {
            return Some(response);
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    event!(
        shared.trace,
        "machine {machine} does not answer {request:?}"
    );
    None
}
