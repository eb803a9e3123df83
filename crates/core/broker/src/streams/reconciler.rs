//! Completes asynchronous changes of streams: creating, splitting, merging and expiring shards, and creating, changing
//! and deleting queues on streams. It also scales on-demand streams. It runs on every node but acts only on the
//! catalog's leader, and a new leader resumes unfinished work.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::try_join_all;
use levada_engine::proto::{ShardRow, StreamQueueRow, StreamQueueStart, StreamRow, StreamStatus};
use levada_engine::replaced_shards;
use levada_router::{RouteError, Router};
use levada_types::{PartitionId, Timestamp, boxed};

use super::on_demand::Autoscaler;
use super::reshard::{next_splits_or_merges, with_child_shards};
use crate::broker::Broker;
use crate::catalog::CatalogChanges;
use crate::state::metadata_quota::QuotaMode;

/// Interval between full scans, which find expired closed shards.
const SCAN_INTERVAL: Duration = Duration::from_secs(30);
/// Delay before a failed iteration is retried.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Reconciles streams until the process ends. On-demand streams are measured once per `on_demand_window`.
#[boxed]
pub async fn run_stream_reconciler(broker: Broker, on_demand_window: Duration) {
    // The metadata quota was checked when the resharding was requested, and must not keep it from finishing.
    let finisher = broker.with_quota_mode(QuotaMode::Exempt);
    let router = broker.router.clone();
    let (mut feed, mut delay) = (broker.catalog().change_feed(), SCAN_INTERVAL);
    let mut autoscaler = Autoscaler::new(on_demand_window);
    loop {
        let next_measurement_in = if broker.queues().is_leader_of(PartitionId::CATALOG) {
            autoscaler.next_measurement_in()
        } else {
            SCAN_INTERVAL
        };
        let changes = tokio::time::timeout(next_measurement_in, feed.next(delay)).await;
        let changes = changes.unwrap_or(CatalogChanges::Rows(BTreeSet::new()));
        if changes == CatalogChanges::All {
            delay = SCAN_INTERVAL;
        }
        if broker.queues().is_leader_of(PartitionId::CATALOG) {
            for row in streams_with_pending_work(&router, &changes) {
                if let Err(error) = reconcile_stream(&finisher, row).await {
                    tracing::warn!(%error, "a step of a stream update failed; will retry");
                    delay = RETRY_DELAY;
                }
            }
            for row in autoscaler.evaluate(&broker, &changes).await {
                // A conflict is ignored: the row has changed, and is checked again in the next iteration.
                if let Err(error) = broker.streams().change(row).await {
                    tracing::warn!(%error, "failed to scale an on-demand stream; will retry");
                }
            }
        } else {
            autoscaler.clear();
        }
    }
}

/// The changed streams that have an unfinished update.
fn streams_with_pending_work(router: &Router, changes: &CatalogChanges) -> Vec<StreamRow> {
    let now_ms = router.catalog().group().now().as_millis();
    router.catalog().read(|catalog| {
        let rows = changes.streams(catalog).into_iter().filter(|row| {
            row.status() != StreamStatus::Active
                || is_expired_change_feed(row)
                || row.consumers.iter().any(|consumer| !consumer.active)
                || row.queues.iter().any(has_pending_change)
                || row
                    .shards
                    .iter()
                    .any(|shard| has_expired(row.retention_hours, shard, now_ms))
        });
        rows.cloned().collect()
    })
}

fn is_expired_change_feed(row: &StreamRow) -> bool {
    row.is_closed_feed() && row.shards.is_empty()
}

/// Whether all records of a closed shard are past their retention.
fn has_expired(retention_hours: u32, shard: &ShardRow, now_ms: u64) -> bool {
    let retention_ms = u64::from(retention_hours) * 3_600_000;
    shard.closed_at != 0 && shard.closed_at.saturating_add(retention_ms) < now_ms
}

async fn reconcile_stream(broker: &Broker, mut row: StreamRow) -> Result<(), RouteError> {
    if row.status() == StreamStatus::Deleting || is_expired_change_feed(&row) {
        // A rejection means that another node has already dropped the stream.
        return broker.streams().drop_stream(row.stream).await.map(|_| ());
    }
    let now_ms = broker.router.catalog().group().now().as_millis();
    let retention_hours = row.retention_hours;
    row.shards
        .retain(|shard| !has_expired(retention_hours, shard, now_ms));
    if set_queue_start_positions(broker, &mut row, now_ms).await? {
        // The next iteration configures the shards from the stored row.
        return broker.streams().change(row).await.map(|_| ());
    }
    apply_queue_changes(broker, &mut row).await?;
    match row.status() {
        StreamStatus::Creating => {
            let shards = row
                .shards
                .iter()
                .map(|s| broker.streams().configure_shard(&row, s));
            try_join_all(shards).await?;
            row.set_status(StreamStatus::Active);
        }
        StreamStatus::Updating => row = advance_resharding(broker, row).await?,
        StreamStatus::Active | StreamStatus::Deleting => {}
    }
    row.consumers.iter_mut().for_each(|c| c.active = true);
    // A conflict is ignored: the row has changed, and is checked again in the next iteration.
    broker.streams().change(row).await.map(|_| ())
}

