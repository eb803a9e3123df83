//! Starts and stops the workers that this node owns: one for each retry queue, and one for each schedule.

mod inventory;
mod retry;
mod scheduler;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Broker, RouteError};
use levada_host::Host;
use levada_worker::{Supervisor, run_timers};
use tokio::task::yield_now;
use tokio::time::sleep;
use tracing::debug;

use self::inventory::{Inventory, PAGE_ROWS};
use crate::delivery::dispatcher::Dispatcher;
use crate::delivery::retry_queue;

/// Limits the work that a frequently changing catalog causes.
const RECONCILE_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The interval while the catalog and the leaders are unchanged.
const RECONCILE_INTERVAL_MAX: Duration = Duration::from_secs(5);
const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
const CLEANUP_INTERVAL: Duration = Duration::from_secs(300);

pub(crate) async fn run(host: &Arc<Host>, dispatcher: &Arc<Dispatcher>) -> Infallible {
    let timers = scheduler::RuleTimers(Arc::clone(host), Arc::clone(dispatcher));
    tokio::select! {
        never = run_timers(host.broker(), timers) => never,
        never = reconcile(host, dispatcher) => never,
        never = flush_metrics(host, dispatcher) => never,
        never = clean_up_periodically(host.broker()) => never,
    }
}

/// Starts missing workers. A retry worker exits by itself when its configuration is removed or its owner changes.
async fn reconcile(host: &Arc<Host>, dispatcher: &Arc<Dispatcher>) -> Infallible {
    let broker = host.broker();
    let mut rounds = broker.catalog_rounds();
    let mut inventory = Inventory::default();
    let mut schedules = Supervisor::new(broker, "schedule");
    let mut retries = Supervisor::new(broker, "event-retries");
    loop {
        let leads_catalog = rounds.begin();
        let mut scheduled = BTreeSet::new();
        retries.reap();
        dispatcher.rules.prune(broker);
        inventory.refresh(broker).await;
        for (count, rule) in (1..).zip(inventory.rules()) {
            if count % PAGE_ROWS == 0 {
                yield_now().await;
            }
            let input = || (Arc::clone(host), Arc::clone(dispatcher), rule.key.clone());
            if leads_catalog && let Some(start_ms) = rule.schedule_start_ms {
                scheduled.insert((rule.key.arn(), start_ms));
                schedules.start(
                    (rule.key.arn(), start_ms),
                    (),
                    input(),
                    |(host, dispatcher, rule)| scheduler::start(host, dispatcher, rule),
                );
            }
            for uuid in &rule.target_uuids {
                let queue = retry_queue::find(broker, rule.key.bus.account, uuid);
                if let Some(queue) = queue.filter(|queue| retry::is_owner(broker, queue)) {
                    retries.start(
                        uuid.clone(),
                        (),
                        input(),
                        move |(host, dispatcher, rule)| {
                            retry::run(host, dispatcher, rule, queue.clone())
                        },
                    );
                }
            }
        }
        schedules.retain(|key, ()| scheduled.contains(key));
        schedules.reap();
        sleep(RECONCILE_INTERVAL_MIN).await;
        rounds.next(RECONCILE_INTERVAL_MAX).await;
    }
}

async fn flush_metrics(host: &Host, dispatcher: &Dispatcher) -> Infallible {
    loop {
        sleep(FLUSH_INTERVAL).await;
        dispatcher.counters.flush(host);
    }
}

async fn clean_up_periodically(broker: &Broker) -> Infallible {
    loop {
        sleep(CLEANUP_INTERVAL).await;
        if broker.catalog_rounds().begin()
            && let Err(error) = clean_up(broker).await
        {
            debug!(%error, "failed to delete the state of removed rules and targets");
        }
    }
}

async fn clean_up(broker: &Broker) -> Result<(), RouteError> {
    for queue in broker.every_queue() {
        retry_queue::delete_if_orphaned(broker, &queue).await?;
    }
    scheduler::delete_orphaned_progress(broker).await
}
