//! Encryption, decryption and data keys. The cryptography runs after the transaction that authorizes it.

use bytes::Bytes;
use levada_keys::Kind;
use levada_wire::AwsError;
use rand::Rng as _;

use crate::call::{Call, Result, invalid, stop_if_dry_run};
use crate::ciphertext;
use crate::key_pairs::{self, with_pair};
use crate::model::{EncryptionContext, Key};
use crate::shapes::EncryptionAlgorithmSpec::{self, RsaesOaepSha1, SymmetricDefault};
use crate::shapes::{self, DataKeySpec, ErrorKind};
use crate::specs::Primitive;

/// A key that the caller is authorized to use with this algorithm and context.
struct Cipher {
    key: Key,
    arn: String,
    algorithm: EncryptionAlgorithmSpec,
    context: EncryptionContext,
}

impl Cipher {
    async fn for_encryption(
        call: Call<'_>,
        algorithm: Option<EncryptionAlgorithmSpec>,
        context: Option<EncryptionContext>,
        dry_run: Option<bool>,
    ) -> Result<Self> {
        let algorithm = algorithm.unwrap_or(SymmetricDefault);
        let context = context.unwrap_or_default();
        let call = call.with_context(&context);
        let key = call.use_key(algorithm, dry_run).await?;
        Ok(Self {
            arn: call.key_arn(&key),
            key,
            algorithm,
            context,
        })
    }

    /// Uses the key in the blob's header if the request names none.
    async fn for_decryption(
        call: Call<'_>,
        algorithm: Option<EncryptionAlgorithmSpec>,
        context: Option<EncryptionContext>,
        blob: &[u8],
    ) -> Result<Self> {
        let algorithm = algorithm.unwrap_or(SymmetricDefault);
        let context = context.unwrap_or_default();
        let call = call.with_algorithm(algorithm).with_context(&context);
        let header_id = ciphertext::key_id(blob);
        let key = call
            .transact(&|tx| {
                if !call.key_id.is_empty() {
                    return call.key(tx);
                }
                let key = header_id.as_ref().and_then(|id| call.find_key(tx, id).ok());
                let key = key.ok_or_else(invalid_ciphertext)?;
                call.authorize(tx, &key)?;
                Ok(key)
            })
            .await?;
        if algorithm == SymmetricDefault && header_id.is_some_and(|id| id != key.id) {
            let message = "The key ID in the request does not identify a CMK that can perform this operation.";
            return Err(ErrorKind::IncorrectKey.error(message).into());
        }
        call.check_usable(&key, algorithm)?;
        Ok(Self {
            arn: call.key_arn(&key),
            key,
            algorithm,
            context,
        })
    }

    async fn encrypt(&self, plaintext: Bytes) -> Result<Bytes> {
        let (key, spec, algorithm) = (&self.key, self.key.spec(), self.algorithm);
        let blob = if let Primitive::Pair(Kind::Rsa(bits)) = spec.primitive() {
            let uses_sha1 = algorithm == RsaesOaepSha1;
            // Compute the maximum plaintext size for RSA-OAEP (RFC 8017, section 7.1.1).
            let digest_bytes = if uses_sha1 { 20 } else { 32 };
            let max = bits / 8 - 2 * digest_bytes - 2;
            if plaintext.len() > max {
                return Err(invalid(format!(
                    "Algorithm {algorithm} and key spec {spec} cannot encrypt data larger than {max} bytes."
                )));
            }
            with_pair(key, move |pair| pair.encrypt(uses_sha1, &plaintext)).await?
        } else {
            ciphertext::encrypt(&key.id, &key.materials, &self.context, &plaintext)
        };
        Ok(blob.ok_or_else(AwsError::internal_failure)?.into())
    }

