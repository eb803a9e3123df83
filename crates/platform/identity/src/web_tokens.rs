//! Verifies OpenID Connect tokens (JWT, RFC 7519) against a provider's published keys (JWKS, RFC 7517).

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use p521::ecdsa::signature::Verifier as _;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, RSA_PKCS1_2048_8192_SHA256,
    RSA_PKCS1_2048_8192_SHA384, RSA_PKCS1_2048_8192_SHA512, RsaPublicKeyComponents,
    UnparsedPublicKey,
};
use serde::Deserialize;
use serde_json::Value;

/// The maximum number of a provider's keys. It normally has two during a rotation.
const KEYS_MAX: usize = 32;
/// How far a provider's clock may be ahead, in seconds.
const CLOCK_SKEW_SECS_MAX: u64 = 300;

/// A token's claims.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct Claims {
    /// The provider's URL.
    pub(crate) iss: String,
    /// The subject.
    pub(crate) sub: String,
    /// The intended recipients.
    #[serde(default)]
    pub(crate) aud: AudClaim,
    exp: u64,
    #[serde(default)]
    nbf: u64,
    /// Their names are the provider's choice.
    #[serde(flatten)]
    pub(crate) others: BTreeMap<String, Value>,
}

impl Claims {
    /// The `azp` claim: the client that the token was issued to. A value that is not a string matches no client.
    pub(crate) fn authorized_party(&self) -> Option<&str> {
        let party = self.others.get("azp").filter(|value| !value.is_null())?;
        Some(party.as_str().unwrap_or_default())
    }

    /// The other claims that are scalars or lists of scalars, as texts. An email address that the provider marks as
    /// unverified is omitted, because the user may have chosen it.
    pub(crate) fn values(&self) -> impl Iterator<Item = (&str, Vec<String>)> {
        let text = |value: &Value| match value {
            Value::String(text) => Some(text.clone()),
            Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => None,
        };
        let verified = self.others.get("email_verified");
        let is_verified = verified.is_none_or(|value| text(value).as_deref() == Some("true"));
        let claims = self.others.iter();
        let claims =
            claims.filter(move |(name, _)| is_verified || !name.eq_ignore_ascii_case("email"));
        claims.filter_map(move |(name, value)| {
            let values = match value {
                Value::Array(items) => items.iter().map(text).collect::<Option<_>>()?,
                scalar => vec![text(scalar)?],
            };
            Some((name.as_str(), values))
        })
    }
}

/// The `aud` claim: one client ID, or several.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
pub(crate) enum AudClaim {
    One(String),
    Some(Vec<String>),
}

impl Default for AudClaim {
    fn default() -> Self {
        Self::Some(Vec::new())
    }
}

impl AudClaim {
    pub(crate) fn names(&self) -> &[String] {
        match self {
            Self::One(name) => std::slice::from_ref(name),
            Self::Some(names) => names,
        }
    }
}

/// Why a token is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenError {
    /// It is malformed, or its signature is wrong.
    Invalid,
    /// Its `alg` is not one that STS accepts.
    UnsupportedAlgorithm,
    /// It was not signed with any known key.
    NoKey,
    /// It has expired, or is not valid yet.
    Expired,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Algorithm {
    Rs256,
    Rs384,
    Rs512,
    Es256,
    Es384,
    Es512,
    /// Includes `none` and the HMAC algorithms.
    #[serde(other)]
    Unsupported,
}

#[derive(Deserialize)]
struct Header {
    alg: Algorithm,
    kid: Option<String>,
}

/// A provider's key set (JWKS).
#[derive(Deserialize)]
struct KeySet {
    keys: Vec<PublicKey>,
}

#[derive(Deserialize)]
struct PublicKey {
    kty: String,
    kid: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
}

fn decoded(text: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD
        .decode(text.trim_end_matches('='))
        .ok()
}

fn parse_segment<'t, T: Deserialize<'t>>(bytes: &'t [u8]) -> Result<T, TokenError> {
    serde_json::from_slice(bytes).map_err(|_| TokenError::Invalid)
}

/// Parses a token's claims without verifying them, to find the provider whose keys must verify it.
pub(crate) fn read(token: &str) -> Result<Claims, TokenError> {
    let claims = token.split('.').nth(1).and_then(decoded);
    parse_segment(&claims.ok_or(TokenError::Invalid)?)
}

/// Checks a token's signature and validity period.
pub(crate) fn verify(token: &str, key_set: &str, now_ms: u64) -> Result<(), TokenError> {
    let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Invalid)?;
    let header = signed
        .split('.')
        .next()
        .and_then(decoded)
        .ok_or(TokenError::Invalid)?;
    let header: Header = parse_segment(&header)?;
    if header.alg == Algorithm::Unsupported {
        return Err(TokenError::UnsupportedAlgorithm);
    }
    let signature = decoded(signature).ok_or(TokenError::Invalid)?;
    let known: KeySet = serde_json::from_str(key_set).map_err(|_| TokenError::NoKey)?;
    let is_named = |key: &&PublicKey| header.kid.is_none() || key.kid == header.kid;
    let mut keys = known.keys.iter().take(KEYS_MAX).filter(is_named).peekable();
    if keys.peek().is_none() {
        return Err(TokenError::NoKey);
    }
    if !keys.any(|key| {
        key.verify(header.alg, signed.as_bytes(), &signature)
            .is_some()
    }) {
        return Err(TokenError::Invalid);
    }
    let (claims, now) = (read(token)?, now_ms / 1_000);
    if now >= claims.exp || claims.nbf > now + CLOCK_SKEW_SECS_MAX {
        return Err(TokenError::Expired);
    }
    Ok(())
}

