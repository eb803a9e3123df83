//! IAM roles.

use crate::documents::check_trust_policy;
use crate::error::{IdentityError, Kind};
use crate::limits::TRUST_POLICY_CHARS_MAX;
use crate::rows::Role;
use crate::service_roles::SERVICES_PATH;
use crate::transaction::{Page, Paging, Transaction};
use crate::{ids, tags};

const TAGS: &str = "TagsPerRole";
/// The default of a role's maximum session duration.
const SESSION_SECS_DEFAULT: u32 = 3_600;

/// The parameters of a new role.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewRole<'a> {
    /// Its name.
    pub name: &'a str,
    /// Its path.
    pub path: &'a str,
    /// The trust policy.
    pub trust: &'a str,
    /// Its description.
    pub description: Option<&'a str>,
    /// The maximum session duration.
    pub session_secs_max: Option<u32>,
    /// See [`Role::signin_secs_max`].
    pub signin_secs_max: Option<u32>,
    /// The ARN of the permissions boundary.
    pub boundary: Option<&'a str>,
    /// Tag keys and values.
    pub tags: &'a [(String, String)],
}

impl Transaction<'_> {
    /// Looks up a role.
    ///
    /// # Errors
    /// The role does not exist.
    pub fn role(&self, name: &str) -> Result<Role, IdentityError> {
        self.find(name)
            .ok_or_else(|| IdentityError::not_found("role", name))
    }

    /// Creates a role.
    ///
    /// # Errors
    /// The name is taken, or the trust policy is invalid.
    pub fn create_role(&mut self, new: NewRole<'_>) -> Result<Role, IdentityError> {
        check_trust_policy(new.trust, TRUST_POLICY_CHARS_MAX)?;
        if self.find::<Role>(new.name).is_some() {
            return Err(IdentityError::exists("Role", new.name));
        }
        let mut role = Role {
            id: ids::entity("AROA"),
            name: new.name.to_owned(),
            path: new.path.to_owned(),
            created_ms: self.now_ms,
            description: new.description.map(str::to_owned),
            session_secs_max: new.session_secs_max.unwrap_or(SESSION_SECS_DEFAULT),
            signin_secs_max: new.signin_secs_max,
            trust: new.trust.to_owned(),
            ..Role::default()
        };
        tags::add(&mut role.tags, new.tags, TAGS)?;
        let boundary = new.boundary.map(|arn| self.new_boundary(arn)).transpose()?;
        role.grants.boundary = boundary;
        self.put(new.name, &role);
        Ok(role)
    }

    /// Lists the account's roles under a path prefix.
    pub fn roles(&self, path: &str, paging: Paging<'_>) -> Page<Role> {
        self.list(
            paging,
            |role: &Role| &role.name,
            |role| role.path.starts_with(path),
        )
    }

    /// Changes a role.
    ///
    /// # Errors
    /// The role does not exist, or `edit` fails.
    pub fn update_role(
        &mut self,
        name: &str,
        edit: impl FnOnce(&mut Role) -> Result<(), IdentityError>,
    ) -> Result<Role, IdentityError> {
        let mut role = self.role(name)?;
        edit(&mut role)?;
        self.put(name, &role);
        Ok(role)
    }

    /// Replaces a role's trust policy.
    ///
    /// # Errors
    /// The role does not exist, or the document is invalid.
    pub fn update_trust(&mut self, name: &str, document: &str) -> Result<(), IdentityError> {
        check_trust_policy(document, TRUST_POLICY_CHARS_MAX)?;
        let edit = |role: &mut Role| {
            document.clone_into(&mut role.trust);
            Ok(())
        };
        self.update_role(name, edit).map(drop)
    }

    /// Adds tags to a role.
    ///
    /// # Errors
    /// There is no such role, or there are too many tags.
    pub fn tag_role(
        &mut self,
        name: &str,
        added: &[(String, String)],
    ) -> Result<(), IdentityError> {
        self.update_role(name, |role| tags::add(&mut role.tags, added, TAGS))
            .map(drop)
    }

    /// Removes tags from a role.
    ///
    /// # Errors
    /// There is no such role.
    pub fn untag_role(&mut self, name: &str, keys: &[String]) -> Result<(), IdentityError> {
        let edit = |role: &mut Role| {
            tags::remove(&mut role.tags, keys);
            Ok(())
        };
        self.update_role(name, edit).map(drop)
    }

    /// Deletes a role.
    ///
    /// # Errors
    /// The role still has policies, is in an instance profile, or is a service-linked role.
    pub fn delete_role(&mut self, name: &str) -> Result<(), IdentityError> {
        let role = self.role(name)?;
        if role.path.starts_with(SERVICES_PATH) {
            let message = format!(
                "Cannot perform the operation on the protected role '{}' - this role is only modifiable by AWS",
                role.name
            );
            return Err(IdentityError::new(Kind::Unmodifiable, message));
        }
        if !role.profiles.is_empty() {
            return Err(IdentityError::conflict(
                "remove roles from instance profile",
            ));
        }
        self.release(&role.grants)?;
        self.remove_role(role);
        Ok(())
    }
}
