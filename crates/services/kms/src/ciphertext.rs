//! The format of symmetric ciphertexts.
//!
//! ```text
//! version (1 byte) | key id (16) | start of the material id (4) | salt (16) | AES-256-GCM ciphertext | tag (16)
//! ```
//!
//! Each blob has its own AES key, derived from the material and the header, so a key can encrypt any number of messages. The
//! encryption context is authenticated, but not stored.

use levada_types::{from_hex, hex};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

use crate::model::{EncryptionContext, MULTI_REGION_PREFIX, Material};

const VERSION_SINGLE_REGION: u8 = 1;
const VERSION_MULTI_REGION: u8 = 2;
const KEY_ID_BYTES: usize = 16;
const MATERIAL_ID_BYTES: usize = 4;
const SALT_BYTES: usize = 16;
const HEADER_BYTES: usize = 1 + KEY_ID_BYTES + MATERIAL_ID_BYTES + SALT_BYTES;

/// Encrypts with the last of `materials`.
pub(crate) fn encrypt(
    key_id: &str,
    materials: &[Material],
    context: &EncryptionContext,
    plaintext: &[u8],
) -> Option<Vec<u8>> {
    let material = materials.last()?;
    let (version, digits) = match key_id.strip_prefix(MULTI_REGION_PREFIX) {
        Some(digits) => (VERSION_MULTI_REGION, digits.to_owned()),
        None => (VERSION_SINGLE_REGION, key_id.replace('-', "")),
    };
    let mut header = vec![version];
    header.extend(from_hex(digits.as_bytes())?);
    header.extend(from_hex(material.id.as_bytes())?.get(..MATERIAL_ID_BYTES)?);
    header.extend(rand::random::<[u8; SALT_BYTES]>());
    let mut body = plaintext.to_vec();
    derive_key(material, &header)?
        .seal_in_place_append_tag(nonce(), associated_data(&header, context), &mut body)
        .ok()?;
    Some([header, body].concat())
}

/// The key id in a blob's header. It is not authenticated yet.
pub(crate) fn key_id(blob: &[u8]) -> Option<String> {
    let header = blob.get(..HEADER_BYTES)?;
    let digits = hex(&header[1..=KEY_ID_BYTES]);
    let uuid_groups = [0..8, 8..12, 12..16, 16..20, 20..32];
    match header[0] {
        VERSION_SINGLE_REGION => Some(uuid_groups.map(|group| &digits[group]).join("-")),
        VERSION_MULTI_REGION => Some(format!("{MULTI_REGION_PREFIX}{digits}")),
        _ => None,
    }
}

/// Returns the plaintext and the material that encrypted it.
pub(crate) fn decrypt<'a>(
    materials: &'a [Material],
    context: &EncryptionContext,
    blob: &[u8],
) -> Option<(Vec<u8>, &'a Material)> {
    let (header, body) = blob.split_at_checked(HEADER_BYTES)?;
    let id_prefix = hex(&header[1 + KEY_ID_BYTES..][..MATERIAL_ID_BYTES]);
    let material = materials
        .iter()
        .find(|material| material.id.starts_with(&id_prefix))?;
    let mut body = body.to_vec();
    let plaintext = derive_key(material, header)?
        .open_in_place(nonce(), associated_data(header, context), &mut body)
        .ok()?;
    Some((plaintext.to_vec(), material))
}

/// The AES-GCM nonce. A constant is safe because each derived key encrypts one message.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

fn derive_key(material: &Material, header: &[u8]) -> Option<LessSafeKey> {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, &material.bytes()?);
    let key = UnboundKey::new(&AES_256_GCM, hmac::sign(&secret, header).as_ref());
    key.ok().map(LessSafeKey::new)
}

/// The header, followed by each name and value of the context with a length prefix.
fn associated_data(header: &[u8], context: &EncryptionContext) -> Aad<Vec<u8>> {
    let mut data = header.to_vec();
    for text in context.iter().flat_map(|(name, value)| [name, value]) {
        data.extend((text.len() as u64).to_be_bytes());
        data.extend(text.as_bytes());
    }
    Aad::from(data)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "01234567-89ab-cdef-0123-456789abcdef";

    #[test]
    fn decryption_requires_the_same_context_and_an_unmodified_blob() {
        let materials = [Material::symmetric(0), Material::symmetric(1)];
        let context = EncryptionContext::from([("tenant".into(), "a".into())]);
        let blob = encrypt(ID, &materials[..1], &context, b"hello").unwrap();
        assert_eq!(key_id(&blob).as_deref(), Some(ID));
        let expected = (b"hello".to_vec(), &materials[0]);
        assert_eq!(decrypt(&materials, &context, &blob), Some(expected));
        for other in [[].into(), [("tenan".into(), "ta".into())].into()] {
            assert_eq!(decrypt(&materials, &other, &blob), None);
        }
        for at in 0..blob.len() {
            let mut flipped = blob.clone();
            flipped[at] ^= 1;
            assert_eq!(decrypt(&materials, &context, &flipped), None, "byte {at}");
            assert_eq!(decrypt(&materials, &context, &blob[..at]), None, "cut {at}");
        }
    }

    #[test]
    fn deleted_material_does_not_act_as_an_empty_key() {
        // HMAC pads its key with zeros, so this material is equivalent to an empty one.
        let (mut materials, context) = ([Material::new(&[0], 0)], EncryptionContext::new());
        let forged = encrypt(ID, &materials, &context, b"forged").unwrap();
        materials[0].secret.clear();
        assert_eq!(decrypt(&materials, &context, &forged), None);
    }
}
