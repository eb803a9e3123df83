//! What queues, topics, streams and their like say of their encryption.
//!
//! The bytes are under the node's master key or in clear, whatever an attribute says. Where callers need not prove who they are,
//! attributes are kept and answered as by AWS, because programs compare them. Where they must, nothing is claimed that is not so.

use levada_identity::AuthMode;

use crate::front::Gateway;

/// Why encryption is not turned on.
pub(crate) const NO_MASTER_KEY: &str = "This cluster has no master key, so nothing that it stores is encrypted: encryption.key_file (LEVADA_ENCRYPTION_KEY_FILE) gives it one.";

/// What the attributes of encryption mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encryption {
    /// Nothing: they are kept and answered.
    AsTold,
    /// There is no master key: they say so, and can't be turned on.
    Absent,
    /// There is one, and a key of KMS that they name decides who writes and reads.
    Present,
}

impl Encryption {
    /// Whether an answer may say that something is encrypted.
    pub(crate) fn may_be_claimed(self) -> bool {
        self != Self::Absent
    }
}

impl Gateway {
    /// What the attributes of encryption mean at present: the cluster's mode can change at any time.
    pub(crate) fn encryption(&self) -> Encryption {
        let mode = self.identity().map(|identity| identity.mode());
        match mode.unwrap_or_else(|_| self.options.auth.assumed()) {
            AuthMode::Enforce if self.options.has_master_key => Encryption::Present,
            AuthMode::Enforce => Encryption::Absent,
            AuthMode::Open | AuthMode::Report => Encryption::AsTold,
        }
    }
}
