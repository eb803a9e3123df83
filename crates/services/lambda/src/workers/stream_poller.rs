//! Runs a worker for each shard of a mapping's stream. Child shards wait for their parents.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use levada_broker::{DropReason, RouteError, Stream};
use levada_engine::proto::ShardRow;
use levada_worker::ExpiredShards;
use tokio::task::{JoinError, JoinSet};
use tracing::debug;

use crate::dispatch::pool::PROBLEM;
use crate::workers::checkpoint::Checkpoint;
use crate::workers::context::{MappingConfig, SERVICE, Updates, WorkerContext, updated};
use crate::workers::shard;
use crate::workers::shard::Exit;

/// The interval while the catalog is unchanged.
const RECONCILE_INTERVAL_MAX: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Runs until the mapping stops and its batches in flight have finished.
pub(crate) async fn run(cx: WorkerContext, mut updates: Updates) {
    let mut shards = Shards::default();
    loop {
        let generation = cx.broker.catalog_generation();
        let Some(config) = updates.borrow_and_update().clone() else {
            break;
        };
        if config.mapping.rewound != shards.rewound {
            // Running workers detect the rewind themselves.
            shards.finished.clear();
            shards.rewound = config.mapping.rewound;
        }
        let pause = match cx.broker.numbered_stream(config.mapping.source_id) {
            Some(stream) => match shards.begin(&cx, &updates, &config, &stream).await {
                Ok(()) => RECONCILE_INTERVAL_MAX,
                Err(reason) => {
                    debug!(
                        mapping = config.mapping.uuid,
                        reason, "failed to start shard workers"
                    );
                    RETRY_DELAY
                }
            },
            None => {
                let reason = format!("the stream {} was deleted", config.mapping.source_arn);
                cx.pool.record_result(&config.mapping.uuid, Some(reason));
                RECONCILE_INTERVAL_MAX
            }
        };
        tokio::select! {
            () = updated(&mut updates) => {}
            Some(done) = shards.tasks.join_next(), if !shards.tasks.is_empty() => {
                let (number, end) = match done.map_err(JoinError::try_into_panic) {
                    Ok(done) => done,
                    // The supervisor restarts the mapping from its checkpoints.
                    Err(Ok(panic)) => std::panic::resume_unwind(panic),
                    Err(Err(_)) => break,
                };
                shards.running.remove(&number);
                if end == Exit::Finished {
                    shards.finished.insert(number);
                } else {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
            () = cx.broker.catalog_changed(generation) => {}
            () = tokio::time::sleep(pause) => {}
        }
    }
    while shards.tasks.join_next().await.is_some() {}
}

#[derive(Default)]
struct Shards {
    running: BTreeSet<u32>,
    finished: BTreeSet<u32>,
    rewound: u64,
    expired: ExpiredShards,
    tasks: JoinSet<(u32, Exit)>,
}

impl Shards {
    /// Starts a worker for each shard whose parents are finished.
    async fn begin(
        &mut self,
        cx: &WorkerContext,
        updates: &Updates,
        config: &Arc<MappingConfig>,
        stream: &Stream,
    ) -> Result<(), String> {
        let rows: BTreeMap<u32, &ShardRow> = stream.shards().map(|row| (row.number, row)).collect();
        let shard_count = rows.len();
        for (number, row) in &rows {
            if self.running.contains(number) || self.finished.contains(number) {
                continue;
            }
            let mut parents = row.parent.iter().chain(&row.adjacent_parent);
            // An expired parent has nothing left to read.
            if parents.any(|parent| rows.contains_key(parent) && !self.finished.contains(parent)) {
                continue;
            }
            let checkpoint = Checkpoint::find(&cx.broker, &config.mapping, *number).await;
            if let Err(RouteError::Unreadable(cause)) = &checkpoint {
                cx.pool
                    .record_result(&config.mapping.uuid, Some(format!("{PROBLEM}{cause}")));
            }
            let checkpoint = checkpoint.map_err(|error| error.to_string())?;
            if checkpoint.progress.is_over {
                self.finished.insert(*number);
                continue;
            }
            self.running.insert(*number);
            let (cx, updates, row, number) = (cx.clone(), updates.clone(), (*row).clone(), *number);
            self.tasks.spawn(async move {
                let end = shard::run(cx, updates, row, checkpoint, shard_count).await;
                (number, end)
            });
        }
        self.count_expired(cx, config, stream)
            .await
            .map_err(|error| error.to_string())
    }

    /// Stores the ends of closed shards, and counts the unread records of those that have expired.
    async fn count_expired(
        &mut self,
        cx: &WorkerContext,
        config: &MappingConfig,
        stream: &Stream,
    ) -> Result<(), RouteError> {
        let (broker, mapping) = (&cx.broker, &config.mapping);
        let count = |shard, end: u64| async move {
            let next = Checkpoint::find(broker, mapping, shard)
                .await?
                .progress
                .next;
            let unread = end.saturating_sub(next.max(1));
            broker.count_dropped(SERVICE, &config.key.arn(), DropReason::Expired, unread);
            Ok(())
        };
        self.expired
            .update(
                broker,
                &mapping.uuid,
                stream,
                &self.running,
                &self.finished,
                count,
            )
            .await
    }
}
