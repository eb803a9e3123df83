//! Imported key material.
//!
//! The client wraps the material with a one-time RSA key. That key's private half travels in the import token, encrypted, so the
//! server stores nothing between the two requests.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_identity::Transaction;
use levada_keys::{Kind, Pair, unwrap_key};
use levada_types::Timestamp;
use levada_wire::AwsError;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use crate::call::{Call, Result, invalid};
use crate::model::{DAY_MS, EncryptionContext, Key, Material, SYMMETRIC_KEY_BYTES};
use crate::shapes::{self, AlgorithmSpec, ErrorKind, ExpirationModelType, ImportType, OriginType};
use crate::specs::Primitive;
use crate::{ciphertext, key_pairs, store};

/// The lifetime of an import token at AWS.
const TOKEN_LIFETIME_MS: u64 = DAY_MS;
/// Maximum size of an imported HMAC key: the block size of SHA-512.
const HMAC_KEY_BYTES_MAX: usize = 128;

#[derive(Serialize, Deserialize)]
struct ImportToken {
    #[serde(rename = "until_ms")]
    expires_ms: u64,
    algorithm: AlgorithmSpec,
    /// The wrapping key's private half, in base64.
    private: String,
}

impl ImportToken {
    fn encrypt(&self, key: &Key) -> Option<Vec<u8>> {
        let (materials, context) = (key.import_token_key.as_slice(), EncryptionContext::new());
        let json = serde_json::to_vec(self).ok()?;
        ciphertext::encrypt(&key.id, materials, &context, &json)
    }

    fn decrypt(key: &Key, blob: &[u8]) -> Option<Self> {
        let (materials, context) = (key.import_token_key.as_slice(), EncryptionContext::new());
        serde_json::from_slice(&ciphertext::decrypt(materials, &context, blob)?.0).ok()
    }

    /// Decrypts key material, and checks that it fits the key's spec.
    fn unwrap_material(&self, wrapped: &[u8], primitive: Primitive) -> Option<Vec<u8>> {
        let private = BASE64_STANDARD.decode(&self.private).ok()?;
        // Pass 0 as the RSA key size, which is used only for generating a key pair.
        let pair = Pair::new(Kind::Rsa(0), &private);
        let secret = match self.algorithm {
            AlgorithmSpec::RsaesOaepSha1 => pair.decrypt(true, wrapped),
            AlgorithmSpec::RsaesOaepSha256 => pair.decrypt(false, wrapped),
            AlgorithmSpec::RsaAesKeyWrapSha1 => unwrap_key(&pair, true, wrapped),
            AlgorithmSpec::RsaAesKeyWrapSha256 => unwrap_key(&pair, false, wrapped),
        };
        secret.ok().filter(|secret| match primitive {
            Primitive::Aes => secret.len() == SYMMETRIC_KEY_BYTES,
            Primitive::Hmac(hash) => (hash.len()..=HMAC_KEY_BYTES_MAX).contains(&secret.len()),
            Primitive::Pair(kind) => Pair::new(kind, secret).public().is_ok(),
        })
    }
}

pub(super) async fn get_parameters(
    call: Call<'_>,
    input: shapes::GetParametersForImportRequest,
) -> Result<shapes::GetParametersForImportResponse> {
    let call = call
        .for_key(&input.key_id)
        .with("kms:WrappingAlgorithm", input.wrapping_algorithm)
        .with("kms:WrappingKeySpec", input.wrapping_key_spec);
    let key = call.transact(&|tx| external_key(&call, tx)).await?;
    let pair = key_pairs::generate(input.wrapping_key_spec.name()).await?;
    let token = ImportToken {
        expires_ms: call.host.now_ms() + TOKEN_LIFETIME_MS,
        algorithm: input.wrapping_algorithm,
        private: BASE64_STANDARD.encode(pair.private),
    };
    let blob = token.encrypt(&key).ok_or_else(AwsError::internal_failure)?;
    Ok(shapes::GetParametersForImportResponse {
        key_id: Some(call.key_arn(&key)),
        import_token: Some(blob.into()),
        public_key: Some(pair.public.into()),
        parameters_valid_to: Some(Timestamp::from_millis(token.expires_ms)),
    })
}

