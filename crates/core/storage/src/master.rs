//! Envelope encryption: each data directory and backup has its own data key, which is stored with it, wrapped by a
//! master key.

use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_types::from_hex;
use levada_types::text_file::text_of;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::cipher::{Cipher, KEY_BYTES};

/// The key that encrypts one directory or backup.
pub type DataKey = Zeroizing<[u8; KEY_BYTES]>;

/// A key-encryption key, held locally or in an external service.
pub trait MasterKey: Send + Sync {
    /// The key's name, which reveals nothing about the key itself.
    fn name(&self) -> &str;
    /// Encrypts a data key. May block the thread.
    ///
    /// # Errors
    /// A description of the failure, if the master key is unavailable.
    fn wrap(&self, key: &DataKey) -> Result<Vec<u8>, String>;
    /// Decrypts the result of [`Self::wrap`]. May block the thread.
    ///
    /// # Errors
    /// A description of the failure, if the ciphertext is invalid or the master key is unavailable.
    fn unwrap(&self, wrapped: &[u8]) -> Result<DataKey, String>;
}

/// A data key encrypted with a master key, as stored next to the data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrappedKey {
    /// The name of the master key.
    pub master: String,
    /// The encrypted data key, in base64.
    pub key: String,
}

/// Why encrypted data cannot be read. Each message says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MasterKeyError {
    /// No master key is configured.
    #[error(
        "the data is encrypted with the master key {0}, but no key is configured; set encryption.key_file (LEVADA_ENCRYPTION_KEY_FILE) to the file that contains the key. The data cannot be read without it"
    )]
    Missing(String),
    /// A different master key is configured.
    #[error(
        "the data is encrypted with the master key {required}, but the configured key is {configured}; configure the original key, or set encryption.old_key_file to the original key to rotate to the new one"
    )]
    WrongKey {
        /// The name of the required key.
        required: String,
        /// The name of the configured key.
        configured: String,
    },
    /// The master key is unavailable, or the wrapped key is corrupt.
    #[error("failed to encrypt or decrypt the data key with the master key {name}: {reason}")]
    Failed {
        /// The name of the master key.
        name: String,
        /// A description of the failure.
        reason: String,
    },
}

/// The master keys that a node is configured with.
#[derive(Clone)]
pub struct MasterKeys {
    /// Wraps new keys.
    pub current: Arc<dyn MasterKey>,
    /// The previous master key, used only for unwrapping during a key rotation.
    pub old: Option<Arc<dyn MasterKey>>,
}

impl fmt::Debug for MasterKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MasterKeys({})", self.current.name())
    }
}

impl MasterKeys {
    /// Generates a data key, and wraps it.
    ///
    /// # Errors
    /// The master key is unavailable.
    pub fn generate(&self) -> Result<(DataKey, WrappedKey), MasterKeyError> {
        let key = Zeroizing::new(rand::random());
        let wrapped = self.wrap(&key)?;
        Ok((key, wrapped))
    }

    /// Parses a plaintext data key from hexadecimal digits.
    pub fn data_key(digits: &str) -> Option<DataKey> {
        let bytes = Zeroizing::new(from_hex(digits.as_bytes())?);
        Some(Zeroizing::new(bytes.as_slice().try_into().ok()?))
    }

    /// Wraps a data key with the current master key.
    ///
    /// # Errors
    /// The master key is unavailable.
    pub fn wrap(&self, key: &DataKey) -> Result<WrappedKey, MasterKeyError> {
        let master = self.current.name().to_owned();
        match self.current.wrap(key) {
            Ok(wrapped) => Ok(WrappedKey {
                master,
                key: BASE64_STANDARD.encode(wrapped),
            }),
            Err(reason) => Err(MasterKeyError::Failed {
                name: master,
                reason,
            }),
        }
    }

    /// Returns the cipher for a wrapped key, or `None` if there is no such key because the data is not encrypted.
    ///
    /// # Errors
    /// See [`Self::unwrap`].
    pub fn cipher(
        keys: Option<&Self>,
        wrapped: Option<&WrappedKey>,
    ) -> Result<Option<Arc<Cipher>>, MasterKeyError> {
        let key = wrapped.map(|wrapped| Self::unwrap(keys, wrapped));
        Ok(key.transpose()?.map(|key| Arc::new(Cipher::new(&key))))
    }

    /// Unwraps a data key with whichever master key wrapped it.
    ///
    /// # Errors
    /// That master key is not configured, or is unavailable.
    pub fn unwrap(keys: Option<&Self>, wrapped: &WrappedKey) -> Result<DataKey, MasterKeyError> {
        let required = &wrapped.master;
        let keys = keys.ok_or_else(|| MasterKeyError::Missing(required.clone()))?;
        let mut all = [Some(&keys.current), keys.old.as_ref()]
            .into_iter()
            .flatten();
        let master = all.find(|master| master.name() == required);
        let master = master.ok_or_else(|| MasterKeyError::WrongKey {
            required: required.clone(),
            configured: keys.current.name().to_owned(),
        })?;
        let bytes = BASE64_STANDARD.decode(&wrapped.key);
        let key = bytes
            .map_err(|e| e.to_string())
            .and_then(|bytes| master.unwrap(&bytes));
        key.map_err(|reason| MasterKeyError::Failed {
            name: required.clone(),
            reason,
        })
    }
}

