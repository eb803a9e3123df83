//! The server-side encryption settings of a table, which are only stored and reported.

use levada_wire::model::{Violations, input, output, values};

use super::DynamoDbError;

/// The AWS managed key, which applies if a request specifies none.
pub const KEY_DEFAULT: &str = "alias/aws/dynamodb";

values! {
    /// The type of server-side encryption.
    pub enum EncryptionType {
        /// Defined in the model, but rejected.
        Aes256 = "AES256",
        /// KMS.
        #[default]
        Kms = "KMS",
    }
}

values! {
    /// The status of server-side encryption.
    pub enum EncryptionStatus {
        /// Encryption is enabled.
        #[default]
        Enabled = "ENABLED",
    }
}

input! {
    /// The requested server-side encryption settings.
    pub struct EncryptionInput {
        /// Whether to encrypt with a KMS key.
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

    pub(super) fn check_arguments(&self) -> Result<(), DynamoDbError> {
        let invalid = |message: &str| Err(DynamoDbError::invalid(message));
        match (self.encryption_type.as_deref(), &self.key) {
            (Some("AES256"), _) => invalid("The only valid SSEType is KMS"),
            (None, Some(_)) => invalid("SSEType KMS is required if KMSMasterKeyId is specified"),
            _ => Ok(()),
        }
    }

    /// The requested key, if encryption is enabled.
    pub fn requested_key(&self) -> Option<&str> {
        let is_on = self.enabled == Some(true);
        is_on.then(|| self.key.as_deref().unwrap_or(KEY_DEFAULT))
    }
}

output! {
    /// The reported server-side encryption settings.
    pub struct EncryptionDescription {
        /// The status.
        pub status: EncryptionStatus,
        /// The type of encryption.
        #[serde(rename = "SSEType")]
        pub encryption_type: EncryptionType,
        /// The key's ARN.
        #[serde(rename = "KMSMasterKeyArn")]
        pub key_arn: String,
    }
}
