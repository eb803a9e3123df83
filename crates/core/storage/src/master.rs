//! Master keys: each directory and each backup is encrypted under a key of its own, which stands beside it, wrapped by a master key.

use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_types::from_hex;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::seal::{KEY_BYTES, Seal};

/// A key of a directory or a backup.
pub type DataKey = Zeroizing<[u8; KEY_BYTES]>;

/// What wraps keys, wherever it is kept.
pub trait MasterKey: Send + Sync {
    /// Its name, which tells nothing of the key itself.
    fn name(&self) -> &str;
    /// Encrypts a key. May block the thread.
    ///
    /// # Errors
    /// In words, when the key cannot be asked.
    fn wrap(&self, key: &DataKey) -> Result<Vec<u8>, String>;
    /// Decrypts what [`Self::wrap`] gave. May block the thread.
    ///
    /// # Errors
    /// In words, when it is not that, or the key cannot be asked.
    fn unwrap(&self, wrapped: &[u8]) -> Result<DataKey, String>;
}

/// A key under a master key, as it stands beside what it encrypts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrappedKey {
    /// The name of the master key.
    pub master: String,
    /// The key, encrypted, in base64.
    pub key: String,
}

/// Why something encrypted cannot be read. Each sentence says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MasterKeyError {
    /// No master key was given.
    #[error(
        "the data is encrypted with the master key {0}, but no key is configured; set encryption.key_file (LEVADA_ENCRYPTION_KEY_FILE) to the file that contains the key. The data cannot be read without it"
    )]
    Missing(String),
    /// Another one was given.
    #[error(
        "the data is encrypted with the master key {wanted}, but the configured key is {given}; configure the original key, or set encryption.old_key_file to the original key to rotate to the new one"
    )]
    Other {
        /// The one that is needed.
        wanted: String,
        /// The one that was given.
        given: String,
    },
    /// The master key does not answer, or the wrapped key is damaged.
    #[error("failed to encrypt or decrypt the data key with the master key {name}: {reason}")]
    Refused {
        /// The master key.
        name: String,
        /// What is wrong.
        reason: String,
    },
}

/// The master keys that a node has.
#[derive(Clone)]
pub struct MasterKeys {
    /// Wraps new keys.
    pub current: Arc<dyn MasterKey>,
    /// Opens what it has wrapped before the current one took its place.
    pub old: Option<Arc<dyn MasterKey>>,
}

impl fmt::Debug for MasterKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MasterKeys({})", self.current.name())
    }
}

impl MasterKeys {
    /// Makes a key, and wraps it.
    ///
    /// # Errors
    /// The master key cannot be asked.
    pub fn make(&self) -> Result<(DataKey, WrappedKey), MasterKeyError> {
        let key = Zeroizing::new(rand::random());
        let wrapped = self.wrap(&key)?;
        Ok((key, wrapped))
    }

    /// A key in clear, from its hexadecimal digits.
    pub fn data_key(digits: &str) -> Option<DataKey> {
        let bytes = Zeroizing::new(from_hex(digits.as_bytes())?);
        Some(Zeroizing::new(bytes.as_slice().try_into().ok()?))
    }

    /// Wraps a key under the current master key.
    ///
    /// # Errors
    /// It cannot be asked.
    pub fn wrap(&self, key: &DataKey) -> Result<WrappedKey, MasterKeyError> {
        let master = self.current.name().to_owned();
        match self.current.wrap(key) {
            Ok(wrapped) => Ok(WrappedKey {
                master,
                key: BASE64_STANDARD.encode(wrapped),
            }),
            Err(reason) => Err(MasterKeyError::Refused {
                name: master,
                reason,
            }),
        }
    }

    /// What decrypts something beside which its wrapped key stands; `None` if it is in clear.
    ///
    /// # Errors
    /// As [`Self::unwrap`].
    pub fn seal(
        keys: Option<&Self>,
        wrapped: Option<&WrappedKey>,
    ) -> Result<Option<Arc<Seal>>, MasterKeyError> {
        let key = wrapped.map(|wrapped| Self::unwrap(keys, wrapped));
        Ok(key.transpose()?.map(|key| Arc::new(Seal::new(&key))))
    }

