//! Takes backups during a run, restores one at its end, and checks the restored cluster.

mod client;
mod relay;
mod restore;
mod writer;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};

use levada_broker::Queue;

use crate::event::Event;
use crate::world::World;

pub(crate) use restore::verify;

/// What the clients know about messages and backups.
#[derive(Default)]
pub(crate) struct History(Mutex<State>);

#[derive(Default)]
struct State {
    acknowledged: BTreeSet<u64>,
    /// The messages whose final deletion was requested.
    consumed: BTreeSet<u64>,
    relay_queue: Option<Arc<Queue>>,
    /// The backup to restore.
    backup: Option<client::Backup>,
    /// The messages that the restored cluster must still deliver.
    missing: BTreeSet<u64>,
}

impl History {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("a panic ends the simulation")
    }

    pub(crate) fn record(&self, event: &Event) {
        match event {
            Event::SendAcknowledged { number, .. } => self.lock().acknowledged.insert(*number),
            Event::DeleteStarted { delivery, .. } => self.lock().consumed.insert(delivery.number),
            _ => false,
        };
    }

    pub(crate) fn has_backup(&self) -> bool {
        self.lock().backup.is_some()
    }
}

/// Starts the clients. Without `uses_cut`, each partition is captured when it is read, which loses messages.
pub(crate) fn start(world: &World, uses_cut: bool) {
    let client = client::Client {
        shared: world.shared.clone(),
        destinations: world.destinations.clone(),
        uses_cut,
    };
    world.clients.spawn(async move {
        relay::start(&client.shared).await;
        client.run().await;
    });
}
