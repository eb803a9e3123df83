//! Managed policies and their versions.

use levada_types::AccountId;

use crate::documents::{check_identity_policy, check_length};
use crate::error::{IdentityError, Kind};
use crate::limits::{MANAGED_POLICY_CHARS_MAX, VERSIONS_MAX};
use crate::rows::{Grants, Group, Policy, PolicyVersion, Role, User};
use crate::transaction::{Page, Paging, Transaction};
use crate::{builtin, ids, tags};

const TAGS: &str = "TagsPerPolicy";
/// The prefix of a marker that continues among AWS's policies. No policy name contains a colon.
const BUILTIN_MARKER: &str = "aws:";

/// A reference to a managed policy: the text after `arn:aws:iam::` in its ARN.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PolicyRef(pub String);

impl PolicyRef {
    /// Parses a policy ARN with any AWS partition.
    ///
    /// # Errors
    /// It is not the ARN of a policy.
    pub fn parse(arn: &str) -> Result<Self, IdentityError> {
        let mut parts = arn.splitn(6, ':');
        let head = (parts.next(), parts.next(), parts.next(), parts.next());
        let (owner, resource) = (parts.next().unwrap_or(""), parts.next().unwrap_or(""));
        let is_owner = owner == "aws" || owner.parse::<AccountId>().is_ok();
        let name = resource.strip_prefix("policy/").unwrap_or("");
        match head {
            (Some("arn"), Some(_), Some("iam"), Some("")) if is_owner && !name.is_empty() => {
                Ok(Self(format!("{owner}:{resource}")))
            }
            _ => Err(IdentityError::new(
                Kind::Validation,
                "Invalid ARN:  Could not be parsed!",
            )),
        }
    }

    fn new(account: AccountId, policy: &Policy) -> Self {
        Self(format!("{account}:policy{}{}", policy.path, policy.name))
    }

    /// Its ARN.
    pub fn arn(&self, partition: &str) -> String {
        format!("arn:{partition}:iam::{}", self.0)
    }

    /// Its name.
    pub fn name(&self) -> &str {
        self.0.rsplit('/').next().unwrap_or("")
    }

    /// Its IAM path, such as `/` or `/team/`.
    pub fn path(&self) -> &str {
        let rest = self.0.split_once(":policy").map_or("", |(_, rest)| rest);
        rest.rfind('/').map_or("/", |end| &rest[..=end])
    }

    /// Whether it is an AWS managed policy.
    pub fn is_builtin(&self) -> bool {
        self.0.starts_with("aws:")
    }
}

/// Which policies are listed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PolicyScope {
    /// All policies.
    #[default]
    All,
    /// AWS managed policies.
    Builtin,
    /// Customer managed policies.
    Own,
}

pub(crate) fn not_attachable(arn: &str) -> IdentityError {
    let message = format!("Policy {arn} does not exist or is not attachable.");
    IdentityError::new(Kind::NoSuchEntity, message)
}

fn not_found(arn: &str) -> IdentityError {
    IdentityError::new(Kind::NoSuchEntity, format!("Policy {arn} was not found."))
}

fn no_version(arn: &str, version: &str) -> IdentityError {
    let message = format!("Policy {arn} version {version} does not exist or is not attachable.");
    IdentityError::new(Kind::NoSuchEntity, message)
}

/// Parses a version ID such as `v3`.
fn number_of(version: &str) -> Option<u32> {
    version.strip_prefix('v')?.parse().ok()
}

