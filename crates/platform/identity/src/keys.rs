//! The access keys of users and of account roots.

use levada_types::AccountId;

use crate::error::{IdentityError, Kind};
use crate::ids;
use crate::limits::KEYS_PER_USER_MAX;
use crate::rows::{AccessKey, User};
use crate::transaction::Transaction;

/// The name of the user row that lists the root's keys. It is not a valid user name, and lists omit it because it has
/// no path.
const ROOT: &str = "<root_account>";

/// A newly created key. Its secret is returned only this once.
#[derive(Clone, Debug)]
pub struct NewKey {
    /// `AKIA...`
    pub id: String,
    /// The key, including its secret.
    pub key: AccessKey,
}

impl Transaction<'_> {
    /// The row that owns the keys: that of a user, or of the account's root.
    fn owner(&self, user: Option<&str>) -> Result<User, IdentityError> {
        let Some(user) = user else {
            return Ok(self.find(ROOT).unwrap_or_else(|| User {
                name: ROOT.to_owned(),
                ..User::default()
            }));
        };
        self.user(user)
    }

    /// Creates a key for a user, or for the account's root.
    ///
    /// # Errors
    /// The user does not exist, or already has the maximum number of keys.
    pub fn create_key(&mut self, user: Option<&str>) -> Result<NewKey, IdentityError> {
        if self.owner(user)?.keys.len() >= KEYS_PER_USER_MAX {
            return Err(IdentityError::quota("AccessKeysPerUser", KEYS_PER_USER_MAX));
        }
        self.add_key(user)
    }

    /// Like [`Self::create_key`], without a limit.
    pub(crate) fn add_key(&mut self, user: Option<&str>) -> Result<NewKey, IdentityError> {
        let mut owner = self.owner(user)?;
        let new = NewKey {
            id: ids::access_key(),
            key: AccessKey {
                account: self.account.to_string(),
                user: user.map(|_| owner.name.clone()),
                secret: ids::secret(),
                active: true,
                created_ms: self.now_ms,
            },
        };
        owner.keys.insert(new.id.clone());
        self.put(&owner.name, &owner);
        self.put(&new.id, &new.key);
        Ok(new)
    }

    /// The keys of a user, or of the account's root, by id.
    ///
    /// # Errors
    /// There is no such user.
    pub fn keys(&self, user: Option<&str>) -> Result<Vec<(String, AccessKey)>, IdentityError> {
        let owner = self.owner(user)?;
        let found = |id: &String| Some((id.clone(), self.find::<AccessKey>(id)?));
        Ok(owner.keys.iter().filter_map(found).collect())
    }

    /// Activates or deactivates a key.
    ///
    /// # Errors
    /// Its owner has no such key.
    pub fn update_key(
        &mut self,
        user: Option<&str>,
        id: &str,
        active: bool,
    ) -> Result<(), IdentityError> {
        let (_, mut key) = self.key_of(user, id)?;
        key.active = active;
        self.put(id, &key);
        Ok(())
    }

    /// Deletes a key.
    ///
    /// # Errors
    /// Its owner has no such key.
    pub fn delete_key(&mut self, user: Option<&str>, id: &str) -> Result<(), IdentityError> {
        let (mut owner, _) = self.key_of(user, id)?;
        owner.keys.remove(id);
        self.put(&owner.name, &owner);
        self.remove::<AccessKey>(id);
        Ok(())
    }

    /// The account that owns a key, which can be any account.
    pub fn account_of_key(&self, id: &str) -> Option<AccountId> {
        self.find::<AccessKey>(id)?.account.parse().ok()
    }

    /// Looks up a key of this account.
    ///
    /// # Errors
    /// There is no such key.
    pub fn key(&self, id: &str) -> Result<AccessKey, IdentityError> {
        let key = self.find::<AccessKey>(id);
        let own = key.filter(|key| key.account == self.account.to_string());
        own.ok_or_else(|| no_such_key(id))
    }

    fn key_of(&self, user: Option<&str>, id: &str) -> Result<(User, AccessKey), IdentityError> {
        let owner = self.owner(user)?;
        let key = owner.keys.contains(id).then(|| self.find::<AccessKey>(id));
        let key = key.flatten().ok_or_else(|| no_such_key(id))?;
        Ok((owner, key))
    }
}

fn no_such_key(id: &str) -> IdentityError {
    let message = format!("The Access Key with id {id} cannot be found.");
    IdentityError::new(Kind::NoSuchEntity, message)
}
