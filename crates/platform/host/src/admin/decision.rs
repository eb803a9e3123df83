//! Evaluates policies for an admin call on one resource, in that resource's account and region.
//!
//! Only an identity policy can grant a `levada:` action. A resource policy can deny one.

use futures::FutureExt as _;
use levada_broker::RouteError;
use levada_policy::iam::{Denial, RESOURCE_ALIAS};
use levada_types::{AccountId, Region, boxed};

use super::Grant;
use super::{AdminCall, ViewError};
use crate::auth::access::{AccessRequest, denial};
use crate::auth::caller::Caller;
use crate::auth::resource::{Arn, Resource};

/// The resource of an action that applies to no single one.
pub const ALL_RESOURCES: &str = "*";

/// A resource with everything that a decision depends on.
pub(super) struct Subject<'r> {
    arn: &'r str,
    service: &'r str,
    pub(super) owner: AccountId,
    pub(super) region: Region,
    stored: Resource,
}

impl AdminCall<'_> {
    /// Authorizes this operation on a resource other than its declared target.
    ///
    /// # Errors
    /// Access is denied, or the catalog is unavailable.
    #[boxed]
    pub async fn authorize_resource(&self, arn: &str) -> Result<(), ViewError> {
        match self.caller {
            Some(caller) => self.check_operation(caller, &self.load(arn).await?),
            None => Ok(()),
        }
    }

    /// Rejects an explicit `Deny` of this operation, or of one of `actions`, on a resource that it also affects.
    ///
    /// # Errors
    /// Access is denied, or the catalog is unavailable.
    #[boxed]
    pub async fn reject_denied(&self, actions: &[&str], arn: &str) -> Result<(), ViewError> {
        let Some(caller) = self.caller else {
            return Ok(());
        };
        let subject = self.load(arn).await?;
        self.check_denials(
            caller,
            &subject,
            &[self.operation.actions, actions].concat(),
        )
    }

    /// Requires an AWS action on a resource that the operation finds as it runs.
    ///
    /// # Errors
    /// Access is denied, or the catalog is unavailable.
    #[boxed]
    pub async fn require(&self, action: &str, arn: &str) -> Result<(), ViewError> {
        let Some(caller) = self.caller else {
            return Ok(());
        };
        let subject = self.load(arn).await?;
        self.check_denials(caller, &subject, &[action])?;
        if self.operation.grant == Grant::AwsInOwnAccount && subject.owner != caller.account {
            return self.check_permission(caller, &subject, self.operation.permission);
        }
        self.check_action(caller, &subject, action)
    }

    /// Whether [`Self::require`] succeeds for a resource in the local catalog.
    pub fn is_allowed(&self, action: &str, arn: &str) -> bool {
        matches!(self.require(action, arn).now_or_never(), Some(Ok(())))
    }

    /// Applies the operation's declaration to a resource.
    pub(super) fn check_operation(
        &self,
        caller: &Caller,
        subject: &Subject<'_>,
    ) -> Result<(), ViewError> {
        let (operation, is_own) = (self.operation, subject.owner == caller.account);
        self.check_denials(caller, subject, operation.actions)?;
        let (needs_permission, needs_actions) = match operation.grant {
            Grant::Admin | Grant::PerResult => (true, false),
            Grant::AdminAndAws => (true, true),
            Grant::Aws => (false, true),
            Grant::AwsInOwnAccount => (!is_own, is_own),
        };
        if needs_permission {
            self.check_permission(caller, subject, operation.permission)?;
        }
        let mut required = operation.actions.iter().filter(|_| needs_actions);
        required.try_for_each(|action| self.check_action(caller, subject, action))
    }

    /// Rejects an explicit `Deny` of the operation's `levada:` actions or of `actions`.
    pub(super) fn check_denials(
        &self,
        caller: &Caller,
        subject: &Subject<'_>,
        actions: &[&str],
    ) -> Result<(), ViewError> {
        let policy = subject.policy();
        let policy = policy.and_then(|text| self.host.access.policies.parsed(text));
        let policy = policy.filter(|policy| policy.has_deny());
        let Some(principal) = caller
            .principal()
            .filter(|principal| policy.is_some() || principal.has_deny())
        else {
            return Ok(());
        };
        let own = [self.name, self.operation.permission].map(|name| format!("levada:{name}"));
        let mut actions = own
            .iter()
            .map(String::as_str)
            .chain(actions.iter().copied());
        actions.try_for_each(|action| {
            subject.decide(caller, action, &|caller, request| {
                let decision = self.host.access.with_request(caller, request, |request| {
                    principal.authorize(request, subject.owner, policy.as_deref())
                });
                let denial = decision.err().filter(|denial| denial.is_explicit);
                denial.map_or(Ok(()), Err)
            })
        })
    }

    /// Requires `levada:PERMISSION`. In the operator's account, it applies to the resources of all accounts.
    pub(super) fn check_permission(
        &self,
        caller: &Caller,
        subject: &Subject<'_>,
        permission: &str,
    ) -> Result<(), ViewError> {
        let action = format!("levada:{permission}");
        let accounts = [subject.owner, self.host.options.default_account];
        subject.decide(caller, &action, &|caller, request| {
            let principal = caller.principal();
            let principal = principal.filter(|_| accounts.contains(&caller.account));
            let principal = principal.ok_or(Denial::NOT_SHARED)?;
            self.host.access.with_request(caller, request, |request| {
                principal.authorize(request, principal.account, None)
            })
        })
    }

    /// Requires an AWS action, as its API would.
    pub(super) fn check_action(
        &self,
        caller: &Caller,
        subject: &Subject<'_>,
        action: &str,
    ) -> Result<(), ViewError> {
        let decision = subject.decide(caller, action, &|caller, request| {
            self.host.access.check(caller, subject.policy(), request)
        });
        decision.map_err(|error| match subject.owner {
            owner if owner == caller.account => error,
            owner => ViewError::Forbidden(format!("{error}; use an access key of account {owner}")),
        })
    }

    /// Describes a resource without its policy and tags. One that has no region, as in IAM, is in the default region.
    pub(super) fn locate<'r>(&self, arn: &'r str) -> Subject<'r> {
        let default_region = &self.host.options.default_region;
        let (service, region, owner) = match arn.splitn(6, ':').collect::<Vec<_>>()[..] {
            ["arn", _, service, region, owner, _] => {
                (service, region.parse().ok(), owner.parse().ok())
            }
            _ => ("", self.region.ok().cloned(), None),
        };
        Subject {
            arn,
            service,
            owner: owner.unwrap_or(self.account),
            region: region.unwrap_or_else(|| default_region.clone()),
            stored: Resource::default(),
        }
    }

    /// Describes a resource. The future is ready at once if the resource is in the local catalog.
    pub(super) async fn load<'r>(&self, arn: &'r str) -> Result<Subject<'r>, ViewError> {
        let mut subject = self.locate(arn);
        if let Some(arn) = Arn::parse(arn) {
            let stored = self.host.resource(&arn).await;
            let stored = stored.map_err(|_| RouteError::Unavailable)?;
            subject.stored = stored.unwrap_or_default();
        } else if let Some((_, bucket)) = arn.split_once(":s3:::")
            && let Ok(buckets) = self.host.ports.buckets()
            && let Some(found) = buckets.describe(self.host, bucket)
        {
            (subject.owner, subject.region, subject.stored) = found;
        }
        Ok(subject)
    }
}

