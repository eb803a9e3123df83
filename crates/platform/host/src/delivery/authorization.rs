//! Authorizes the caller who creates a route, and each delivery on it.

use levada_admin_model::topology::Edge;
use levada_identity::{AuthMode, ResolvedRole};
use levada_policy::iam::Denial;
use levada_types::boxed;

use super::error::{DeliveryError, ErrorKind};
use super::http::HttpTarget;
use super::record::Record;
use super::route::{Grant, Route, TargetInfo};
use super::target::Target;
use crate::auth::access::AccessRequest;
use crate::auth::caller::Caller;
use crate::auth::resource::Arn;
use crate::auth::role::WorkerRole;
use crate::failure::Failure;
use crate::host::Host;
use crate::remote::{self, RemoteTarget};

impl Host {
    /// The registered kind of a route's target, with its service name.
    pub(super) fn target_kind(&self, route: &Route<'_>) -> Option<(&'static str, &dyn Target)> {
        if !route.target.starts_with("arn:") {
            return Some(("http", &HttpTarget));
        }
        if remote::is_remote(route.target) {
            return Some((remote::KIND, &RemoteTarget));
        }
        let (service, target) = self
            .ports
            .targets
            .get_key_value(route.target.split(':').nth(2)?)?;
        Some((service, target.as_ref()))
    }

    /// Looks a route's target up in the local catalog. `None` if its ARN cannot name a target.
    pub fn resolve_target(&self, route: &Route<'_>) -> Option<TargetInfo> {
        self.target_kind(route)?.1.resolve(self, route, None)
    }

    /// Checks that a caller may create a route: the service, the passed role or the caller must be allowed to write to the target.
    ///
    /// # Errors
    /// Access is denied, or the catalog is unavailable.
    #[boxed]
    pub async fn authorize_route(&self, caller: &Caller, route: &Route<'_>) -> Result<(), Failure> {
        if let Some(arn) = Arn::parse(route.target) {
            self.options.check_region(&arn.region)?;
        }
        if remote::is_remote(route.target) {
            remote::Resource::from_route(self, route).map_err(|error| match error.kind {
                ErrorKind::Invalid => {
                    levada_wire::AwsError::validation_exception(error.message).into()
                }
                _ => *error.cause,
            })?;
        }
        if caller.principal().is_none() {
            return Ok(());
        }
        if let Some(role) = route.role {
            self.on_behalf_of(caller)
                .pass_role(role, route.sender.principal.unwrap_or_default())?;
        }
        self.broker().catch_up_catalog().await?;
        // Nothing can be delivered to an ARN that does not resolve.
        let Some(target) = self.resolve_target(route) else {
            return Ok(());
        };
        self.authorize_access(caller, route, &target)
    }

    pub(super) fn authorize_access(
        &self,
        caller: &Caller,
        route: &Route<'_>,
        target: &TargetInfo,
    ) -> Result<(), Failure> {
        let role = route
            .role
            .zip(route.sender.trusted_as)
            .and_then(|(arn, service)| {
                Some(self.resolve_role(route.account, arn))
                    .filter(|role| role.trusts(self, service, route.source))
            });
        let policy = target.resource.policy.as_deref();
        if role.is_some_and(|role| self.role_may(&role, policy, target) == Some(Ok(())))
            || route.has_service_grant(&self.access, target)
        {
            return Ok(());
        }
        let caller = caller.in_region(&target.region);
        Ok(self.access.permit_dependent_action(
            &caller,
            policy,
            access_request(target, &keys_of(target)),
        )?)
    }

    /// Checks that a delivery is allowed now. The target need not exist.
    ///
    /// # Errors
    /// The ARN is invalid, access is denied, or the catalog is unavailable.
    #[boxed]
    pub async fn authorize_delivery(
        &self,
        route: &Route<'_>,
        record: Option<&Record>,
    ) -> Result<TargetInfo, DeliveryError> {
        match self.check_delivery(route, record) {
            Ok(target) if target.exists => Ok(target),
            _ => {
                // Another node may have just created the target or changed its policy.
                self.broker().catch_up_catalog().await?;
                self.check_delivery(route, record)
            }
        }
    }

    /// Like [`Self::authorize_delivery`], but reads only the local catalog.
    ///
    /// # Errors
    /// The ARN is invalid, or access is denied.
    pub fn check_delivery(
        &self,
        route: &Route<'_>,
        record: Option<&Record>,
    ) -> Result<TargetInfo, DeliveryError> {
        if remote::is_remote(route.target) {
            remote::Resource::from_route(self, route)?;
        }
        let target = self
            .target_kind(route)
            .and_then(|(_, kind)| kind.resolve(self, route, record))
            .ok_or_else(|| invalid_target(route))?;
        self.check_access(route, &target).map(|()| target)
    }

