//! S3's variant of Signature Version 4. The path is not normalized, and the signature covers a declared hash instead of the body.
//! The reader of the body must verify that hash, or the signature of each chunk.

use http::request::Parts;
use percent_encoding::percent_decode_str;
use ring::hmac;

use super::canonical::{encode, names};
use super::verify::{constant_time_eq, digits, hash_digits};
use super::{ALGORITHM, Signature, Signed, SigningKey, SigningParams};
use crate::error::AwsError;
use crate::s3::CONTENT_SHA256;

const UNSIGNED_PAYLOAD: &[u8] = b"UNSIGNED-PAYLOAD";

impl Signature {
    /// Verifies the head of an S3 request. `hosts` are the names by which the client may have called this server.
    ///
    /// # Errors
    /// The signature is wrong, or does not cover all `x-amz-*` headers.
    pub fn verify_s3(
        &self,
        head: &Parts,
        params: &SigningParams,
        key: SigningKey,
        hosts: &[&[u8]],
    ) -> Result<ChunkVerifier, AwsError> {
        // Otherwise `x-amz-copy-source` would turn a presigned upload into a read of any object of the signer.
        let is_signed = |name: &str| {
            names(&self.signed_headers).any(|signed| signed.eq_ignore_ascii_case(name.as_bytes()))
        };
        for name in head.headers.keys().map(http::HeaderName::as_str) {
            if name.starts_with("x-amz-") && name != CONTENT_SHA256 && !is_signed(name) {
                return Err(AwsError::access_denied(format!(
                    "There were headers present in the request which were not signed: {name}"
                )));
            }
        }
        let body_hash = match head.headers.get(CONTENT_SHA256) {
            Some(hash) if !self.presigned || is_signed(CONTENT_SHA256) => hash.as_bytes(),
            _ if self.presigned => UNSIGNED_PAYLOAD,
            _ => {
                let message = format!("Missing required header for this request: {CONTENT_SHA256}");
                return Err(AwsError::sender(
                    "InvalidRequest",
                    "InvalidRequest",
                    400,
                    message.into(),
                ));
            }
        };
        let request = Signed {
            method: &head.method,
            uri: &head.uri,
            headers: &head.headers,
            body: &[],
            is_streamed: true,
        };
        let matches = |path: &str, host: &[u8]| {
            let canonical = request.canonical_with(
                |text| text.push_str(path),
                &self.signed_headers,
                host,
                body_hash,
            );
            key.has_signed(
                &self.string_to_sign(&params.time, &hash_digits(&canonical)),
                &self.signature,
            )
        };
        let path = head.uri.path();
        if !hosts
            .iter()
            .any(|host| matches(path, host) || matches(&reencoded(path), host))
        {
            return Err(AwsError::signature_does_not_match());
        }
        let scope = self
            .string_to_sign(&params.time, &[])
            .split_off(ALGORITHM.len());
        Ok(ChunkVerifier {
            key,
            scope,
            previous: self.signature.clone(),
        })
    }
}

/// Some clients send characters such as `=` literally, but sign them encoded.
fn reencoded(path: &str) -> String {
    let mut text = String::new();
    for segment in path.split('/').skip(1) {
        text.push('/');
        encode(&mut text, &percent_decode_str(segment).collect::<Vec<_>>());
    }
    text
}

impl SigningKey {
    fn has_signed(&self, text: &[u8], signature: &str) -> bool {
        constant_time_eq(
            &digits(hmac::sign(&self.0, text).as_ref()),
            signature.as_bytes(),
        )
    }
}

/// Verifies the chain of signatures in an `aws-chunked` body.
#[derive(Debug)]
pub struct ChunkVerifier {
    key: SigningKey,
    /// The time and the credential scope, between line breaks.
    scope: Vec<u8>,
    previous: String,
}

impl ChunkVerifier {
    /// Whether the next chunk, with this SHA-256 hash, has a valid signature.
    pub fn verify_chunk(&mut self, sha256: &[u8], signature: &str) -> bool {
        let hashes = [&hash_digits(&[])[..], b"\n", &digits(sha256)].concat();
        self.verify("-PAYLOAD", &hashes, signature)
    }

    /// Whether the trailers, as `name:value` lines, have a valid signature.
    pub fn verify_trailers(&mut self, trailers: &str, signature: &str) -> bool {
        self.verify("-TRAILER", &hash_digits(trailers.as_bytes()), signature)
    }

    fn verify(&mut self, kind: &str, hashes: &[u8], signature: &str) -> bool {
        let previous = std::mem::replace(&mut self.previous, signature.to_owned());
        let text = [
            ALGORITHM.as_bytes(),
            kind.as_bytes(),
            &self.scope,
            previous.as_bytes(),
            b"\n",
            hashes,
        ]
        .concat();
        self.key.has_signed(&text, signature)
    }
}