/// A master key whose bytes are provided directly, in a file or an environment variable.
pub struct LocalKey {
    name: String,
    cipher: Cipher,
}

/// The associated data for wrapping a data key.
const WRAP_AAD: &[u8] = b"levada data key";
/// Length of a key in hexadecimal digits.
const KEY_HEX_DIGITS: usize = 2 * KEY_BYTES;
/// Length of a key's name in hexadecimal digits.
const KEY_NAME_HEX_DIGITS: usize = 16;

impl LocalKey {
    /// Creates a key from 32 bytes. Its name is a one-way fingerprint of them.
    pub fn new(key: &[u8; KEY_BYTES]) -> Self {
        let cipher = Cipher::new(key);
        let fingerprint = cipher.encrypt_deterministically(&[0; 4], b"levada master key");
        let mut name = levada_types::hex(&fingerprint);
        name.truncate(KEY_NAME_HEX_DIGITS);
        Self { name, cipher }
    }

    /// Parses a key file: the output of `openssl rand -base64 32` or `-hex 32`, or 32 raw bytes.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        // 32 printable characters are not accepted as raw bytes, because they could be a guessable password.
        if let Ok(raw) = bytes.try_into()
            && !bytes.iter().all(u8::is_ascii_graphic)
        {
            return Some(Self::new(raw));
        }
        let text = Zeroizing::new(text_of(bytes).ok()?);
        let text = text.as_bytes().trim_ascii();
        let bytes: Option<Vec<u8>> = match text.len() {
            KEY_HEX_DIGITS => from_hex(text),
            _ => BASE64_STANDARD.decode(text).ok(),
        };
        let bytes = Zeroizing::new(bytes?);
        bytes.as_slice().try_into().ok().map(Self::new)
    }
}

impl MasterKey for LocalKey {
    fn name(&self) -> &str {
        &self.name
    }

    fn wrap(&self, key: &DataKey) -> Result<Vec<u8>, String> {
        Ok(self.cipher.encrypt(WRAP_AAD, &key[..]).into())
    }

    fn unwrap(&self, wrapped: &[u8]) -> Result<DataKey, String> {
        let key = self
            .cipher
            .decrypt(WRAP_AAD, wrapped)
            .map_err(|e| e.to_string())?;
        let key = key[..]
            .try_into()
            .map_err(|_| "the decrypted data key has an invalid length".to_owned())?;
        Ok(Zeroizing::new(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_file_may_have_a_byte_order_mark() {
        let text = format!("\u{feff}{}\r\n", BASE64_STANDARD.encode([7; KEY_BYTES]));
        let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        for bytes in [text.as_bytes(), &utf16] {
            let key = LocalKey::parse(bytes).unwrap();
            assert_eq!(key.name(), LocalKey::new(&[7; KEY_BYTES]).name());
        }
    }

    fn keys(current: u8, old: Option<u8>) -> MasterKeys {
        let key = |byte| Arc::new(LocalKey::new(&[byte; KEY_BYTES])) as Arc<dyn MasterKey>;
        MasterKeys {
            current: key(current),
            old: old.map(key),
        }
    }

    #[test]
    fn data_key_unwraps_only_with_its_master_key() {
        let (key, wrapped) = keys(1, None).generate().unwrap();
        assert_eq!(
            MasterKeys::unwrap(Some(&keys(1, None)), &wrapped),
            Ok(key.clone())
        );
        assert_eq!(
            MasterKeys::unwrap(Some(&keys(2, Some(1))), &wrapped),
            Ok(key)
        );
        let message = |keys| MasterKeys::unwrap(keys, &wrapped).unwrap_err().to_string();
        assert!(message(None).contains("LEVADA_ENCRYPTION_KEY_FILE"));
        assert!(message(Some(&keys(2, None))).contains("encryption.old_key_file"));
    }

    #[test]
    fn master_key_parses_from_base64_hex_or_raw_bytes() {
        let name = LocalKey::new(&[0xab; KEY_BYTES]).name;
        for text in [
            format!("{}\n", BASE64_STANDARD.encode([0xab; KEY_BYTES])),
            "ab".repeat(KEY_BYTES),
            format!(" {}\r\n", "AB".repeat(KEY_BYTES)),
        ] {
            assert_eq!(
                LocalKey::parse(text.as_bytes()).map(|key| key.name),
                Some(name.clone()),
                "{text}"
            );
        }
        let raw = LocalKey::parse(&[0xab; KEY_BYTES]);
        assert_eq!(raw.map(|key| key.name), Some(name));
        for text in [
            "",
            "short",
            "zz",
            "a-word-that-has-32-letters-itsel",
            &"g".repeat(64),
            &"a".repeat(63),
        ] {
            assert!(LocalKey::parse(text.as_bytes()).is_none(), "{text}");
        }
    }
}
