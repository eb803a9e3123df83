//! Opaque tokens that clients send back: shard iterators, page tokens, receipt handles and playback sessions. Each is
//! signed with an HMAC, so that forged and corrupt tokens are rejected.
//!
//! ```text
//! base64url( kind | fields | HMAC-SHA256 over both )
//! ```
//!
//! The key is derived from the cluster's secret, so any node can verify another node's token, and clients cannot create
//! one. A cluster that has no secret yet derives the key from its ID.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use levada_identity::MacKeys;
use levada_wire::opaque_token::unquoted;
use ring::hmac;

use crate::host::Host;

/// The length of the HMAC.
const MAC_BYTES: usize = ring::digest::SHA256_OUTPUT_LEN;

/// The purpose of a token. A token of one kind is not accepted as another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
#[expect(missing_docs, reason = "the variant names are self-explanatory")]
pub enum Kind {
    ShardIterator = 1,
    Shards = 2,
    Streams = 3,
    Consumers = 4,
    Queues = 5,
    QueueRecord = 6,
    DeadLetter = 7,
    Channels = 8,
    VideoSession = 9,
    VideoTracks = 10,
    TableShardIterator = 11,
}

/// Signs and verifies a cluster's tokens.
pub struct TokenSigner {
    key: hmac::Key,
    /// The previous key, while tokens that were signed with it may still be in use.
    old: Option<hmac::Key>,
}

impl TokenSigner {
    fn new(now_ms: u64, cluster: u64, mac_keys: Option<&MacKeys>) -> Self {
        match mac_keys {
            None => Self::from_cluster_id(cluster),
            Some(mac_keys) => Self {
                key: mac_keys.tokens.clone(),
                old: (now_ms < mac_keys.accept_unsigned_until_ms)
                    .then(|| Self::from_cluster_id(cluster).key),
            },
        }
    }

    /// The signer of a cluster that has no secret yet.
    pub fn from_cluster_id(cluster: u64) -> Self {
        let secret = [b"levada kinesis ".as_slice(), &cluster.to_be_bytes()].concat();
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, &secret),
            old: None,
        }
    }

    /// Creates a signed token.
    pub fn sign(&self, kind: Kind, fields: &[u8]) -> String {
        let mut bytes = Vec::with_capacity(1 + fields.len() + MAC_BYTES);
        bytes.push(kind as u8);
        bytes.extend_from_slice(fields);
        let tag = hmac::sign(&self.key, &bytes);
        bytes.extend_from_slice(tag.as_ref());
        BASE64_URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Returns the fields of a token, if it has this kind and a valid signature. Surrounding quotes and whitespace,
    /// which a shell may print, are ignored.
    pub fn verify(&self, kind: Kind, text: &str) -> Option<Vec<u8>> {
        let mut bytes = BASE64_URL_SAFE_NO_PAD.decode(unquoted(text)).ok()?;
        let mac = bytes.split_off(bytes.len().checked_sub(MAC_BYTES)?);
        let mut keys = std::iter::once(&self.key).chain(&self.old);
        keys.find(|key| hmac::verify(key, &bytes, &mac).is_ok())?;
        (bytes.first() == Some(&(kind as u8))).then(|| bytes.split_off(1))
    }
}

/// Reads a token's fields in order.
pub struct Fields<'a>(pub &'a [u8]);

impl Fields<'_> {
    /// The next big-endian integer.
    pub fn u64(&mut self) -> Option<u64> {
        let (head, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(u64::from_be_bytes(*head))
    }

    /// The remaining bytes as a string.
    pub fn text(self) -> Option<String> {
        String::from_utf8(self.0.to_vec()).ok()
    }
}

impl Host {
    /// The signer of this cluster's opaque tokens.
    pub fn token_signer(&self) -> TokenSigner {
        let mac_keys = self.identity().mac_keys();
        TokenSigner::new(self.now_ms(), self.broker().cluster(), mac_keys.as_deref())
    }
}
