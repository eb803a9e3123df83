//! Checks whether a queue may use the dead-letter queue that its redrive policy names.

use levada_host::Failure;
use levada_types::QueueArn;

use super::context::{Context, attributes_of};
use crate::codec::{QueueAttributes, RedrivePolicy};

/// Checks the redrive policy in `attributes`, if any, for the queue `source`.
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
    // Both queues must be in the same account and region. Any other target is reported as missing.
    let Some(target) = cx.queue_of_arn(target).await? else {
        return Err(RedrivePolicy::target_does_not_exist(text).into());
    };
    if target.settings.fifo != source.name.is_fifo() {
        return Err(RedrivePolicy::target_of_other_type(text).into());
    }
    let allowed = attributes_of(&target)
        .redrive_allow_policy
        .is_none_or(|policy| policy.allows(source));
    if allowed {
        Ok(())
    } else {
        Err(RedrivePolicy::target_denies_source_error(text).into())
    }
}
