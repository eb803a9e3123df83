//! Validates a topic's policy, and implements `AddPermission` and `RemovePermission`. `context.rs` evaluates the
//! policy.

use levada_host::Failure;
use levada_policy::iam::Policy;
use tracing::info;

use super::context::Context;
use crate::codec::{AddPermissionInput, RemovePermissionInput, SnsError, TopicArn, default_policy};
use crate::topic::attributes_of;

/// The topic attribute that holds the policy.
pub(super) const ATTRIBUTE: &str = "Policy";

/// Rejects a policy that cannot be parsed, because it could never allow anything. AWS returns no reason, so the reason
/// is only logged.
pub(super) fn check(policy: Option<&str>) -> Result<(), &'static str> {
    match policy.map(Policy::parse) {
        Some(Err(reason)) => {
            info!(%reason, "rejected an invalid topic policy");
            Err("Policy Error: null")
        }
        Some(Ok(_)) | None => Ok(()),
    }
}

pub(super) async fn add(cx: &Context<'_>, request: AddPermissionInput) -> Result<(), Failure> {
    let arn = request.topic()?;
    change(cx, &arn, "AddPermission", |policy| {
        let changed = request.add_to(policy, &arn)?;
        check(Some(&changed)).map_err(SnsError::invalid_parameter)?;
        Ok(changed)
    })
    .await
}

pub(super) async fn remove(
    cx: &Context<'_>,
    request: RemovePermissionInput,
) -> Result<(), Failure> {
    change(cx, &request.topic()?, "RemovePermission", |policy| {
        request.remove_from(policy)
    })
    .await
}

async fn change(
    cx: &Context<'_>,
    arn: &TopicArn,
    action: &str,
    edit: impl Fn(&str) -> Result<String, SnsError> + Send + Sync,
) -> Result<(), Failure> {
    cx.change_topic(arn, action, |topic, row| {
        let attributes = attributes_of(&topic.row);
        let policy = match attributes.policy() {
            Some(policy) => edit(policy)?,
            None => edit(&default_policy(arn))?,
        };
        row.attributes.insert(ATTRIBUTE.to_owned(), policy);
        Ok(())
    })
    .await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_policy_is_rejected() {
        let arn = TopicArn::parse("arn:aws:sns:us-east-1:000000000001:t", "TopicArn").unwrap();
        let new = default_policy(&arn);
        assert_eq!((check(None), check(Some(&new))), (Ok(()), Ok(())));
        let broken = new.replace("StringEquals", "StringEqualz");
        assert_eq!(check(Some(&broken)), Err("Policy Error: null"));
    }
}
