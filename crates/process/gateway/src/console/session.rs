//! The console's session cookie.
//!
//! After a sign-in, it contains the access key and an expiry time, with a MAC keyed by that key's secret. Any node can
//! verify it. Signing out (`sign_out.rs`) ends it, as does deleting the key. For a temporary key it also contains the
//! session token, which nodes need to resolve the key. Without a sign-in, it is a random value. Either way, its digest
//! is the CSRF token, which other sites cannot know.

use http::header;
use http::request::Parts;
use levada_identity::Principal;
use levada_types::hex;
use sha2::{Digest as _, Sha256};

use levada_host::random;

const NAME: &str = "levada-console";
/// The lifetime of a session, in milliseconds.
const DURATION_MS: u64 = 12 * 3_600_000;
/// The maximum length of the cookie's value. Browsers store 4,096 bytes, including its name and attributes.
const BYTES_MAX: usize = 3_900;

/// The unverified contents of a session cookie.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Claims<'a> {
    pub(super) key: &'a str,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub(super) until_ms: u64,
    /// The session token of a temporary key.
    pub(super) token: Option<String>,
}

/// A session, as stored in the cookie.
#[derive(Debug)]
pub(super) struct Session {
    value: String,
    is_new: bool,
}

impl Session {
    /// Reads the session from a request's cookies, if it has one.
    pub(super) fn from_request(head: &Parts) -> Option<Self> {
        let value = cookie_value(head, NAME)?;
        let is_ours = |c: u8| c.is_ascii_alphanumeric() || c == b'.' || c == b'_' || c == b'-';
        (!value.is_empty() && value.len() <= BYTES_MAX && value.bytes().all(is_ours)).then(|| {
            Self {
                value: value.to_owned(),
                is_new: false,
            }
        })
    }

    /// Creates an anonymous session.
    pub(super) fn anonymous() -> Self {
        Self {
            value: random::uuid().text().as_str().to_owned(),
            is_new: true,
        }
    }

    /// Creates a session for a visitor who has just signed in. Returns `None` if the session token is too long for a
    /// cookie.
    pub(super) fn create(
        key: &str,
        token: Option<&str>,
        principal: &Principal,
        now_ms: u64,
    ) -> Option<Self> {
        let mut claims = format!("{key}.{}", now_ms + DURATION_MS);
        if let Some(token) = token {
            // Use the URL-safe alphabet, because cookies cannot contain all base64 characters.
            claims = format!("{claims}.{}", token.replace('+', "-").replace('/', "_"));
        }
        let value = format!("{claims}.{}", hex(&principal.mac(&claims)));
        let is_new = true;
        (value.len() <= BYTES_MAX).then_some(Self { value, is_new })
    }

    /// Parses the claims. `None` for an anonymous session.
    pub(super) fn claims(&self) -> Option<Claims<'_>> {
        let (claims, _) = self.value.rsplit_once('.')?;
        let mut parts = claims.splitn(3, '.');
        let (key, until_ms) = (parts.next()?, parts.next()?);
        Some(Claims {
            key,
            until_ms: until_ms.parse().ok()?,
            token: parts
                .next()
                .map(|token| token.replace('-', "+").replace('_', "/")),
        })
    }

    /// Whether the session's MAC was created with this principal's secret.
    pub(super) fn is_signed_by(&self, principal: &Principal) -> bool {
        let parts = self.value.rsplit_once('.');
        parts.is_some_and(|(claims, mark)| {
            levada_host::auth::secrets::constant_time_eq(
                &hex(&principal.mac(claims)),
                mark.as_bytes(),
            )
        })
    }

    /// Identifies the session without revealing it.
    pub(super) fn digest(&self) -> String {
        hex(&Sha256::digest(&self.value)[..16])
    }

    /// The CSRF token that forms must submit.
    pub(super) fn form_token(&self) -> String {
        let digest = Sha256::digest(format!("a form of {}", self.value));
        hex(&digest[..16])
    }

    /// The value of the `Set-Cookie` header.
    pub(super) fn cookie(&self, secure: bool) -> String {
        let secure = if secure { "; Secure" } else { "" };
        format!(
            "{NAME}={}; Path=/console; HttpOnly; SameSite=Strict; Max-Age={}{secure}",
            self.value,
            DURATION_MS / 1_000
        )
    }

    /// The value of the `Set-Cookie` header, if the session is new.
    pub(super) fn new_cookie(&self, secure: bool) -> Option<String> {
        self.is_new.then(|| self.cookie(secure))
    }
}

/// The value of a request's cookie.
pub(super) fn cookie_value<'a>(head: &'a Parts, name: &str) -> Option<&'a str> {
    let lines = head.headers.get_all(header::COOKIE).into_iter();
    let mut pairs = lines
        .filter_map(|line| line.to_str().ok())
        .flat_map(|line| line.split(';'));
    pairs.find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
}

/// The value of the `Set-Cookie` header that deletes the cookie.
pub(super) fn none() -> String {
    format!("{NAME}=; Path=/console; HttpOnly; SameSite=Strict; Max-Age=0")
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn from_request(cookies: &str) -> Option<Session> {
        let request = Request::builder().header(header::COOKIE, cookies);
        let (head, ()) = request.body(()).unwrap().into_parts();
        Session::from_request(&head)
    }

    #[test]
    fn a_session_is_found_among_other_cookies() {
        let found = from_request("a=b; levada-console=AKIA.17.ff; c=d").unwrap();
        let claims = |token: Option<&str>| Claims {
            key: "AKIA",
            until_ms: 17,
            token: token.map(str::to_owned),
        };
        assert_eq!(found.claims(), Some(claims(None)));
        let temporary = from_request("levada-console=AKIA.17.a-b_c.ff").unwrap();
        assert_eq!(temporary.claims(), Some(claims(Some("a+b/c"))));
        assert_eq!(found.new_cookie(false), None);
        for none in [
            "",
            "levada-console=",
            "levada-console2=x",
            "levada-console=a b",
            "levada-console=<",
        ] {
            assert!(from_request(none).is_none(), "{none}");
        }
    }

    #[test]
    fn each_session_has_a_distinct_form_token() {
        let (one, other) = (Session::anonymous(), Session::anonymous());
        assert_ne!(one.form_token(), other.form_token());
        let back = from_request(one.new_cookie(true).unwrap().split(';').next().unwrap()).unwrap();
        assert_eq!(back.form_token(), one.form_token());
    }
}