    /// Opens a wrapped key with whichever master key has wrapped it.
    ///
    /// # Errors
    /// None of them has, or it cannot be asked.
    pub fn unwrap(keys: Option<&Self>, wrapped: &WrappedKey) -> Result<DataKey, MasterKeyError> {
        let wanted = &wrapped.master;
        let keys = keys.ok_or_else(|| MasterKeyError::Missing(wanted.clone()))?;
        let mut all = [Some(&keys.current), keys.old.as_ref()]
            .into_iter()
            .flatten();
        let master = all.find(|master| master.name() == wanted);
        let master = master.ok_or_else(|| MasterKeyError::Other {
            wanted: wanted.clone(),
            given: keys.current.name().to_owned(),
        })?;
        let bytes = BASE64_STANDARD.decode(&wrapped.key);
        let key = bytes
            .map_err(|e| e.to_string())
            .and_then(|bytes| master.unwrap(&bytes));
        key.map_err(|reason| MasterKeyError::Refused {
            name: wanted.clone(),
            reason,
        })
    }
}

/// A master key that was given itself, by a file or a variable.
pub struct LocalKey {
    name: String,
    seal: Seal,
}

/// What a wrapped key is sealed for.
const PLACE: &[u8] = b"levada data key";
/// Characters of a key in hexadecimal digits.
const HEX_CHARS: usize = 2 * KEY_BYTES;
/// Hexadecimal digits of a name.
const NAME_DIGITS: usize = 16;

impl LocalKey {
    /// From 32 bytes. The name is made of them by a cipher that does not lead back.
    pub fn new(key: &[u8; KEY_BYTES]) -> Self {
        let seal = Seal::new(key);
        let (fingerprint, _) = seal.seal_row(0, (b"levada master key", b""));
        let mut name = levada_types::hex(&fingerprint);
        name.truncate(NAME_DIGITS);
        Self { name, seal }
    }

    /// From what a file holds: text as `openssl rand -base64 32` or `-hex 32` prints it, or the 32 bytes themselves.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let text = bytes.trim_ascii();
        let bytes: Option<Vec<u8>> = match text.len() {
            // A word of as many letters is none: it could be guessed.
            _ if bytes.len() == KEY_BYTES && !bytes.iter().all(u8::is_ascii_graphic) => {
                Some(bytes.to_vec())
            }
            HEX_CHARS => from_hex(text),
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
        Ok(self.seal.seal(PLACE, &key[..]).into())
    }

    fn unwrap(&self, wrapped: &[u8]) -> Result<DataKey, String> {
        let key = self.seal.open(PLACE, wrapped).map_err(|e| e.to_string())?;
        let key = key[..]
            .try_into()
            .map_err(|_| "the decrypted data key has an invalid length".to_owned())?;
        Ok(Zeroizing::new(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(current: u8, old: Option<u8>) -> MasterKeys {
        let key = |byte| Arc::new(LocalKey::new(&[byte; KEY_BYTES])) as Arc<dyn MasterKey>;
        MasterKeys {
            current: key(current),
            old: old.map(key),
        }
    }

    #[test]
    fn a_key_opens_under_the_master_key_that_wrapped_it() {
        let (key, wrapped) = keys(1, None).make().unwrap();
        assert_eq!(
            MasterKeys::unwrap(Some(&keys(1, None)), &wrapped),
            Ok(key.clone())
        );
        assert_eq!(
            MasterKeys::unwrap(Some(&keys(2, Some(1))), &wrapped),
            Ok(key)
        );
        let said = |keys| MasterKeys::unwrap(keys, &wrapped).unwrap_err().to_string();
        assert!(said(None).contains("LEVADA_ENCRYPTION_KEY_FILE"));
        assert!(said(Some(&keys(2, None))).contains("encryption.old_key_file"));
    }

    #[test]
    fn a_master_key_is_read_as_people_write_it() {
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
