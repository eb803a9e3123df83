//! Validates a queue's policy, and updates it for `AddPermission` and `RemovePermission`.

use levada_engine::proto::CatalogError;
use levada_host::Failure;
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use levada_policy::iam::Policy;
use levada_types::QueueArn;

use super::context::{Context, arn_of};
use super::errors;
use crate::codec::SqsError;

/// The queue attribute that holds the policy.
pub(super) const ATTRIBUTE: &str = "Policy";

/// Rejects a policy that cannot be parsed, because it could never allow anything. Unlike AWS, the error includes the
/// reason.
pub(super) fn check(policy: Option<&str>) -> Result<(), SqsError> {
    let Some(text) = policy else {
        return Ok(());
    };
    match Policy::parse(text) {
        Ok(_) => Ok(()),
        Err(reason) => Err(SqsError::invalid_attribute_value_because(
            ATTRIBUTE,
            &reason.to_string(),
        )),
    }
}

/// Updates the policy of the queue at `url`. After a concurrent update, `edit` is called again with the new policy.
pub(super) async fn change(
    cx: &Context<'_>,
    url: &str,
    edit: impl Fn(Option<&str>, &QueueArn) -> Result<String, SqsError>,
) -> Result<(), Failure> {
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        let queue = cx.current_queue(url).await?;
        let policy = edit(
            queue.attributes.get(ATTRIBUTE).map(String::as_str),
            &arn_of(&queue),
        )?;
        let attributes = [(ATTRIBUTE.to_owned(), policy)].into();
        match cx
            .broker
            .queues()
            .set_attributes(&queue, attributes, Some(queue.version))
            .await?
        {
            Ok(_) => return Ok(()),
            Err(CatalogError::Changed) => {}
            Err(error) => return Err(errors::from_catalog_error(error, &queue.name)),
        }
    }
    // Every attempt conflicted with a concurrent update.
    Err(levada_wire::AwsError::throttling().into())
}
