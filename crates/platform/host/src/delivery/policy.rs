//! Evaluates a target's resource policy for a route.

use levada_policy::iam::{self, Outcome};
use levada_types::AccountId;

use super::error::{DeliveryError, ErrorKind};
use super::route::{Grant, Grantee, Route, Sender, TargetInfo};
use crate::auth::access::Access;
use crate::auth::caller::Caller;
use crate::auth::cross_account::Requester;
use crate::auth::role::WorkerRole;

/// Matches only the statements that apply to every principal.
const UNKNOWN_SERVICE: &str = "unknown.invalid";

/// Which condition keys describe the source.
#[derive(Clone, Copy, PartialEq)]
enum SourceKeys {
    All,
    WithoutOwner,
    Empty,
}

impl Sender {
    /// Checks the target's policy for a delivery from `source` that uses no role.
    ///
    /// # Errors
    /// It denies the service, or lacks a required grant.
    pub fn check_policy(
        self,
        access: &Access,
        account: AccountId,
        source: &str,
        target: &TargetInfo,
    ) -> Result<(), DeliveryError> {
        self.route(account, source, &target.arn)
            .check_policy(access, None, target)
    }
}

impl Route<'_> {
    /// Fails if the target's policy denies one of the route's identities, or lacks a required grant.
    pub(super) fn check_policy(
        &self,
        access: &Access,
        role: Option<&WorkerRole<'_>>,
        target: &TargetInfo,
    ) -> Result<(), DeliveryError> {
        let evaluation = Evaluation {
            route: self,
            role,
            access,
            target,
        };
        let is_foreign = target.owner != self.account;
        let (service, role) = (evaluation.as_service(SourceKeys::All), evaluation.as_role());
        // Within an account, the grantee matters only if the route has no other identity.
        let grantee = self
            .grantee
            .filter(|_| is_foreign || (self.role.is_none() && self.sender.principal.is_none()))
            .map_or(Outcome::NoMatch, |grantee| evaluation.as_grantee(grantee));
        // A Deny for every principal can exempt the route's role.
        let is_service_denied = service == Outcome::Deny
            && (self.role.is_none()
                || evaluation.as_principal(UNKNOWN_SERVICE, SourceKeys::All) != Outcome::Deny);
        if is_service_denied || [role, grantee].contains(&Outcome::Deny) {
            return Err(self.denial(target, true));
        }
        let is_allowed = match self.grant {
            Grant::Never => true,
            Grant::CrossAccount if !is_foreign => true,
            Grant::Explicit => self.has_service_grant(access, target),
            _ if [role, grantee].contains(&Outcome::Allow) => true,
            _ => {
                service == Outcome::Allow
                    && !(self.sender.needs_source_condition
                        && evaluation.as_service(SourceKeys::Empty) == Outcome::Allow)
            }
        };
        is_allowed
            .then_some(())
            .ok_or_else(|| self.denial(target, false))
    }

    /// Whether the target's policy allows the service to deliver, as AWS requires unless the route has a role.
    pub(super) fn has_service_grant(&self, access: &Access, target: &TargetInfo) -> bool {
        let evaluation = Evaluation {
            route: self,
            role: None,
            access,
            target,
        };
        evaluation.as_service(SourceKeys::All) == Outcome::Allow
            && (self.sender.accepts_owner_grant
                || evaluation.as_service(SourceKeys::WithoutOwner) == Outcome::Allow
                || evaluation.as_principal(UNKNOWN_SERVICE, SourceKeys::All) != Outcome::Allow)
    }

    /// The message reveals neither the existence nor the policy of another account's resource.
    pub(super) fn denial(&self, target: &TargetInfo, is_explicit: bool) -> DeliveryError {
        let remedy = match is_explicit {
            _ if target.owner != self.account => {
                "Ask its owner to check that it exists and allows this."
            }
            true => "Remove the explicit Deny, or change the target.",
            false => "Add a statement that allows it.",
        };
        ErrorKind::Denied.error(format!(
            "The policy of {} does not allow {} for {}. {remedy}",
            self.target, target.action, self.source
        ))
    }
}

struct Evaluation<'a> {
    route: &'a Route<'a>,
    role: Option<&'a WorkerRole<'a>>,
    access: &'a Access,
    target: &'a TargetInfo,
}