    /// Checks that a route may perform an action on a resource now. Every worker's access is decided here.
    ///
    /// # Errors
    /// Access is denied.
    pub fn check_access(
        &self,
        route: &Route<'_>,
        target: &TargetInfo,
    ) -> Result<(), DeliveryError> {
        let Some(arn) = route.role else {
            return route.check_policy(&self.access, None, target);
        };
        let role = self.resolve_role(route.account, arn);
        route.check_policy(&self.access, Some(&role), target)?;
        let is_enforced = self.identity().mode() == AuthMode::Enforce;
        let needs_grant = target.owner != route.account && route.grant != Grant::Never;
        let denied = |problem: &str| {
            Err(ErrorKind::Denied.error(format!(
                "{} on {} is denied: the role {arn} {problem}.",
                target.action, route.target
            )))
        };
        let is_usable = match role.state() {
            ResolvedRole::Stored { .. } => {
                if let Some(service) = route.sender.trusted_as
                    && needs_grant
                    && !role.trusts(self, service, route.source)
                {
                    return denied(&format!("does not allow {service} in its trust policy"));
                }
                if is_enforced
                    && self
                        .role_may(&role, None, target)
                        .is_some_and(|result| result.is_err_and(|rejection| rejection.is_explicit))
                {
                    return Err(ErrorKind::Denied.error(format!(
                        "A policy of {arn} explicitly denies {} on {}.",
                        target.action, route.target
                    )));
                }
                true
            }
            ResolvedRole::Deleted {
                principal,
                had_deny,
            } => {
                // Without the role's path and tags, any Deny may have applied to it.
                let policy = target
                    .resource
                    .policy
                    .as_deref()
                    .filter(|_| principal.is_none());
                let policy = policy.and_then(|text| self.access.policies.parsed(text));
                !(needs_grant
                    || (is_enforced && *had_deny)
                    || policy.is_some_and(|policy| policy.has_deny()))
            }
            // A node of an earlier version deletes a role without leaving a record.
            ResolvedRole::Missing => {
                !(needs_grant && is_enforced && route.sender.principal.is_some())
            }
        };
        if is_usable {
            Ok(())
        } else {
            denied("does not exist. Create it, or specify another role")
        }
    }

    /// A route's connection in the topology, with a note if it works only because Levada needs no grant.
    pub fn edge(&self, route: &Route<'_>) -> Edge {
        let target = self.resolve_target(route).filter(|target| target.exists);
        Edge {
            note: target.and_then(|target| self.missing_grant(route, &target)),
            ..Edge::new(
                route.source.trim_end_matches(":*"),
                route.target.trim_end_matches(":*"),
            )
        }
    }

    /// The additional permission that AWS would require for this access.
    pub(super) fn missing_grant(&self, route: &Route<'_>, target: &TargetInfo) -> Option<String> {
        let action = target.action;
        let need = match route
            .role
            .map(|arn| (arn, self.resolve_role(route.account, arn)))
        {
            Some((arn, role)) => match (
                self.role_may(&role, target.resource.policy.as_deref(), target),
                route.sender.trusted_as,
            ) {
                (None, _) => format!("the role {arn} to exist and allow {action}"),
                (_, Some(service)) if !role.trusts(self, service, route.source) => {
                    format!("the role {arn} to trust {service}")
                }
                (Some(result), _) => result
                    .err()
                    .map(|_| format!("the role {arn} to allow {action}"))?,
            },
            None if target.owner != route.account
                || route.has_service_grant(&self.access, target) =>
            {
                return None;
            }
            None => match route.sender.principal? {
                _ if target.needs_role => format!("a role that allows {action}"),
                principal => format!("a policy that allows {action} for {principal}"),
            },
        };
        Some(format!("AWS would need {need}"))
    }

    /// Evaluates a role's own policies together with `policy`, in the target's region. `None` if the role does not exist.
    fn role_may(
        &self,
        role: &WorkerRole<'_>,
        policy: Option<&str>,
        target: &TargetInfo,
    ) -> Option<Result<(), Denial>> {
        let caller = role.caller(&target.region)?;
        Some(
            self.access
                .check(&caller, policy, access_request(target, &keys_of(target))),
        )
    }
}

pub(super) fn invalid_target(route: &Route<'_>) -> DeliveryError {
    ErrorKind::Invalid.error(format!("{} is not a valid target.", route.target))
}

fn keys_of(target: &TargetInfo) -> Vec<(&str, &str)> {
    let keys = target.keys.iter();
    keys.map(|(key, value)| (*key, value.as_str())).collect()
}

fn access_request<'a>(target: &'a TargetInfo, keys: &'a [(&'a str, &'a str)]) -> AccessRequest<'a> {
    AccessRequest {
        action: target.action,
        resource: &target.arn,
        owner: target.owner,
        keys,
        tags: Some(&target.resource.tags),
    }
}
