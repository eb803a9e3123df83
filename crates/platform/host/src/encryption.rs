//! What queues, topics, streams and their like say of their encryption.
//!
//! The bytes are under the node's master key or in clear, whatever an attribute says. Where callers need not prove who they are,
//! attributes are kept and answered as by AWS, because programs compare them. Where they must, nothing is claimed that is not so.

use levada_types::{AccountId, Region};
use levada_wire::AwsError;

/// Why encryption is not turned on.
pub const NO_MASTER_KEY: &str = "Encryption at rest is unavailable because this cluster has no master key. Set encryption.key_file (LEVADA_ENCRYPTION_KEY_FILE) to enable it.";

/// What the attributes of encryption mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// Nothing: they are kept and answered.
    AsTold,
    /// There is no master key: they say so, and can't be turned on.
    Absent,
    /// There is one, and a key of KMS that they name decides who writes and reads.
    Present,
}

impl Encryption {
    /// Whether an answer may say that something is encrypted.
    pub fn may_be_claimed(self) -> bool {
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

/// What a service would ask of KMS for its caller.
#[derive(Clone, Copy, Debug)]
pub struct KeyUse<'a> {
    /// An id, an alias, or the ARN of one of them.
    pub key: &'a str,
    /// As in ARNs: `sqs`.
    pub service: &'a str,
    /// The account and the region of what names the key.
    pub place: (AccountId, &'a Region),
    /// The service's encryption context: a name, and the ARN of what names the key.
    pub context: (&'a str, &'a str),
    /// What the caller must be allowed.
    pub operations: &'a [KeyOperation],
}

/// What is wrong with a key. Each service has errors of its own for these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyProblem {
    /// It does not exist.
    NotFound,
    /// The caller may not use it.
    AccessDenied,
    /// It is disabled.
    Disabled,
    /// It is to be deleted, or has no material.
    InvalidState,
    /// It is not symmetric.
    InvalidUsage,
}

/// Why a key is not used.
#[derive(Debug)]
pub struct KeyRefusal {
    /// The kind of error.
    pub problem: KeyProblem,
    /// As KMS says it.
    pub message: String,
}

impl KeyProblem {
    /// Combines the problem with the message of a KMS error.
    pub fn with(self, error: AwsError) -> KeyRefusal {
        KeyRefusal {
            problem: self,
            message: error.message.into_owned(),
        }
    }
}
