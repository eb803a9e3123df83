//! The key that a table is said to be encrypted with.

use levada_wire::model::{Violations, input, output, values};

use super::DynamoDbError;

/// The key of AWS's own that is meant where a request names none.
pub const KEY_DEFAULT: &str = "alias/aws/dynamodb";

values! {
    /// What keeps the key.
    pub enum EncryptionType {
        /// Nobody: known, and refused.
        Aes256 = "AES256",
        /// KMS.
        #[default]
        Kms = "KMS",
    }
}

values! {
    /// How far the encryption has come.
    pub enum EncryptionStatus {
        /// It is on.
        #[default]
        Enabled = "ENABLED",
    }
}

input! {
    /// Whether a table is encrypted with a key of the account, and with which.
    pub struct EncryptionInput {
        /// Whether it is.
        pub enabled: Option<bool>,
        /// [`EncryptionType`].
        #[serde(rename = "SSEType")]
        pub encryption_type: Option<String>,
        /// The key's id, ARN or alias.
        #[serde(rename = "KMSMasterKeyId")]
        pub key: Option<String>,
    }
}

impl EncryptionInput {
    pub(super) fn check(&self, violations: &mut Violations) {
        violations.one_of::<EncryptionType>("sSESpecification.sSEType", &self.encryption_type);
    }

    pub(super) fn refusal(&self) -> Result<(), DynamoDbError> {
        let refused = |message: &str| Err(DynamoDbError::invalid(message));
        match (self.encryption_type.as_deref(), &self.key) {
            (Some("AES256"), _) => refused("The only valid SSEType is KMS"),
            (None, Some(_)) => refused("SSEType KMS is required if KMSMasterKeyId is specified"),
            _ => Ok(()),
        }
    }

    /// The key that is asked for, if one is.
    pub fn wanted(&self) -> Option<&str> {
        let is_on = self.enabled == Some(true);
        is_on.then(|| self.key.as_deref().unwrap_or(KEY_DEFAULT))
    }
}

output! {
    /// The key that a table is said to be encrypted with.
    pub struct EncryptionDescription {
        /// How far that has come.
        pub status: EncryptionStatus,
        /// What keeps the key.
        #[serde(rename = "SSEType")]
        pub encryption_type: EncryptionType,
        /// Its ARN.
        #[serde(rename = "KMSMasterKeyArn")]
        pub key_arn: String,
    }
}
