//! Evaluates the policies of other accounts' resources for a function's workers, which run without a caller.

use levada_broker::Topic;
use levada_host::Host;
use levada_host::auth::cross_account::{Requester, SharedResource};
use levada_identity::AuthMode;
use levada_policy::iam::{self, Outcome};
use levada_types::{AccountId, QueueId};
use levada_wire::kinesis::ConsumerArn;

use crate::model::function::Function;
use crate::model::mapping::{Mapping, SourceKind};
use crate::model::name::{FunctionRef, ResourceKey};
use crate::model::policy::INVOKE_ACTION;

/// Checks a mapping against the current policy of its source, if another account owns that. Workers report a missing source.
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
            Outcome::NoMatch => !needs_allow,
            Outcome::Deny => false,
        };
        let is_allowed = match &mapping.requester {
            Some(requester) => is_allowed(requester),
            None => source.possible_requesters(account).iter().any(is_allowed),
        };
        is_allowed.then_some(()).ok_or_else(|| {
            format!("Access denied: the policy of {} does not allow {action} for this mapping. Polling resumes when its owner allows it.", source.arn)
        })
    };
    if mapping.source == SourceKind::Queue {
        let queue = broker.queue(QueueId(mapping.source_id));
        let Some(queue) = queue.filter(|queue| queue.account != account) else {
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
    let Some(stream) = stream.filter(|stream| stream.account != account) else {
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
    let Ok(arn) = mapping.source_arn.parse::<ConsumerArn>() else {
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

pub(crate) fn worker_may_invoke(
    host: &Host,
    account: AccountId,
    requester: Option<Requester>,
    arn: &str,
) -> bool {
    let Some(target) = FunctionRef::from_arn(arn).filter(|target| target.key.account != account)
    else {
        return true;
    };
    // As when the processor is configured, only `enforce` requires a grant.
    if host.identity().mode() != AuthMode::Enforce {
        return true;
    }
    let Some(function) = Function::find(host.broker(), &target.key) else {
        return false;
    };
    let allows = |scope| {
        policy_allows(
            host,
            (&target.key, &function, scope),
            account,
            requester.as_ref(),
        )
    };
    // Earlier versions stored no requester, and authorized an alias by the function's own policy.
    allows(target.scope()) || (requester.is_none() && allows(None))
}

/// Whether the policy of a function, version or alias admits `requester`, or without one any principal of `account`.
fn policy_allows(
    host: &Host,
    (key, function, scope): (&ResourceKey, &Function, Option<&str>),
    account: AccountId,
    requester: Option<&Requester>,
) -> bool {
    let policy = function.policy(scope).document();
    let resource = SharedResource {
        arn: &key.qualified_arn(scope),
        owner: key.account,
        region: &key.region,
        policy: policy.as_deref(),
        tags: &function.tags,
    };
    let is_allowed = |requester: &Requester| {
        resource.evaluate(&host.access, (account, None), requester, INVOKE_ACTION) == Outcome::Allow
    };
    match requester {
        Some(requester) => is_allowed(requester),
        None => resource.possible_requesters(account).iter().any(is_allowed),
    }
}

pub(crate) fn topic_may_invoke(
    host: &Host,
    topic: &Topic,
    subscriber: AccountId,
    function_arn: &str,
) -> bool {
    const SERVICE: &str = "sns.amazonaws.com";
    let Some(target) = FunctionRef::from_arn(function_arn) else {
        return true;
    };
    let key = &target.key;
    // As at Subscribe, only `enforce` requires a grant. The function's owner can delete its own subscription.
    let is_open = host.identity().mode() != AuthMode::Enforce;
    if is_open || key.account == subscriber {
        return true;
    }
    // The delivery itself reports a missing function.
    let Some(function) = Function::find(host.broker(), key) else {
        return true;
    };
    let (owner, source) = (key.account.to_string(), topic.account.to_string());
    let to = (&*owner, key.region.as_str());
    let mut context = iam::Context::of_service(SERVICE, to, (&source, &topic.arn()), host.now_ms())
        .declaring(host.access.declared_keys());
    context.insert("aws:SourceOwner", source);
    // Earlier versions authorized a subscription of an alias by the function's own policy.
    [target.scope(), None].into_iter().any(|scope| {
        let request = iam::Request {
            caller: iam::Caller::Service(SERVICE),
            action: INVOKE_ACTION,
            resource: &key.qualified_arn(scope),
            context: &context,
        };
        function
            .policy(scope)
            .document()
            .and_then(|policy| host.access.policies.parsed(&policy))
            .is_some_and(|policy| policy.evaluate(&request).outcome == Outcome::Allow)
            || policy_allows(host, (key, &function, scope), subscriber, None)
    })
}
