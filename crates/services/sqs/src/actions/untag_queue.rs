//! `UntagQueue`.

use levada_host::Failure;

use super::context::Context;
use super::errors;
use crate::codec::{Empty, UntagQueueRequest};

pub(super) async fn call(cx: &Context<'_>, request: UntagQueueRequest) -> Result<Empty, Failure> {
    let queue = cx.current_queue(&request.queue_url).await?;
    let untagged = cx.broker.queues().untag(&queue, request.tag_keys).await?;
    untagged.map_err(|error| errors::from_catalog_error(error, &queue.name))?;
    Ok(Empty {})
}
