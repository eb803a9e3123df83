//! The SQS action handlers, one per file. A handler finds its queue, runs the checks that depend on it, and calls the
//! broker.

mod add_permission;
mod cancel_message_move_task;
mod change_message_visibility;
mod change_message_visibility_batch;
mod context;
mod create_queue;
mod declared_queue;
mod delete_message;
mod delete_message_batch;
mod delete_queue;
mod encryption;
mod errors;
mod get_queue_attributes;
mod get_queue_url;
mod list_dead_letter_source_queues;
mod list_message_move_tasks;
mod list_queue_tags;
mod list_queues;
mod peeked_message;
mod policy;
mod purge_queue;
mod queue_page;
mod receipts;
mod receive_message;
mod redrive;
mod remove_permission;
mod send_common;
mod send_message;
mod send_message_batch;
mod set_queue_attributes;
mod start_message_move_task;
mod tag_queue;
mod trace;
mod untag_queue;

pub use declared_queue::QueueDeclaration;
pub(crate) use declared_queue::{EnsureQueueError, ensure_queue};
pub(crate) use encryption::{RECEIVE_KEY_OPERATIONS, SEND_KEY_OPERATIONS, check_key};
pub(crate) use peeked_message::describe_message;
pub(crate) use receive_message::receive_for_function;

use levada_broker::ClaimGuard;
use levada_host::{Caller, Failure, Host};

use crate::codec::{Request, Response};
use context::Context;

/// Handles a request. A receive stores its claim guard in `claims`, which the caller must pass on with the response.
pub(crate) async fn call(
    host: &Host,
    caller: &Caller,
    request: Request,
    claims: &mut ClaimGuard,
) -> Result<Response, Failure> {
    request.validate()?;
    let cx = Context {
        host,
        broker: host.broker(),
        caller,
        action: request.action(),
    };
    match request {
        Request::SendMessage(r) => send_message::call(&cx, r).await.map(Response::SendMessage),
        Request::SendMessageBatch(r) => send_message_batch::call(&cx, r)
            .await
            .map(Response::SendMessageBatch),
        Request::ReceiveMessage(r) => receive_message::call(&cx, r, claims)
            .await
            .map(Response::ReceiveMessage),
        Request::DeleteMessage(r) => delete_message::call(&cx, r)
            .await
            .map(Response::DeleteMessage),
        Request::DeleteMessageBatch(r) => delete_message_batch::call(&cx, r)
            .await
            .map(Response::DeleteMessageBatch),
        // Boxed, so that rare actions do not enlarge the future of every connection.
        other => Box::pin(call_rare(&cx, other, claims)).await,
    }
}

async fn call_rare(
    cx: &Context<'_>,
    request: Request,
    claims: &mut ClaimGuard,
) -> Result<Response, Failure> {
    Ok(match request {
        Request::AddPermission(r) => Response::AddPermission(add_permission::call(cx, r).await?),
        Request::CancelMessageMoveTask(r) => {
            Response::CancelMessageMoveTask(cancel_message_move_task::call(cx, r).await?)
        }
        Request::ChangeMessageVisibility(r) => {
            Response::ChangeMessageVisibility(change_message_visibility::call(cx, r).await?)
        }
        Request::ChangeMessageVisibilityBatch(r) => Response::ChangeMessageVisibilityBatch(
            change_message_visibility_batch::call(cx, r).await?,
        ),
        Request::CreateQueue(r) => Response::CreateQueue(create_queue::call(cx, r).await?),
        Request::DeleteMessage(r) => Response::DeleteMessage(delete_message::call(cx, r).await?),
        Request::DeleteMessageBatch(r) => {
            Response::DeleteMessageBatch(delete_message_batch::call(cx, r).await?)
        }
        Request::DeleteQueue(r) => Response::DeleteQueue(delete_queue::call(cx, r).await?),
        Request::GetQueueAttributes(r) => {
            Response::GetQueueAttributes(get_queue_attributes::call(cx, r).await?)
        }
        Request::GetQueueUrl(r) => Response::GetQueueUrl(get_queue_url::call(cx, r).await?),
        Request::ListDeadLetterSourceQueues(r) => {
            Response::ListDeadLetterSourceQueues(list_dead_letter_source_queues::call(cx, r).await?)
        }
        Request::ListMessageMoveTasks(r) => {
            Response::ListMessageMoveTasks(list_message_move_tasks::call(cx, r).await?)
        }
        Request::ListQueueTags(r) => Response::ListQueueTags(list_queue_tags::call(cx, r).await?),
        Request::ListQueues(r) => Response::ListQueues(list_queues::call(cx, r).await?),
        Request::PurgeQueue(r) => Response::PurgeQueue(purge_queue::call(cx, r).await?),
        Request::ReceiveMessage(r) => {
            Response::ReceiveMessage(receive_message::call(cx, r, claims).await?)
        }
        Request::RemovePermission(r) => {
            Response::RemovePermission(remove_permission::call(cx, r).await?)
        }
        Request::SendMessage(r) => Response::SendMessage(send_message::call(cx, r).await?),
        Request::SendMessageBatch(r) => {
            Response::SendMessageBatch(send_message_batch::call(cx, r).await?)
        }
        Request::SetQueueAttributes(r) => {
            Response::SetQueueAttributes(set_queue_attributes::call(cx, r).await?)
        }
        Request::StartMessageMoveTask(r) => {
            Response::StartMessageMoveTask(start_message_move_task::call(cx, r).await?)
        }
        Request::TagQueue(r) => Response::TagQueue(tag_queue::call(cx, r).await?),
        Request::UntagQueue(r) => Response::UntagQueue(untag_queue::call(cx, r).await?),
    })
}
