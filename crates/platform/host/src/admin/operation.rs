//! The declaration of an admin operation. Its authorization and its auditing follow from it.

use super::{AdminCall, ViewError};
use crate::auth::caller::Caller;

/// An admin operation.
///
/// By default, a caller needs `levada:NAME` on the target. An explicit `Deny` of that action, or of one of the
/// operation's AWS actions, always rejects the call.
#[derive(Clone, Copy, Debug)]
pub struct AdminOperation {
    /// The path after `/_levada/`.
    pub name: &'static str,
    /// What the operation applies to.
    pub target: Target,
    /// Whether it changes something or exports all data, and is therefore audited.
    pub is_change: bool,
    pub(super) permission: &'static str,
    pub(super) actions: &'static [&'static str],
    pub(super) grant: Grant,
    pub(super) key_check: Option<KeyCheck>,
}

/// What an admin operation applies to. The request's `access_key` selects the account, and its `region` the region.
#[derive(Clone, Copy, Debug)]
pub enum Target {
    /// The cluster. Only the operator's account may call the operation.
    Cluster,
    /// The account in the request's `account`. Only the operator's account may call the operation.
    ManagedAccount,
    /// An account's resources, in one region or in all. The operation must omit each result that the caller is denied.
    Collection,
    /// The resource in the request's `name`, given the service in its ARN and the text that precedes the name.
    Named(&'static str, &'static str),
    /// The ARNs that a function derives from the request. Permissions must be granted on the first, which can be `*`,
    /// and must not be denied on any.
    Resolved(Resolver),
}

/// Returns the ARNs that a request applies to. The local catalog is current when it is called.
pub type Resolver = fn(AdminCall<'_>) -> Result<Vec<String>, ViewError>;

/// Checks that a caller may use the KMS key of an operation's target.
pub type KeyCheck = fn(AdminCall<'_>, &Caller) -> Result<(), ViewError>;

/// The actions that a caller must be allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Grant {
    Admin,
    AdminAndAws,
    Aws,
    AwsInOwnAccount,
    PerResult,
}

impl AdminOperation {
    /// An operation that only reads.
    pub const fn view(name: &'static str, target: Target) -> Self {
        Self {
            name,
            target,
            is_change: false,
            permission: name,
            actions: &[],
            grant: Grant::Admin,
            key_check: None,
        }
    }

    /// An operation that changes something, or exports all data.
    pub const fn change(name: &'static str, target: Target) -> Self {
        Self {
            is_change: true,
            ..Self::view(name, target)
        }
    }

    /// Requires the permission of another operation instead of its own.
    pub const fn granted_by(self, permission: &'static str) -> Self {
        Self { permission, ..self }
    }

    /// Names the AWS actions that do the same. They need not be allowed, but must not be denied.
    pub const fn equivalent_to(self, actions: &'static [&'static str]) -> Self {
        Self { actions, ..self }
    }

    /// Requires AWS actions in addition to the `levada:` action.
    pub const fn also_requiring(self, actions: &'static [&'static str]) -> Self {
        self.with_grant(Grant::AdminAndAws).equivalent_to(actions)
    }

    /// Requires AWS actions instead of the `levada:` action. As in the API, access to another account needs a resource
    /// policy.
    pub const fn requiring(self, actions: &'static [&'static str]) -> Self {
        self.with_grant(Grant::Aws).equivalent_to(actions)
    }

    /// Requires AWS actions in the caller's own account, and the `levada:` action in other accounts.
    pub const fn requiring_in_own_account(self, actions: &'static [&'static str]) -> Self {
        self.with_grant(Grant::AwsInOwnAccount)
            .equivalent_to(actions)
    }

    /// Requires no permission of its own, because the operation checks that each result is allowed.
    pub const fn authorized_per_result(self) -> Self {
        self.with_grant(Grant::PerResult)
    }

    /// Requires access to the target's KMS key.
    pub const fn with_key_check(self, check: KeyCheck) -> Self {
        Self {
            key_check: Some(check),
            ..self
        }
    }

    const fn with_grant(self, grant: Grant) -> Self {
        Self { grant, ..self }
    }
}
