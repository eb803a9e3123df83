//! Verifies that a signature matches the request, is recent, and is scoped to the called service.
//!
//! [`Signature::check_params`] runs the checks that need neither the key nor the body, so that a request can be rejected
//! before its body is read. The order and wording of errors follow recorded AWS responses and "Troubleshoot Signature
//! Version 4 requests".
//!
//! Canonical requests are not cached. That would save less than 5 % of a request's CPU time, and add a second
//! authentication path.

use std::borrow::Cow;

use http::{HeaderMap, HeaderValue, Uri};
use levada_types::calendar::BasicTime;
use levada_types::{Region, write_hex};
use ring::{digest, hmac};
use subtle::ConstantTimeEq as _;

use super::canonical::names;
use super::{ALGORITHM, Signature, Signed};
use crate::error::AwsError;
use crate::protocol::TARGET;

/// The allowed clock skew in either direction. AWS allows only 5 minutes for Kinesis and DynamoDB.
const SKEW_SECS_MAX: i64 = 900;
/// The maximum validity of a presigned URL.
const EXPIRES_SECS_MAX: i64 = 604_800;
/// The length of `YYYYMMDD`, the date prefix of a timestamp.
const DAY_LEN: usize = 8;
/// `YYYYMMDDTHHMMSSZ`.
const TIME_LEN: usize = 16;
/// The length of a SHA-256 hash in hexadecimal.
const DIGITS: usize = 64;
const TIME: &str = "x-amz-date";
const TOKEN: &str = "x-amz-security-token";
const BODY_HASH: &str = "x-amz-content-sha256";
/// The placeholders that clients sign instead of the hash of a streamed body.
const UNKNOWN_BODIES: [&str; 2] = ["UNSIGNED-PAYLOAD", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"];

/// The signing parameters of a request, other than the signature and its scope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SigningParams {
    /// The declared signing time.
    pub(super) time: [u8; TIME_LEN],
    /// The session token of temporary credentials.
    pub token: Option<String>,
    /// The declared hash of the body, if any.
    body_hash: Option<HeaderValue>,
}

/// The first value of each header that affects signature verification.
#[derive(Default)]
struct SignatureHeaders<'h> {
    amz_date: Option<&'h HeaderValue>,
    date: Option<&'h HeaderValue>,
    token: Option<&'h HeaderValue>,
    target: Option<&'h HeaderValue>,
    body_hash: Option<&'h HeaderValue>,
}

impl<'h> SignatureHeaders<'h> {
    /// Collects the headers in one pass, which is faster than five hash lookups.
    fn from_headers(headers: &'h HeaderMap) -> Self {
        let mut declared = Self::default();
        for (name, value) in headers {
            let slot = match name.as_str() {
                TIME => &mut declared.amz_date,
                "date" => &mut declared.date,
                TOKEN => &mut declared.token,
                TARGET => &mut declared.target,
                BODY_HASH => &mut declared.body_hash,
                _ => continue,
            };
            slot.get_or_insert(value);
        }
        declared
    }
}

fn trimmed(value: &HeaderValue) -> Cow<'_, str> {
    match value.to_str() {
        Ok(text) => text.trim_ascii().into(),
        Err(_) => String::from_utf8_lossy(value.as_bytes().trim_ascii()),
    }
}

