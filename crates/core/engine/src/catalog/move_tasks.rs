//! Catalog commands for message move tasks (SQS redrive): start, cancel, and progress updates from the source queue's
//! partitions.
//!
//! A task runs until every partition of its source has reported that it is finished, either because it moved all
//! messages or because the task was cancelled. Reports may be duplicated or reordered.

use levada_types::Timestamp;

use super::Catalog;
use crate::effects::Effects;
use crate::proto::{self, CatalogError, MoveTaskStatus as Status};

/// Maximum number of tasks retained per source queue. The API lists at most ten.
pub(super) const TASKS_RETAINED_MAX: usize = 10;
/// The failure reason that the API reports for a task whose destination was deleted.
pub(super) const DESTINATION_DELETED: &str = "AWS.SimpleQueueService.NonExistentQueue";

/// Whether the task is running or being cancelled. An active task blocks new tasks on its source.
pub(super) fn is_active(task: &proto::MoveTaskRow) -> bool {
    matches!(task.status(), Status::Running | Status::Cancelling)
}

impl Catalog {
    /// Starts a task. A source queue can have only one active task.
    pub(super) fn start_move_task(
        &mut self,
        at: Timestamp,
        command: proto::StartMoveTask,
        effects: &mut Effects,
    ) -> Result<proto::MoveTaskRow, CatalogError> {
        let known = |queue| self.queues.contains_key(&queue);
        if !known(command.source) || (command.destination != 0 && !known(command.destination)) {
            return Err(CatalogError::NoSuchQueue);
        }
        let tasks = self.move_tasks_by_source.entry(command.source).or_default();
        if tasks
            .iter()
            .filter_map(|task| self.move_tasks.get(task))
            .any(is_active)
        {
            return Err(CatalogError::TaskActive);
        }
        let row = proto::MoveTaskRow {
            task: self.next_move_task,
            source: command.source,
            destination: command.destination,
            rate_max: command.rate_max,
            started_at: at.as_millis(),
            status: Status::Running as i32,
            to_move: command.to_move,
            source_arn: command.source_arn,
            destination_arn: command.destination_arn,
            ..Default::default()
        };
        self.next_move_task += 1;
        tasks.push(row.task);
        if tasks.len() > TASKS_RETAINED_MAX {
            self.move_tasks.remove(&tasks.remove(0));
        }
        self.move_tasks.insert(row.task, row.clone());
        effects.catalog_other = true;
        Ok(row)
    }

    /// Cancels a task, or records one partition's progress.
    pub(super) fn update_move_task(
        &mut self,
        command: proto::UpdateMoveTask,
        effects: &mut Effects,
    ) -> Result<proto::MoveTaskRow, CatalogError> {
        let task = self
            .move_tasks
            .get_mut(&command.task)
            .ok_or(CatalogError::NoSuchTask)?;
        let partitions = self
            .queues
            .get(&task.source)
            .map_or(&[][..], |row| &row.partitions);
        let before = task.clone();
        if command.cancel {
            if task.status() != Status::Running {
                return Err(CatalogError::TaskNotRunning);
            }
            task.set_status(Status::Cancelling);
        } else if partitions.contains(&command.partition) {
            record_progress(task, &command, partitions);
        }
        effects.catalog_other |= *task != before;
        Ok(task.clone())
    }
}

/// Records a partition's progress. The moved count may increase after the task has ended, but its final status never
/// changes.
fn record_progress(
    task: &mut proto::MoveTaskRow,
    command: &proto::UpdateMoveTask,
    partitions: &[u32],
) {
    let moved = task
        .moved_by_partition
        .entry(command.partition)
        .or_default();
    *moved = command.moved.max(*moved);
    task.moved = task
        .moved_by_partition
        .values()
        .fold(0, |sum, n| sum.saturating_add(*n));
    if !is_active(task) {
        return;
    }
    if !command.failure_reason.is_empty() {
        task.set_status(Status::Failed);
        task.failure_reason.clone_from(&command.failure_reason);
        return;
    }
    if command.finished
        && let Err(index) = task.finished_partitions.binary_search(&command.partition)
    {
        task.finished_partitions.insert(index, command.partition);
    }
    if partitions
        .iter()
        .all(|p| task.finished_partitions.contains(p))
    {
        let cancelled = task.status() == Status::Cancelling;
        task.set_status(if cancelled {
            Status::Cancelled
        } else {
            Status::Completed
        });
    }
}
