//! Encrypts stored data record by record, with one key per directory or backup.
//!
//! ```text
//! encrypted record    { nonce 12 bytes, ciphertext, tag 16 bytes }
//! ```
//!
//! The cipher is AES-256-GCM-SIV (RFC 8452). The associated data (AAD) binds a record to its location, such as an
//! entry's index in its log, so a record that is moved fails to decrypt.

use aes_gcm_siv::aead::{Aead as _, AeadInOut as _, Payload};
use aes_gcm_siv::{Aes256GcmSiv, KeyInit as _, Nonce};
use bytes::Bytes;

/// The size of a key in bytes.
pub const KEY_BYTES: usize = 32;
const NONCE_BYTES: usize = 12;
/// The nonce for deterministic encryption. GCM-SIV is nonce-misuse resistant, so this reveals only which plaintexts are
/// equal.
const FIXED_NONCE: [u8; NONCE_BYTES] = [0; NONCE_BYTES];

/// Decryption failed: the ciphertext was modified, moved, or encrypted with another key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the data cannot be decrypted: it was modified, or encrypted with a different key")]
pub struct CipherError;

impl From<CipherError> for std::io::Error {
    fn from(error: CipherError) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, error)
    }
}

/// Encrypts and decrypts with one key.
pub struct Cipher(Aes256GcmSiv);

/// Omits the key from debug output.
impl std::fmt::Debug for Cipher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Cipher")
    }
}

impl Cipher {
    /// Bytes that encryption adds: the nonce and the tag.
    pub(crate) const OVERHEAD_BYTES: usize = NONCE_BYTES + 16;

    /// Creates a cipher with the given key.
    pub fn new(key: &[u8; KEY_BYTES]) -> Self {
        Self(Aes256GcmSiv::new(key.into()))
    }

    /// Encrypts a record with a random nonce, and authenticates it together with the associated data `aad`.
    pub fn encrypt(&self, aad: &[u8], record: &[u8]) -> Bytes {
        self.encrypt_with_nonce(rand::random(), aad, record)
    }

    /// Like [`Self::encrypt`], but with a given nonce, so that the result is deterministic.
    pub(crate) fn encrypt_with_nonce(
        &self,
        nonce: [u8; NONCE_BYTES],
        aad: &[u8],
        record: &[u8],
    ) -> Bytes {
        let mut ciphertext = Vec::with_capacity(record.len() + Self::OVERHEAD_BYTES);
        ciphertext.extend_from_slice(&nonce);
        ciphertext.extend_from_slice(record);
        let tag = self.0.encrypt_inout_detached(
            &Nonce::from(nonce),
            aad,
            (&mut ciphertext[NONCE_BYTES..]).into(),
        );
        ciphertext
            .extend_from_slice(&tag.expect("a record is smaller than the cipher's 64 GiB limit"));
        ciphertext.into()
    }

    /// Decrypts the result of [`Self::encrypt`], given the same associated data.
    ///
    /// # Errors
    /// The ciphertext fails authentication.
    pub fn decrypt(&self, aad: &[u8], ciphertext: &[u8]) -> Result<Bytes, CipherError> {
        let (nonce, ciphertext) = ciphertext.split_first_chunk().ok_or(CipherError)?;
        self.decrypt_raw(*nonce, aad, ciphertext)
    }

    /// Encrypts without a nonce, so that equal records have equal ciphertexts.
    pub(crate) fn encrypt_deterministically(&self, aad: &[u8], record: &[u8]) -> Bytes {
        self.encrypt_with_nonce(FIXED_NONCE, aad, record)
            .slice(NONCE_BYTES..)
    }

    /// Decrypts the result of [`Self::encrypt_deterministically`].
    pub(crate) fn decrypt_deterministically(
        &self,
        aad: &[u8],
        ciphertext: &[u8],
    ) -> Result<Bytes, CipherError> {
        self.decrypt_raw(FIXED_NONCE, aad, ciphertext)
    }

    fn decrypt_raw(
        &self,
        nonce: [u8; NONCE_BYTES],
        aad: &[u8],
        ciphertext: &[u8],
    ) -> Result<Bytes, CipherError> {
        let payload = Payload {
            msg: ciphertext,
            aad,
        };
        let record = self.0.decrypt(&Nonce::from(nonce), payload);
        record.map(Bytes::from).map_err(|_| CipherError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decrypt_fails_with_wrong_aad_key_or_modified_ciphertext() {
        let cipher = Cipher::new(&[7; KEY_BYTES]);
        let ciphertext = cipher.encrypt(b"here", b"a message");
        assert!(!ciphertext.windows(7).any(|w| w == b"message"));
        assert_eq!(
            cipher.decrypt(b"here", &ciphertext).unwrap(),
            &b"a message"[..]
        );
        assert_ne!(cipher.encrypt(b"here", b"a message"), ciphertext);
        assert_eq!(cipher.decrypt(b"there", &ciphertext), Err(CipherError));
        assert_eq!(
            Cipher::new(&[8; KEY_BYTES]).decrypt(b"here", &ciphertext),
            Err(CipherError)
        );
        for at in 0..ciphertext.len() {
            let mut changed = ciphertext.to_vec();
            changed[at] ^= 1;
            assert_eq!(
                cipher.decrypt(b"here", &changed),
                Err(CipherError),
                "byte {at}"
            );
            assert_eq!(
                cipher.decrypt(b"here", &ciphertext[..at]),
                Err(CipherError),
                "cut at {at}"
            );
        }
    }

    #[test]
    fn deterministic_encryption_is_bound_to_its_associated_data() {
        let cipher = Cipher::new(&[7; KEY_BYTES]);
        let encrypted = cipher.encrypt_deterministically(b"here", b"value");
        assert_eq!(
            cipher.encrypt_deterministically(b"here", b"value"),
            encrypted
        );
        assert_eq!(
            cipher
                .decrypt_deterministically(b"here", &encrypted)
                .unwrap(),
            &b"value"[..]
        );
        assert_eq!(
            cipher.decrypt_deterministically(b"there", &encrypted),
            Err(CipherError)
        );
    }
}