impl Signature {
    /// Runs the checks that need neither the key nor the body: the signature must be current and cover the required
    /// headers.
    ///
    /// # Errors
    /// Returns AWS's error for the first check that fails.
    pub fn check_params(
        &self,
        uri: &Uri,
        headers: &HeaderMap,
        now: BasicTime,
    ) -> Result<SigningParams, AwsError> {
        let in_query = |expected: &str| {
            let mut pairs = form_urlencoded::parse(uri.query()?.as_bytes());
            pairs.find_map(|(name, value)| (name == expected).then(|| value.into_owned()))
        };
        let declared = SignatureHeaders::from_headers(headers);
        if !self.presigned && in_query("X-Amz-Signature").is_some() {
            return Err(AwsError::wrong_signature(""));
        }
        let (mut signs_host, mut signs_target) = (false, false);
        for name in names(&self.signed_headers) {
            signs_host |= name == b"host" || name == b":authority";
            signs_target |= name == TARGET.as_bytes();
        }
        if !signs_host {
            return Err(AwsError::wrong_signature(
                "'Host' or ':authority' must be a 'SignedHeader' in the AWS Authorization.",
            ));
        }
        // Otherwise an intermediary could change the request's action.
        if declared.target.is_some() && !signs_target {
            return Err(AwsError::wrong_signature(
                "'X-Amz-Target' must be a 'SignedHeader' in the AWS Authorization.",
            ));
        }
        let written = if self.presigned {
            in_query("X-Amz-Date").map(Cow::Owned)
        } else {
            declared.amz_date.or(declared.date).map(trimmed)
        };
        let Some(written) = written.filter(|written| !written.is_empty()) else {
            return Err(AwsError::incomplete_signature(if self.presigned {
                "AWS query-string parameters must include 'X-Amz-Date'. Re-examine the query-string parameters."
            } else {
                "Authorization header requires existence of either a 'X-Amz-Date' or a 'Date' header."
            }));
        };
        let (Some(time), Ok(text)) = (BasicTime::parse(&written), written.as_bytes().try_into())
        else {
            return Err(AwsError::incomplete_signature(format!(
                "Date must be in ISO-8601 'basic format'. Got '{written}'. See http://en.wikipedia.org/wiki/ISO_8601"
            )));
        };
        let expires_secs = if self.presigned {
            Some(expires(in_query("X-Amz-Expires"))?)
        } else {
            None
        };
        check_time(time, now, expires_secs)?;
        let day = written.get(..DAY_LEN).unwrap_or_default();
        if day != self.date {
            return Err(AwsError::wrong_signature(format!(
                "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date from HTTP: '{}' != '{day}', from '{written}'.",
                self.date,
            )));
        }
        if !Region::is_name(&self.region) {
            return Err(AwsError::wrong_signature(format!(
                "Credential should be scoped to a valid region, not '{}'. ",
                self.region
            )));
        }
        let token = if self.presigned {
            in_query("X-Amz-Security-Token")
        } else {
            declared.token.map(|token| trimmed(token).into_owned())
        };
        Ok(SigningParams {
            time: text,
            token,
            body_hash: declared.body_hash.cloned(),
        })
    }

    /// Checks that the signature is scoped to the service with this signing name.
    ///
    /// # Errors
    /// The signature is scoped to another service.
    pub fn check_service(&self, expected: &str) -> Result<(), AwsError> {
        if self.service == expected {
            return Ok(());
        }
        Err(AwsError::wrong_signature(format!(
            "Credential should be scoped to correct service: '{expected}'. "
        )))
    }

    /// Checks the signature itself. `hosts` are the names by which the client may have called this server.
    ///
    /// # Errors
    /// The signature does not match this request and key. The error contains the expected canonical request.
    pub fn verify<'h>(
        &self,
        request: &Signed<'_>,
        params: &SigningParams,
        key: &SigningKey,
        hosts: impl IntoIterator<Item = &'h [u8]>,
    ) -> Result<(), AwsError> {
        let declared = params.body_hash.as_ref();
        let unknown = declared
            .filter(|_| request.is_streamed)
            .and_then(|declared| {
                let mut unknown = UNKNOWN_BODIES.into_iter();
                unknown.find(|words| declared.as_bytes() == words.as_bytes())
            });
        let hashed = hash_digits(request.body);
        let body_hash = unknown.map_or(&hashed[..], str::as_bytes);
        let mut expected = None;
        for host in hosts {
            let canonical = request.canonical(&self.signed_headers, host, body_hash);
            let to_sign = self.string_to_sign(&params.time, &hash_digits(&canonical));
            let right = digits(hmac::sign(&key.0, &to_sign).as_ref());
            if constant_time_eq(&right, self.signature.as_bytes())
                && declared.is_none_or(|declared| declared.as_bytes() == body_hash)
            {
                return Ok(());
            }
            expected.get_or_insert([canonical, to_sign]);
        }
        let expected = expected.unwrap_or_default();
        let [canonical, to_sign] = expected
            .each_ref()
            .map(|text| String::from_utf8_lossy(text));
        Err(AwsError::wrong_signature(format!(
            "{}\n\nThe Canonical String for this request should have been\n'{canonical}'\n\nThe String-to-Sign should have been\n'{to_sign}'\n",
            AwsError::signature_does_not_match().message
        )))
    }

    pub(super) fn string_to_sign(&self, time: &[u8], canonical_hash: &[u8]) -> Vec<u8> {
        let mut text = Vec::with_capacity(192);
        text.extend_from_slice(ALGORITHM.as_bytes());
        text.push(b'\n');
        text.extend_from_slice(time);
        text.push(b'\n');
        for part in [&self.date, &self.region, &self.service] {
            text.extend_from_slice(part.as_bytes());
            text.push(b'/');
        }
        text.extend_from_slice(b"aws4_request\n");
        text.extend_from_slice(canonical_hash);
        text
    }
}