/// Whether a text is a key set with at least one usable key.
pub(crate) fn has_keys(key_set: &str) -> bool {
    let known = serde_json::from_str::<KeySet>(key_set);
    known.is_ok_and(|known| {
        known
            .keys
            .iter()
            .any(|key| matches!(&*key.kty, "RSA" | "EC"))
    })
}

impl PublicKey {
    /// Returns `None` if the signature is wrong or the key does not fit the algorithm.
    fn verify(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> Option<()> {
        let number = |member: &Option<String>| member.as_deref().and_then(decoded);
        let rsa = |parameters| {
            let (n, e) = (number(&self.n)?, number(&self.e)?);
            let key = RsaPublicKeyComponents { n, e };
            key.verify(parameters, message, signature).ok()
        };
        // An uncompressed SEC 1 point. Some providers strip the leading zeros of coordinates.
        let point = |width: usize| {
            let mut point = vec![4];
            for coordinate in [number(&self.x)?, number(&self.y)?] {
                point.resize(point.len() + width.checked_sub(coordinate.len())?, 0);
                point.extend(coordinate);
            }
            Some(point)
        };
        let ecdsa = |curve, width| {
            let key = UnparsedPublicKey::new(curve, point(width)?);
            key.verify(message, signature).ok()
        };
        match (algorithm, &*self.kty) {
            (Algorithm::Rs256, "RSA") => rsa(&RSA_PKCS1_2048_8192_SHA256),
            (Algorithm::Rs384, "RSA") => rsa(&RSA_PKCS1_2048_8192_SHA384),
            (Algorithm::Rs512, "RSA") => rsa(&RSA_PKCS1_2048_8192_SHA512),
            (Algorithm::Es256, "EC") => ecdsa(&ECDSA_P256_SHA256_FIXED, 32),
            (Algorithm::Es384, "EC") => ecdsa(&ECDSA_P384_SHA384_FIXED, 48),
            // ring has no P-521.
            (Algorithm::Es512, "EC") => {
                let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(&point(66)?).ok()?;
                let signature = p521::ecdsa::Signature::from_slice(signature).ok()?;
                key.verify(message, &signature).ok()
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use ring::rand::SystemRandom;
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};

    use super::*;

    /// Returns a token and the key set that verifies it.
    fn token(claims: &str) -> (String, String) {
        let random = SystemRandom::new();
        let pair = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
        let pair =
            EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, pair.as_ref(), &random)
                .unwrap();
        let encode = |bytes: &[u8]| BASE64_URL_SAFE_NO_PAD.encode(bytes);
        let signed = format!(
            "{}.{}",
            encode(br#"{"alg":"ES256","kid":"a"}"#),
            encode(claims.as_bytes())
        );
        let signature = pair.sign(&random, signed.as_bytes()).unwrap();
        let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
        let keys = format!(
            r#"{{"keys":[{{"kty":"EC","kid":"a","x":"{}","y":"{}"}}]}}"#,
            encode(x),
            encode(y)
        );
        (format!("{signed}.{}", encode(signature.as_ref())), keys)
    }

    #[test]
    fn token_is_valid_only_with_its_key_and_within_its_lifetime() {
        let (good, keys) = token(r#"{"iss":"https://i","sub":"me","aud":"sts","exp":1000}"#);
        assert_eq!(read(&good).unwrap().aud.names(), ["sts"]);
        assert_eq!(verify(&good, &keys, 999_999), Ok(()));
        assert_eq!(verify(&good, &keys, 1_000_000), Err(TokenError::Expired));
        let (_, others) = token("{}");
        assert_eq!(verify(&good, &others, 0), Err(TokenError::Invalid));
        assert_eq!(
            verify(&good, &keys.replace("\"kid\":\"a\"", "\"kid\":\"b\""), 0),
            Err(TokenError::NoKey)
        );
        assert_eq!(verify(&good, "", 0), Err(TokenError::NoKey));
        for at in 0..good.len() {
            assert!(
                good.is_char_boundary(at) && verify(&good[..at], &keys, 0).is_err(),
                "truncated at {at}"
            );
        }
        let none = BASE64_URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
        let unsigned = format!("{none}.{}.", good.split('.').nth(1).unwrap());
        assert_eq!(
            verify(&unsigned, &keys, 0),
            Err(TokenError::UnsupportedAlgorithm)
        );
    }
}