impl Subject<'_> {
    fn policy(&self) -> Option<&str> {
        let policy = self.stored.policy.as_deref();
        policy.filter(|text| !text.is_empty())
    }

    /// Evaluates an action with the caller and the request that the resource's own API would have.
    fn decide(
        &self,
        caller: &Caller,
        action: &str,
        evaluate: &dyn Fn(&Caller, AccessRequest<'_>) -> Result<(), Denial>,
    ) -> Result<(), ViewError> {
        let (account, mut resource, mut keys) = (caller.account.to_string(), self.arn, Vec::new());
        if self.service == "sns" {
            keys.push(("aws:SourceOwner", account.as_str()));
        }
        // A policy can name these resources with or without the UUID at the end of their ARN.
        if self.service == "events"
            && [":api-destination/", ":connection/"]
                .iter()
                .any(|kind| self.arn.contains(kind))
            && let Some((end, _)) = self.arn.match_indices('/').nth(1)
        {
            resource = &self.arn[..end];
            keys.push((RESOURCE_ALIAS, self.arn));
        }
        let request = AccessRequest {
            action,
            resource,
            owner: self.owner,
            keys: &keys,
            tags: Some(&self.stored.tags),
        };
        evaluate(&caller.in_region(&self.region), request)
            .map_err(|rejection| ViewError::Forbidden(denial(caller, action, resource, rejection)))
    }
}
