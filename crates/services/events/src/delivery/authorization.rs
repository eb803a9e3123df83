//! Decides whether a rule may write to a target or a dead-letter queue.
//!
//! The caller of `PutTargets` is checked once. The destination's policy is also checked at delivery: in the rule's account it
//! must not deny EventBridge, and in another account it must allow the rule's account or role.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use levada_host::auth::access::AccessRequest;
use levada_host::auth::cross_account::{Requester, SharedResource};
use levada_host::auth::on_behalf::Writer;
use levada_host::auth::resource::{Resource, Target};
use levada_host::{Caller, Failure, Host};
use levada_policy::iam::{self, Outcome};

use crate::delivery::error::{DeliveryError, ErrorCode};
use crate::event::Event;
use crate::model::{BusKey, PRINCIPAL};
use crate::rules::path::JsonPath;
use crate::rules::target::CompiledTarget;
use crate::shapes::ErrorKind;

pub(crate) const PUT_EVENTS: &str = "events:PutEvents";

async fn find(host: &Host, arn: &str) -> Result<Target, Failure> {
    let Some(key) = BusKey::from_arn(arn) else {
        let invalid = || {
            ErrorKind::Validation
                .error(format!("{arn} is not a valid target."))
                .into()
        };
        return Target::find(host, arn).await?.ok_or_else(invalid);
    };
    let bus = key.find(host.broker()).unwrap_or_default();
    Ok(Target {
        action: PUT_EVENTS,
        arn: key.arn(),
        owner: key.account,
        resource: Resource {
            policy: bus.policy,
            tags: bus.tags,
        },
    })
}

/// Checks that the caller may add a target: either the caller or the passed role may write to each destination, or its policy admits the rule.
pub(crate) async fn check_caller(
    host: &Host,
    caller: &Caller,
    target: &CompiledTarget,
) -> Result<(), Failure> {
    let (settings, on_behalf) = (&target.row.settings, host.on_behalf_of(caller));
    let role = settings.role_arn.as_deref();
    on_behalf.pass_role(role.unwrap_or_default(), PRINCIPAL)?;
    let role = role
        .filter(|arn| trusts_rule(host, arn, target) == Some(true))
        .and_then(|arn| as_role(host, caller, arn));
    let writer = Writer {
        service: PRINCIPAL,
        source: &target.rule_arn,
        account: caller.account,
    };
    for arn in [settings.arn.as_str()]
        .into_iter()
        .chain(settings.dead_letter_arn())
    {
        let found = find(host, arn).await?;
        let policy = found.resource.policy.as_deref();
        let request = AccessRequest {
            action: found.action,
            resource: &found.arn,
            owner: found.owner,
            keys: &[],
            tags: Some(&found.resource.tags),
        };
        let role_may_write = role
            .as_ref()
            .is_some_and(|role| host.access.check(role, policy, request).is_ok());
        if !role_may_write && !on_behalf.lets_in(&found, writer) {
            host.access.permit_too(caller, policy, request)?;
        }
    }
    Ok(())
}

/// Whether the role's trust policy allows EventBridge to assume it for the target's rule; None if the role does not exist.
fn trusts_rule(host: &Host, role_arn: &str, target: &CompiledTarget) -> Option<bool> {
    let name = role_arn.rsplit('/').next()?;
    host.identity()
        .read_here(target.rule.bus.account, host.now_ms(), |account| {
            let role = account.role(name).ok()?;
            Some(account.trusts_service(&role, role_arn, PRINCIPAL, &target.rule_arn))
        })
}

/// The caller with the permissions of one of its account's roles.
fn as_role(host: &Host, caller: &Caller, arn: &str) -> Option<Caller> {
    let name = format!("role/{}", arn.split_once(":role/")?.1);
    let role = host
        .identity()
        .read_here(caller.account, host.now_ms(), |account| {
            account.bearer(&name).ok()
        })?;
    Some(caller.clone().proved(Arc::new(role.principal), false))
}

