//! Signatures, MACs, key agreement and public keys.

use levada_keys::{Hash, Mac};
use levada_wire::AwsError;

use crate::call::{Call, Result, invalid};
use crate::key_pairs::with_pair;
use crate::model::Key;
use crate::shapes::{self, ErrorKind, MessageType, SigningAlgorithmSpec};
use crate::specs::{Algorithm, Primitive};

pub(super) async fn sign(
    call: Call<'_>,
    input: shapes::SignRequest,
) -> Result<shapes::SignResponse> {
    let kind = input.message_type.unwrap_or(MessageType::Raw);
    let call = call.for_key(&input.key_id).with("kms:MessageType", kind);
    let key = call.use_key(input.signing_algorithm, input.dry_run).await?;
    let digest = digest(&input.message, kind, input.signing_algorithm)?;
    let (scheme, hash) = input.signing_algorithm.parameters();
    let signature = with_pair(&key, move |pair| pair.sign(scheme, hash, &digest)).await?;
    Ok(shapes::SignResponse {
        key_id: Some(call.key_arn(&key)),
        signature: Some(signature.ok_or_else(AwsError::internal_failure)?.into()),
        signing_algorithm: Some(input.signing_algorithm),
    })
}

pub(super) async fn verify(
    call: Call<'_>,
    input: shapes::VerifyRequest,
) -> Result<shapes::VerifyResponse> {
    let kind = input.message_type.unwrap_or(MessageType::Raw);
    let call = call.for_key(&input.key_id).with("kms:MessageType", kind);
    let key = call.use_key(input.signing_algorithm, input.dry_run).await?;
    let digest = digest(&input.message, kind, input.signing_algorithm)?;
    let (scheme, hash) = input.signing_algorithm.parameters();
    with_pair(&key, move |pair| {
        pair.verify(scheme, hash, &digest, &input.signature)
    })
    .await?
    .ok_or_else(|| ErrorKind::KMSInvalidSignature.error(""))?;
    Ok(shapes::VerifyResponse {
        key_id: Some(call.key_arn(&key)),
        signature_valid: Some(true),
        signing_algorithm: Some(input.signing_algorithm),
    })
}

fn digest(message: &[u8], kind: MessageType, algorithm: SigningAlgorithmSpec) -> Result<Vec<u8>> {
    let (_, hash) = algorithm.parameters();
    match kind {
        MessageType::Raw => Ok(hash.digest(message)),
        MessageType::Digest if message.len() == hash.len() => Ok(message.to_vec()),
        MessageType::Digest => Err(invalid(format!(
            "Digest is invalid length for algorithm {algorithm}."
        ))),
    }
}

pub(super) async fn generate_mac(
    call: Call<'_>,
    input: shapes::GenerateMacRequest,
) -> Result<shapes::GenerateMacResponse> {
    let call = call.for_key(&input.key_id);
    let key = call.use_key(input.mac_algorithm, input.dry_run).await?;
    let (hash, secret) = hmac_key(&key)?;
    let mac = Mac::new(hash, &secret).compute(&input.message);
    Ok(shapes::GenerateMacResponse {
        key_id: Some(call.key_arn(&key)),
        mac: Some(mac.map_err(|_| AwsError::internal_failure())?.into()),
        mac_algorithm: Some(input.mac_algorithm),
    })
}

pub(super) async fn verify_mac(
    call: Call<'_>,
    input: shapes::VerifyMacRequest,
) -> Result<shapes::VerifyMacResponse> {
    let call = call.for_key(&input.key_id);
    let key = call.use_key(input.mac_algorithm, input.dry_run).await?;
    let (hash, secret) = hmac_key(&key)?;
    Mac::new(hash, &secret)
        .check(&input.message, &input.mac)
        .map_err(|_| ErrorKind::KMSInvalidMac.error(""))?;
    Ok(shapes::VerifyMacResponse {
        key_id: Some(call.key_arn(&key)),
        mac_valid: Some(true),
        mac_algorithm: Some(input.mac_algorithm),
    })
}

fn hmac_key(key: &Key) -> Result<(Hash, Vec<u8>)> {
    match (key.spec().primitive(), key.secret()) {
        (Primitive::Hmac(hash), Some(secret)) => Ok((hash, secret)),
        _ => Err(AwsError::internal_failure().into()),
    }
}

pub(super) async fn derive_shared_secret(
    call: Call<'_>,
    input: shapes::DeriveSharedSecretRequest,
) -> Result<shapes::DeriveSharedSecretResponse> {
    let (call, algorithm) = (call.for_key(&input.key_id), input.key_agreement_algorithm);
    let key = call.use_key(algorithm, input.dry_run).await?;
    let Some(secret) = with_pair(&key, move |pair| pair.agree(&input.public_key)).await? else {
        let message = format!("PublicKey must be a DER-encoded {} public key.", key.spec());
        return Err(invalid(message));
    };
    Ok(shapes::DeriveSharedSecretResponse {
        key_id: Some(call.key_arn(&key)),
        shared_secret: Some(secret.into()),
        key_agreement_algorithm: Some(algorithm),
        key_origin: Some(key.origin()),
    })
}

pub(super) async fn get_public_key(
    call: Call<'_>,
    input: shapes::GetPublicKeyRequest,
) -> Result<shapes::GetPublicKeyResponse> {
    let call = call.for_key(&input.key_id);
    let key = call.read_key().await?;
    call.check_enabled(&key)?;
    let (spec, usage) = (key.spec(), key.usage());
    let Some(public) = with_pair(&key, |pair| pair.public()).await? else {
        let problem = format!("has no public key: its key spec is {spec}.");
        return Err(call.key_error(ErrorKind::UnsupportedOperation, &key, &problem));
    };
    Ok(shapes::GetPublicKeyResponse {
        key_id: Some(call.key_arn(&key)),
        public_key: Some(public.into()),
        customer_master_key_spec: Some(spec),
        key_spec: Some(spec),
        key_usage: Some(usage),
        encryption_algorithms: Algorithm::list(spec, usage),
        signing_algorithms: Algorithm::list(spec, usage),
        key_agreement_algorithms: Algorithm::list(spec, usage),
    })
}