fn has_pending_change(queue: &StreamQueueRow) -> bool {
    queue.status() != StreamStatus::Active
}

/// Sets the start positions of new queues in the existing shards. Returns whether there were any new queues.
async fn set_queue_start_positions(
    broker: &Broker,
    row: &mut StreamRow,
    now_ms: u64,
) -> Result<bool, RouteError> {
    let mut queues = std::mem::take(&mut row.queues);
    let is_new = |queue: &&mut StreamQueueRow| {
        queue.status() == StreamStatus::Creating && queue.started_at == 0
    };
    let mut any = false;
    for queue in queues.iter_mut().filter(is_new) {
        let oldest_ms = now_ms.saturating_sub(u64::from(row.retention_hours) * 3_600_000);
        let oldest_ms = oldest_ms.max(row.created_at).max(1);
        let (at, from) = match queue.start() {
            StreamQueueStart::Latest => (now_ms, None),
            StreamQueueStart::TrimHorizon => (oldest_ms, Some(0)),
            StreamQueueStart::AtTimestamp => (oldest_ms.max(queue.start_at), Some(queue.start_at)),
        };
        queue.starts = start_positions(broker, row, from).await?;
        queue.started_at = at.max(1);
        any = true;
    }
    row.queues = queues;
    Ok(any)
}

/// For each shard, the position of the first record that arrived at `from` or later, or of its next record if `from` is
/// `None`.
async fn start_positions(
    broker: &Broker,
    row: &StreamRow,
    from: Option<u64>,
) -> Result<BTreeMap<u32, u64>, RouteError> {
    if from == Some(0) {
        return Ok(BTreeMap::new());
    }
    let shards = row.shards.iter().filter(|shard| !shard.pending);
    let ends = shards.map(|shard| async move {
        let at = from.map(Timestamp::from_millis);
        let ends = match broker.streams().shard_ends(shard, at).await {
            // Start at the whole minute instead, which the time index resolves without the object store and which skips
            // no record. Waiting for the store would delay the changes of all streams.
            Err(RouteError::TierUnreadable(_)) => {
                let minute = from.map(|ms| Timestamp::from_millis(ms - ms % 60_000));
                broker.streams().shard_ends(shard, minute).await?
            }
            ends => ends?,
        };
        let first = if from.is_some() {
            ends.since
        } else {
            ends.next
        };
        Ok::<_, RouteError>((shard.number, first))
    });
    Ok(try_join_all(ends).await?.into_iter().collect())
}

/// Configures every shard with the current queues; after that new queues are active, and deleted ones are removed.
async fn apply_queue_changes(broker: &Broker, row: &mut StreamRow) -> Result<(), RouteError> {
    if !row.queues.iter().any(has_pending_change) {
        return Ok(());
    }
    let shards = row.shards.iter();
    try_join_all(shards.map(|shard| broker.streams().configure_shard(row, shard))).await?;
    row.queues
        .retain(|queue| queue.status() != StreamStatus::Deleting);
    let numbers: BTreeSet<u32> = row.shards.iter().map(|shard| shard.number).collect();
    for queue in &mut row.queues {
        queue.set_status(StreamStatus::Active);
        queue.starts.retain(|shard, _| numbers.contains(shard));
    }
    Ok(())
}

/// Closes parent shards and opens their children. If the desired shard count needs more splits or merges, starts them.
async fn advance_resharding(broker: &Broker, mut row: StreamRow) -> Result<StreamRow, RouteError> {
    let parents: BTreeSet<u32> = replaced_shards(&row).collect();
    let indexes = (0..row.shards.len())
        .filter(|p| row.is_closed_feed() || parents.contains(&row.shards[*p].number));
    let closed = indexes.map(|index| {
        let row = &row;
        async move {
            let end = broker
                .streams()
                .configure_shard(row, &row.shards[index])
                .await?;
            Ok::<_, RouteError>((index, end))
        }
    });
    let ends = try_join_all(closed).await?;
    let children = row.shards.iter().filter(|shard| shard.pending);
    try_join_all(children.map(|child| broker.streams().configure_shard(&row, child))).await?;
    for (index, end) in ends {
        row.shards[index].end = end;
    }
    row.shards
        .iter_mut()
        .for_each(|shard| shard.pending = false);
    let steps = match row.desired_shards {
        0 => Vec::new(),
        desired => next_splits_or_merges(&row, desired),
    };
    if steps.is_empty() {
        row.desired_shards = 0;
        row.set_status(StreamStatus::Active);
        return Ok(row);
    }
    Ok(with_child_shards(
        &row,
        &steps,
        &broker.router.place_shards(steps.len()),
    ))
}
