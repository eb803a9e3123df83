//! `SetQueueAttributes`.

use levada_host::Failure;

use super::context::{Context, arn_of, attributes_of};
use super::{encryption, errors, policy, redrive};
use crate::codec::{Empty, SetQueueAttributesRequest};

pub(super) async fn call(
    cx: &Context<'_>,
    request: SetQueueAttributesRequest,
) -> Result<Empty, Failure> {
    let queue = cx.current_queue(&request.queue_url).await?;
    let changes = request.queue_attributes(queue.settings.fifo)?;
    attributes_of(&queue).with(&changes).check_consistency()?;
    encryption::check_available(cx.host, &changes)?;
    encryption::check_change(cx.host, cx.caller, &queue, &changes)?;
    policy::check(changes.policy.as_deref())?;
    redrive::check(cx, &arn_of(&queue), &changes).await?;
    let changed = cx
        .broker
        .queues()
        .set_attributes(&queue, changes.verbatim, None)
        .await?;
    changed.map_err(|error| errors::from_catalog_error(error, &queue.name))?;
    Ok(Empty {})
}