impl Transaction<'_> {
    /// Whether there is such a policy for this account.
    pub(crate) fn is_policy(&self, policy: &PolicyRef) -> bool {
        self.by_ref(policy).is_some()
    }

    pub(crate) fn by_ref(&self, policy: &PolicyRef) -> Option<Policy> {
        if policy.is_builtin() {
            return builtin::policy(policy);
        }
        let row = self.find::<Policy>(policy.name())?;
        (PolicyRef::new(self.account, &row) == *policy).then_some(row)
    }

    /// The reference to one of this account's policies.
    pub fn ref_of(&self, policy: &Policy) -> PolicyRef {
        PolicyRef::new(self.account, policy)
    }

    /// Looks up a managed policy.
    ///
    /// # Errors
    /// The policy does not exist.
    pub fn policy(&self, arn: &str) -> Result<Policy, IdentityError> {
        self.by_ref(&PolicyRef::parse(arn)?)
            .ok_or_else(|| not_found(arn))
    }

    fn own_policy(&self, arn: &str) -> Result<Policy, IdentityError> {
        let policy = PolicyRef::parse(arn)?;
        if policy.is_builtin() {
            let message = "Cannot modify an AWS managed policy.";
            return Err(IdentityError::new(Kind::InvalidInput, message));
        }
        self.by_ref(&policy).ok_or_else(|| not_found(arn))
    }

    /// Creates a managed policy.
    ///
    /// # Errors
    /// The name is taken, or the document is invalid.
    pub fn create_policy(
        &mut self,
        name: &str,
        path: &str,
        document: &str,
        description: Option<&str>,
        added: &[(String, String)],
    ) -> Result<Policy, IdentityError> {
        check_document(document)?;
        if self.find::<Policy>(name).is_some() {
            let message =
                format!("A policy called {name} already exists. Duplicate names are not allowed.");
            return Err(IdentityError::new(Kind::EntityAlreadyExists, message));
        }
        let first = PolicyVersion {
            document: document.to_owned(),
            created_ms: self.now_ms,
        };
        let mut policy = Policy {
            id: ids::entity("ANPA"),
            name: name.to_owned(),
            path: path.to_owned(),
            created_ms: self.now_ms,
            updated_ms: self.now_ms,
            description: description.map(str::to_owned),
            default_version: 1,
            last_version: 1,
            versions: [(1, first)].into(),
            ..Policy::default()
        };
        tags::add(&mut policy.tags, added, TAGS)?;
        self.put(name, &policy);
        Ok(policy)
    }

    /// Lists managed policies: first the customer managed ones, then the AWS managed ones.
    pub fn policies(
        &self,
        scope: PolicyScope,
        predicate: &dyn Fn(&Policy) -> bool,
        paging: Paging<'_>,
    ) -> Page<(PolicyRef, Policy)> {
        let mut page = Page::default();
        let after = paging
            .marker
            .filter(|marker| marker.starts_with(BUILTIN_MARKER));
        if scope != PolicyScope::Builtin && after.is_none() {
            let own = self.list(paging, |policy: &Policy| &policy.name, predicate);
            let with_ref = |policy: Policy| (self.ref_of(&policy), policy);
            page = own.map(with_ref);
        }
        if scope != PolicyScope::Own && page.marker.is_none() {
            let grants = self.all_grants();
            let mut marker = after.unwrap_or(BUILTIN_MARKER).to_owned();
            for (reference, mut policy) in builtin::all() {
                count_usage(&reference, &mut policy, &grants);
                if reference.0 <= marker || !predicate(&policy) {
                    continue;
                }
                if page.items.len() >= paging.max() {
                    page.marker = Some(marker);
                    break;
                }
                marker.clone_from(&reference.0);
                page.items.push((reference, policy));
            }
        }
        page
    }

    /// Like [`Self::policy`], with this account's attachment counts for one of AWS's policies, which has no row to store them in.
    ///
    /// # Errors
    /// The policy does not exist.
    pub fn policy_with_usage(&self, arn: &str) -> Result<Policy, IdentityError> {
        let (reference, mut policy) = (PolicyRef::parse(arn)?, self.policy(arn)?);
        if reference.is_builtin() {
            count_usage(&reference, &mut policy, &self.all_grants());
        }
        Ok(policy)
    }

    fn all_grants(&self) -> Vec<Grants> {
        let mut grants = self.all(|user: &User| &user.name, |_| true, |user| user.grants);
        grants.extend(self.all(|group: &Group| &group.name, |_| true, |group| group.grants));
        grants.extend(self.all(|role: &Role| &role.name, |_| true, |role| role.grants));
        grants
    }

    /// Deletes a managed policy with its only version.
    ///
    /// # Errors
    /// The policy is in use, or has further versions.
    pub fn delete_policy(&mut self, arn: &str) -> Result<(), IdentityError> {
        let policy = self.own_policy(arn)?;
        if policy.attachments > 0 || policy.boundaries > 0 {
            let message = "Cannot delete a policy attached to entities.";
            return Err(IdentityError::new(Kind::DeleteConflict, message));
        }
        if policy.versions.len() > 1 {
            let message = "This policy has more than one version. Before you delete a policy, you must delete the policy's versions. The default version is deleted with the policy.";
            return Err(IdentityError::new(Kind::DeleteConflict, message));
        }
        self.remove::<Policy>(&policy.name);
        Ok(())
    }

    /// Adds a version to a policy, and returns its number.
    ///
    /// # Errors
    /// The policy has the maximum number of versions, or the document is invalid.
    pub fn create_version(
        &mut self,
        arn: &str,
        document: &str,
        is_default: bool,
    ) -> Result<(u32, PolicyVersion, bool), IdentityError> {
        check_document(document)?;
        let mut policy = self.own_policy(arn)?;
        if policy.versions.len() >= VERSIONS_MAX {
            let message = "A managed policy can have up to 5 versions. Before you create a new version, you must delete an existing version.";
            return Err(IdentityError::new(Kind::LimitExceeded, message));
        }
        let number = policy.last_version + 1;
        let version = PolicyVersion {
            document: document.to_owned(),
            created_ms: self.now_ms,
        };
        policy.last_version = number;
        policy.updated_ms = self.now_ms;
        policy.versions.insert(number, version.clone());
        if is_default {
            policy.default_version = number;
        }
        self.put(&policy.name, &policy);
        Ok((number, version, is_default))
    }

    /// Returns a policy version with its number, and whether it is the default version.
    ///
    /// # Errors
    /// There is no such policy or version.
    pub fn version(
        &self,
        arn: &str,
        version: &str,
    ) -> Result<(u32, PolicyVersion, bool), IdentityError> {
        let mut policy = self.policy(arn)?;
        let number = number_of(version).ok_or_else(|| no_version(arn, version))?;
        let found = policy.versions.remove(&number);
        let found = found.ok_or_else(|| no_version(arn, version))?;
        Ok((number, found, number == policy.default_version))
    }

    /// Sets the default version.
    ///
    /// # Errors
    /// There is no such policy or version.
    pub fn set_default_version(&mut self, arn: &str, version: &str) -> Result<(), IdentityError> {
        let mut policy = self.own_policy(arn)?;
        let number = number_of(version).filter(|number| policy.versions.contains_key(number));
        policy.default_version = number.ok_or_else(|| no_version(arn, version))?;
        policy.updated_ms = self.now_ms;
        self.put(&policy.name, &policy);
        Ok(())
    }

    /// Deletes a version.
    ///
    /// # Errors
    /// The version is the default one, or does not exist.
    pub fn delete_version(&mut self, arn: &str, version: &str) -> Result<(), IdentityError> {
        let mut policy = self.own_policy(arn)?;
        let number = number_of(version).ok_or_else(|| no_version(arn, version))?;
        if number == policy.default_version {
            let message = "Cannot delete the default version of a policy.";
            return Err(IdentityError::new(Kind::DeleteConflict, message));
        }
        if policy.versions.remove(&number).is_none() {
            return Err(no_version(arn, version));
        }
        self.put(&policy.name, &policy);
        Ok(())
    }

    /// Adds tags to a policy.
    ///
    /// # Errors
    /// There is no such policy, or there are too many tags.
    pub fn tag_policy(
        &mut self,
        arn: &str,
        added: &[(String, String)],
    ) -> Result<(), IdentityError> {
        let mut policy = self.own_policy(arn)?;
        tags::add(&mut policy.tags, added, TAGS)?;
        self.put(&policy.name, &policy);
        Ok(())
    }

    /// Removes tags from a policy.
    ///
    /// # Errors
    /// There is no such policy.
    pub fn untag_policy(&mut self, arn: &str, keys: &[String]) -> Result<(), IdentityError> {
        let mut policy = self.own_policy(arn)?;
        tags::remove(&mut policy.tags, keys);
        self.put(&policy.name, &policy);
        Ok(())
    }
}

fn count_usage(reference: &PolicyRef, policy: &mut Policy, holders: &[Grants]) {
    for grants in holders {
        policy.attachments += u64::from(grants.attached.contains(&reference.0));
        policy.boundaries += u64::from(grants.boundary.as_ref() == Some(&reference.0));
    }
}

fn check_document(document: &str) -> Result<(), IdentityError> {
    check_identity_policy(document)?;
    let one = document.to_owned();
    check_length(
        std::iter::once(&one),
        MANAGED_POLICY_CHARS_MAX,
        "PolicySize",
    )
}
