//! Runs a worker for each delivery stream, on the node that leads the catalog.

mod attempt;
mod batcher;
mod bucket;
pub(crate) mod context;
mod objects;
pub(crate) mod output;
mod reader;
pub(crate) mod retry;
pub(crate) mod source;
mod stream;
mod trace;

use std::convert::Infallible;
use std::sync::Arc;

use levada_broker::{CatalogChanges, RouteError};
use levada_host::Host;
use levada_types::PartitionId;
use levada_worker::{ConfigSource as _, RouteWatch, Routes, RowReader, publish, reconcile};
use tokio::sync::watch;

use crate::model::{STREAM_KIND, StreamHeader, StreamKey};
use crate::store::Stores;
use crate::workers::context::WorkerContext;

/// How long a flush request still applies to a worker that starts after it.
const FLUSH_TTL_MS: u64 = 60_000;

pub(crate) async fn run(host: Arc<Host>, stores: Stores) -> Infallible {
    let context = Arc::new(WorkerContext::new(host, stores));
    reconcile(&context.broker.clone(), DeliveryStreams(context)).await
}

struct DeliveryStreams(Arc<WorkerContext>);

/// The fields of a row whose changes wake its worker.
#[derive(Clone, Copy, PartialEq)]
struct Revision {
    created_ms: u64,
    version: u64,
    flushed_ms: u64,
}

impl Routes for DeliveryStreams {
    type Key = StreamKey;
    type Config = Revision;
    const NAME: &'static str = "delivery-stream";

    fn keys(&self, changes: &CatalogChanges) -> Vec<StreamKey> {
        let names = self.0.broker.catalog().changed_values(changes, STREAM_KIND);
        names
            .iter()
            .filter_map(|name| StreamKey::parse(name))
            .collect()
    }

    fn load(
        &self,
        key: &StreamKey,
        rows: &mut RowReader<'_>,
    ) -> Result<Option<Revision>, RouteError> {
        if !rows.leads(PartitionId::CATALOG) {
            return Ok(None);
        }
        let stored = rows.value::<StreamHeader>(STREAM_KIND, &key.to_string())?;
        Ok(stored.map(|(row, _)| Revision {
            created_ms: row.created_ms,
            version: row.version,
            flushed_ms: row.flushed_ms,
        }))
    }

    fn can_update(previous: &Revision, current: &Revision) -> bool {
        previous.created_ms == current.created_ms
    }

    async fn run(&self, key: StreamKey, first: Revision, revisions: RouteWatch<Revision>) {
        let (flushed_ms, mut flushes) = watch::channel(first.flushed_ms);
        // The previous leader may not have completed a recent flush.
        if first.flushed_ms + FLUSH_TTL_MS >= self.0.broker.now_ms() {
            flushes.mark_changed();
        }
        let (version, versions) = watch::channel(first.version);
        let forward = async {
            while let Some(revision) = revisions.current() {
                publish(&version, revision.version);
                publish(&flushed_ms, revision.flushed_ms);
                revisions.changed(&revision).await;
            }
        };
        tokio::select! {
            biased;
            () = forward => {}
            () = stream::run(Arc::clone(&self.0), key, first.created_ms, flushes, versions) => {}
        }
    }
}
