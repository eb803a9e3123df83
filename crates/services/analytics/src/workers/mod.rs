//! Runs one reconciliation task per active application, on the catalog's leader.

mod step;

use std::convert::Infallible;
use std::sync::Arc;

use levada_broker::{CatalogChanges, Document as _, RouteError};
use levada_host::Host;
use levada_types::{PartitionId, boxed};
use levada_worker::{ConfigSource as _, RouteWatch, Routes, RowReader, reconcile};

use crate::engine::Engine;
use crate::model::{Application, ApplicationKey};

/// Runs on every node, and is idle unless the node leads the catalog.
#[boxed]
pub(crate) async fn supervise(host: Arc<Host>, engine: Arc<Engine>) -> Infallible {
    reconcile(&host.broker().clone(), Applications { host, engine }).await
}

struct Applications {
    host: Arc<Host>,
    engine: Arc<Engine>,
}

impl Routes for Applications {
    type Key = String;
    /// The version of the row.
    type Config = u64;
    const NAME: &'static str = "flink-application";

    fn keys(&self, changes: &CatalogChanges) -> Vec<String> {
        self.host
            .broker()
            .catalog()
            .changed_values(changes, Application::KIND)
    }

    fn load(&self, name: &String, rows: &mut RowReader<'_>) -> Result<Option<u64>, RouteError> {
        if !rows.leads(PartitionId::CATALOG) {
            return Ok(None);
        }
        let stored = rows.value::<Application>(Application::KIND, name)?;
        Ok(stored.and_then(|(row, version)| row.is_active().then_some(version)))
    }

    async fn run(&self, name: String, _: u64, versions: RouteWatch<u64>) {
        let broker = self.host.broker();
        // A reconciliation must finish even after it has made its application idle, so only the loss of leadership
        // cancels it.
        let deposed = async {
            versions.cancel_on_stop(std::future::pending()).await;
            if broker.queues().is_leader_of(PartitionId::CATALOG) {
                std::future::pending().await
            }
        };
        tokio::select! {
            biased;
            () = deposed => {}
            () = self.reconcile_application(&name, &versions) => {}
        }
    }
}

impl Applications {
    /// Drives an application to its desired state. Returns once it is idle or deleted.
    async fn reconcile_application(&self, name: &str, versions: &RouteWatch<u64>) {
        let broker = self.host.broker();
        while let Some(version) = versions.current()
            && let Some(key) = ApplicationKey::read(name)
            && let Some(row) = Application::find(broker, &key).filter(Application::is_active)
        {
            let step = step::Step {
                host: &self.host,
                broker,
                engine: &self.engine,
                key: &key,
                row: &row,
            };
            versions.pause(&version, step.execute().await).await;
        }
    }
}
