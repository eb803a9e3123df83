//! Moves packages to the blob store from the checkpoint table, where partition formats before 5 stored them.
//!
//! Every node runs this once. A package is deleted only after it is stored, so nodes may run concurrently or crash. A node that
//! reads a package while another deletes it stores a truncated copy under another hash, which the collector deletes.

use levada_broker::{Broker, QuotaMode, RouteError};
use tokio::sync::OnceCell;

use crate::packages::store;

const CHUNKS_PER_READ: usize = 4;

/// Whether this node has run the migration.
#[derive(Default)]
pub(crate) struct Migration(OnceCell<()>);

impl Migration {
    /// Returns once every package is in the blob store.
    pub(crate) async fn run(&self, broker: &Broker) -> Result<(), RouteError> {
        self.0.get_or_try_init(|| migrate(broker)).await.copied()
    }
}

async fn migrate(broker: &Broker) -> Result<(), RouteError> {
    let broker = &broker.with_quota_mode(QuotaMode::Exempt);
    for key in broker.checkpoints().readers().await? {
        let mut segments = key.split('/');
        let (Some("function-code" | "layer-code"), Some(Ok(account))) =
            (segments.next(), segments.next().map(str::parse))
        else {
            continue;
        };
        let (mut zip, mut after) = (Vec::new(), None);
        loop {
            let chunks = broker
                .checkpoints()
                .list(&key, after.as_deref(), CHUNKS_PER_READ)
                .await?;
            if chunks.is_empty() {
                break;
            }
            for (name, chunk) in chunks {
                zip.extend_from_slice(&chunk);
                after = Some(name);
            }
        }
        if !zip.is_empty() {
            store::put(broker, account, &store::hash(&zip), &zip.into()).await?;
        }
        broker.checkpoints().remove(&key).await?;
    }
    Ok(())
}
