//! The role that a worker acts as. Policies are evaluated only for a [`WorkerRole`], never for the ARN that a user typed.

use std::sync::Arc;

use levada_identity::ResolvedRole;
use levada_types::{AccountId, Region};

use super::caller::Caller;
use super::cross_account::{Requester, requester};
use crate::host::Host;

/// A configured role as the local catalog describes it. Only [`Host::resolve_role`] creates one.
pub(crate) struct WorkerRole<'a> {
    account: AccountId,
    /// The configured ARN, unless it is outside the account.
    configured: Option<&'a str>,
    resolved: Arc<ResolvedRole>,
}

impl Host {
    /// Resolves the role of a resource in `account`. As for `AssumeRole`, the name alone identifies it, in any letter case.
    pub(crate) fn resolve_role<'a>(&self, account: AccountId, arn: &'a str) -> WorkerRole<'a> {
        let owner = arn.split(':').nth(4).and_then(|owner| owner.parse().ok());
        let configured = (owner == Some(account)).then_some(arn);
        let resolved = match configured.and_then(|arn| arn.rsplit('/').next()) {
            Some(name) => self.identity().resolve_role(account, name),
            None => Arc::new(ResolvedRole::Missing),
        };
        WorkerRole {
            account,
            configured,
            resolved,
        }
    }
}

impl WorkerRole<'_> {
    pub(crate) fn state(&self) -> &ResolvedRole {
        &self.resolved
    }

    /// The stored ARN. A role without a record has only the configured one.
    pub(crate) fn arn(&self, region: &Region) -> Option<String> {
        let partition = region.partition();
        match self.resolved.principal() {
            Some(principal) => Some(principal.principal_arn(partition)),
            None => {
                let (_, path) = self.configured?.split_once(":role/")?;
                Some(format!("arn:{partition}:iam::{}:role/{path}", self.account))
            }
        }
    }

    /// The role as the caller of a request in `region`, if it exists. A request inside the cluster satisfies `aws:SecureTransport`.
    pub(crate) fn caller(&self, region: &Region) -> Option<Caller> {
        let ResolvedRole::Stored { principal, .. } = self.state() else {
            return None;
        };
        let caller =
            Caller::internal(self.account, region.clone()).sent_with(&http::HeaderMap::new(), true);
        Some(caller.authenticated_as(Arc::clone(principal), false))
    }

    /// The role as a resource policy sees it.
    pub(crate) fn requester(&self, region: &Region) -> Requester {
        let root = Caller::internal(self.account, region.clone());
        match self.resolved.principal() {
            Some(principal) => requester(&root.authenticated_as(Arc::clone(principal), false)),
            None => Requester::named(&self.arn(region).unwrap_or_else(|| root.arn())),
        }
    }

    /// Whether the role exists, and its trust policy allows `service` to assume it for the resource `source`.
    pub(crate) fn trusts(&self, host: &Host, service: &str, source: &str) -> bool {
        let ResolvedRole::Stored { principal, role } = self.state() else {
            return false;
        };
        let arn = principal.principal_arn(source.split(':').nth(1).unwrap_or_default());
        host.identity()
            .read_local(self.account, host.now_ms(), |account| {
                account.trusts_service(role, &arn, service, source)
            })
    }
}
