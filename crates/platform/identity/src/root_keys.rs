//! The operator's recovery and revocation of an account's root keys.
//!
//! Sessions are not stored, so they cannot be deleted. Each session of a root instead carries the number of revocations
//! that preceded its key's authentication, and is valid only while that number is current.

use serde::{Deserialize, Serialize};

use crate::error::{IdentityError, Kind};
use crate::keys::NewKey;
use crate::limits::OPERATOR_ROOT_KEYS_MAX;
use crate::principal::Principal;
use crate::rows::Row;
use crate::transaction::Transaction;

/// The name of an account's only row of this kind.
const ROW_NAME: &str = "root";

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Revocations {
    count: u64,
}

impl Row for Revocations {
    const KIND: &'static str = "iam/root-revocations";
}

impl Transaction<'_> {
    /// Creates a root key for an operator. IAM's limit of two keys does not apply, because those may be lost.
    ///
    /// # Errors
    /// The root has too many keys even for that.
    pub fn create_root_key(&mut self) -> Result<NewKey, IdentityError> {
        if self.keys(None)?.len() >= OPERATOR_ROOT_KEYS_MAX {
            let message = format!(
                "the root of account {0} already has {OPERATOR_ROOT_KEYS_MAX} access keys; replace them with `levada auth root-key --account {0} --replace`",
                self.account
            );
            return Err(IdentityError::new(Kind::LimitExceeded, message));
        }
        self.add_key(None)
    }

    /// Deletes all keys of the root, and ends its sessions and those of its federated users. Returns the keys' IDs.
    ///
    /// # Errors
    /// A key's row is missing.
    pub fn revoke_root_keys(&mut self) -> Result<Vec<String>, IdentityError> {
        let ids = Vec::from_iter(self.keys(None)?.into_iter().map(|(id, _)| id));
        for id in &ids {
            self.delete_key(None, id)?;
        }
        let count = self.root_revocations() + 1;
        self.put(ROW_NAME, &Revocations { count });
        Ok(ids)
    }

    /// How often an operator has revoked the root's keys.
    pub fn root_revocations(&self) -> u64 {
        self.find::<Revocations>(ROW_NAME).unwrap_or_default().count
    }

    /// The number that a session of this caller carries. A request that overlaps a revocation gets the previous one.
    pub(crate) fn root_revocations_of(&self, caller: &Principal) -> u64 {
        let current = || self.for_account(caller.account).root_revocations();
        caller.root_revocations.unwrap_or_else(current)
    }
}
