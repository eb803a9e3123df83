//! A request whose signature was right, kept so that the next one of its client takes less work.
//!
//! A client sends the same headers in the same order, by the same key; only some values differ. So the canonical request is not
//! written anew but amended. Every signature is computed and compared all the same. A precedent refuses nobody: what it does not
//! vouch for is checked in full.

use std::ops::Range;

use http::{HeaderMap, HeaderName, Method, Uri};
use levada_types::calendar::BasicTime;
use ring::{digest, hmac};

use super::canonical::{FEW_HEADERS, is_word, names};
use super::verify::{
    BODY_HASH, DIGITS, TIME, TOKEN, Verified, check_time, digits, hash_digits, is_same,
};
use super::{Signature, Signed, SigningKey};

/// Of a longer head no precedent is kept. Tokens of sessions have up to 2 KiB or so.
const HEAD_BYTES_MAX: usize = 4_096;
/// The method, the path and the query have a line each before the headers.
const LINES_BEFORE_HEADERS: usize = 3;

/// See the module's documentation.
pub struct Precedent {
    signature: Signature,
    key: SigningKey,
    method: Method,
    authority: Option<Box<str>>,
    path: Box<str>,
    /// In the order in which they come.
    headers: Box<[(HeaderName, Role)]>,
    /// The canonical request without the hash of the body, and its hash so far.
    canonical: Vec<u8>,
    hashed: digest::Context,
    time: BasicTime,
    /// The signature so far: of all that comes before the hash of the canonical request.
    signed: hmac::Context,
    /// Which of the headers have the time, and the hash of the body.
    time_at: usize,
    body_hash_at: Option<usize>,
    /// The signature of the request that has followed last.
    given: [u8; DIGITS],
}

/// What a header's value may be in the next request.
enum Role {
    /// Anything: it is not signed.
    Free,
    /// Only this.
    Fixed(Box<[u8]>),
    /// This, and a signature behind it.
    Authorization(Box<[u8]>),
    /// Any word. It stands there in the canonical request.
    Signed(Range<usize>),
}

/// Neither a token nor what is made of a secret is said.
impl std::fmt::Debug for Precedent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Precedent({})", self.signature.access_key)
    }
}

impl Precedent {
    /// Of a request that was verified. None, if it is not as SDKs write theirs.
    pub fn of(
        signature: Signature,
        key: SigningKey,
        request: &Signed<'_>,
        Verified(mut canonical): Verified,
    ) -> Option<Self> {
        let bytes =
            |(name, value): (&HeaderName, &http::HeaderValue)| name.as_str().len() + value.len();
        let head_bytes = request.headers.iter().map(bytes).sum::<usize>() + canonical.len();
        if request.is_streamed
            || request.uri.query().is_some()
            || request.headers.len() > FEW_HEADERS
            || head_bytes > 2 * HEAD_BYTES_MAX
        {
            return None;
        }
        canonical.truncate(canonical.len().checked_sub(DIGITS)?);
        let headers = roles(&signature, request.headers, &canonical)?;
        let at = |wanted| headers.iter().position(|(name, _)| name == wanted);
        let (time_at, body_hash_at) = (at(TIME)?, at(BODY_HASH));
        let (time, signed) = begin(
            &signature,
            &key,
            signed_value(&headers[time_at], &canonical)?,
        )?;
        Some(Self {
            method: request.method.clone(),
            authority: authority(request.uri).map(Box::from),
            path: request.uri.path().into(),
            hashed: hashed(&canonical),
            given: [0; DIGITS],
            signature,
            key,
            headers,
            canonical,
            time,
            signed,
            time_at,
            body_hash_at,
        })
    }

    /// The first signature. Those that follow differ from it in nothing but [`Signature::signature`].
    pub const fn signature(&self) -> &Signature {
        &self.signature
    }

    /// Becomes the precedent of the next request, if that has the same key, token and scope, and would pass [`Signature::terms`].
    pub fn followed_by(
        mut self: Box<Self>,
        (method, uri, headers): (&Method, &Uri, &HeaderMap),
        now: BasicTime,
    ) -> Option<Box<Self>> {
        if *method != self.method
            || uri.path() != &*self.path
            || uri.query().is_some()
            || authority(uri) != self.authority.as_deref()
            || headers.len() != self.headers.len()
        {
            return None;
        }
        let mut is_amended = false;
        for (at, (name, value)) in headers.iter().enumerate() {
            let ((known, role), value) = (self.headers.get(at)?, value.as_bytes());
            if name != known {
                return None;
            }
            match role {
                Role::Free => {}
                Role::Fixed(fixed) if **fixed == *value => {}
                Role::Fixed(_) => return None,
                Role::Authorization(before) => self.given = given(value.strip_prefix(&**before)?)?,
                Role::Signed(place) if self.canonical[place.clone()] == *value => {}
                Role::Signed(place) => {
                    self.amend(place.clone(), value)?;
                    if at == self.time_at {
                        (self.time, self.signed) = begin(&self.signature, &self.key, value)?;
                    }
                    is_amended = true;
                }
            }
        }
        check_time(self.time, now, None).ok()?;
        if is_amended {
            self.hashed = hashed(&self.canonical);
        }
        Some(self)
    }

