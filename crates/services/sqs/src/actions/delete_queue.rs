//! `DeleteQueue`.

use levada_host::Failure;

use super::context::Context;
use super::errors;
use crate::codec::{DeleteQueueRequest, Empty};

pub(super) async fn call(cx: &Context<'_>, request: DeleteQueueRequest) -> Result<Empty, Failure> {
    let queue = cx.current_queue(&request.queue_url).await?;
    let deleted = cx.broker.queues().delete(&queue).await?;
    deleted.map_err(|error| errors::from_catalog_error(error, &queue.name))?;
    Ok(Empty {})
}
