//! Evaluates the policy of an event source for its mapping, which runs without a caller.

use levada_host::Host;
use levada_host::auth::cross_account::{Requester, SharedResource};
use levada_identity::AuthMode;
use levada_policy::iam::Outcome;
use levada_types::QueueId;
use levada_wire::kinesis::ConsumerArn;

use crate::model::function::Function;
use crate::model::mapping::{Mapping, SourceKind};
use crate::model::name::ResourceKey;

/// Checks a mapping against the current policy of its source. Within an account, only a Deny applies. Workers report a missing source.
pub(super) fn authorize_source(
    host: &Host,
    key: &ResourceKey,
    function: &Function,
    mapping: &Mapping,
) -> Result<(), String> {
    let broker = host.broker();
    let account = key.account;
    let check = |source: &SharedResource<'_>, action: &str, needs_allow: bool| {
        let is_allowed = |requester: &Requester| match source.evaluate(
            &host.access,
            (account, function.role()),
            requester,
            action,
        ) {
            Outcome::Allow => true,
            Outcome::NoMatch => !needs_allow || source.owner == account,
            Outcome::Deny => false,
        };
        let is_allowed = match &mapping.requester {
            _ if source.owner == account && function.role().is_some() => {
                is_allowed(&Requester::of_role(account, source.region, function.role()))
            }
            Some(requester) => is_allowed(requester),
            None => source.possible_requesters(account).iter().any(is_allowed),
        };
        is_allowed.then_some(()).ok_or_else(|| {
            format!("Access denied: the policy of {} does not allow {action} for this mapping. Polling resumes when its owner allows it.", source.arn)
        })
    };
    if mapping.source == SourceKind::Queue {
        let queue = broker.queue(QueueId(mapping.source_id));
        let Some(queue) = queue
            .filter(|queue| queue.account != account || queue.attributes.contains_key("Policy"))
        else {
            return Ok(());
        };
        let source = SharedResource {
            arn: &queue.arn,
            owner: queue.account,
            region: &queue.region,
            policy: queue.attributes.get("Policy").map(String::as_str),
            tags: &queue.tags,
        };
        // As when the mapping is created, only `enforce` requires a grant to delete.
        let is_enforced = host.identity().mode() == AuthMode::Enforce;
        check(&source, "sqs:ReceiveMessage", true)?;
        return check(&source, "sqs:DeleteMessage", is_enforced);
    }
    let stream = broker.numbered_stream(mapping.source_id);
    let Some(stream) =
        stream.filter(|stream| stream.account != account || !stream.row.policy.is_empty())
    else {
        return Ok(());
    };
    let (region, owner, row) = (&stream.region, stream.account, &stream.row);
    let source = SharedResource {
        arn: &format!(
            "arn:{}:kinesis:{region}:{owner}:stream/{}",
            region.partition(),
            row.name
        ),
        owner,
        region,
        policy: Some(&row.policy),
        tags: &row.tags,
    };
    check(&source, "kinesis:GetRecords", true)?;
    let Some(arn) = mapping
        .source_arn
        .parse::<ConsumerArn>()
        .ok()
        .filter(|_| owner != account)
    else {
        return Ok(());
    };
    let consumer = row.consumers.iter().find(|row| *row.name == *arn.name);
    let consumer = consumer.ok_or_else(|| {
        format!("The consumer {arn} was deregistered. Create an event source mapping for the stream or another consumer.")
    })?;
    let consumer = SharedResource {
        arn: &mapping.source_arn,
        policy: Some(&consumer.policy),
        ..source
    };
    check(&consumer, "kinesis:SubscribeToShard", false)
}
