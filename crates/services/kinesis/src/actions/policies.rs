//! Puts, gets and deletes the resource policies of streams, consumers and queues. `access.rs` evaluates them.

use levada_broker::Stream;
use levada_engine::proto::{StreamRow, StreamStatus};
use levada_host::Failure;

use super::access::PolicyTarget;
use super::consumers::{Resource, find_consumer_mut};
use super::context::{Context, reference_to};
use super::policy_document;
use super::queues::find_queue_mut;
use super::status::status_of;
use crate::codec::{
    DeleteResourcePolicyRequest, Empty, GetResourcePolicyRequest, GetResourcePolicyResponse,
    KinesisError, KinesisErrorKind, PutResourcePolicyRequest, Values as _,
};

/// AWS's response for a resource without a policy.
const NO_POLICY: &str = "{}";

pub(super) async fn put(
    cx: &Context<'_>,
    request: PutResourcePolicyRequest,
) -> Result<Empty, Failure> {
    let arn = request.resource_arn.as_deref().unwrap_or_default();
    let resource = Resource::from_arn(Some(arn))?;
    let text = request.policy.as_deref().unwrap_or_default();
    let policy = policy_document::normalize(text, arn, resource.policy_target())?;
    change(cx, &resource, |stored| {
        stored.clone_from(&policy);
        Ok(())
    })
    .await
}

pub(super) async fn delete(
    cx: &Context<'_>,
    request: DeleteResourcePolicyRequest,
) -> Result<Empty, Failure> {
    let arn = request.resource_arn.as_deref().unwrap_or_default();
    change(cx, &Resource::from_arn(Some(arn))?, |stored| {
        if stored.is_empty() {
            return Err(KinesisError::new(
                KinesisErrorKind::ResourceNotFound,
                format!("No resource policy found for resource ARN {arn}."),
            ));
        }
        stored.clear();
        Ok(())
    })
    .await
}

pub(super) async fn get(
    cx: &Context<'_>,
    request: GetResourcePolicyRequest,
) -> Result<GetResourcePolicyResponse, Failure> {
    let resource = Resource::from_arn(request.resource_arn.as_deref())?;
    let (cx, stream) = resource.stream(cx).await?;
    let stream = cx.current(&reference_to(&stream)).await?;
    check_usable(&stream)?;
    let mut row = stream.row.clone();
    let policy = policy_of(&stream, &mut row, &resource)?;
    Ok(GetResourcePolicyResponse {
        policy: if policy.is_empty() {
            NO_POLICY.to_owned()
        } else {
            policy.clone()
        },
    })
}

async fn change(
    cx: &Context<'_>,
    resource: &Resource,
    change: impl Fn(&mut String) -> Result<(), KinesisError> + Send + Sync,
) -> Result<Empty, Failure> {
    let edit = |stream: &Stream| {
        check_usable(stream)?;
        let mut row = stream.row.clone();
        change(policy_of(stream, &mut row, resource)?)?;
        Ok(row.into())
    };
    let (cx, stream) = resource.stream(cx).await?;
    cx.change(&reference_to(&stream), &edit).await?;
    Ok(Empty {})
}

/// Rejects access to policies while the stream is being created or deleted.
fn check_usable(stream: &Stream) -> Result<(), KinesisError> {
    if matches!(
        stream.row.status(),
        StreamStatus::Active | StreamStatus::Updating
    ) {
        return Ok(());
    }
    let (name, account) = (&stream.row.name, stream.account);
    let status = status_of(&stream.row).as_str();
    Err(KinesisError::new(
        KinesisErrorKind::ResourceInUse,
        format!(
            "Stream {name} under account {account} not ACTIVE or UPDATING, instead in state {status}"
        ),
    ))
}

fn policy_of<'a>(
    stream: &Stream,
    row: &'a mut StreamRow,
    resource: &Resource,
) -> Result<&'a mut String, KinesisError> {
    Ok(match resource {
        Resource::Stream(_) => &mut row.policy,
        Resource::Consumer(arn) => &mut find_consumer_mut(stream, row, arn)?.policy,
        Resource::Queue(arn) => &mut find_queue_mut(row, arn)?.policy,
    })
}

impl Resource {
    /// The resource type, which determines the actions that its policy can grant.
    const fn policy_target(&self) -> PolicyTarget {
        match self {
            Self::Stream(_) => PolicyTarget::Stream,
            Self::Consumer(_) => PolicyTarget::Consumer,
            Self::Queue(_) => PolicyTarget::Queue,
        }
    }
}
