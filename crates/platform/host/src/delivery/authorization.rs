//! Authorizes the caller who creates a route, and each delivery on it.

use std::sync::Arc;

use levada_admin_model::topology::Edge;
use levada_identity::AuthMode;
use levada_types::boxed;

use super::error::{DeliveryError, ErrorKind};
use super::http::HttpTarget;
use super::record::Record;
use super::route::{Route, TargetInfo};
use super::target::Target;
use crate::auth::access::AccessRequest;
use crate::auth::caller::Caller;
use crate::auth::resource::Arn;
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
            remote::Resource::of(self, route).map_err(|error| match error.kind {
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
        let (policy, request) = (
            target.resource.policy.as_deref(),
            access_request(target, &[]),
        );
        let role = self
            .as_role(caller.clone(), route)
            .filter(|_| self.role_trusts_service(route) == Some(true));
        if role.is_some_and(|role| self.access.check(&role, policy, request).is_ok())
            || route.has_service_grant(&self.access, target)
        {
            return Ok(());
        }
        Ok(self.access.permit_too(caller, policy, request)?)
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
            remote::Resource::of(self, route)?;
        }
        let target = self
            .target_kind(route)
            .and_then(|(_, kind)| kind.resolve(self, route, record))
            .ok_or_else(|| invalid_target(route))?;
        self.check_access(route, target)
    }

    pub(super) fn check_access(
        &self,
        route: &Route<'_>,
        target: TargetInfo,
    ) -> Result<TargetInfo, DeliveryError> {
        route.check_policy(&self.access, &target)?;
        let Some(role) = route.role else {
            return Ok(target);
        };
        if target.owner != route.account && self.role_trusts_service(route) == Some(false) {
            return Err(route.denial(&target, false));
        }
        if self.identity().mode() == AuthMode::Enforce && self.role_denies(route, &target) {
            return Err(ErrorKind::Denied.error(format!(
                "A policy of {role} explicitly denies {} on {}.",
                target.action, route.target
            )));
        }
        Ok(target)
    }

    /// A route's connection in the topology, with a note if it works only because Levada needs no grant within an account.
    pub fn edge(&self, route: &Route<'_>) -> Edge {
        let lacks_grant = |target: &TargetInfo| {
            target.exists
                && target.owner == route.account
                && !route.has_service_grant(&self.access, target)
        };
        let note = route
            .sender
            .principal
            .filter(|_| route.role.is_none())
            .and_then(|principal| {
                let target = self.resolve_target(route).filter(lacks_grant)?;
                Some(if target.needs_role {
                    format!("AWS would need a role that allows {}", target.action)
                } else {
                    format!(
                        "AWS would need a policy that allows {} for {principal}",
                        target.action
                    )
                })
            });
        Edge {
            note,
            ..Edge::new(
                route.source.trim_end_matches(":*"),
                route.target.trim_end_matches(":*"),
            )
        }
    }

    fn role_denies(&self, route: &Route<'_>, target: &TargetInfo) -> bool {
        // A request inside the cluster satisfies `aws:SecureTransport`.
        let caller = Caller::internal(route.account, target.region.clone())
            .sent_with(&http::HeaderMap::new(), true);
        let keys: Vec<_> = target
            .keys
            .iter()
            .map(|(key, value)| (*key, value.as_str()))
            .collect();
        self.as_role(caller, route).is_some_and(|role| {
            self.access
                .check(&role, None, access_request(target, &keys))
                .is_err_and(|refusal| refusal.is_explicit)
        })
    }

    /// `None` if the role does not exist, or the service has no principal.
    fn role_trusts_service(&self, route: &Route<'_>) -> Option<bool> {
        let (arn, principal) = route.role.zip(route.sender.principal)?;
        self.identity()
            .read_here(route.account, self.now_ms(), |account| {
                let role = account.role(arn.rsplit('/').next()?).ok()?;
                Some(account.trusts_service(&role, arn, principal, route.source))
            })
    }

    /// The caller with the permissions of the route's role.
    fn as_role(&self, caller: Caller, route: &Route<'_>) -> Option<Caller> {
        let name = format!("role/{}", route.role?.split_once(":role/")?.1);
        let role = self
            .identity()
            .read_here(route.account, self.now_ms(), |account| {
                account.bearer(&name).ok()
            })?;
        Some(caller.proved(Arc::new(role.principal), false))
    }
}

pub(super) fn invalid_target(route: &Route<'_>) -> DeliveryError {
    ErrorKind::Invalid.error(format!("{} is not a valid target.", route.target))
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
