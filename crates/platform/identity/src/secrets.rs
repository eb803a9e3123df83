//! A secret that the nodes of a cluster share, and keys that are made of it: for the tokens of temporary keys, and for what clients hold
//! and give back, so that they cannot make it up.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ring::hmac;
use serde::{Deserialize, Serialize};

use crate::rows::Row;
use crate::transaction::Transaction;

/// Where the secret is kept.
const PLACE: &str = "sessions";
/// For how long what was given out before there was a secret is still taken, in milliseconds: as long as a message can be in flight.
const TAKEN_WITHOUT_MS: u64 = 12 * 3_600_000;

/// A secret of the cluster.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ClusterSecret {
    /// In base64.
    pub(crate) key: String,
    made_ms: u64,
}

impl Row for ClusterSecret {
    const KIND: &'static str = "iam/secret";
    const IS_GLOBAL: bool = true;
}

/// Keys that mark what clients hold.
#[derive(Clone, Debug)]
pub struct Marks {
    /// For receipt handles of messages.
    pub receipts: hmac::Key,
    /// For tokens of streams.
    pub tokens: hmac::Key,
    /// Whether what is given out now is to have a mark. Where everybody is who he says he is, nobody needs to make anything up.
    pub are_given: bool,
    /// Until when what has no such mark is taken, in milliseconds since 1970.
    pub unmarked_until_ms: u64,
}

impl Transaction<'_> {
    /// The cluster's secret; made now, if there is none.
    pub(crate) fn secret(&mut self) -> ClusterSecret {
        self.find(PLACE).unwrap_or_else(|| {
            let new = ClusterSecret {
                key: BASE64_STANDARD.encode(rand::random::<[u8; 32]>()),
                made_ms: self.now_ms,
            };
            self.put(PLACE, &new);
            new
        })
    }

    /// The cluster's secret, if it has one.
    pub(crate) fn known_secret(&self) -> Option<ClusterSecret> {
        self.find(PLACE)
    }
}

impl ClusterSecret {
    /// `closed_since` is when the cluster began to tell callers apart, if it does.
    pub(crate) fn marks(&self, closed_since: Option<u64>) -> Option<Marks> {
        let secret = BASE64_STANDARD.decode(&self.key).ok()?;
        let secret = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        let key = |purpose: &[u8]| {
            let own = hmac::sign(&secret, purpose);
            hmac::Key::new(hmac::HMAC_SHA256, own.as_ref())
        };
        Some(Marks {
            receipts: key(b"levada receipt handles"),
            tokens: key(b"levada stream tokens"),
            are_given: closed_since.is_some(),
            unmarked_until_ms: closed_since.map_or(u64::MAX, |since| {
                since.max(self.made_ms).saturating_add(TAKEN_WITHOUT_MS)
            }),
        })
    }
}
