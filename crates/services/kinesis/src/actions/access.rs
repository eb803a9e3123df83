//! Cross-account access to streams, consumers and stream queues. A resource policy can grant only the actions that AWS
//! supports in such policies.
//!
//! Sources: the developer guide of Kinesis Data Streams, "Share your data stream with another account", and what
//! `PutResourcePolicy` accepts. AWS has published no list for queues; here it is the actions that read a queue.

use std::collections::BTreeMap;
use std::fmt::Display;

use levada_host::auth::access::AccessRequest;
use levada_types::AccountId;

use super::context::Context;
use crate::codec::{Action, KinesisError};

/// The type of resource that a policy is attached to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PolicyTarget {
    Stream,
    Consumer,
    Queue,
}

impl PolicyTarget {
    /// The actions that a policy on this type of resource can allow.
    pub(super) const fn actions(self) -> &'static [Action] {
        match self {
            Self::Stream => &[
                Action::DescribeStream,
                Action::DescribeStreamSummary,
                Action::GetRecords,
                Action::GetShardIterator,
                Action::ListShards,
                Action::PutRecord,
                Action::PutRecords,
            ],
            Self::Consumer => &[Action::DescribeStreamConsumer, Action::SubscribeToShard],
            Self::Queue => &[
                Action::AcknowledgeDeadLetterQueueRecords,
                Action::AcknowledgeQueueRecords,
                Action::DescribeQueue,
                Action::ReceiveDeadLetterQueueRecords,
                Action::ReceiveQueueRecords,
                Action::RestoreDeadLetterQueueRecords,
                Action::UpdateDeadLetterQueueRecordsVisibility,
                Action::UpdateQueueRecordsVisibility,
            ],
        }
    }
}

/// Fails unless the caller's identity policies and the resource policy allow the action. `found` is the resource's
/// policy and tags, if it exists. An unauthorized caller cannot learn from the error whether it exists.
pub(super) fn check_access(
    cx: &Context<'_>,
    target: PolicyTarget,
    arn: &impl Display,
    owner: AccountId,
    found: Option<(&str, &BTreeMap<String, String>)>,
) -> Result<(), KinesisError> {
    protect_audit_stream(cx, arn, owner)?;
    let (policy, tags) = found.unzip();
    let access = &cx.host.access;
    if access.is_implicitly_allowed(cx.caller, owner, policy) {
        return Ok(());
    }
    let (resource, action) = (arn.to_string(), cx.action);
    let is_shareable = owner == cx.caller.account || target.actions().contains(&action);
    let policy = policy.filter(|policy| !policy.is_empty() && is_shareable);
    let access_request = AccessRequest {
        action: &format!("kinesis:{}", action.name()),
        resource: &resource,
        owner,
        keys: &[],
        tags,
    };
    access
        .check(cx.caller, policy, access_request)
        .map_err(|denial| {
            let why = |action: &str| denial.message_suffix(action);
            KinesisError::access_denied(&cx.caller.arn(), action.name(), &resource, why)
        })
}

/// Rejects all client writes to the audit stream, because readers could not distinguish forged events from real ones.
fn protect_audit_stream(
    cx: &Context<'_>,
    arn: &impl Display,
    owner: AccountId,
) -> Result<(), KinesisError> {
    let options = &cx.host.options;
    if let Some(name) = &options.audit_stream
        && matches!(cx.action, Action::PutRecord | Action::PutRecords)
        && owner == options.default_account
    {
        let (resource, region) = (arn.to_string(), &options.default_region);
        if resource.ends_with(&format!(":{region}:{owner}:stream/{name}")) {
            let why = |_: &str| " because only the cluster writes to its audit stream".to_owned();
            return Err(KinesisError::access_denied(
                &cx.caller.arn(),
                cx.action.name(),
                &resource,
                why,
            ));
        }
    }
    Ok(())
}
