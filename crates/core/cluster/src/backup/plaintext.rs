//! The errors for a backup that is not encrypted, and whose operator has not allowed secrets in plaintext.

use super::BackupError;

/// The HTTP status with which a node rejects such a backup.
pub const PLAINTEXT_SECRETS_STATUS: u16 = 412;

impl BackupError {
    /// The cluster stores these kinds of secrets.
    pub fn plaintext_secrets(kinds: &[&str]) -> Self {
        with_remedy(&format!(
            "the backup would contain secrets in plaintext: {}",
            kinds.join(", ")
        ))
    }

    /// The node's version does not check for secrets.
    pub fn unchecked_secrets() -> Self {
        with_remedy("the backup may contain secrets in plaintext, and the node is too old to check")
    }
}

fn with_remedy(problem: &str) -> BackupError {
    BackupError::Incompatible(format!(
        "{problem}. Create a key with `openssl rand -base64 32 > backup.key`, store a copy outside this site, and specify \
         it with --key-file or LEVADA_BACKUP_KEY. To write the secrets unencrypted, use --allow-plaintext-secrets. \
         Both need a `levada backup` newer than 0.4.0"
    ))
}
