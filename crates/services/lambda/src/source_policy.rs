//! Authorizes an event source mapping, which runs without a caller, to read its source.

use levada_host::Host;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::delivery::{Grant, Grantee, Route, Sender, Source, TargetInfo};
use levada_identity::AuthMode;
use levada_types::ResourceId;
use levada_wire::kinesis::ConsumerArn;

use crate::destination::SENDER;
use crate::model::function::Function;
use crate::model::mapping::{Mapping, SourceKind};
use crate::model::name::ResourceKey;

/// Checks a mapping against the current policies of its source and its function's role. Workers report a missing
/// source.
pub(super) fn authorize_source(
    host: &Host,
    key: &ResourceKey,
    function: &Function,
    mapping: &Mapping,
) -> Result<(), String> {
    let (broker, function_arn) = (host.broker(), key.arn());
    let check = |source: &TargetInfo, action, grant| {
        let sender = Sender {
            has_source_keys: false,
            ..SENDER
        };
        let creator = mapping.requester.as_ref();
        let route = Route {
            role: function.role(),
            grantee: Some(creator.map_or(Grantee::AnyOf(key.account), Grantee::Creator)),
            grant,
            ..sender.route(key.account, &function_arn, &source.arn)
        };
        host.check_access(
            &route,
            &TargetInfo {
                action,
                ..source.clone()
            },
        )
        .map_err(|error| format!("Access denied: {error} Polling resumes when access is allowed."))
    };
    let check_key = |source| {
        host.check_source_key(&source)
            .map_err(|error| format!("{error} Polling resumes when the key is usable."))
    };
    if mapping.source == SourceKind::Queue {
        let Some(queue) = broker.queues().get(ResourceId(mapping.source_id)) else {
            return Ok(());
        };
        let source = TargetInfo::of_queue(&queue);
        check_key(Source::Queue(queue))?;
        check(&source, "sqs:ReceiveMessage", Grant::CrossAccount)?;
        // As at the mapping's creation, permission to delete messages is required only if authentication is enforced.
        let is_enforced = host.identity().mode() == AuthMode::Enforce;
        let grant = if is_enforced {
            Grant::CrossAccount
        } else {
            Grant::Never
        };
        return check(&source, "sqs:DeleteMessage", grant);
    }
    let (Some(stream), Some(arn)) = (
        broker.streams().get(mapping.source_id),
        Arn::parse(&mapping.source_arn),
    ) else {
        return Ok(());
    };
    check_key(Source::Stream(stream.clone()))?;
    if arn.service == "dynamodb" {
        return check(
            &TargetInfo::new("", &arn, None),
            "dynamodb:GetRecords",
            Grant::CrossAccount,
        );
    }
    let row = &stream.row;
    let source = |resource: &str, policy: &str| {
        let policy = (!policy.is_empty()).then(|| policy.to_owned());
        let tags = row.tags.clone();
        TargetInfo::new(
            "",
            &Arn {
                resource,
                ..arn.clone()
            },
            Some(Resource { policy, tags }),
        )
    };
    check(
        &source(&format!("stream/{}", row.name), &row.policy),
        "kinesis:GetRecords",
        Grant::CrossAccount,
    )?;
    let Ok(consumer_arn) = mapping.source_arn.parse::<ConsumerArn>() else {
        return Ok(());
    };
    match row
        .consumers
        .iter()
        .find(|row| *row.name == *consumer_arn.name)
    {
        Some(consumer) => check(
            &source(arn.resource, &consumer.policy),
            "kinesis:SubscribeToShard",
            Grant::Never,
        ),
        None if stream.account == key.account => Ok(()),
        None => Err(format!(
            "The consumer {consumer_arn} was deregistered. Create an event source mapping for the stream or another consumer."
        )),
    }
}
