//! Replaces the cluster with one restored node, and checks the ledgers on it.

use std::io;
use std::sync::Arc;

use levada_broker::Queue;
use levada_cluster::backup::RestoreTarget;
use levada_cluster::backup::incremental::restore;

use super::client::Backup;
use super::relay;
use crate::net::{MachineId, address};
use crate::services::scenario::Scenario;
use crate::trace::event;
use crate::workload::Shared;
use crate::world::{Failure, World};

const COMPLETE: &str = "a backup contains every acknowledged record";
const MACHINE: MachineId = 0;
/// The restored cluster must deliver everything within this time. It exceeds the longest backoff of a worker.
const DELIVERY_MS_MAX: u64 = 240_000;
const CHECK_INTERVAL_MS: u64 = 500;

pub(crate) fn verify(world: &mut World, scenario: Option<&Arc<Scenario>>) -> Result<(), Failure> {
    let shared = world.shared.clone();
    let backup = shared
        .backups
        .lock()
        .backup
        .take()
        .expect("the run waited for a backup");
    event!(
        world.trace,
        "restoring a backup with {} messages",
        backup.messages.len()
    );
    world.destroy_cluster()?;
    start_restored_node(world, &backup)?;
    shared.backups.lock().missing = backup.messages;
    let relay_queue = shared.backups.lock().relay_queue.clone();
    for queue in shared.queues().into_values().chain(relay_queue) {
        world.clients.spawn(consume(shared.clone(), queue));
    }
    let scenario = scenario
        .zip(backup.ledgers)
        .and_then(|(scenario, ledgers)| scenario.resume_after_restore(world, ledgers));
    let check = |world: &mut World| {
        world.ready()?;
        if let Some(scenario) = &scenario {
            scenario
                .check_drained(world)
                .map_err(|failure| failure.to_string())?;
        }
        let missing = &shared.backups.lock().missing;
        if missing.is_empty() {
            Ok(())
        } else {
            Err(format!("messages {missing:?} are missing"))
        }
    };
    for ms in 0..DELIVERY_MS_MAX {
        if ms.is_multiple_of(CHECK_INTERVAL_MS) && check(world).is_ok() {
            break;
        }
        world.tick()?;
    }
    check(world).map_err(|what| Failure::Violation {
        invariant: COMPLETE,
        what,
    })
}

fn start_restored_node(world: &mut World, backup: &Backup) -> io::Result<()> {
    let machine = &mut world.machines[MACHINE];
    (machine.tls, machine.tier) = (None, None);
    let target = RestoreTarget {
        dir: &machine.dir,
        peers_address: &address(MACHINE).to_string(),
        keys: None,
        backup_key: None,
        tier: None,
        progress: &|_| {},
    };
    restore(&backup.store, None, &target).map_err(io::Error::other)?;
    world.members.insert(MACHINE);
    world.start(MACHINE)
}

async fn consume(shared: Arc<Shared>, queue: Arc<Queue>) {
    while !shared.backups.lock().missing.is_empty() {
        let received = relay::receive(&shared, &queue, MACHINE).await;
        for number in received.iter().filter_map(relay::number_of) {
            shared.backups.lock().missing.remove(&number);
        }
        relay::delete(&shared, &queue, MACHINE, &received).await;
    }
}
