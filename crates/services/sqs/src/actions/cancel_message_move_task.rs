//! `CancelMessageMoveTask`.

use levada_host::Failure;

use super::context::Context;
use super::errors;
use crate::codec::paging::TaskHandle;
use crate::codec::{CancelMessageMoveTaskRequest, CancelMessageMoveTaskResponse, SqsError};

pub(super) async fn call(
    cx: &Context<'_>,
    request: CancelMessageMoveTaskRequest,
) -> Result<CancelMessageMoveTaskResponse, Failure> {
    let handle = TaskHandle::decode(&request.task_handle)?;
    cx.broker.catch_up_catalog().await?;
    let source = cx
        .queue_of_arn(&handle.source)
        .await?
        .ok_or_else(|| SqsError::resource_not_found("SourceArn"))?;
    let source = cx.authorized(source).await?;
    // A handle can be forged, so the task must belong to the queue that the caller owns.
    let task = handle
        .task
        .and_then(|task| cx.broker.queues().move_task(task))
        .filter(|task| task.source == source.id.0);
    let task = task.ok_or_else(TaskHandle::not_running)?;
    let cancelled = cx.broker.queues().cancel_move_task(task.task).await?;
    let row = cancelled.map_err(|error| errors::from_catalog_error(error, &source.name))?;
    Ok(CancelMessageMoveTaskResponse {
        approximate_number_of_messages_moved: row.moved,
    })
}
