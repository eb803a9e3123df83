//! `ListMessageMoveTasks`.

use levada_engine::proto::{MoveTaskRow, MoveTaskStatus};
use levada_host::Failure;
use levada_types::QueueArn;

use super::context::Context;
use crate::codec::paging::TaskHandle;
use crate::codec::{
    ListMessageMoveTasksRequest, ListMessageMoveTasksResponse, ListMessageMoveTasksResultEntry,
    SqsError,
};

pub(super) async fn call(
    cx: &Context<'_>,
    request: ListMessageMoveTasksRequest,
) -> Result<ListMessageMoveTasksResponse, Failure> {
    let arn = request.source()?;
    cx.broker.catch_up_catalog().await?;
    let source = cx
        .queue_of_arn(&arn)
        .await?
        .ok_or_else(|| SqsError::resource_not_found("SourceArn"))?;
    let source = cx.authorized(source).await?;
    let rows = cx
        .broker
        .queues()
        .move_tasks(source.id, request.tasks_max());
    Ok(ListMessageMoveTasksResponse {
        results: rows.into_iter().map(|row| describe(row, &arn)).collect(),
    })
}

fn describe(row: MoveTaskRow, source: &QueueArn) -> ListMessageMoveTasksResultEntry {
    let status = row.status();
    let handle = || {
        TaskHandle {
            task: Some(row.task),
            source: source.clone(),
        }
        .encode()
    };
    let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    ListMessageMoveTasksResultEntry {
        task_handle: (status == MoveTaskStatus::Running).then(handle),
        status: status_name(status).to_owned(),
        source_arn: row.source_arn.clone(),
        destination_arn: text(&row.destination_arn),
        max_number_of_messages_per_second: (row.rate_max > 0).then_some(row.rate_max),
        approximate_number_of_messages_moved: row.moved,
        approximate_number_of_messages_to_move: Some(row.to_move),
        failure_reason: text(&row.failure_reason),
        started_timestamp: row.started_at,
    }
}

const fn status_name(status: MoveTaskStatus) -> &'static str {
    match status {
        MoveTaskStatus::Running => "RUNNING",
        MoveTaskStatus::Completed => "COMPLETED",
        MoveTaskStatus::Cancelling => "CANCELLING",
        MoveTaskStatus::Cancelled => "CANCELLED",
        MoveTaskStatus::Failed => "FAILED",
    }
}
