//! Runs a worker for each subscription filter, on the node that leads the catalog.

mod batch;
mod subscription;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use levada_host::Host;
use levada_worker::Supervisor;

use crate::model::Group;
use crate::store::progress;

/// Limits how often the groups are reloaded while the catalog changes.
const RECONCILE_INTERVAL_MIN: Duration = Duration::from_millis(250);
const RECONCILE_INTERVAL_MAX: Duration = Duration::from_secs(30);
/// Groups whose versions are remembered, including deleted ones.
const STARTED_MAX: usize = 100_000;

/// Starts the missing workers. A worker exits when its filter is deleted.
pub(crate) async fn run(host: &Arc<Host>) -> Infallible {
    let broker = host.broker();
    let mut rounds = broker.catalog_rounds();
    let mut workers = Supervisor::new(broker, "log-subscription");
    let mut needs_cleanup = true;
    // The versions of the groups whose workers have been started, by ID.
    let mut started = BTreeMap::new();
    loop {
        if workers.reap() {
            needs_cleanup = true;
            started.clear();
        }
        if rounds.begin() {
            if started.len() > STARTED_MAX {
                started.clear();
            }
            let changed = Group::all(broker, &|row| {
                started.get(&row.stream) != Some(&row.version)
            });
            for group in changed.flatten() {
                started.insert(group.id(), group.stream.row.version);
                tokio::task::yield_now().await;
                for filter in &group.settings.filters {
                    let input = (Arc::clone(host), group.id(), filter.id.clone());
                    workers.start(filter.id.clone(), (), input, |(host, group, filter)| {
                        subscription::run(host, group, filter)
                    });
                }
            }
            needs_cleanup = needs_cleanup && progress::remove_orphans(broker).await.is_err();
        } else {
            workers.retain(|_, ()| false);
            started.clear();
            needs_cleanup = true;
        }
        rounds.next(RECONCILE_INTERVAL_MAX).await;
        tokio::time::sleep(RECONCILE_INTERVAL_MIN).await;
    }
}
