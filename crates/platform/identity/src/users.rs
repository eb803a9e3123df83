//! IAM users.

use crate::error::IdentityError;
use crate::rows::{AccessKey, Group, User};
use crate::transaction::{Page, Paging, Transaction, page_of};
use crate::{ids, tags};

const TAGS: &str = "TagsPerUser";

impl Transaction<'_> {
    /// Looks up a user.
    ///
    /// # Errors
    /// The user does not exist.
    pub fn user(&self, name: &str) -> Result<User, IdentityError> {
        self.find(name)
            .ok_or_else(|| IdentityError::not_found("user", name))
    }

    /// Creates a user.
    ///
    /// # Errors
    /// The name is taken, there are too many tags, or the boundary policy does not exist.
    pub fn create_user(
        &mut self,
        name: &str,
        path: &str,
        boundary: Option<&str>,
        added: &[(String, String)],
    ) -> Result<User, IdentityError> {
        if self.find::<User>(name).is_some() {
            return Err(IdentityError::exists("User", name));
        }
        let mut user = User {
            id: ids::entity("AIDA"),
            name: name.to_owned(),
            path: path.to_owned(),
            created_ms: self.now_ms,
            ..User::default()
        };
        tags::add(&mut user.tags, added, TAGS)?;
        user.grants.boundary = boundary.map(|arn| self.new_boundary(arn)).transpose()?;
        self.put(name, &user);
        Ok(user)
    }

    /// Lists the account's users under a path prefix.
    pub fn users(&self, path: &str, paging: Paging<'_>) -> Page<User> {
        self.list(
            paging,
            |user: &User| &user.name,
            |user| user.path.starts_with(path),
        )
    }

    /// Changes a user's name or path.
    ///
    /// # Errors
    /// The user does not exist, or the new name is taken.
    pub fn update_user(
        &mut self,
        name: &str,
        new_name: Option<&str>,
        new_path: Option<&str>,
    ) -> Result<(), IdentityError> {
        let mut user = self.user(name)?;
        if let Some(path) = new_path {
            path.clone_into(&mut user.path);
        }
        if let Some(new_name) = new_name {
            let is_other = new_name.to_lowercase() != name.to_lowercase();
            if is_other && self.find::<User>(new_name).is_some() {
                return Err(IdentityError::exists("User", new_name));
            }
            for id in &user.keys {
                if let Some(mut key) = self.find::<AccessKey>(id) {
                    key.user = Some(new_name.to_owned());
                    self.put(id, &key);
                }
            }
            if is_other {
                self.remove::<User>(name);
            }
            new_name.clone_into(&mut user.name);
        }
        self.put(&user.name, &user);
        Ok(())
    }

    /// Deletes a user.
    ///
    /// # Errors
    /// It still has keys, groups or policies.
    pub fn delete_user(&mut self, name: &str) -> Result<(), IdentityError> {
        let user = self.user(name)?;
        if !user.keys.is_empty() {
            return Err(IdentityError::conflict("delete access keys"));
        }
        if !user.groups.is_empty() {
            return Err(IdentityError::conflict("remove users from group"));
        }
        self.release(&user.grants)?;
        self.remove::<User>(name);
        Ok(())
    }

    /// Adds tags to a user.
    ///
    /// # Errors
    /// There is no such user, or there are too many tags.
    pub fn tag_user(
        &mut self,
        name: &str,
        added: &[(String, String)],
    ) -> Result<(), IdentityError> {
        let mut user = self.user(name)?;
        tags::add(&mut user.tags, added, TAGS)?;
        self.put(name, &user);
        Ok(())
    }

    /// Removes tags from a user.
    ///
    /// # Errors
    /// There is no such user.
    pub fn untag_user(&mut self, name: &str, keys: &[String]) -> Result<(), IdentityError> {
        let mut user = self.user(name)?;
        tags::remove(&mut user.tags, keys);
        self.put(name, &user);
        Ok(())
    }

    /// The groups of a user.
    ///
    /// # Errors
    /// There is no such user.
    pub fn groups_of_user(
        &self,
        name: &str,
        paging: Paging<'_>,
    ) -> Result<Page<Group>, IdentityError> {
        let user = self.user(name)?;
        let names = page_of(user.groups.iter(), paging);
        Ok(Page {
            items: names
                .items
                .iter()
                .filter_map(|name| self.find(name))
                .collect(),
            marker: names.marker,
        })
    }
}
