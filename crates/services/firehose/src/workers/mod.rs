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

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use levada_host::Host;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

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
    worker: AbortHandle,
}

/// Starts and stops workers to match the catalog, and forwards updates and flush requests to them.
pub(crate) async fn run(host: Arc<Host>, stores: Stores) -> Infallible {
    let context = Arc::new(WorkerContext::new(host, stores));
    let broker = context.broker.clone();
    let mut rounds = broker.catalog_rounds();
    let mut workers = JoinSet::new();
    let mut handles: BTreeMap<StreamKey, WorkerHandle> = BTreeMap::new();
    let mut seen = None;
    loop {
        if rounds.begin() {
            // Taken before the rows are read, so that no change in between is missed.
            let version = broker.values_version();

            let has_ended = handles.values().any(|handle| handle.worker.is_finished());
            if seen != Some(version) || has_ended {
                seen = Some(version);
                let rows = StreamHeader::all(&broker);
                handles.retain(|stream_key, handle| {
                    let is_current = rows
                        .get(stream_key)
                        .is_some_and(|row| row.created_ms == handle.created_ms)
                        && !handle.worker.is_finished();
                    if !is_current {
                        handle.worker.abort();
                    }
                    is_current
                });
                for (stream_key, row) in rows {
                    let handle = handles.entry(stream_key.clone()).or_insert_with(|| {
                        // The previous leader may not have completed a recent flush.
                        let is_old = row.flushed_ms + FLUSH_TTL_MS < broker.now_ms();
                        let done_ms = if is_old { row.flushed_ms } else { 0 };
                        let (flushed_ms, flushes) = watch::channel(done_ms);
                        let (version, versions) = watch::channel(row.version);
                        let (input, created_ms) = (
                            (context.clone(), stream_key, flushes, versions),
                            row.created_ms,
                        );
                        let worker = broker.supervisor().run(
                            "delivery-stream",
                            input,
                            move |(context, key, flushes, versions)| {
                                stream::run(context, key, created_ms, flushes, versions)
                            },
                        );
                        WorkerHandle {
                            created_ms: row.created_ms,
                            flushed_ms,
                            version,
                            worker: workers.spawn(worker),
                        }
                    });
                    handle.version.send_if_modified(|version| {
                        std::mem::replace(version, row.version) != row.version
                    });
                    handle.flushed_ms.send_if_modified(|flushed_ms| {
                        std::mem::replace(flushed_ms, row.flushed_ms) != row.flushed_ms
                    });
                }
            }
            while workers.try_join_next().is_some() {}
        } else {
            workers.abort_all();
            handles.clear();
            seen = None;
        }
        rounds.next(RECONCILE_INTERVAL_MAX).await;
        tokio::time::sleep(RECONCILE_INTERVAL_MIN).await;
    }
}
