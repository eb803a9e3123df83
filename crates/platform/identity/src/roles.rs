//! Roles.

use crate::documents::check_trust_policy;
use crate::error::{IdentityError, Kind};
use crate::limits::TRUST_POLICY_CHARS_MAX;
use crate::rows::Role;
use crate::service_roles::SERVICES_PATH;
use crate::transaction::{Page, Paging, Transaction};
use crate::{ids, tags};

const TAGS: &str = "TagsPerRole";
/// For how long a session lasts at most, unless the role says otherwise.
const SESSION_SECS_DEFAULT: u32 = 3_600;

/// What a new role is made of.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewRole<'a> {
    /// Its name.
    pub name: &'a str,
    /// Its path.
    pub path: &'a str,
    /// Who may become it.
    pub trust: &'a str,
    /// For people.
    pub description: Option<&'a str>,
    /// For how long a session may last.
    pub session_secs_max: Option<u32>,
    /// See [`Role::signin_secs_max`].
    pub signin_secs_max: Option<u32>,
    /// The policy that says what it may do at most.
    pub boundary: Option<&'a str>,
    /// Keys and values.
    pub tags: &'a [(String, String)],
}

impl Transaction<'_> {
    /// A role.
    ///
    /// # Errors
    /// There is none of that name.
    pub fn role(&self, name: &str) -> Result<Role, IdentityError> {
        self.find(name)
            .ok_or_else(|| IdentityError::not_found("role", name))
    }

    /// Makes a role.
    ///
    /// # Errors
    /// The name is taken, or the trust policy is none.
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

    /// This account's roles below a path.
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
    /// There is no such role, or `edit` refuses.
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

    /// Says anew who may become a role.
    ///
    /// # Errors
    /// There is no such role, or the document is no such policy.
    pub fn update_trust(&mut self, name: &str, document: &str) -> Result<(), IdentityError> {
        check_trust_policy(document, TRUST_POLICY_CHARS_MAX)?;
        let edit = |role: &mut Role| {
            document.clone_into(&mut role.trust);
            Ok(())
        };
        self.update_role(name, edit).map(drop)
    }

    /// Puts tags on a role.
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

    /// Takes tags off a role.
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
    /// It still has policies, or is in an instance profile; or it is a service's.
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
