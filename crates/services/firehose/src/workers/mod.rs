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

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use levada_host::Host;
use levada_worker::{Supervisor, publish};
use tokio::sync::watch;

use crate::model::{StreamHeader, StreamKey};
use crate::store::Stores;
use crate::workers::context::WorkerContext;

/// Limits how often rows are reloaded, because each batch changes the catalog twice.
const RECONCILE_INTERVAL_MIN: Duration = Duration::from_millis(200);
const RECONCILE_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// How long a flush request still applies to a worker that starts after it.
const FLUSH_TTL_MS: u64 = 60_000;

struct WorkerHandle {
    created_ms: u64,
    flushed_ms: watch::Sender<u64>,
    version: watch::Sender<u64>,
}

/// Starts and stops workers to match the catalog, and forwards updates and flush requests to them.
pub(crate) async fn run(host: Arc<Host>, stores: Stores) -> Infallible {
    let context = Arc::new(WorkerContext::new(host, stores));
    let broker = context.broker.clone();
    let mut rounds = broker.catalog_rounds();
    let mut workers = Supervisor::new(&broker, "delivery-stream");
    let mut seen = None;
    loop {
        let (is_owner, has_exited) = (rounds.begin(), workers.reap());
        // Taken before the rows are read, so that no change in between is missed.
        let version = is_owner.then(|| broker.values_version());
        if std::mem::replace(&mut seen, version) != version || has_exited {
            let rows = if is_owner {
                StreamHeader::all(&broker)
            } else {
                BTreeMap::new()
            };
            workers.retain(|key, handle: &WorkerHandle| {
                rows.get(key)
                    .is_some_and(|row| row.created_ms == handle.created_ms)
            });
            for (key, row) in rows {
                match workers.get(&key) {
                    Some(handle) => {
                        publish(&handle.version, row.version);
                        publish(&handle.flushed_ms, row.flushed_ms);
                    }
                    None => start(&mut workers, &context, key, &row),
                }
            }
        }
        rounds.next(RECONCILE_INTERVAL_MAX).await;
        tokio::time::sleep(RECONCILE_INTERVAL_MIN).await;
    }
}

fn start(
    workers: &mut Supervisor<StreamKey, WorkerHandle>,
    context: &Arc<WorkerContext>,
    key: StreamKey,
    row: &StreamHeader,
) {
    let (flushed_ms, mut flushes) = watch::channel(row.flushed_ms);
    // The previous leader may not have completed a recent flush.
    if row.flushed_ms + FLUSH_TTL_MS >= context.broker.now_ms() {
        flushes.mark_changed();
    }
    let ((version, versions), created_ms) = (watch::channel(row.version), row.created_ms);
    let input = (Arc::clone(context), key.clone(), flushes, versions);
    workers.start(
        key,
        WorkerHandle {
            created_ms,
            flushed_ms,
            version,
        },
        input,
        move |(context, key, flushes, versions)| {
            stream::run(context, key, created_ms, flushes, versions)
        },
    );
}
