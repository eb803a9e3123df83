//! Runs a worker for each subscription filter, on the node that leads the catalog.

mod batch;
mod subscription;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Broker, CatalogChanges, RouteError, RowKey};
use levada_engine::log_subscriptions_max;
use levada_host::Host;
use levada_types::PartitionId;
use levada_worker::{RouteWatch, Routes, RowReader, reconcile};
use tracing::debug;

use self::subscription::Config;
use crate::model::Group;
use crate::store::progress;

/// How often the checkpoints of deleted filters are removed, if their workers have not done so.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(3_600);

pub(crate) async fn run(host: &Arc<Host>) -> Infallible {
    tokio::select! {
        never = reconcile(host.broker(), Subscriptions(Arc::clone(host))) => never,
        never = clean_up_periodically(host.broker()) => never,
    }
}

async fn clean_up_periodically(broker: &Broker) -> Infallible {
    loop {
        broker
            .queues()
            .wait_until_leader(PartitionId::CATALOG)
            .await;
        if let Err(error) = progress::remove_orphans(broker).await {
            debug!(%error, "failed to delete the checkpoints of removed subscription filters");
        }
        tokio::time::sleep(CLEANUP_INTERVAL).await;
    }
}

struct Subscriptions(Arc<Host>);

impl Subscriptions {
    fn group(&self, id: u64) -> Result<Option<Group>, RouteError> {
        let stream = self.0.broker().streams().get(id);
        stream.and_then(Group::from_stream).transpose()
    }

    fn find(&self, (group_id, filter_id): &(u64, String)) -> Result<Option<Config>, RouteError> {
        Ok(self.group(*group_id)?.and_then(|group| {
            let mut filters = group.settings.filters.iter();
            let filter = filters.find(|filter| filter.id == *filter_id)?.clone();
            Some(Config { group, filter })
        }))
    }
}

impl Routes for Subscriptions {
    /// The IDs of the group and the filter.
    type Key = (u64, String);
    type Config = Config;
    const NAME: &'static str = "log-subscription";

    fn keys(&self, changes: &CatalogChanges) -> Vec<Self::Key> {
        let (broker, mut keys) = (self.0.broker(), Vec::new());
        if broker.queues().is_leader_of(PartitionId::CATALOG) {
            for id in broker
                .catalog()
                .changed_streams(changes, &|row| log_subscriptions_max(row) > 0)
            {
                // Skip a log group that fails to decode. The error has been logged.
                let groups = self.group(id).into_iter().flatten();
                let filters = groups.flat_map(|group| group.settings.filters);
                keys.extend(filters.map(|filter| (id, filter.id)));
            }
        }
        keys
    }

    fn load(
        &self,
        key: &Self::Key,
        rows: &mut RowReader<'_>,
    ) -> Result<Option<Config>, RouteError> {
        if !rows.leads(PartitionId::CATALOG) {
            return Ok(None);
        }
        rows.track(RowKey::Id(key.0));
        self.find(key)
    }

    async fn run(&self, key: Self::Key, config: Config, watch: RouteWatch<Config>) {
        watch
            .cancel_on_stop(subscription::run(&self.0, config, watch.clone()))
            .await;
        if matches!(self.find(&key), Ok(None)) {
            // If this fails, the periodic cleanup removes the checkpoint.
            let _ = progress::remove(self.0.broker(), key.1).await;
        }
    }
}
