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
const SAME: [u8; NONCE_BYTES] = [0; NONCE_BYTES];

/// Decryption failed: the ciphertext was modified, moved, or encrypted with another key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the data cannot be decrypted: it was modified, or encrypted with a different key")]
pub struct SealError;

impl From<SealError> for std::io::Error {
    fn from(error: SealError) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, error)
    }
}

/// Encrypts and decrypts with one key.
pub struct Seal(Aes256GcmSiv);

/// Omits the key.
impl std::fmt::Debug for Seal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Cipher")
    }
}

impl Seal {
    /// Bytes that encryption adds: the nonce and the tag.
    pub(crate) const OVERHEAD_BYTES: usize = NONCE_BYTES + 16;

    /// Creates a cipher with the given key.
    pub fn new(key: &[u8; KEY_BYTES]) -> Self {
        Self(Aes256GcmSiv::new(key.into()))
    }

    /// Encrypts a record with a random nonce, and authenticates it together with the associated data `aad`.
    pub fn seal(&self, aad: &[u8], record: &[u8]) -> Bytes {
        self.seal_with_nonce(rand::random(), aad, record)
    }

    /// Like [`Self::encrypt`], but with a given nonce, so that the result is deterministic.
    pub(crate) fn seal_with_nonce(
        &self,
        nonce: [u8; NONCE_BYTES],
        aad: &[u8],
        record: &[u8],
    ) -> Bytes {
        let mut sealed = Vec::with_capacity(record.len() + Self::OVERHEAD_BYTES);
        sealed.extend_from_slice(&nonce);
        sealed.extend_from_slice(record);
        let tag = self.0.encrypt_inout_detached(
            &Nonce::from(nonce),
            aad,
            (&mut sealed[NONCE_BYTES..]).into(),
        );
        sealed.extend_from_slice(&tag.expect("a record is smaller than the cipher's 64 GiB limit"));
        sealed.into()
    }

    /// Decrypts the result of [`Self::encrypt`], given the same associated data.
    ///
    /// # Errors
    /// The ciphertext fails authentication.
    pub fn open(&self, aad: &[u8], sealed: &[u8]) -> Result<Bytes, SealError> {
        let (nonce, sealed) = sealed.split_first_chunk().ok_or(SealError)?;
        self.decrypt(*nonce, aad, sealed)
    }

    /// Encrypts a row of a partition deterministically, so that a save can detect which rows have changed.
    pub(crate) fn seal_row(&self, partition: u32, (key, value): (&[u8], &[u8])) -> (Bytes, Bytes) {
        let aad = partition.to_le_bytes();
        let sealed_key = self.encrypt(SAME, &aad, key);
        let value = self.encrypt(SAME, &[&aad, key].concat(), value);
        (sealed_key.into(), value.into())
    }

    /// Decrypts a row of a partition.
    pub(crate) fn open_row(
        &self,
        partition: u32,
        (key, value): (&[u8], &[u8]),
    ) -> Result<(Bytes, Bytes), SealError> {
        let aad = partition.to_le_bytes();
        let key = self.decrypt(SAME, &aad, key)?;
        let value = self.decrypt(SAME, &[&aad, &key[..]].concat(), value)?;
        Ok((key, value))
    }

    fn encrypt(&self, nonce: [u8; NONCE_BYTES], aad: &[u8], record: &[u8]) -> Vec<u8> {
        let payload = Payload { msg: record, aad };
        let sealed = self.0.encrypt(&Nonce::from(nonce), payload);
        sealed.expect("a record is smaller than the cipher's 64 GiB limit")
    }

    fn decrypt(
        &self,
        nonce: [u8; NONCE_BYTES],
        aad: &[u8],
        sealed: &[u8],
    ) -> Result<Bytes, SealError> {
        let payload = Payload { msg: sealed, aad };
        let record = self.0.decrypt(&Nonce::from(nonce), payload);
        record.map(Bytes::from).map_err(|_| SealError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decrypt_fails_with_wrong_aad_key_or_modified_ciphertext() {
        let seal = Seal::new(&[7; KEY_BYTES]);
        let sealed = seal.seal(b"here", b"a message");
        assert!(!sealed.windows(7).any(|w| w == b"message"));
        assert_eq!(seal.open(b"here", &sealed).unwrap(), &b"a message"[..]);
        assert_ne!(seal.seal(b"here", b"a message"), sealed);
        assert_eq!(seal.open(b"there", &sealed), Err(SealError));
        assert_eq!(
            Seal::new(&[8; KEY_BYTES]).open(b"here", &sealed),
            Err(SealError)
        );
        for at in 0..sealed.len() {
            let mut changed = sealed.to_vec();
            changed[at] ^= 1;
            assert_eq!(seal.open(b"here", &changed), Err(SealError), "byte {at}");
            assert_eq!(
                seal.open(b"here", &sealed[..at]),
                Err(SealError),
                "cut at {at}"
            );
        }
    }

    #[test]
    fn row_encryption_is_deterministic_and_bound_to_partition_and_key() {
        let seal = Seal::new(&[7; KEY_BYTES]);
        let row = (&b"key"[..], &b"value"[..]);
        let (key, value) = seal.seal_row(3, row);
        assert_eq!(seal.seal_row(3, row), (key.clone(), value.clone()));
        let opened = seal.open_row(3, (&key, &value)).unwrap();
        assert_eq!((&opened.0[..], &opened.1[..]), row);
        assert_eq!(seal.open_row(4, (&key, &value)), Err(SealError));
        let other = seal.seal_row(3, (b"kez", b"value"));
        assert_eq!(seal.open_row(3, (&other.0, &value)), Err(SealError));
    }
}
