//! The secret that a cluster's nodes share, and the keys derived from it. They protect session tokens, receipt handles
//! and other opaque tokens against forgery.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ring::hmac;
use serde::{Deserialize, Serialize};

use crate::rows::Row;
use crate::transaction::Transaction;

/// The name of the secret's catalog row.
const ROW_NAME: &str = "sessions";
/// How long handles and tokens that were issued without the secret are still accepted: the longest time that a message
/// can be in flight.
const UNSIGNED_GRACE_MS: u64 = 12 * 3_600_000;

/// The cluster's secret.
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

/// The HMAC keys for handles and tokens that clients send back.
#[derive(Clone, Debug)]
pub struct MacKeys {
    /// For receipt handles of messages.
    pub receipts: hmac::Key,
    /// For stream tokens, such as shard iterators.
    pub tokens: hmac::Key,
    /// Whether new receipt handles are signed. Without authentication, a forged handle gains nothing.
    pub is_signing_enabled: bool,
    /// Until when handles and tokens without these signatures are accepted, in milliseconds since the epoch.
    pub accept_unsigned_until_ms: u64,
}

impl Transaction<'_> {
    /// The cluster's secret, which is created if it does not exist.
    pub(crate) fn secret(&mut self) -> ClusterSecret {
        self.find(ROW_NAME).unwrap_or_else(|| {
            let new = ClusterSecret {
                key: BASE64_STANDARD.encode(rand::random::<[u8; 32]>()),
                made_ms: self.now_ms,
            };
            self.put(ROW_NAME, &new);
            new
        })
    }

    /// The cluster's secret, if it has one.
    pub(crate) fn find_secret(&self) -> Option<ClusterSecret> {
        self.find(ROW_NAME)
    }
}

impl ClusterSecret {
    /// Derives the HMAC keys. `authenticating_since` is when the cluster started to authenticate callers, if it does.
    pub(crate) fn mac_keys(&self, authenticating_since: Option<u64>) -> Option<MacKeys> {
        let secret = BASE64_STANDARD.decode(&self.key).ok()?;
        let secret = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        let key = |purpose: &[u8]| {
            let own = hmac::sign(&secret, purpose);
            hmac::Key::new(hmac::HMAC_SHA256, own.as_ref())
        };
        Some(MacKeys {
            receipts: key(b"levada receipt handles"),
            tokens: key(b"levada stream tokens"),
            is_signing_enabled: authenticating_since.is_some(),
            accept_unsigned_until_ms: authenticating_since.map_or(u64::MAX, |since| {
                since.max(self.made_ms).saturating_add(UNSIGNED_GRACE_MS)
            }),
        })
    }
}