    /// Puts another value in the place of one, if it needs no canonical form.
    fn amend(&mut self, place: Range<usize>, value: &[u8]) -> Option<()> {
        if !is_word(value) {
            return None;
        }
        if value.len() == place.len() {
            self.canonical[place].copy_from_slice(value);
            return Some(());
        }
        if self.canonical.len() + value.len() > HEAD_BYTES_MAX + place.len() {
            return None;
        }
        self.canonical.splice(place.clone(), value.iter().copied());
        let moved = |at: usize| at + value.len() - place.len();
        for (_, role) in &mut self.headers {
            match role {
                Role::Signed(other) if *other == place => other.end = moved(other.end),
                Role::Signed(other) if other.start > place.start => {
                    *other = moved(other.start)..moved(other.end);
                }
                _ => {}
            }
        }
        Some(())
    }

    /// Whether the signature of the request that has followed last is right with this body.
    pub fn vouches_for(&self, body: &[u8]) -> bool {
        let body_hash = hash_digits(body);
        let is_as_said =
            |at: usize| signed_value(&self.headers[at], &self.canonical) == Some(&body_hash);
        let mut hashed = self.hashed.clone();
        hashed.update(&body_hash);
        let mut signed = self.signed.clone();
        signed.update(&digits(hashed.finish().as_ref()));
        is_same(&digits(signed.sign().as_ref()), &self.given)
            && self.body_hash_at.is_none_or(is_as_said)
    }
}

/// A number that is the same in the `Authorization` headers of one client, and mostly another in those of the next.
pub fn client_hint(authorization: &[u8]) -> Option<usize> {
    /// Behind the four letters that ids of keys begin with.
    const AT: usize = "AWS4-HMAC-SHA256 Credential=AKIA".len();
    const MIXER: u64 = 0x9e37_79b9_7f4a_7c15;
    let of_key = u64::from_le_bytes(*authorization.get(AT..)?.first_chunk()?);
    // The length tells SDKs apart that have one key: they sign other headers.
    let mixed = (of_key ^ authorization.len() as u64).wrapping_mul(MIXER);
    usize::try_from((mixed ^ mixed >> 32).wrapping_mul(MIXER) >> 32).ok()
}

/// The role of each header. None, unless every signed one is there once, and all are signed that must not be free.
fn roles(
    signature: &Signature,
    headers: &HeaderMap,
    canonical: &[u8],
) -> Option<Box<[(HeaderName, Role)]>> {
    let role = |(name, value): (&HeaderName, &http::HeaderValue)| {
        let role = match name.as_str() {
            "authorization" => {
                let before = value.to_str().ok()?.strip_suffix(&signature.signature)?;
                let is_last = [",Signature=", ", Signature="].map(|end| before.ends_with(end));
                (is_last != [false; 2]).then(|| Role::Authorization(before.as_bytes().into()))?
            }
            "host" | TOKEN => Role::Fixed(value.as_bytes().into()),
            _ => Role::Free,
        };
        Some((name.clone(), role))
    };
    let mut roles: Box<[_]> = headers.iter().map(role).collect::<Option<_>>()?;
    let mut ends = memchr::memchr_iter(b'\n', canonical).skip(LINES_BEFORE_HEADERS - 1);
    let mut end = ends.next()?;
    for name in names(&signature.signed_headers) {
        let start = end + "\n".len() + name.len() + ":".len();
        end = ends.next()?;
        if matches!(name, b"host" | b":authority") {
            continue;
        }
        let found = roles
            .iter_mut()
            .find(|(found, _)| found.as_str().as_bytes() == name);
        match found? {
            (_, role @ Role::Free) => *role = Role::Signed(start..end),
            (_, Role::Fixed(_)) => {}
            _ => return None,
        }
    }
    let is_open =
        |(name, role): &(HeaderName, Role)| name == BODY_HASH && matches!(role, Role::Free);
    (headers.keys_len() == headers.len() && !roles.iter().any(is_open)).then_some(roles)
}

fn signed_value<'c>((_, role): &(HeaderName, Role), canonical: &'c [u8]) -> Option<&'c [u8]> {
    match role {
        Role::Signed(place) => canonical.get(place.clone()),
        _ => None,
    }
}

/// The time that is written, if it is of the signature's day, and the beginning of a signature of that time.
fn begin(
    signature: &Signature,
    key: &SigningKey,
    written: &[u8],
) -> Option<(BasicTime, hmac::Context)> {
    let time = BasicTime::parse(std::str::from_utf8(written).ok()?)?;
    let mut signed = key.begin();
    signed.update(&signature.string_to_sign(written, &[]));
    written
        .starts_with(signature.date.as_bytes())
        .then_some((time, signed))
}

fn hashed(canonical: &[u8]) -> digest::Context {
    let mut hashed = digest::Context::new(&digest::SHA256);
    hashed.update(canonical);
    hashed
}

/// A signature in digits, and nothing else: a comma could begin another credential.
fn given(text: &[u8]) -> Option<[u8; DIGITS]> {
    let digits: [u8; DIGITS] = text.try_into().ok()?;
    let are_digits = digits
        .iter()
        .fold(true, |all, b| all & b.is_ascii_hexdigit());
    are_digits.then_some(digits)
}

fn authority(uri: &Uri) -> Option<&str> {
    uri.authority().map(http::uri::Authority::as_str)
}
