//! Account settings: the alias and the password policy.

use crate::error::{IdentityError, Kind};
use crate::rows::{AccountAlias, AccountSettings, PasswordPolicy};
use crate::transaction::Transaction;

/// The name of an account's only settings row.
const SETTINGS: &str = "settings";

impl Transaction<'_> {
    /// The account's settings.
    pub fn account_settings(&self) -> AccountSettings {
        self.find(SETTINGS).unwrap_or_default()
    }

    /// Sets the account's alias, replacing any previous one.
    ///
    /// # Errors
    /// Another account has this alias.
    pub fn set_account_alias(&mut self, alias: &str) -> Result<(), IdentityError> {
        let account = self.account.to_string();
        let owner = self.find::<AccountAlias>(alias);
        if owner.is_some_and(|owner| owner.account != account) {
            let message = format!("The account alias {alias} already exists.");
            return Err(IdentityError::new(Kind::EntityAlreadyExists, message));
        }
        let mut settings = self.account_settings();
        if let Some(old) = settings.alias.replace(alias.to_owned()) {
            self.remove_alias(&old);
        }
        self.put(alias, &AccountAlias { account });
        self.put(SETTINGS, &settings);
        Ok(())
    }

    /// Deletes the alias.
    ///
    /// # Errors
    /// It is not this account's alias.
    pub fn delete_account_alias(&mut self, alias: &str) -> Result<(), IdentityError> {
        let mut settings = self.account_settings();
        if settings.alias.take_if(|has| has == alias).is_none() {
            let message = format!("The account alias {alias} cannot be found.");
            return Err(IdentityError::new(Kind::NoSuchEntity, message));
        }
        self.remove_alias(alias);
        self.put(SETTINGS, &settings);
        Ok(())
    }

    fn remove_alias(&mut self, alias: &str) {
        if self.find::<AccountAlias>(alias).is_some() {
            self.remove::<AccountAlias>(alias);
        }
    }

    /// The account's password policy.
    ///
    /// # Errors
    /// None is set.
    pub fn password_policy(&self) -> Result<PasswordPolicy, IdentityError> {
        self.account_settings().passwords.ok_or_else(|| {
            let message = format!(
                "The Password Policy with domain name {} cannot be found.",
                self.account
            );
            IdentityError::new(Kind::NoSuchEntity, message)
        })
    }

    /// Sets or deletes the password policy.
    ///
    /// # Errors
    /// There is no policy to delete.
    pub fn set_password_policy(
        &mut self,
        policy: Option<PasswordPolicy>,
    ) -> Result<(), IdentityError> {
        if policy.is_none() {
            self.password_policy()?;
        }
        let settings = AccountSettings {
            passwords: policy,
            ..self.account_settings()
        };
        self.put(SETTINGS, &settings);
        Ok(())
    }
}