    /// Returns the plaintext and, for a symmetric key, the id of the material that encrypted it.
    async fn decrypt(&self, blob: Bytes) -> Result<(Bytes, Option<String>)> {
        if self.algorithm == SymmetricDefault {
            let decrypted = ciphertext::decrypt(&self.key.materials, &self.context, &blob);
            let (plaintext, material) = decrypted.ok_or_else(invalid_ciphertext)?;
            return Ok((plaintext.into(), Some(material.id.clone())));
        }
        let uses_sha1 = self.algorithm == RsaesOaepSha1;
        let plaintext = with_pair(&self.key, move |pair| pair.decrypt(uses_sha1, &blob)).await?;
        Ok((plaintext.ok_or_else(invalid_ciphertext)?.into(), None))
    }
}

/// The error for a failed decryption. It has no message, so that it does not reveal which check failed.
fn invalid_ciphertext() -> AwsError {
    ErrorKind::InvalidCiphertext.error("")
}

pub(super) async fn encrypt(
    call: Call<'_>,
    input: shapes::EncryptRequest,
) -> Result<shapes::EncryptResponse> {
    let call = call.for_key(&input.key_id);
    let (algorithm, context) = (input.encryption_algorithm, input.encryption_context);
    let cipher = Cipher::for_encryption(call, algorithm, context, input.dry_run).await?;
    Ok(shapes::EncryptResponse {
        ciphertext_blob: Some(cipher.encrypt(input.plaintext).await?),
        key_id: Some(cipher.arn),
        encryption_algorithm: Some(cipher.algorithm),
    })
}

pub(super) async fn decrypt(
    call: Call<'_>,
    input: shapes::DecryptRequest,
) -> Result<shapes::DecryptResponse> {
    let call = call.for_key(input.key_id.as_deref().unwrap_or_default());
    let (algorithm, context) = (input.encryption_algorithm, input.encryption_context);
    let cipher = Cipher::for_decryption(call, algorithm, context, &input.ciphertext_blob).await?;
    stop_if_dry_run(input.dry_run)?;
    let (plaintext, key_material_id) = cipher.decrypt(input.ciphertext_blob).await?;
    Ok(shapes::DecryptResponse {
        plaintext: Some(plaintext),
        key_id: Some(cipher.arn),
        encryption_algorithm: Some(cipher.algorithm),
        key_material_id,
    })
}

/// Unless `SourceKeyId` is an ARN, the source key is looked up in the destination's account and region.
pub(super) async fn re_encrypt(
    call: Call<'_>,
    input: shapes::ReEncryptRequest,
) -> Result<shapes::ReEncryptResponse> {
    let source_key_id = input.source_key_id.unwrap_or_default();
    let mut to = call.for_key(&input.destination_key_id);
    let mut from = to.clone().for_key(&source_key_id);
    (from.operation, to.operation) = ("ReEncryptFrom", "ReEncryptTo");
    let source = Cipher::for_decryption(
        from,
        input.source_encryption_algorithm,
        input.source_encryption_context,
        &input.ciphertext_blob,
    )
    .await?;
    let destination = Cipher::for_encryption(
        to,
        input.destination_encryption_algorithm,
        input.destination_encryption_context,
        input.dry_run,
    )
    .await?;
    let (plaintext, source_key_material_id) = source.decrypt(input.ciphertext_blob).await?;
    Ok(shapes::ReEncryptResponse {
        ciphertext_blob: Some(destination.encrypt(plaintext).await?),
        source_key_id: Some(source.arn),
        source_encryption_algorithm: Some(source.algorithm),
        source_key_material_id,
        key_id: Some(destination.arn),
        destination_encryption_algorithm: Some(destination.algorithm),
        destination_key_material_id: destination.key.material_id(),
    })
}

pub(super) async fn data_key(
    call: Call<'_>,
    input: shapes::GenerateDataKeyRequest,
) -> Result<shapes::GenerateDataKeyResponse> {
    let call = call.for_key(&input.key_id);
    let cipher =
        Cipher::for_encryption(call, None, input.encryption_context, input.dry_run).await?;
    let plaintext = new_data_key(input.key_spec, input.number_of_bytes)?;
    Ok(shapes::GenerateDataKeyResponse {
        ciphertext_blob: Some(cipher.encrypt(plaintext.clone()).await?),
        plaintext: Some(plaintext),
        key_id: Some(cipher.arn),
        key_material_id: cipher.key.material_id(),
    })
}

