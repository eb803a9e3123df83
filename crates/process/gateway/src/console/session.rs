//! The cookie of the console.
//!
//! Where people sign in it names the key and an end, under a MAC by the key's own secret: every node of the cluster can check it,
//! nothing is kept, and a key that is deleted ends what was begun with it. Of a temporary key it has the session token, too, without
//! which no node knows the key. Elsewhere it is a number by chance. Either way its
//! digest is what forms must bring, which no page of another site can know.

use http::header;
use http::request::Parts;
use levada_identity::Principal;
use levada_types::hex;
use sha2::{Digest as _, Sha256};

use levada_host::random;

const NAME: &str = "levada-console";
/// For how long somebody stays signed in, in milliseconds: a shift.
const LASTS_MS: u64 = 12 * 3_600_000;
/// A cookie that is longer is none of ours. Browsers keep 4,096 bytes with the name and what is said of it.
const BYTES_MAX: usize = 3_900;

/// What a session says of itself.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Claims<'a> {
    pub(super) key: &'a str,
    /// Until when it is good, in milliseconds since 1970.
    pub(super) until_ms: u64,
    /// The session token of a temporary key.
    pub(super) token: Option<String>,
}

/// What the browser keeps.
#[derive(Debug)]
pub(super) struct Session {
    value: String,
    is_new: bool,
}

impl Session {
    /// The session that a request names, if it names one.
    pub(super) fn of(head: &Parts) -> Option<Self> {
        let cookies = head.headers.get_all(header::COOKIE).into_iter();
        let mut pairs = cookies
            .filter_map(|line| line.to_str().ok())
            .flat_map(|line| line.split(';'));
        let value = pairs.find_map(|pair| pair.trim().strip_prefix(NAME)?.strip_prefix('='))?;
        let is_ours = |c: u8| c.is_ascii_alphanumeric() || c == b'.' || c == b'_' || c == b'-';
        (!value.is_empty() && value.len() <= BYTES_MAX && value.bytes().all(is_ours)).then(|| {
            Self {
                value: value.to_owned(),
                is_new: false,
            }
        })
    }

    /// One of nobody in particular.
    pub(super) fn of_anybody() -> Self {
        Self {
            value: random::uuid().text().as_str().to_owned(),
            is_new: true,
        }
    }

    /// One of somebody who has just shown the key's secret. None, if its token is longer than a cookie may be.
    pub(super) fn begin(
        key: &str,
        token: Option<&str>,
        principal: &Principal,
        now_ms: u64,
    ) -> Option<Self> {
        let mut claims = format!("{key}.{}", now_ms + LASTS_MS);
        if let Some(token) = token {
            // Cookies cannot have all signs of base64.
            claims = format!("{claims}.{}", token.replace('+', "-").replace('/', "_"));
        }
        let value = format!("{claims}.{}", hex(&principal.mark(&claims)));
        let is_new = true;
        (value.len() <= BYTES_MAX).then_some(Self { value, is_new })
    }

    /// What it says, as far as it is one of somebody.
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

    /// Whether it was begun with this key's secret.
    pub(super) fn is_by(&self, principal: &Principal) -> bool {
        let parts = self.value.rsplit_once('.');
        parts.is_some_and(|(claims, mark)| {
            levada_host::auth::secrets::is_same(&hex(&principal.mark(claims)), mark.as_bytes())
        })
    }

    /// What forms must bring.
    pub(super) fn form_token(&self) -> String {
        let digest = Sha256::digest(format!("a form of {}", self.value));
        hex(&digest[..16])
    }

    /// The header by which the browser gets it.
    pub(super) fn cookie(&self, secure: bool) -> String {
        let secure = if secure { "; Secure" } else { "" };
        format!(
            "{NAME}={}; Path=/console; HttpOnly; SameSite=Strict; Max-Age={}{secure}",
            self.value,
            LASTS_MS / 1_000
        )
    }

    /// The same, if the browser has yet to get it.
    pub(super) fn new_cookie(&self, secure: bool) -> Option<String> {
        self.is_new.then(|| self.cookie(secure))
    }
}

/// The header that takes the cookie away.
pub(super) fn none() -> String {
    format!("{NAME}=; Path=/console; HttpOnly; SameSite=Strict; Max-Age=0")
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn of(cookies: &str) -> Option<Session> {
        let request = Request::builder().header(header::COOKIE, cookies);
        let (head, ()) = request.body(()).unwrap().into_parts();
        Session::of(&head)
    }

    #[test]
    fn a_session_is_found_among_other_cookies() {
        let found = of("a=b; levada-console=AKIA.17.ff; c=d").unwrap();
        let claims = |token: Option<&str>| Claims {
            key: "AKIA",
            until_ms: 17,
            token: token.map(str::to_owned),
        };
        assert_eq!(found.claims(), Some(claims(None)));
        let temporary = of("levada-console=AKIA.17.a-b_c.ff").unwrap();
        assert_eq!(temporary.claims(), Some(claims(Some("a+b/c"))));
        assert_eq!(found.new_cookie(false), None);
        for none in [
            "",
            "levada-console=",
            "levada-console2=x",
            "levada-console=a b",
            "levada-console=<",
        ] {
            assert!(of(none).is_none(), "{none}");
        }
    }

    #[test]
    fn each_browser_has_its_own_token() {
        let (one, other) = (Session::of_anybody(), Session::of_anybody());
        assert_ne!(one.form_token(), other.form_token());
        let back = of(one.new_cookie(true).unwrap().split(';').next().unwrap()).unwrap();
        assert_eq!(back.form_token(), one.form_token());
    }
}