/// [`check_destination`] for the target itself. Within an account, a success is cached for up to a second while the catalog is unchanged.
pub(super) async fn check_target(
    host: &Host,
    target: &CompiledTarget,
    event: &Event,
    bytes: usize,
) -> Result<(), DeliveryError> {
    let (generation, second) = (host.broker().catalog_generation(), host.now_ms() / 1_000);
    let is_cached = target.authorized_generation.load(Relaxed) == generation
        && target.authorized_second.load(Relaxed) == second;
    if !is_cached || target.owner.account != target.rule.bus.account {
        Box::pin(check_destination(
            host,
            target,
            &target.row.settings.arn,
            event,
            bytes,
        ))
        .await?;
        target.authorized_generation.store(generation, Relaxed);
        target.authorized_second.store(second, Relaxed);
    }
    Ok(())
}

/// Checks the destination's policy, and the storage quota of another account.
pub(crate) async fn check_destination(
    host: &Host,
    target: &CompiledTarget,
    arn: &str,
    event: &Event,
    bytes: usize,
) -> Result<(), DeliveryError> {
    let mut found = find(host, arn).await?;
    if !is_allowed(host, target, &found, event) {
        // Another node may have just changed the policy.
        host.broker().catch_up_catalog().await?;
        found = find(host, arn).await?;
        if !is_allowed(host, target, &found, event) {
            return Err(ErrorCode::NoPermissions.error(format!(
                "The policy of {arn} does not allow {} for {}.",
                found.action, target.rule_arn
            )));
        }
    }
    if found.owner != target.rule.bus.account && !host.quotas.try_deliver(found.owner, bytes) {
        return Err(
            ErrorCode::Throttling.error("The target's account has reached its storage quota.")
        );
    }
    Ok(())
}

fn is_allowed(host: &Host, target: &CompiledTarget, found: &Target, event: &Event) -> bool {
    let bus = &target.rule.bus;
    let policy = found
        .resource
        .policy
        .as_deref()
        .and_then(|text| host.access.policies.parsed(text));
    let Some(policy) = policy else {
        return found.owner == bus.account;
    };
    let (owner, account) = (found.owner.to_string(), bus.account.to_string());
    let as_service = |source: (&str, &str)| {
        let context = iam::Context::of_service(
            PRINCIPAL,
            (&owner, target.owner.region.as_str()),
            source,
            host.now_ms(),
        )
        .declaring(host.access.declared_keys());
        let request = iam::Request {
            caller: iam::Caller::Service(PRINCIPAL),
            action: found.action,
            resource: &found.arn,
            context: &context,
        };
        policy.evaluate(&request).outcome
    };
    let outcome = as_service((&account, &target.rule_arn));
    if found.owner == bus.account {
        return outcome != Outcome::Deny;
    }
    let mut requester = target.row.requester.clone();
    if found.action == PUT_EVENTS {
        for field in ["source", "detail-type"] {
            let value = JsonPath::parse(&format!("$.{field}"))
                .and_then(|path| path.select_text(&event.json));
            requester
                .condition_keys
                .insert(format!("events:{field}"), value.unwrap_or_default());
        }
        requester
            .condition_keys
            .insert("events:eventBusInvocation".to_owned(), "true".to_owned());
    }
    match outcome_for_account(host, target, found, &requester) {
        // A statement for the service counts only if it depends on the source. Otherwise it would admit every account.
        Outcome::NoMatch => outcome == Outcome::Allow && as_service(("", "")) != Outcome::Allow,
        decided => decided == Outcome::Allow,
    }
}

fn outcome_for_account(
    host: &Host,
    target: &CompiledTarget,
    found: &Target,
    requester: &Requester,
) -> Outcome {
    let resource = SharedResource {
        arn: &found.arn,
        owner: found.owner,
        region: &target.owner.region,
        policy: found.resource.policy.as_deref(),
        tags: &found.resource.tags,
    };
    let role = target.row.settings.role_arn.as_deref();
    if role.is_some_and(|arn| trusts_rule(host, arn, target) == Some(false)) {
        return Outcome::Deny;
    }
    let principal = (target.rule.bus.account, role);
    resource.evaluate(&host.access, principal, requester, found.action)
}
