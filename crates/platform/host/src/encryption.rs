//! The meaning of the encryption attributes of queues, topics, streams and other resources.
//!
//! Stored data is encrypted by the node's master key or by its disk, or is in plaintext, regardless of these attributes. If
//! authentication is not enforced, they are stored and returned as on AWS, because tools compare them. If it is
//! enforced, encryption is reported only if data is really encrypted.

use levada_types::{AccountId, Region};
use levada_wire::AwsError;

/// The error message for enabling encryption without a master key or an encrypted disk.
pub const NO_MASTER_KEY: &str = "Encryption at rest is unavailable because this cluster has no master key. Set encryption.key_file (LEVADA_ENCRYPTION_KEY_FILE) to enable it, or encryption.disk = true (LEVADA_ENCRYPTION_DISK) if the data directory is on an encrypted disk.";

/// The reserved tag that holds a table's KMS key.
pub const TABLE_KEY_TAG: &str = "aws:levada:encryption-key";
/// The reserved tag that repeats a table's KMS key, if the key existed when it was set.
pub const TABLE_VERIFIED_KEY_TAG: &str = "aws:levada:verified-encryption-key";

/// How encryption attributes are handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// They are stored and returned, but have no effect.
    MetadataOnly,
    /// Data is stored in plaintext. Encryption is reported as off, and cannot be enabled.
    Absent,
    /// Data is encrypted at rest. The KMS key that the attributes name controls who can write and read.
    Present,
}

impl Encryption {
    /// Whether a response may report a resource as encrypted.
    pub fn may_report_enabled(self) -> bool {
        self != Self::Absent
    }
}

/// A KMS permission that using an encrypted resource requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyOperation {
    /// For writers.
    GenerateDataKey,
    /// For readers.
    Decrypt,
}

impl KeyOperation {
    /// The name of the KMS action.
    pub const fn name(self) -> &'static str {
        match self {
            Self::GenerateDataKey => "GenerateDataKey",
            Self::Decrypt => "Decrypt",
        }
    }
}

/// The KMS request that a service would make on behalf of its caller.
#[derive(Clone, Copy, Debug)]
pub struct KeyUse<'a> {
    /// A key ID, an alias, or the ARN of either.
    pub key: &'a str,
    /// The service name as in ARNs, such as `sqs`.
    pub service: &'a str,
    /// The account and region of the resource that uses the key.
    pub owner: (AccountId, &'a Region),
    /// The service's encryption context: a name, and the ARN of the resource that uses the key.
    pub context: (&'a str, &'a str),
    /// The KMS operations that the caller must be allowed.
    pub operations: &'a [KeyOperation],
}

impl<'a> KeyUse<'a> {
    /// The use of a table's key.
    pub const fn for_table(
        key: &'a str,
        owner: (AccountId, &'a Region),
        table: &'a str,
        operations: &'a [KeyOperation],
    ) -> Self {
        Self {
            key,
            service: "dynamodb",
            owner,
            context: ("aws:dynamodb:tableName", table),
            operations,
        }
    }
}

/// Why a key is unusable. Each service maps these to its own errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyProblem {
    /// It does not exist.
    NotFound,
    /// The caller may not use it.
    AccessDenied,
    /// It is disabled.
    Disabled,
    /// It is pending deletion, or has no key material.
    InvalidState,
    /// It is not symmetric.
    InvalidUsage,
}

/// The error of a KMS key check.
#[derive(Debug)]
pub struct KeyAccessError {
    /// The kind of error.
    pub problem: KeyProblem,
    /// The message of the KMS error.
    pub message: String,
}

/// For services that have no errors of their own for KMS keys.
impl From<KeyAccessError> for AwsError {
    fn from(error: KeyAccessError) -> Self {
        let message = format!("KMS key access denied error: {}", error.message);
        Self::sender(
            "com.amazon.coral.service#AccessDeniedException",
            "AccessDeniedException",
            400,
            message.into(),
        )
    }
}

impl KeyProblem {
    /// Combines the problem with the message of a KMS error.
    pub fn with(self, error: AwsError) -> KeyAccessError {
        KeyAccessError {
            problem: self,
            message: error.message.into_owned(),
        }
    }
}
