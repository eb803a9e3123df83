//! `[encryption]`: the master key under which the node's data is encrypted.

use std::path::PathBuf;

use super::environment::overlay;
use super::{ConfigError, Secret, file};

/// The master keys that encrypt a node's data and backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encryption {
    /// The current key.
    pub key: MasterKeySource,
    /// A file with the previous key.
    pub old_key_file: Option<PathBuf>,
}

/// The source of a master key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MasterKeySource {
    /// In a file.
    File(PathBuf),
    /// In the setting itself.
    Text(Secret),
    /// In a KMS, which is called at each start and never reveals the key.
    Kms {
        /// Its ID, ARN or alias.
        key: String,
        /// The KMS endpoint. The default is AWS's endpoint for the region.
        endpoint: Option<String>,
    },
}

/// Fills in the defaults of `[encryption]`. Without any setting, encryption is off.
pub(super) fn complete(file: file::Encryption) -> Result<Option<Encryption>, ConfigError> {
    let inconsistent = |text: &str| Err(ConfigError::Inconsistent(text.to_owned()));
    let key = match (file.key_file, file.key, file.kms_key) {
        (Some(path), None, None) => MasterKeySource::File(path),
        (None, Some(text), None) => MasterKeySource::Text(Secret(text)),
        (None, None, Some(key)) => MasterKeySource::Kms {
            key,
            endpoint: file.kms_endpoint,
        },
        (None, None, None) if file.old_key_file.is_some() => {
            return inconsistent(
                "encryption.old_key_file requires a new master key; set encryption.key_file or encryption.kms_key",
            );
        }
        (None, None, None) if file.kms_endpoint.is_some() => {
            return inconsistent(
                "encryption.kms_endpoint requires encryption.kms_key; set it to the KMS key to use",
            );
        }
        (None, None, None) => return Ok(None),
        _ => {
            return inconsistent(
                "only one of encryption.key_file, encryption.key and encryption.kms_key can be set",
            );
        }
    };
    Ok(Some(Encryption {
        key,
        old_key_file: file.old_key_file,
    }))
}

impl Encryption {
    /// Reads the settings from the environment alone, for commands that load no configuration file.
    pub fn from_variables(
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, ConfigError> {
        let mut configured = file::File::default();
        overlay(&mut configured, &variable)?;
        complete(configured.encryption)
    }
}
