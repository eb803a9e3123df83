//! The policies of users, groups and roles: attached managed policies, inline policies and the permissions boundary.

use crate::documents::{check_identity_policy, check_length};
use crate::error::{IdentityError, Kind};
use crate::limits::{
    ATTACHED_MAX, GROUP_POLICIES_CHARS_MAX, ROLE_POLICIES_CHARS_MAX, USER_POLICIES_CHARS_MAX,
};
use crate::policies::{PolicyRef, not_attachable};
use crate::rows::{Grants, Group, Policy, Role, User};
use crate::transaction::{Page, Paging, Transaction, page_of};

/// The kind of entity that has policies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// A user.
    User,
    /// A group.
    Group,
    /// A role.
    Role,
}

impl Holder {
    /// The name of this kind in error messages.
    const fn noun(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Group => "group",
            Self::Role => "role",
        }
    }
}

impl Transaction<'_> {
    fn grants(&self, holder: Holder, name: &str) -> Result<Grants, IdentityError> {
        match holder {
            Holder::User => self.user(name).map(|user| user.grants),
            Holder::Group => self.group(name).map(|group| group.grants),
            Holder::Role => self.role(name).map(|role| role.grants),
        }
    }

    fn put_grants(
        &mut self,
        holder: Holder,
        name: &str,
        grants: Grants,
    ) -> Result<(), IdentityError> {
        match holder {
            Holder::User => {
                let user = self.user(name)?;
                self.put(name, &User { grants, ..user });
            }
            Holder::Group => {
                let group = self.group(name)?;
                self.put(name, &Group { grants, ..group });
            }
            Holder::Role => {
                let role = self.role(name)?;
                let had_deny = role.had_deny || self.has_deny(&role.grants);
                self.put(
                    name,
                    &Role {
                        grants,
                        had_deny,
                        ..role
                    },
                );
            }
        }
        Ok(())
    }

    /// Attaches a managed policy. Attaching it again has no effect.
    ///
    /// # Errors
    /// The holder or the policy does not exist, or the holder has too many policies.
    pub fn attach(&mut self, holder: Holder, name: &str, arn: &str) -> Result<(), IdentityError> {
        let policy = PolicyRef::parse(arn)?;
        let mut grants = self.grants(holder, name)?;
        if !self.is_policy(&policy) {
            return Err(not_attachable(arn));
        }
        if !grants.attached.insert(policy.0.clone()) {
            return Ok(());
        }
        if grants.attached.len() > ATTACHED_MAX {
            let quota = match holder {
                Holder::User => "PoliciesPerUser",
                Holder::Group => "PoliciesPerGroup",
                Holder::Role => "PoliciesPerRole",
            };
            return Err(IdentityError::quota(quota, ATTACHED_MAX));
        }
        self.count(&policy, |policy| policy.attachments += 1);
        self.put_grants(holder, name, grants)
    }

    /// Detaches a managed policy.
    ///
    /// # Errors
    /// It is not attached.
    pub fn detach(&mut self, holder: Holder, name: &str, arn: &str) -> Result<(), IdentityError> {
        let policy = PolicyRef::parse(arn)?;
        let mut grants = self.grants(holder, name)?;
        if !grants.attached.remove(&policy.0) {
            let message = format!("Policy {arn} was not found.");
            return Err(IdentityError::new(Kind::NoSuchEntity, message));
        }
        self.count(&policy, |policy| {
            policy.attachments = policy.attachments.saturating_sub(1);
        });
        self.put_grants(holder, name, grants)
    }

    /// The managed policies that are attached.
    ///
    /// # Errors
    /// There is no such holder.
    pub fn attached(
        &self,
        holder: Holder,
        name: &str,
        path: &str,
        paging: Paging<'_>,
    ) -> Result<Page<PolicyRef>, IdentityError> {
        let grants = self.grants(holder, name)?;
        let of_path = |policy: &&String| PolicyRef((*policy).clone()).path().starts_with(path);
        let page = page_of(grants.attached.iter().filter(of_path), paging);
        Ok(Page {
            items: page.items.into_iter().map(PolicyRef).collect(),
            marker: page.marker,
        })
    }

    /// Creates or replaces an inline policy.
    ///
    /// # Errors
    /// The holder does not exist, or the document is invalid or too long.
    pub fn put_inline(
        &mut self,
        holder: Holder,
        name: &str,
        policy: &str,
        document: &str,
    ) -> Result<(), IdentityError> {
        let mut grants = self.grants(holder, name)?;
        check_identity_policy(document)?;
        grants.inline.insert(policy.to_owned(), document.to_owned());
        let (quota, chars_max) = match holder {
            Holder::User => ("ACLSizePerUser", USER_POLICIES_CHARS_MAX),
            Holder::Group => ("ACLSizePerGroup", GROUP_POLICIES_CHARS_MAX),
            Holder::Role => ("ACLSizePerRole", ROLE_POLICIES_CHARS_MAX),
        };
        check_length(grants.inline.values(), chars_max, quota)?;
        self.put_grants(holder, name, grants)
    }

    /// The document of an inline policy.
    ///
    /// # Errors
    /// There is no such holder or policy.
    pub fn inline(
        &self,
        holder: Holder,
        name: &str,
        policy: &str,
    ) -> Result<String, IdentityError> {
        let document = self.grants(holder, name)?.inline.remove(policy);
        document.ok_or_else(|| no_inline(holder, policy))
    }

    /// The names of the inline policies.
    ///
    /// # Errors
    /// There is no such holder.
    pub fn inline_names(
        &self,
        holder: Holder,
        name: &str,
        paging: Paging<'_>,
    ) -> Result<Page<String>, IdentityError> {
        let grants = self.grants(holder, name)?;
        Ok(page_of(grants.inline.keys(), paging))
    }

    /// Deletes an inline policy.
    ///
    /// # Errors
    /// There is no such holder or policy.
    pub fn delete_inline(
        &mut self,
        holder: Holder,
        name: &str,
        policy: &str,
    ) -> Result<(), IdentityError> {
        let mut grants = self.grants(holder, name)?;
        if grants.inline.remove(policy).is_none() {
            return Err(no_inline(holder, policy));
        }
        self.put_grants(holder, name, grants)
    }

    /// Sets or removes a permissions boundary.
    ///
    /// # Errors
    /// There is no such holder or policy.
    pub fn set_boundary(
        &mut self,
        holder: Holder,
        name: &str,
        arn: Option<&str>,
    ) -> Result<(), IdentityError> {
        let mut grants = self.grants(holder, name)?;
        let new = arn.map(|arn| self.new_boundary(arn)).transpose()?;
        let old = std::mem::replace(&mut grants.boundary, new);
        match (old, &grants.boundary) {
            (Some(old), _) => self.count(&PolicyRef(old), |policy| {
                policy.boundaries = policy.boundaries.saturating_sub(1);
            }),
            (None, None) => {
                let message = format!(
                    "The {} with name {name} does not have a permissions boundary.",
                    holder.noun()
                );
                return Err(IdentityError::new(Kind::NoSuchEntity, message));
            }
            (None, Some(_)) => {}
        }
        self.put_grants(holder, name, grants)
    }

    /// Increments a policy's count of boundary uses, and returns its stored reference.
    pub(crate) fn new_boundary(&mut self, arn: &str) -> Result<String, IdentityError> {
        let policy = PolicyRef::parse(arn)?;
        if !self.is_policy(&policy) {
            return Err(not_attachable(arn));
        }
        self.count(&policy, |policy| policy.boundaries += 1);
        Ok(policy.0)
    }

    /// Decrements the usage counts of a deleted entity's policies.
    pub(crate) fn release(&mut self, grants: &Grants) -> Result<(), IdentityError> {
        if !grants.attached.is_empty() {
            return Err(IdentityError::conflict("detach all policies"));
        }
        if !grants.inline.is_empty() {
            return Err(IdentityError::conflict("delete policies"));
        }
        if let Some(boundary) = &grants.boundary {
            self.count(&PolicyRef(boundary.clone()), |policy| {
                policy.boundaries = policy.boundaries.saturating_sub(1);
            });
        }
        Ok(())
    }

    /// Updates the usage counts of a customer managed policy. AWS managed policies store no counts.
    fn count(&mut self, policy: &PolicyRef, change: impl FnOnce(&mut Policy)) {
        let name = policy.name().to_owned();
        if !policy.is_builtin()
            && let Some(mut row) = self.find::<Policy>(&name)
        {
            change(&mut row);
            self.put(&name, &row);
        }
    }
}

fn no_inline(holder: Holder, policy: &str) -> IdentityError {
    IdentityError::not_found(&format!("{} policy", holder.noun()), policy)
}
