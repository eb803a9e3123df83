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

    /// Encrypts a checkpoint row deterministically, so that unchanged rows can be detected and need not be rewritten.
    pub(crate) fn encrypt_row(
        &self,
        partition: u32,
        (key, value): (&[u8], &[u8]),
    ) -> (Bytes, Bytes) {
        let aad = partition.to_le_bytes();
        let encrypted_key = self.encrypt_raw(FIXED_NONCE, &aad, key);
        let value = self.encrypt_raw(FIXED_NONCE, &[&aad, key].concat(), value);
        (encrypted_key.into(), value.into())
    }

    /// Decrypts a row of a partition.
    pub(crate) fn decrypt_row(
        &self,
        partition: u32,
        (key, value): (&[u8], &[u8]),
    ) -> Result<(Bytes, Bytes), CipherError> {
        let aad = partition.to_le_bytes();
        let key = self.decrypt_raw(FIXED_NONCE, &aad, key)?;
        let value = self.decrypt_raw(FIXED_NONCE, &[&aad, &key[..]].concat(), value)?;
        Ok((key, value))
    }

    fn encrypt_raw(&self, nonce: [u8; NONCE_BYTES], aad: &[u8], record: &[u8]) -> Vec<u8> {
        let payload = Payload { msg: record, aad };
        let ciphertext = self.0.encrypt(&Nonce::from(nonce), payload);
        ciphertext.expect("a record is smaller than the cipher's 64 GiB limit")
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
    fn row_encryption_is_deterministic_and_bound_to_partition_and_key() {
        let cipher = Cipher::new(&[7; KEY_BYTES]);
        let row = (&b"key"[..], &b"value"[..]);
        let (key, value) = cipher.encrypt_row(3, row);
        assert_eq!(cipher.encrypt_row(3, row), (key.clone(), value.clone()));
        let decrypted = cipher.decrypt_row(3, (&key, &value)).unwrap();
        assert_eq!((&decrypted.0[..], &decrypted.1[..]), row);
        assert_eq!(cipher.decrypt_row(4, (&key, &value)), Err(CipherError));
        let other = cipher.encrypt_row(3, (b"kez", b"value"));
        assert_eq!(cipher.decrypt_row(3, (&other.0, &value)), Err(CipherError));
    }
}
