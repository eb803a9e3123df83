//! Instance profiles. They have no effect in Levada, and exist for tools that create them together with a role.

use crate::error::{IdentityError, Kind};
use crate::rows::{InstanceProfile, Role};
use crate::transaction::{Page, Paging, Transaction};
use crate::{ids, tags};

const TAGS: &str = "TagsPerInstanceProfile";

impl Transaction<'_> {
    /// Looks up an instance profile.
    ///
    /// # Errors
    /// The profile does not exist.
    pub fn instance_profile(&self, name: &str) -> Result<InstanceProfile, IdentityError> {
        self.find(name).ok_or_else(|| {
            let message = format!("Instance Profile {name} cannot be found.");
            IdentityError::new(Kind::NoSuchEntity, message)
        })
    }

    /// Creates an instance profile without a role.
    ///
    /// # Errors
    /// The name is taken, or there are too many tags.
    pub fn create_instance_profile(
        &mut self,
        name: &str,
        path: &str,
        added: &[(String, String)],
    ) -> Result<InstanceProfile, IdentityError> {
        if self.find::<InstanceProfile>(name).is_some() {
            let message = format!("Instance Profile {name} already exists.");
            return Err(IdentityError::new(Kind::EntityAlreadyExists, message));
        }
        let mut profile = InstanceProfile {
            id: ids::entity("AIPA"),
            name: name.to_owned(),
            path: path.to_owned(),
            created_ms: self.now_ms,
            ..InstanceProfile::default()
        };
        tags::add(&mut profile.tags, added, TAGS)?;
        self.put(name, &profile);
        Ok(profile)
    }

    /// Lists the account's instance profiles under a path prefix, optionally only those of one role.
    pub fn instance_profiles(
        &self,
        path: &str,
        role: Option<&Role>,
        paging: Paging<'_>,
    ) -> Page<InstanceProfile> {
        self.list(
            paging,
            |profile: &InstanceProfile| &profile.name,
            |profile| {
                profile.path.starts_with(path)
                    && role.is_none_or(|role| profile.role.as_ref() == Some(&role.name))
            },
        )
    }

    /// Adds a role to an instance profile.
    ///
    /// # Errors
    /// The profile already has a role, or the role or the profile does not exist.
    pub fn add_to_profile(&mut self, name: &str, role: &str) -> Result<(), IdentityError> {
        let mut profile = self.instance_profile(name)?;
        let mut role = self.role(role)?;
        if profile.role.is_some() {
            return Err(IdentityError::quota(
                "InstanceSessionsPerInstanceProfile",
                1,
            ));
        }
        role.profiles.insert(profile.name.clone());
        profile.role = Some(role.name.clone());
        self.put(name, &profile);
        self.put(&role.name, &role);
        Ok(())
    }

    /// Removes the role from an instance profile.
    ///
    /// # Errors
    /// The profile does not have this role, or does not exist.
    pub fn remove_from_profile(&mut self, name: &str, role: &str) -> Result<(), IdentityError> {
        let mut profile = self.instance_profile(name)?;
        let mut role = self.role(role)?;
        if profile.role.take_if(|has| *has == role.name).is_none() {
            return Err(IdentityError::not_found("role", &role.name));
        }
        role.profiles.remove(&profile.name);
        self.put(name, &profile);
        self.put(&role.name, &role);
        Ok(())
    }

    /// Adds and removes tags of an instance profile.
    ///
    /// # Errors
    /// There is no such profile, or there are too many tags.
    pub fn tag_profile(
        &mut self,
        name: &str,
        added: &[(String, String)],
        removed: &[String],
    ) -> Result<(), IdentityError> {
        let mut profile = self.instance_profile(name)?;
        tags::remove(&mut profile.tags, removed);
        tags::add(&mut profile.tags, added, TAGS)?;
        self.put(name, &profile);
        Ok(())
    }

    /// Deletes an instance profile.
    ///
    /// # Errors
    /// It still has a role.
    pub fn delete_instance_profile(&mut self, name: &str) -> Result<(), IdentityError> {
        if self.instance_profile(name)?.role.is_some() {
            return Err(IdentityError::conflict(
                "remove roles from instance profile",
            ));
        }
        self.remove::<InstanceProfile>(name);
        Ok(())
    }
}