/// Formats a SHA-256 hash as lowercase hexadecimal.
pub(super) fn digits(hash: &[u8]) -> [u8; DIGITS] {
    let mut digits = [0; DIGITS];
    write_hex(hash, &mut digits);
    digits
}

pub(super) fn hash_digits(bytes: &[u8]) -> [u8; DIGITS] {
    digits(digest::digest(&digest::SHA256, bytes).as_ref())
}

/// Compares signatures in constant time.
pub(super) fn constant_time_eq(right: &[u8; DIGITS], given: &[u8]) -> bool {
    let words = |digits: &[u8; DIGITS]| -> [u64; 8] {
        std::array::from_fn(|n| u64::from_ne_bytes(digits.as_chunks().0[n]))
    };
    given
        .try_into()
        .is_ok_and(|given| words(right).ct_eq(&words(given)).into())
}

/// Parses the validity of a presigned URL, in seconds.
fn expires(written: Option<String>) -> Result<i64, AwsError> {
    let secs = written.as_ref().and_then(|text| text.parse().ok());
    match secs {
        Some(secs) if (1..=EXPIRES_SECS_MAX).contains(&secs) => Ok(secs),
        Some(secs) if secs > EXPIRES_SECS_MAX => Err(AwsError::incomplete_signature(
            "X-Amz-Expires must be less than a week (in seconds); that is, the given X-Amz-Expires must be less than 604800 seconds",
        )),
        _ => Err(AwsError::incomplete_signature(
            "AWS query-string parameters must include 'X-Amz-Expires'. Re-examine the query-string parameters.",
        )),
    }
}

fn check_time(time: BasicTime, now: BasicTime, expires: Option<i64>) -> Result<(), AwsError> {
    let earliest = BasicTime(now.0 - SKEW_SECS_MAX);
    let latest = BasicTime(now.0 + SKEW_SECS_MAX);
    if time > latest {
        return Err(AwsError::wrong_signature(format!(
            "Signature not yet current: {time} is still later than {latest} ({now} + 15 min.)"
        )));
    }
    let expired = match expires {
        Some(secs) => {
            let end = BasicTime(time.0 + secs);
            (end < now).then(|| format!("Signature expired: {end} is now earlier than {now}"))
        }
        None => (time < earliest).then(|| {
            format!("Signature expired: {time} is now earlier than {earliest} ({now} - 15 min.)")
        }),
    };
    match expired {
        Some(message) => Err(AwsError::wrong_signature(message)),
        None => Ok(()),
    }
}

/// A signing key, derived from a secret, a date, a region and a service.
#[derive(Clone)]
pub struct SigningKey(pub(super) hmac::Key);

impl std::fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SigningKey")
    }
}

impl SigningKey {
    /// Derives the key for a credential scope. `day` has the form `20150830`.
    pub fn new(secret: &str, day: &str, region: &str, service: &str) -> Self {
        let first = hmac::Key::new(hmac::HMAC_SHA256, format!("AWS4{secret}").as_bytes());
        let words = [day, region, service, "aws4_request"];
        Self(words.iter().fold(first, |key, word| {
            let next = hmac::sign(&key, word.as_bytes());
            hmac::Key::new(hmac::HMAC_SHA256, next.as_ref())
        }))
    }
}
