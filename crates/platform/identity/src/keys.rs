//! Access keys of users, and of the roots of accounts.

use levada_types::AccountId;

use crate::error::{IdentityError, Kind};
use crate::ids;
use crate::limits::KEYS_PER_USER_MAX;
use crate::rows::{AccessKey, User};
use crate::transaction::Transaction;

/// The row that names the keys of an account's root. No user can be called so, and no list shows it, as it has no path.
const ROOT: &str = "<root_account>";

/// A key that was made: only now is its secret told.
#[derive(Clone, Debug)]
pub struct NewKey {
    /// `AKIA...`
    pub id: String,
    /// With the secret.
    pub key: AccessKey,
}

impl Transaction<'_> {
    /// Who has keys: a user, or the account's root.
    fn owner(&self, user: Option<&str>) -> Result<User, IdentityError> {
        let Some(user) = user else {
            return Ok(self.find(ROOT).unwrap_or_else(|| User {
                name: ROOT.to_owned(),
                ..User::default()
            }));
        };
        self.user(user)
    }

    /// Makes a key for a user, or for the account's root.
    ///
    /// # Errors
    /// There is no such user, or it has as many as it may.
    pub fn create_key(&mut self, user: Option<&str>) -> Result<NewKey, IdentityError> {
        let mut owner = self.owner(user)?;
        if owner.keys.len() >= KEYS_PER_USER_MAX {
            return Err(IdentityError::quota("AccessKeysPerUser", KEYS_PER_USER_MAX));
        }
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

    /// Switches a key on or off.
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

    /// The account of a key, whoever asks.
    pub fn account_of_key(&self, id: &str) -> Option<AccountId> {
        self.find::<AccessKey>(id)?.account.parse().ok()
    }

    /// A key, if it is this account's.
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
