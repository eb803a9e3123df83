//! `CreateQueue`.

use std::sync::Arc;

use levada_broker::Queue;
use levada_engine::proto::{CatalogError, CreateQueue};
use levada_host::Failure;
use levada_types::QueueName;
use levada_types::limits::ACCOUNT_QUEUES_MAX;

use super::context::{Context, attributes_of};
use super::{encryption, errors, policy, redrive};
use crate::codec::{
    CreateQueueRequest, CreateQueueResponse, QueueAttributeName, QueueAttributes, SqsError,
    SqsErrorKind,
};

pub(super) async fn call(
    cx: &Context<'_>,
    request: CreateQueueRequest,
) -> Result<CreateQueueResponse, Failure> {
    let queue = create(cx, request).await?;
    Ok(CreateQueueResponse {
        queue_url: cx.url(&queue),
    })
}

/// Creates the queue, or returns the existing queue with the same name and attributes.
pub(super) async fn create(
    cx: &Context<'_>,
    request: CreateQueueRequest,
) -> Result<Arc<Queue>, Failure> {
    let name: QueueName = request
        .queue_name
        .parse()
        .map_err(|_| SqsError::queue_does_not_exist())?;
    let mut attributes = request.queue_attributes()?;
    encryption::check_available(cx.host, &attributes)?;
    policy::check(attributes.policy.as_deref())?;
    redrive::check(cx, &cx.caller.queue_arn(name.clone()), &attributes).await?;
    check_queue_quota(cx, &name)?;
    let mut command = CreateQueue {
        account: cx.caller.account.to_string(),
        region: cx.caller.region.to_string(),
        name: name.to_string(),
        attributes: attributes.verbatim.clone(),
        tags: request.tags,
        partitions: Vec::new(),
        reuse_after_ms: Some(cx.host.options.deleted_name_wait_ms),
    };
    let mut created = cx.broker.queues().create(command.clone()).await?;
    let managed_sse = QueueAttributeName::SqsManagedSseEnabled.as_str();
    if matches!(created, Err(CatalogError::ExistsWithOtherAttributes))
        && !cx.host.encryption().may_report_enabled()
        && attributes.verbatim.remove(managed_sse).is_some()
    {
        // A cluster without encryption reports `SqsManagedSseEnabled=false` for every queue, so retry without comparing
        // that attribute.
        command.attributes.remove(managed_sse);
        created = cx.broker.queues().create(command).await?;
    }
    match created {
        Ok(queue) => Ok(queue),
        Err(CatalogError::ExistsWithOtherAttributes) => {
            find_equivalent(cx, &name, &attributes).await
        }
        Err(error) => Err(errors::from_catalog_error(error, &name)),
    }
}

/// Rejects a new queue if the account has reached its queue limit. Not enforced for unauthenticated callers, which
/// could simply use another account.
fn check_queue_quota(cx: &Context<'_>, name: &QueueName) -> Result<(), SqsError> {
    let (caller, account) = (cx.caller, cx.caller.account);
    let is_known = || {
        let key = (account, caller.region.clone(), name.clone());
        cx.broker.queues().find_local(&key).is_some()
    };
    let is_bound = caller.principal().is_some() && !caller.is_report_only();
    if !is_bound || is_known() || !cx.broker.queues().has_at_least(account, ACCOUNT_QUEUES_MAX) {
        return Ok(());
    }
    let message = format!(
        "The account {account} has reached the limit of {ACCOUNT_QUEUES_MAX} queues. Delete unused queues, or use another account."
    );
    Err(SqsError::new(SqsErrorKind::OverLimit, message))
}

/// Returns the existing queue if its attribute values differ only in formatting. Otherwise, the error names an
/// attribute that differs.
async fn find_equivalent(
    cx: &Context<'_>,
    name: &QueueName,
    requested: &QueueAttributes,
) -> Result<Arc<Queue>, Failure> {
    cx.broker.catch_up_catalog().await?;
    let found = cx
        .broker
        .queues()
        .find(cx.caller.account, &cx.caller.region, name)
        .await?;
    let queue = found.ok_or_else(|| SqsError::queue_name_exists("Attributes"))?;
    match requested.difference_from(&attributes_of(&queue)) {
        Some(attribute) => Err(SqsError::queue_name_exists(attribute).into()),
        None => Ok(queue),
    }
}