pub(super) async fn data_key_without_plaintext(
    call: Call<'_>,
    input: shapes::GenerateDataKeyWithoutPlaintextRequest,
) -> Result<shapes::GenerateDataKeyWithoutPlaintextResponse> {
    let call = call.for_key(&input.key_id);
    let cipher =
        Cipher::for_encryption(call, None, input.encryption_context, input.dry_run).await?;
    let plaintext = new_data_key(input.key_spec, input.number_of_bytes)?;
    Ok(shapes::GenerateDataKeyWithoutPlaintextResponse {
        ciphertext_blob: Some(cipher.encrypt(plaintext).await?),
        key_id: Some(cipher.arn),
        key_material_id: cipher.key.material_id(),
    })
}

fn new_data_key(spec: Option<DataKeySpec>, length: Option<u32>) -> Result<Bytes> {
    match (spec, length) {
        (Some(DataKeySpec::Aes128), None) => Ok(random_bytes(16)),
        (Some(DataKeySpec::Aes256), None) => Ok(random_bytes(32)),
        (None, Some(length)) => Ok(random_bytes(length)),
        _ => Err(invalid(
            "Please specify either number of bytes or key spec.",
        )),
    }
}

pub(super) async fn data_key_pair(
    call: Call<'_>,
    input: shapes::GenerateDataKeyPairRequest,
) -> Result<shapes::GenerateDataKeyPairResponse> {
    let call = call
        .for_key(&input.key_id)
        .with("kms:DataKeyPairSpec", input.key_pair_spec);
    let cipher =
        Cipher::for_encryption(call, None, input.encryption_context, input.dry_run).await?;
    let pair = key_pairs::generate(input.key_pair_spec.name()).await?;
    Ok(shapes::GenerateDataKeyPairResponse {
        private_key_ciphertext_blob: Some(cipher.encrypt(pair.private.clone().into()).await?),
        private_key_plaintext: Some(pair.private.into()),
        public_key: Some(pair.public.into()),
        key_id: Some(cipher.arn),
        key_pair_spec: Some(input.key_pair_spec),
        key_material_id: cipher.key.material_id(),
    })
}

pub(super) async fn data_key_pair_without_plaintext(
    call: Call<'_>,
    input: shapes::GenerateDataKeyPairWithoutPlaintextRequest,
) -> Result<shapes::GenerateDataKeyPairWithoutPlaintextResponse> {
    let call = call
        .for_key(&input.key_id)
        .with("kms:DataKeyPairSpec", input.key_pair_spec);
    let cipher =
        Cipher::for_encryption(call, None, input.encryption_context, input.dry_run).await?;
    let pair = key_pairs::generate(input.key_pair_spec.name()).await?;
    Ok(shapes::GenerateDataKeyPairWithoutPlaintextResponse {
        private_key_ciphertext_blob: Some(cipher.encrypt(pair.private.into()).await?),
        public_key: Some(pair.public.into()),
        key_id: Some(cipher.arn),
        key_pair_spec: Some(input.key_pair_spec),
        key_material_id: cipher.key.material_id(),
    })
}

pub(super) async fn random(
    call: Call<'_>,
    input: shapes::GenerateRandomRequest,
) -> Result<shapes::GenerateRandomResponse> {
    call.authorize_account()?;
    let Some(length) = input.number_of_bytes else {
        return Err(invalid("NumberOfBytes is required."));
    };
    let plaintext = Some(random_bytes(length));
    Ok(shapes::GenerateRandomResponse { plaintext })
}

fn random_bytes(length: u32) -> Bytes {
    let mut bytes = vec![0; length as usize];
    rand::rng().fill_bytes(&mut bytes);
    bytes.into()
}
