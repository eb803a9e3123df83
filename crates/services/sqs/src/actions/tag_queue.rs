//! `TagQueue`.

use levada_host::Failure;

use super::context::Context;
use super::errors;
use crate::codec::{Empty, TagQueueRequest};

pub(super) async fn call(cx: &Context<'_>, request: TagQueueRequest) -> Result<Empty, Failure> {
    let queue = cx.current_queue(&request.queue_url).await?;
    let tagged = cx.broker.queues().tag(&queue, request.tags).await?;
    tagged.map_err(|error| errors::from_catalog_error(error, &queue.name))?;
    Ok(Empty {})
}
