//! Checks the KMS keys of resources. Such a key controls access, if data is [encrypted](crate::encryption) at rest.

use levada_broker::Table;
use levada_wire::AwsError;

use crate::auth::caller::Caller;
use crate::encryption::{
    Encryption, KeyAccessError, KeyOperation, KeyProblem, KeyUse, TABLE_KEY_TAG,
    TABLE_VERIFIED_KEY_TAG,
};
use crate::host::Host;
use crate::table_streams::TableStream;

impl Host {
    /// Checks the KMS key that a resource names.
    ///
    /// # Errors
    /// Keys are enforced, and this one is unusable or denied to the caller.
    pub fn check_key(&self, caller: &Caller, key_use: &KeyUse<'_>) -> Result<(), KeyAccessError> {
        self.resolve_key(caller, key_use).map(drop)
    }

    /// Like [`Self::check_key`], and returns the key's ARN if keys are enforced.
    ///
    /// # Errors
    /// As [`Self::check_key`].
    pub fn resolve_key(
        &self,
        caller: &Caller,
        key_use: &KeyUse<'_>,
    ) -> Result<Option<String>, KeyAccessError> {
        match &self.ports.keys {
            _ if self.encryption() != Encryption::Present => Ok(None),
            Some(keys) => keys.check(self, caller, key_use).map(Some),
            None => Err(KeyProblem::NotFound.with(AwsError::unknown_service("kms"))),
        }
    }

    /// Checks that the caller may replace or remove a resource's key. That releases the stored data from the key, so it requires
    /// the access of a reader. A key that does not exist or cannot encrypt can always be replaced.
    ///
    /// # Errors
    /// Keys are enforced, and this one is disabled, pending deletion or denied to the caller.
    pub fn check_key_change(
        &self,
        caller: &Caller,
        current: &KeyUse<'_>,
    ) -> Result<(), KeyAccessError> {
        let key_use = KeyUse {
            operations: &[KeyOperation::Decrypt],
            ..*current
        };
        self.check_key(caller, &key_use)
            .or_else(|error| match error.problem {
                KeyProblem::NotFound | KeyProblem::InvalidUsage => Ok(()),
                problem => Err(KeyAccessError {
                    problem,
                    message: format!(
                        "Changing the key requires kms:Decrypt on the current key, which must be enabled. {}",
                        error.message
                    ),
                }),
            })
    }

    /// Checks that the caller may perform `operations` with a table's key, if it has one.
    ///
    /// # Errors
    /// As [`Self::check_key`]. A key that was never found in KMS is no error, because older releases stored any name.
    pub fn check_table_key(
        &self,
        caller: &Caller,
        table: &Table,
        operations: &[KeyOperation],
    ) -> Result<(), KeyAccessError> {
        let tags = &table.row.tags;
        let Some(key) = tags.get(TABLE_KEY_TAG) else {
            return Ok(());
        };
        let key_use = KeyUse::for_table(
            key,
            (table.account, &table.region),
            &table.row.name,
            operations,
        );
        let is_verified = tags.get(TABLE_VERIFIED_KEY_TAG) == Some(key);
        match self.check_key(caller, &key_use) {
            Err(error) if error.problem == KeyProblem::NotFound && !is_verified => Ok(()),
            result => result,
        }
    }

    /// Like [`Self::check_table_key`], for the table of a stream.
    ///
    /// # Errors
    /// As [`Self::check_table_key`].
    pub fn check_table_stream_key(
        &self,
        caller: &Caller,
        stream: &TableStream,
        operations: &[KeyOperation],
    ) -> Result<(), KeyAccessError> {
        self.broker()
            .tables()
            .find_local(stream.stream.account, &stream.region, &stream.table)
            .map_or(Ok(()), |table| {
                self.check_table_key(caller, &table, operations)
            })
    }
}
