//! `PurgeQueue`.

use levada_host::Failure;

use super::context::Context;
use super::errors;
use crate::codec::{Empty, PurgeQueueRequest};

pub(super) async fn call(cx: &Context<'_>, request: PurgeQueueRequest) -> Result<Empty, Failure> {
    let queue = cx.current_queue(&request.queue_url).await?;
    if cx.host.options.is_dev {
        cx.broker
            .queues()
            .purge_partitions(&queue, &queue.partitions)
            .await?;
        return Ok(Empty {});
    }
    let purged = cx.broker.queues().purge(&queue).await?;
    purged.map_err(|error| errors::from_catalog_error(error, &queue.name))?;
    Ok(Empty {})
}