pub(super) async fn import(
    call: Call<'_>,
    input: shapes::ImportKeyMaterialRequest,
) -> Result<shapes::ImportKeyMaterialResponse> {
    let call = call
        .for_key(&input.key_id)
        .with_all("kms:ExpirationModel", input.expiration_model);
    let key = call.transact(&|tx| external_key(&call, tx)).await?;
    let token = ImportToken::decrypt(&key, &input.import_token);
    let token = token.ok_or_else(|| ErrorKind::InvalidImportToken.error(""))?;
    if token.expires_ms <= call.host.now_ms() {
        return Err(ErrorKind::ExpiredImportToken.error("").into());
    }
    let (wrapped, primitive) = (input.encrypted_key_material, key.spec().primitive());
    let secret = key_pairs::run(move || token.unwrap_material(&wrapped, primitive)).await?;
    let secret = secret.ok_or_else(|| ErrorKind::InvalidCiphertext.error(""))?;
    let expires_ms = match (input.expiration_model, input.valid_to) {
        (Some(ExpirationModelType::KeyMaterialDoesNotExpire), _) => None,
        (_, Some(time)) => Some(time.as_millis()),
        (_, None) => {
            let message =
                "A validTo date must be set if the ExpirationModel is KEY_MATERIAL_EXPIRES";
            return Err(invalid(message));
        }
    };
    let material = Material {
        // Derived from the secret, so that a reimport is recognized after the secret was deleted.
        id: levada_types::hex(digest(&SHA256, &[key.id.as_bytes(), &secret].concat()).as_ref()),
        description: input.key_material_description,
        expires_ms,
        ..Material::new(&secret, call.host.now_ms())
    };
    if input.key_material_id.is_some_and(|id| id != material.id) {
        let message = "The key material does not match KeyMaterialId.";
        return Err(ErrorKind::IncorrectKeyMaterial.error(message).into());
    }
    call.transact(&|tx| {
        let mut key = external_key(&call, tx)?;
        let shared_ms = key.material_expires_ms.take();
        for other in key.materials.iter_mut().chain(&mut key.pending_material) {
            other.expires_ms = other.expires_ms.or(shared_ms);
        }
        add_material(&mut key, material.clone(), input.import_type)?;
        if key.materials.len() == 1 && key.pending_material.is_none() {
            key.material_expires_ms = expires_ms;
        }
        store::put_key(tx, &key);
        Ok(shapes::ImportKeyMaterialResponse {
            key_id: Some(call.key_arn(&key)),
            key_material_id: key.spec.is_none().then(|| material.id.clone()),
        })
    })
    .await
}

fn add_material(key: &mut Key, material: Material, import_type: Option<ImportType>) -> Result<()> {
    let mut known = key.materials.iter_mut().chain(&mut key.pending_material);
    if let Some(known) = known.find(|known| known.id == material.id) {
        (known.secret, known.expires_ms) = (material.secret, material.expires_ms);
        known.description = material.description.or(known.description.take());
    } else if key.materials.is_empty() {
        key.materials.push(material);
    } else if import_type == Some(ImportType::NewKeyMaterial) {
        key.pending_material = Some(material);
    } else {
        return Err(ErrorKind::IncorrectKeyMaterial.error("").into());
    }
    Ok(())
}

/// Deletes the named material, or all. Ids remain, so that the same material can be imported again.
pub(super) async fn delete(
    call: Call<'_>,
    input: shapes::DeleteImportedKeyMaterialRequest,
) -> Result<shapes::DeleteImportedKeyMaterialResponse> {
    let call = call.for_key(&input.key_id);
    let id = input.key_material_id;
    let is_named = |material: &Material| id.as_ref().is_none_or(|id| *id == material.id);
    call.transact(&|tx| {
        let mut key = external_key(&call, tx)?;
        let pending = key.pending_material.take_if(|material| is_named(material));
        if id.is_some() && pending.is_none() && !key.materials.iter().any(is_named) {
            let problem = "has no key material with this KeyMaterialId.";
            return Err(call.key_error(ErrorKind::NotFound, &key, problem));
        }
        for material in &mut key.materials {
            if is_named(material) {
                material.secret.clear();
            }
        }
        if id.is_none() {
            key.material_expires_ms = None;
        }
        store::put_key(tx, &key);
        Ok(shapes::DeleteImportedKeyMaterialResponse {
            key_id: Some(call.key_arn(&key)),
            key_material_id: id.clone().or_else(|| key.material_id()),
        })
    })
    .await
}

fn external_key(call: &Call<'_>, tx: &Transaction<'_>) -> Result<Key> {
    let key = call.mutable_key(tx)?;
    if key.origin() != OriginType::External {
        let problem = "origin is AWS_KMS which is not valid for this operation.";
        return Err(call.key_error(ErrorKind::UnsupportedOperation, &key, problem));
    }
    Ok(key)
}
