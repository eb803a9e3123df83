//! Decides whose steps a caller may see.

use std::collections::BTreeSet;

use levada_admin_model::topology::{Kind, Node};
use levada_host::admin::AdminCall;
use levada_host::auth::access::AccessRequest;
use levada_host::auth::resource::Arn;

/// The AWS actions that read a kind of resource, of which the first describes it, and the admin operation that shows it.
const fn read_actions(kind: Kind) -> Option<(&'static [&'static str], &'static str)> {
    Some(match kind {
        Kind::Queue => (
            &["sqs:GetQueueAttributes", "sqs:ReceiveMessage"],
            "levada:queues/show",
        ),
        Kind::Topic => (&["sns:GetTopicAttributes"], "levada:topics/show"),
        Kind::Stream => (
            &["kinesis:DescribeStreamSummary", "kinesis:GetRecords"],
            "levada:streams/show",
        ),
        Kind::DeliveryStream => (&["firehose:DescribeDeliveryStream"], "levada:firehose/show"),
        Kind::Function => (&["lambda:GetFunction"], "levada:functions/show"),
        Kind::EventBus => (&["events:DescribeEventBus"], "levada:rules/show"),
        Kind::Rule => (&["events:DescribeRule"], "levada:rules/show"),
        Kind::Bucket => (&["s3:GetBucketNotification"], "levada:buckets/show"),
        Kind::Table => (&["dynamodb:DescribeTable"], "levada:tables/show"),
        Kind::Pipe => (&["pipes:DescribePipe"], "levada:pipes/show"),
        Kind::Schedule => (&["scheduler:GetScheduleGroup"], "levada:schedules/show"),
        Kind::SingleSchedule => (&["scheduler:GetSchedule"], "levada:schedules/show"),
        _ => return None,
    })
}

/// The ARNs that the caller may read.
pub(super) async fn readable(call: AdminCall<'_>, resources: BTreeSet<&str>) -> BTreeSet<String> {
    let mut readable = BTreeSet::new();
    for arn in resources {
        if may_read(call, arn).await {
            readable.insert(arn.to_owned());
        }
    }
    readable
}

/// Any of the permissions suffices, unless the action that describes the resource is explicitly denied.
/// A policy often denies receiving to everyone but the consumer, which must not hide the steps from the owner.
pub(super) async fn may_read(call: AdminCall<'_>, text: &str) -> bool {
    let (Some(caller), access) = (call.caller, &call.host.access) else {
        return true;
    };
    let node = Node::placeholder(text);
    let Some((actions, operation)) = read_actions(node.kind) else {
        return false;
    };
    let arn = Arn::parse(text);
    let (resource, owner, regional) = match &arn {
        Some(arn) => (
            call.host.resource(arn).await,
            arn.account,
            call.caller_in(&arn.region),
        ),
        // The ARN of a bucket has neither an account nor a region.
        None => match (call.host.ports.buckets().ok())
            .and_then(|port| port.describe(call.host, &node.name))
        {
            Some((owner, region, resource)) => (Ok(Some(resource)), owner, call.caller_in(&region)),
            None => (Ok(None), caller.account, None),
        },
    };
    let Ok(resource) = resource.map(Option::unwrap_or_default) else {
        return false;
    };
    let mut is_allowed = access.permit_account(caller, operation).is_ok();
    for action in actions {
        let request = AccessRequest {
            action,
            resource: text,
            owner,
            keys: &[],
            tags: Some(&resource.tags),
        };
        match access.check(
            regional.as_ref().unwrap_or(caller),
            resource.policy.as_deref(),
            request,
        ) {
            Ok(()) => is_allowed = true,
            Err(rejection) if rejection.is_explicit && *action == actions[0] => return false,
            Err(_) => {}
        }
    }
    is_allowed
}
