//! `StartMessageMoveTask`.

use levada_broker::Queue;
use levada_engine::proto::StartMoveTask;
use levada_host::Failure;

use super::context::Context;
use super::encryption::{self, RECEIVE_KEY_OPERATIONS, SEND_KEY_OPERATIONS};
use super::errors;
use crate::codec::paging::TaskHandle;
use crate::codec::{SqsError, StartMessageMoveTaskRequest, StartMessageMoveTaskResponse};

/// The permissions that a task needs on its source. Source: the SQS guide, "Configuring queue permissions for
/// dead-letter queue redrive".
const SOURCE_ACTIONS: &[&str] = &[
    "sqs:receivemessage",
    "sqs:deletemessage",
    "sqs:getqueueattributes",
];

pub(super) async fn call(
    cx: &Context<'_>,
    request: StartMessageMoveTaskRequest,
) -> Result<StartMessageMoveTaskResponse, Failure> {
    let source_arn = request.source()?;
    cx.broker.catch_up_catalog().await?;
    let source = cx
        .queue_of_arn(&source_arn)
        .await?
        .ok_or_else(|| SqsError::resource_not_found("SourceArn"))?;
    let source = cx.authorized(source).await?;
    if cx
        .broker
        .queues()
        .dead_letter_sources(source.id, None, 1)
        .is_empty()
    {
        return Err(StartMessageMoveTaskRequest::source_not_dead_letter_queue_error().into());
    }
    let behalf = cx.host.on_behalf_of(cx.caller);
    behalf.use_queue(&source, SOURCE_ACTIONS)?;
    encryption::check_key(cx.host, cx.caller, &source, RECEIVE_KEY_OPERATIONS)?;
    let check_sending = |queue: &Queue| -> Result<(), Failure> {
        behalf.use_queue(queue, &["sqs:sendmessage"])?;
        Ok(encryption::check_key(
            cx.host,
            cx.caller,
            queue,
            SEND_KEY_OPERATIONS,
        )?)
    };
    let mut destination = 0;
    if let Some(arn) = request.destination()? {
        let found = cx.queue_of_arn(&arn).await?;
        let queue = found.ok_or_else(|| SqsError::resource_not_found("DestinationArn"))?;
        if queue.id == source.id {
            let message = "The source queue and the destination queue can't be the same.";
            return Err(SqsError::invalid_parameter(message).into());
        }
        if queue.settings.fifo != source.settings.fifo {
            let message = "The source queue and the destination queue must be of the same type.";
            return Err(SqsError::invalid_parameter(message).into());
        }
        check_sending(&queue)?;
        destination = queue.id.0;
    } else {
        // Each message returns to its source queue.
        for queue in cx
            .broker
            .queues()
            .dead_letter_sources(source.id, None, usize::MAX)
        {
            check_sending(&queue)?;
        }
    }
    let command = StartMoveTask {
        source: source.id.0,
        destination,
        rate_max: request
            .max_number_of_messages_per_second
            .and_then(|n| u32::try_from(n).ok())
            .unwrap_or(0),
        to_move: 0,
        source_arn: request.source_arn,
        destination_arn: request.destination_arn.unwrap_or_default(),
    };
    let started = cx.broker.queues().start_move_task(command).await?;
    let task = started.map_err(|error| errors::from_catalog_error(error, &source.name))?;
    Ok(StartMessageMoveTaskResponse {
        task_handle: TaskHandle {
            task: Some(task.task),
            source: source_arn,
        }
        .encode(),
    })
}
