//! Runs one reconciliation task per active application, on the catalog's leader.

mod step;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::Document as _;
use levada_host::Host;
use levada_types::boxed;
use tokio::task::{AbortHandle, JoinSet};

use crate::engine::Engine;
use crate::model::{Application, ApplicationKey};

/// Limits the scan rate while the catalog changes constantly.
const SCAN_PAUSE: Duration = Duration::from_millis(100);
const SCAN_INTERVAL: Duration = Duration::from_secs(60);

/// Runs on every node, and is idle unless the node leads the catalog.
#[boxed]
pub(crate) async fn supervise(host: Arc<Host>, engine: Arc<Engine>) -> Infallible {
    let broker = host.broker();
    let mut rounds = broker.catalog_rounds();
    let mut workers = JoinSet::new();
    let mut tasks: BTreeMap<String, AbortHandle> = BTreeMap::new();
    loop {
        if rounds.begin() {
            tasks.retain(|_, worker| !worker.is_finished());
            for (name, row) in broker.documents::<Application>("") {
                let Some(key) = ApplicationKey::read(&name).filter(|_| row.is_active()) else {
                    continue;
                };
                tasks
                    .entry(name)
                    .or_insert_with(|| workers.spawn(reconcile(host.clone(), engine.clone(), key)));
            }
        } else {
            workers.abort_all();
            tasks.clear();
        }
        tokio::select! {
            () = rounds.next(SCAN_INTERVAL) => {}
            // The application may have become active again as its task ended.
            Some(_) = workers.join_next() => {}
        }
        tokio::time::sleep(SCAN_PAUSE).await;
    }
}

/// Drives an application to its desired state. Returns once it is idle or deleted.
async fn reconcile(host: Arc<Host>, engine: Arc<Engine>, key: ApplicationKey) {
    let broker = host.broker();
    let name = key.to_string();
    let version = || {
        broker
            .value(Application::KIND, &name)
            .map(|(_, version)| version)
    };
    loop {
        let seen = version();
        let Some(row) = Application::find(broker, &key).filter(Application::is_active) else {
            return;
        };
        let step = step::Step {
            host: &host,
            broker,
            engine: &engine,
            key: &key,
            row: &row,
        };
        let pause = step.execute().await;
        // A change of the row ends the pause early.
        let changed = async {
            let mut generation = broker.catalog_generation();
            while version() == seen {
                broker.catalog_changed(generation).await;
                generation = broker.catalog_generation();
            }
        };
        let _ = tokio::time::timeout(pause, changed).await;
    }
}
