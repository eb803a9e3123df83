//! Groups and their members.

use crate::error::IdentityError;
use crate::ids;
use crate::limits::GROUPS_PER_USER_MAX;
use crate::rows::{Group, User};
use crate::transaction::{Page, Paging, Transaction};

impl Transaction<'_> {
    /// Looks up a group.
    ///
    /// # Errors
    /// The group does not exist.
    pub fn group(&self, name: &str) -> Result<Group, IdentityError> {
        self.find(name)
            .ok_or_else(|| IdentityError::not_found("group", name))
    }

    /// Creates a group.
    ///
    /// # Errors
    /// The name is taken.
    pub fn create_group(&mut self, name: &str, path: &str) -> Result<Group, IdentityError> {
        if self.find::<Group>(name).is_some() {
            return Err(IdentityError::exists("Group", name));
        }
        let group = Group {
            id: ids::entity("AGPA"),
            name: name.to_owned(),
            path: path.to_owned(),
            created_ms: self.now_ms,
            ..Group::default()
        };
        self.put(name, &group);
        Ok(group)
    }

    /// Lists the account's groups under a path prefix.
    pub fn groups(&self, path: &str, paging: Paging<'_>) -> Page<Group> {
        self.list(
            paging,
            |group: &Group| &group.name,
            |group| group.path.starts_with(path),
        )
    }

    /// The users of a group.
    ///
    /// # Errors
    /// There is no such group.
    pub fn users_of_group(
        &self,
        name: &str,
        paging: Paging<'_>,
    ) -> Result<(Group, Page<User>), IdentityError> {
        let group = self.group(name)?;
        let users = if group.users == 0 {
            Page::default()
        } else {
            let is_in = |user: &User| user.groups.contains(&group.name);
            self.list(paging, |user: &User| &user.name, is_in)
        };
        Ok((group, users))
    }

    /// Changes a group's name or path.
    ///
    /// # Errors
    /// There is no such group, or the new name is taken.
    pub fn update_group(
        &mut self,
        name: &str,
        new_name: Option<&str>,
        new_path: Option<&str>,
    ) -> Result<(), IdentityError> {
        let mut group = self.group(name)?;
        if let Some(path) = new_path {
            path.clone_into(&mut group.path);
        }
        if let Some(new_name) = new_name.filter(|new_name| *new_name != group.name) {
            if new_name.to_lowercase() != name.to_lowercase() {
                if self.find::<Group>(new_name).is_some() {
                    return Err(IdentityError::exists("Group", new_name));
                }
                self.remove::<Group>(name);
            }
            let is_in = |user: &User| user.groups.contains(&group.name);
            for name in self.all(|user: &User| &user.name, is_in, |user| user.name) {
                let mut user = self.user(&name)?;
                user.groups.remove(&group.name);
                user.groups.insert(new_name.to_owned());
                self.put(&name, &user);
            }
            new_name.clone_into(&mut group.name);
        }
        self.put(&group.name, &group);
        Ok(())
    }

    /// Deletes a group.
    ///
    /// # Errors
    /// It still has users or policies.
    pub fn delete_group(&mut self, name: &str) -> Result<(), IdentityError> {
        let group = self.group(name)?;
        if group.users > 0 {
            return Err(IdentityError::conflict("remove users from group"));
        }
        self.release(&group.grants)?;
        self.remove::<Group>(name);
        Ok(())
    }

    /// Adds a user to a group. Adding a member again has no effect.
    ///
    /// # Errors
    /// The user or the group does not exist, or the user is in too many groups.
    pub fn add_to_group(&mut self, group: &str, user: &str) -> Result<(), IdentityError> {
        let mut group = self.group(group)?;
        let mut user = self.user(user)?;
        if !user.groups.insert(group.name.clone()) {
            return Ok(());
        }
        if user.groups.len() > GROUPS_PER_USER_MAX {
            return Err(IdentityError::quota("GroupsPerUser", GROUPS_PER_USER_MAX));
        }
        group.users += 1;
        self.put(&group.name, &group);
        self.put(&user.name, &user);
        Ok(())
    }

    /// Removes a user from a group.
    ///
    /// # Errors
    /// There is no such user or group.
    pub fn remove_from_group(&mut self, group: &str, user: &str) -> Result<(), IdentityError> {
        let mut group = self.group(group)?;
        let mut user = self.user(user)?;
        if user.groups.remove(&group.name) {
            group.users = group.users.saturating_sub(1);
            self.put(&group.name, &group);
            self.put(&user.name, &user);
        }
        Ok(())
    }
}
