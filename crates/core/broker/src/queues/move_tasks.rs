//! Runs move tasks. The leader of each of the source queue's partitions moves that partition's messages at the task's
//! rate, and reports its progress to the catalog. All of a task's state is replicated, so a new leader resumes it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_engine::proto::{
    Move, MoveOut, MoveTaskRow, MoveTaskStatus, UpdateMoveTask, catalog, command, outcome,
};
use levada_replica::Group;
use levada_types::{PartitionId, RateLimiter, ResourceId};
use tokio::time::Instant;

use crate::broker::Broker;

/// Maximum number of messages that one command moves.
const BATCH_MESSAGES_MAX: usize = 64;
/// A task with a rate limit moves small batches, so that a cancellation takes effect quickly.
const BATCHES_PER_S: u64 = 5;
/// A move task pauses while the partition's outbox has this many items.
const OUTBOX_ITEMS_MAX: usize = 1_000;
/// Interval between progress reports to the catalog.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Delay before the task list is read again, and before a batch or a progress report is retried.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Runs the move tasks of a partition whenever this node leads it, for as long as the node has a replica.
pub(super) async fn run_move_tasks(broker: Broker, group: Arc<Group>) {
    let partition = group.id();
    let mut generation = None;
    loop {
        let now = broker.router.catalog().generation();
        let tasks = if generation == Some(now) {
            Vec::new()
        } else {
            local_tasks(&broker, partition)
        };
        if tasks.is_empty() {
            generation = Some(now);
            broker.router.catalog_changed(now).await;
            continue;
        }
        for task in tasks {
            if group.is_leader() {
                run_task(&broker, &group, task).await;
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// The running tasks that have unfinished work in this partition.
fn local_tasks(broker: &Broker, partition: PartitionId) -> Vec<MoveTaskRow> {
    broker.router.catalog().read(|catalog| {
        let here = |task: &&&MoveTaskRow| {
            !task.finished_partitions.contains(&partition.0)
                && catalog
                    .queue(ResourceId(task.source))
                    .is_none_or(|row| row.partitions.contains(&partition.0))
        };
        catalog
            .active_move_tasks()
            .iter()
            .filter(here)
            .map(|task| (*task).clone())
            .collect()
    })
}

/// Moves messages until there are none left, the task ends, or this node no longer leads.
async fn run_task(broker: &Broker, group: &Group, task: MoveTaskRow) {
    let partition = group.id();
    let mut moved = task
        .moved_by_partition
        .get(&partition.0)
        .copied()
        .unwrap_or(0);
    let mut reported = Instant::now();
    // Each partition has an equal share of the rate, so a message costs one token per partition.
    let (rate, cost) = (
        u64::from(task.rate_max),
        source_partition_count(broker, &task) as u64,
    );
    let limiter = (rate > 0).then(|| RateLimiter::new(rate, 1, Instant::now()));
    let batch_size = match rate {
        0 => BATCH_MESSAGES_MAX,
        _ => ((rate / cost / BATCHES_PER_S) as usize).clamp(1, BATCH_MESSAGES_MAX),
    };
    while group.is_leader() {
        let Some(current) = broker.queues().move_task(task.task) else {
            return;
        };
        let started = Instant::now();
        let outcome = if current.status == MoveTaskStatus::Running as i32 {
            move_batch(broker, group, &task, batch_size).await
        } else {
            BatchOutcome::Finished
        };
        match outcome {
            BatchOutcome::Moved(count) => {
                moved += u64::from(count);
                if let Some(limiter) = &limiter {
                    let delay = limiter.reserve(u64::from(count) * cost, started);
                    tokio::time::sleep_until(started + delay).await;
                }
            }
            BatchOutcome::Wait => tokio::time::sleep(RETRY_DELAY).await,
            BatchOutcome::Finished => {
                if report_progress(broker, &task, partition, moved, true, String::new()).await {
                    return;
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
            BatchOutcome::Failed(reason) => {
                if report_progress(broker, &task, partition, moved, false, reason).await {
                    return;
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
        if reported.elapsed() >= REPORT_INTERVAL {
            report_progress(broker, &task, partition, moved, false, String::new()).await;
            reported = Instant::now();
        }
    }
}

enum BatchOutcome {
    Moved(u32),
    Wait,
    Finished,
    Failed(String),
}

fn source_partition_count(broker: &Broker, task: &MoveTaskRow) -> usize {
    broker
        .queues()
        .get(ResourceId(task.source))
        .map_or(1, |queue| queue.partitions.len().max(1))
}

async fn move_batch(
    broker: &Broker,
    group: &Group,
    task: &MoveTaskRow,
    max: usize,
) -> BatchOutcome {
    let source = ResourceId(task.source);
    let waiting = group.read(|p| p.outbox_item_count());
    if waiting >= OUTBOX_ITEMS_MAX {
        return BatchOutcome::Wait;
    }
    let positions = group.read(|p| p.peek_ready(source, max));
    if positions.is_empty() {
        return BatchOutcome::Finished;
    }
    let mut moves = Vec::with_capacity(positions.len());
    for position in positions {
        let Some(record) = broker
            .router
            .records()
            .next_record(group, source, position)
            .await
        else {
            return BatchOutcome::Wait;
        };
        let to = match (task.destination, record.dead_letter_source) {
            // The message was sent directly to the dead-letter queue, so it has no source to return to.
            (0, 0) => return BatchOutcome::Failed("CouldNotDetermineMessageSource".into()),
            (0, source) => ResourceId(source),
            (destination, _) => ResourceId(destination),
        };
        let Some(queue) = broker.queues().get(to) else {
            return BatchOutcome::Failed("AWS.SimpleQueueService.NonExistentQueue".into());
        };
        let Some(to_partition) = queue.partition_for(&record.group, position) else {
            return BatchOutcome::Wait;
        };
        moves.push(Move {
            position,
            to_queue: to.0,
            to_partition: to_partition.0,
            new_message_id: Bytes::copy_from_slice(&rand::random::<[u8; 16]>()),
            generation: 0,
        });
    }
    let kind = command::Kind::MoveOut(MoveOut {
        queue: source.0,
        moves,
    });
    match broker.router.write(group.id(), kind).await {
        Ok((outcome, _)) => match outcome.kind {
            Some(outcome::Kind::MoveOut(out)) => BatchOutcome::Moved(out.moved),
            _ => BatchOutcome::Wait,
        },
        Err(_) => BatchOutcome::Wait,
    }
}

async fn report_progress(
    broker: &Broker,
    task: &MoveTaskRow,
    partition: PartitionId,
    moved: u64,
    finished: bool,
    failure: String,
) -> bool {
    let update = UpdateMoveTask {
        task: task.task,
        cancel: false,
        partition: partition.0,
        moved,
        finished,
        failure_reason: failure,
    };
    let change = catalog::Kind::UpdateMoveTask(update);
    broker.change_catalog(change).await.is_ok()
}
