//! Checks whether a queue may use the dead-letter queue that its redrive policy names.

use levada_types::QueueArn;
use levada_wire::sqs::{QueueAttributes, RedrivePolicy};

use super::context::{Context, attributes_of};
use crate::failure::Failure;

/// Checks the redrive policy among `attributes`, if there is one, of the queue `source`.
pub(super) async fn check(
    cx: &Context<'_>,
    source: &QueueArn,
    attributes: &QueueAttributes,
) -> Result<(), Failure> {
    let Some(policy) = &attributes.redrive_policy else {
        return Ok(());
    };
    let text = attributes
        .verbatim
        .get("RedrivePolicy")
        .map_or("", String::as_str);
    let target = &policy.dead_letter_target;
    // Both queues must be of one account and one region: a target elsewhere is reported as missing.
    let Some(target) = cx.queue_of_arn(target).await? else {
        return Err(RedrivePolicy::target_does_not_exist(text).into());
    };
    if target.settings.fifo != source.name.is_fifo() {
        return Err(RedrivePolicy::target_of_other_type(text).into());
    }
    match attributes_of(&target).redrive_allow_policy {
        Some(allowed) if allowed.allows(source) => return Ok(()),
        Some(_) => return Err(RedrivePolicy::target_forbids(text).into()),
        None => {}
    }
    // Dead letters are a way into the target, which has not said who may use it.
    let before = cx.queue_of_arn(source).await?;
    let before = before.and_then(|queue| attributes_of(&queue).redrive_policy);
    if before.is_none_or(|before| before.dead_letter_target != policy.dead_letter_target) {
        let behalf = cx.gateway.on_behalf_of(cx.caller);
        behalf.use_queue(&target, &["sqs:sendmessage"])?;
    }
    Ok(())
}
