//! Starts and stops the workers that this node owns: one for each retry queue, and one for each schedule.

mod retry;
mod scheduler;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::{
    Broker, CatalogChanges, Document as _, EVENT_RETRIES_REGION, RULE_ARN_ATTRIBUTE, RouteError,
    RowKey,
};
use levada_host::Host;
use levada_types::{PartitionId, ResourceId};
use levada_worker::{RouteWatch, Routes, RowReader, reconcile, run_timers};
use tokio::time::sleep;
use tracing::debug;

use crate::delivery::dispatcher::Dispatcher;
use crate::delivery::retry_queue;
use crate::model::{RuleKey, RuleRow};
use crate::rules::target::CompiledTarget;

const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
const CLEANUP_INTERVAL: Duration = Duration::from_secs(300);

pub(crate) async fn run(host: &Arc<Host>, dispatcher: &Arc<Dispatcher>) -> Infallible {
    let timers = scheduler::RuleTimers(Arc::clone(host), Arc::clone(dispatcher));
    let schedules = Schedules(Arc::clone(host), Arc::clone(dispatcher));
    let retries = RetryQueues(Arc::clone(host), Arc::clone(dispatcher));
    tokio::select! {
        never = run_timers(host, timers) => never,
        never = reconcile(host.broker(), schedules) => never,
        never = reconcile(host.broker(), retries) => never,
        never = flush_and_prune(host, dispatcher) => never,
        never = clean_up_periodically(host.broker()) => never,
    }
}

/// One worker for each enabled rule with a schedule, on the node that leads the catalog.
struct Schedules(Arc<Host>, Arc<Dispatcher>);

impl Routes for Schedules {
    type Key = String;
    /// When the schedule was last changed.
    type Config = u64;
    const NAME: &'static str = "schedule";

    fn keys(&self, changes: &CatalogChanges) -> Vec<String> {
        self.0
            .broker()
            .catalog()
            .changed_values(changes, RuleRow::KIND)
    }

    fn load(&self, name: &String, rows: &mut RowReader<'_>) -> Result<Option<u64>, RouteError> {
        if !rows.leads(PartitionId::CATALOG) {
            return Ok(None);
        }
        let row = rows.document::<RuleRow>(name)?;
        Ok(row
            .filter(|row| row.is_enabled() && row.schedule.is_some())
            .map(|row| row.schedule_start_ms))
    }

    fn can_update(previous: &u64, current: &u64) -> bool {
        previous == current
    }

    async fn run(&self, name: String, _: u64, watch: RouteWatch<u64>) {
        if let Some(key) = RuleKey::from_row_name(&name) {
            let start = scheduler::start(&self.0, &self.1, key);
            watch.cancel_on_stop(Box::pin(start)).await;
            watch.cancel_on_stop(std::future::pending()).await;
        }
    }
}

/// One worker for each retry queue, by its ID, on the node that leads its first partition.
struct RetryQueues(Arc<Host>, Arc<Dispatcher>);

impl Routes for RetryQueues {
    type Key = u64;
    type Config = Arc<CompiledTarget>;
    const NAME: &'static str = "event-retries";

    fn keys(&self, changes: &CatalogChanges) -> Vec<u64> {
        (self.0.broker())
            .catalog()
            .changed_queues(changes, &|region| region == EVENT_RETRIES_REGION)
    }

    fn load(&self, id: &u64, rows: &mut RowReader<'_>) -> Result<Option<Self::Config>, RouteError> {
        rows.track(RowKey::Id(*id));
        let mut target = || {
            let queue = rows.broker.queues().get(ResourceId(*id))?;
            rows.leads(*queue.partitions.first()?).then_some(())?;
            let key = RuleKey::from_arn(queue.attributes.get(RULE_ARN_ATTRIBUTE)?)?;
            rows.track(RowKey::value(RuleRow::KIND, &key.row_name()));
            // Skip a rule that fails to compile. The cache has logged the error.
            let rule = self.1.rules.rule(rows.broker, &key)?;
            let mut targets = rule.targets(&self.0).iter();
            targets
                .find(|target| target.row.uuid == queue.name.as_str())
                .cloned()
        };
        Ok(target())
    }

    async fn run(&self, id: u64, _: Self::Config, watch: RouteWatch<Self::Config>) {
        if let Some(queue) = self.0.broker().queues().get(ResourceId(id)) {
            retry::run(Arc::clone(&self.0), Arc::clone(&self.1), watch, queue).await;
        }
    }
}

async fn flush_and_prune(host: &Host, dispatcher: &Dispatcher) -> Infallible {
    loop {
        sleep(FLUSH_INTERVAL).await;
        dispatcher.counters.flush(host);
        dispatcher.rules.prune(host.broker());
    }
}

async fn clean_up_periodically(broker: &Broker) -> Infallible {
    loop {
        sleep(CLEANUP_INTERVAL).await;
        if broker.queues().is_leader_of(PartitionId::CATALOG)
            && let Err(error) = clean_up(broker).await
        {
            debug!(%error, "failed to delete the state of removed rules and targets");
        }
    }
}

async fn clean_up(broker: &Broker) -> Result<(), RouteError> {
    let ids = broker
        .catalog()
        .changed_queues(&CatalogChanges::All, &|region| {
            region == EVENT_RETRIES_REGION
        });
    for queue in ids
        .into_iter()
        .filter_map(|id| broker.queues().get(ResourceId(id)))
    {
        retry_queue::delete_if_orphaned(broker, &queue).await?;
    }
    scheduler::delete_orphaned_progress(broker).await
}