impl Evaluation<'_> {
    /// Policies can also name a service by its regional principal, such as `logs.eu-west-1.amazonaws.com`.
    fn as_service(&self, keys: SourceKeys) -> Outcome {
        let Some(principal) = self.route.sender.principal else {
            return Outcome::NoMatch;
        };
        let global = self.as_principal(principal, keys);
        let Some(policy) = self
            .target
            .resource
            .policy
            .as_deref()
            .filter(|_| global != Outcome::Deny)
        else {
            return global;
        };
        let regional = format!(
            "{}.{}.amazonaws.com",
            self.route.sender.service, self.target.region
        );
        let regional = policy
            .contains(&regional)
            .then(|| self.as_principal(&regional, keys));
        regional
            .filter(|outcome| *outcome != Outcome::NoMatch)
            .unwrap_or(global)
    }

    fn as_principal(&self, principal: &str, keys: SourceKeys) -> Outcome {
        let Self {
            route,
            access,
            target,
            ..
        } = *self;
        if target.has_default_policy && keys == SourceKeys::All && target.owner == route.account {
            return Outcome::Allow;
        }
        let Some(policy) = target
            .resource
            .policy
            .as_deref()
            .and_then(|text| access.policies.parsed(text))
        else {
            return Outcome::NoMatch;
        };
        let (owner, account) = (target.owner.to_string(), route.account.to_string());
        let source = if keys == SourceKeys::Empty {
            ("", "")
        } else {
            (account.as_str(), route.source)
        };
        let mut context = iam::Context::for_service(
            principal,
            (&owner, target.region.as_str()),
            source,
            access.now_ms(),
        )
        .declaring(access.declared_keys());
        if keys != SourceKeys::WithoutOwner {
            context.insert("aws:SourceOwner", source.0);
        }
        for (key, value) in &target.keys {
            context.insert(key, value.as_str());
        }
        context.insert_resource_tags(target.action, &target.resource.tags);
        let request = iam::Request {
            caller: iam::Caller::Service(principal),
            action: target.action,
            resource: &target.arn,
            context: &context,
        };
        policy.evaluate(&request).outcome
    }

    fn as_role(&self) -> Outcome {
        let Self { route, target, .. } = *self;
        let has_other_identity = (route.sender.principal.is_some() || route.grantee.is_some())
            && !(target.needs_role && target.owner == route.account);
        if target.resource.policy.is_none() || (route.role.is_none() && has_other_identity) {
            return Outcome::NoMatch;
        }
        let requester = match self.role {
            Some(role) => role.requester(&target.region),
            None => Requester::root(route.account, &target.region),
        };
        self.as_requester(route.account, &requester)
    }

    fn as_grantee(&self, grantee: Grantee<'_>) -> Outcome {
        let (own, target) = (self.route.account, self.target);
        match grantee {
            Grantee::Account => self.as_requester(own, &Requester::root(own, &target.region)),
            Grantee::Creator(creator) => self.as_requester(own, creator),
            Grantee::AnyOf(account) => {
                let policy = target.resource.policy.as_deref().unwrap_or_default();
                let candidates = Requester::candidates(account, &target.region, policy);
                let outcomes = || {
                    candidates
                        .iter()
                        .map(|each| self.as_requester(account, each))
                };
                if target.owner == own && outcomes().all(|outcome| outcome == Outcome::Deny) {
                    return Outcome::Deny;
                }
                outcomes()
                    .find(|outcome| *outcome == Outcome::Allow)
                    .unwrap_or(Outcome::NoMatch)
            }
        }
    }

    /// Statements that name the route's role apply to every requester.
    fn as_requester(&self, account: AccountId, requester: &Requester) -> Outcome {
        let Self {
            route,
            role,
            access,
            target,
        } = *self;
        let Some(policy) = target
            .resource
            .policy
            .as_deref()
            .and_then(|text| access.policies.parsed(text))
        else {
            return Outcome::NoMatch;
        };
        let mut context = access.context_of(
            &Caller::internal(account, target.region.clone()),
            target.owner,
        );
        let own = route.account.to_string();
        let source = [
            ("aws:SourceArn", route.source),
            ("aws:SourceAccount", &own),
            ("aws:SourceOwner", &own),
        ];
        let keys = requester
            .condition_keys
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str()))
            // A request inside the cluster counts as secure.
            .chain([("aws:SecureTransport", "true")])
            .chain(source.into_iter().filter(|_| route.sender.has_source_keys))
            .chain(
                target
                    .keys
                    .iter()
                    .map(|(key, value)| (*key, value.as_str())),
            );
        for (key, value) in keys {
            context.set(key, vec![value.to_owned()]);
        }
        context.insert_resource_tags(target.action, &target.resource.tags);
        let role = role.and_then(|role| role.arn(&target.region));
        let names: Vec<_> = requester
            .arns
            .iter()
            .chain(&role)
            .map(String::as_str)
            .collect();
        let request = iam::Request {
            caller: iam::Caller::Aws {
                account: &account.to_string(),
                names: &names,
            },
            action: target.action,
            resource: &target.arn,
            context: &context,
        };
        policy.evaluate(&request).outcome
    }
}
