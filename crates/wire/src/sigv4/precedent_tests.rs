//! A precedent is held against the check in full, over requests that differ in everything.

use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use levada_types::calendar::BasicTime;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::verify::{BODY_HASH, TIME, TOKEN, Verified, digits, hash_digits};
use super::{Precedent, Signature, Signed, SigningKey, client_hint, parse};
use crate::error::AwsError;
use crate::protocol::TARGET;

const NOW: &str = "20150830T235900Z";
const ID: &str = "amz-sdk-invocation-id";
const AUTHORIZATION: &str = "authorization";

#[derive(Clone, Debug)]
struct Request {
    method: Method,
    uri: Uri,
    headers: Vec<(&'static str, String)>,
    /// The names of those that are not signed.
    unsigned: Vec<&'static str>,
    body: String,
    access_key: &'static str,
}

/// What is done to a request, before or after it is signed.
#[derive(Clone, Debug)]
enum Change {
    Set(&'static str, String),
    Add(&'static str, String),
    Remove(&'static str),
    Unsign(&'static str),
    Swap(usize),
    Body(String),
    Uri(&'static str),
    Get,
    OtherKey,
    /// Of the signature's digits, so many at the end become this text.
    Digits(&'static str),
}

fn key() -> SigningKey {
    SigningKey::new("secret", "20150830", "us-east-1", "sqs")
}

fn now() -> BasicTime {
    BasicTime::parse(NOW).unwrap()
}

fn text(digits: [u8; 64]) -> String {
    String::from_utf8(digits.into()).unwrap()
}

impl Request {
    /// As the SDK for JavaScript writes one, by a temporary key.
    fn usual() -> Self {
        let headers = [
            (TARGET, "AmazonSQS.SendMessage"),
            ("host", "levada:4566"),
            (ID, "1"),
            ("amz-sdk-request", "attempt=1; max=3"),
            ("user-agent", "sdk/1"),
            (TIME, NOW),
            (TOKEN, "token"),
            ("content-length", "0"),
            (BODY_HASH, ""),
            (AUTHORIZATION, ""),
        ];
        let mut request = Self {
            method: Method::POST,
            uri: Uri::from_static("/"),
            headers: headers.map(|(name, value)| (name, value.into())).into(),
            unsigned: vec!["user-agent", AUTHORIZATION],
            body: String::new(),
            access_key: "ASIAEXAMPLEEXAMPLE00",
        };
        request.change(&Change::Body("{}".into()));
        request
    }

    fn value(&mut self, name: &str) -> Option<&mut String> {
        let found = self.headers.iter_mut().find(|(found, _)| *found == name);
        found.map(|(_, value)| value)
    }

    fn set(&mut self, name: &str, to: String) {
        if let Some(value) = self.value(name) {
            *value = to;
        }
    }

    fn change(&mut self, change: &Change) {
        match change.clone() {
            Change::Set(name, value) => self.set(name, value),
            Change::Add(name, value) => self.headers.push((name, value)),
            Change::Remove(name) => self.headers.retain(|(found, _)| *found != name),
            Change::Unsign(name) => self.unsigned.push(name),
            Change::Swap(at) => self.headers.swap(0, at),
            Change::Body(body) => {
                self.set("content-length", body.len().to_string());
                self.set(BODY_HASH, text(hash_digits(body.as_bytes())));
                self.body = body;
            }
            Change::Uri(uri) => self.uri = Uri::from_static(uri),
            Change::Get => self.method = Method::GET,
            Change::OtherKey => self.access_key = "ASIAEXAMPLEEXAMPLE01",
            Change::Digits(end) => {
                let value = self.value(AUTHORIZATION).unwrap();
                value.replace_range(value.len().saturating_sub(end.len()).., end);
            }
        }
    }

    fn with<T>(&self, look: impl FnOnce(&Signed<'_>, &[u8]) -> T) -> T {
        let mut headers = HeaderMap::new();
        for (name, value) in &self.headers {
            let value = HeaderValue::from_str(value).unwrap();
            headers.append(HeaderName::from_static(name), value);
        }
        let request = Signed {
            method: &self.method,
            uri: &self.uri,
            headers: &headers,
            body: self.body.as_bytes(),
            is_streamed: false,
        };
        let host = headers.get("host").map(HeaderValue::as_bytes);
        let authority = self.uri.authority().map(|name| name.as_str().as_bytes());
        look(&request, host.or(authority).unwrap_or_default())
    }

    fn sign(&mut self) {
        let names = self.headers.iter().map(|(name, _)| *name).chain(["host"]);
        let mut names: Vec<_> = names.filter(|name| !self.unsigned.contains(name)).collect();
        names.sort_unstable();
        names.dedup();
        let (key_id, names) = (self.access_key, names.join(";"));
        let before = format!(
            "AWS4-HMAC-SHA256 Credential={key_id}/20150830/us-east-1/sqs/aws4_request, SignedHeaders={names}, Signature="
        );
        let time = self.value(TIME).cloned().unwrap_or_default();
        let body_hash = hash_digits(self.body.as_bytes());
        let canonical = self.with(|request, host| request.canonical(&names, host, &body_hash));
        let hash = text(hash_digits(&canonical));
        let mut signed = key().begin();
        let scope = "20150830/us-east-1/sqs/aws4_request";
        signed.update(format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{hash}").as_bytes());
        let signature = text(digits(signed.sign().as_ref()));
        self.set(AUTHORIZATION, before + &signature);
    }

    fn changed(&self, before: &[Change], after: &[Change]) -> Self {
        let mut request = self.clone();
        before.iter().for_each(|change| request.change(change));
        request.sign();
        after.iter().for_each(|change| request.change(change));
        request
    }

    /// The signature without its digits and the token, if the head is in order.
    fn claim(&self) -> Result<(Signature, Option<String>), AwsError> {
        self.with(|request, _| {
            let mut signature = parse(request.uri, request.headers)?.unwrap();
            let terms = signature.terms(request.uri, request.headers, now())?;
            signature.signature.clear();
            Ok((signature, terms.token))
        })
    }

    fn in_full(&self) -> Result<(Signature, Verified), AwsError> {
        self.with(|request, host| {
            let signature = parse(request.uri, request.headers)?.unwrap();
            let terms = signature.terms(request.uri, request.headers, now())?;
            let verified = signature.verify(request, &terms, &key(), [host])?;
            Ok((signature, verified))
        })
    }

    fn precedent(&self) -> Option<Box<Precedent>> {
        let (signature, verified) = self.in_full().ok()?;
        self.with(|request, _| Precedent::of(signature, key(), request, verified).map(Box::new))
    }

    fn follows(&self, precedent: Box<Precedent>, now: BasicTime) -> Option<Box<Precedent>> {
        self.with(|r, _| precedent.followed_by((r.method, r.uri, r.headers), now))
    }
}

/// What differs between two calls of an SDK.
fn usual_change() -> impl Strategy<Value = Change> {
    prop_oneof![
        "[0-9a-f-]{0,40}".prop_map(|id| Change::Set(ID, id)),
        "AmazonSQS\\.[A-Za-z]{1,20}".prop_map(|target| Change::Set(TARGET, target)),
        "20150830T23[5][0-9][0-5][0-9]Z".prop_map(|time| Change::Set(TIME, time)),
        "[ -~]{0,9}".prop_map(|agent| Change::Set("user-agent", agent)),
        "[a-z]{0,130}".prop_map(Change::Body),
    ]
}

fn any_change() -> impl Strategy<Value = Change> {
    let names = vec![
        "host",
        "date",
        "content-length",
        ID,
        TARGET,
        TIME,
        TOKEN,
        BODY_HASH,
    ];
    let name = prop::sample::select(names);
    let value = "[a :,é]{0,3}|2015083[01]T(00|12|23)[05]000Z|UNSIGNED-PAYLOAD";
    let uris = vec![
        "/a",
        "/?a=1",
        "/?X-Amz-Signature=0",
        "http://a/",
        "http://A/",
    ];
    prop_oneof![
        6 => usual_change(),
        6 => (name.clone(), value).prop_map(|(name, value)| Change::Set(name, value)),
        1 => (name.clone(), value).prop_map(|(name, value)| Change::Add(name, value)),
        1 => name.clone().prop_map(Change::Remove),
        1 => name.prop_map(Change::Unsign),
        1 => (1..4_usize).prop_map(Change::Swap),
        1 => prop::sample::select(uris).prop_map(Change::Uri),
        1 => prop_oneof![Just(Change::Get), Just(Change::OtherKey)],
        1 => prop::sample::select(vec!["0", "A", ",Credential=B/20150830/us-east-1/sqs/aws4_request"]).prop_map(Change::Digits),
    ]
}

fn few<S: Strategy>(changes: S) -> impl Strategy<Value = Vec<S::Value>> {
    prop::collection::vec(changes, 0..3)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn what_follows_a_precedent_is_judged_as_in_full(
        client in few(any_change()),
        calls in prop::collection::vec((few(any_change()), prop::option::of(any_change())), 1..6),
    ) {
        let first = Request::usual().changed(&client, &[]);
        let mut precedent = None;
        for (before, after) in calls {
            let next = first.changed(&before, after.as_slice());
            let last = precedent.or_else(|| first.precedent());
            precedent = last.and_then(|last| next.follows(last, now()));
            if let Some(precedent) = &precedent {
                prop_assert_eq!(next.claim(), first.claim());
                prop_assert_eq!(precedent.vouches_for(next.body.as_bytes()), next.in_full().is_ok());
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn the_calls_of_an_sdk_follow_each_other(calls in prop::collection::vec(few(usual_change()), 1..8)) {
        let mut request = Request::usual().changed(&[], &[]);
        let mut precedent = request.precedent().unwrap();
        for changes in calls {
            request = request.changed(&changes, &[]);
            precedent = request.follows(precedent, now()).unwrap();
            prop_assert!(precedent.vouches_for(request.body.as_bytes()));
            prop_assert!(!precedent.vouches_for(b"Another"));
        }
    }
}

#[test]
fn the_same_request_follows_only_while_it_is_current() {
    let request = Request::usual().changed(&[], &[]);
    for (later_secs, follows) in [(900, true), (901, false), (-901, false)] {
        let then = BasicTime(now().0 + later_secs);
        let followed = request.follows(request.precedent().unwrap(), then);
        assert_eq!(followed.is_some(), follows, "{later_secs}");
    }
}

#[test]
fn a_long_head_is_not_kept() {
    let long = |name| Request::usual().changed(&[Change::Set(name, "a".repeat(9_000))], &[]);
    assert!(long(TOKEN).in_full().is_ok());
    assert!(long(TOKEN).precedent().is_none());
    let short = Request::usual().changed(&[], &[]).precedent().unwrap();
    assert!(long(ID).follows(short, now()).is_none());
}

#[test]
fn keys_that_differ_in_one_letter_are_spread() {
    let hint = |letter| {
        let value = format!("AWS4-HMAC-SHA256 Credential=AKIAAAAAAAA{letter}/");
        client_hint(value.as_bytes()).unwrap() % 64
    };
    let hints: std::collections::BTreeSet<_> = ('A'..='Z').map(hint).collect();
    assert!(hints.len() >= 18, "{hints:?}");
    assert_eq!(client_hint(b"Basic dXNlcg=="), None);
}
