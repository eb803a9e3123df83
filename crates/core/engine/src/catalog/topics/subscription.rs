//! A compact representation of subscriptions, so that the catalog can hold a million of them: strings have no spare
//! capacity, and indexes store only IDs.

use std::collections::{BTreeMap, BTreeSet};

use levada_types::ResourceId;

use crate::proto::SubscriptionRow;
use crate::transfer::hash_u64;

/// An immutable snapshot of one subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    /// The subscription's ID, from the same sequence as queue IDs.
    pub number: u64,
    /// The topic's version at the subscription's last change.
    pub version: u64,
    /// The ID of the topic.
    pub topic: u64,
    /// The creation time, in milliseconds since the epoch.
    pub created_at: u64,
    /// The ID of the delivery queue; 0 if there is none.
    pub queue: u64,
    /// The topic's version when an archive replay was last requested or stopped; 0 if never.
    pub replay: u64,
    /// The owner's account.
    pub account: Box<str>,
    /// The SNS delivery protocol, such as `sqs` or `https`.
    pub protocol: Box<str>,
    /// The endpoint that gets the messages.
    pub endpoint: Box<str>,
    attributes: Box<[(Box<str>, Box<str>)]>,
    token: Option<Box<[u8; 16]>>,
    /// Whether the confirmation request was authenticated.
    pub confirmed_by_owner: bool,
}

impl Subscription {
    pub(super) fn from_row(row: &SubscriptionRow) -> Self {
        let attributes = row.attributes.iter();
        let attributes =
            attributes.map(|(name, value)| (name.as_str().into(), value.as_str().into()));
        Self {
            number: row.subscription,
            version: row.version,
            topic: row.topic,
            created_at: row.created_at,
            queue: row.queue,
            replay: row.replay,
            account: row.account.as_str().into(),
            protocol: row.protocol.as_str().into(),
            endpoint: row.endpoint.as_str().into(),
            attributes: attributes.collect(),
            token: row.token[..].try_into().ok().map(Box::new),
            confirmed_by_owner: row.confirmed_by_owner,
        }
    }

    /// Converts the subscription back to its catalog row.
    pub fn to_row(&self) -> SubscriptionRow {
        let token = self.token.as_ref();
        SubscriptionRow {
            subscription: self.number,
            version: self.version,
            topic: self.topic,
            account: (*self.account).into(),
            protocol: (*self.protocol).into(),
            endpoint: (*self.endpoint).into(),
            attributes: self
                .attributes()
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            created_at: self.created_at,
            token: token.map_or_else(Vec::new, |token| token.to_vec()).into(),
            confirmed_by_owner: self.confirmed_by_owner,
            queue: self.queue,
            replay: self.replay,
        }
    }

    /// Attributes as the user set them, by name.
    pub fn attributes(&self) -> impl Iterator<Item = (&str, &str)> {
        self.attributes
            .iter()
            .map(|(name, value)| (&**name, &**value))
    }

    /// The value of an attribute, as the user set it.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        let found = self.attributes.iter().find(|(n, _)| **n == *name)?;
        Some(&found.1)
    }

    /// The confirmation token; `None` once the subscription is confirmed.
    pub fn token(&self) -> Option<[u8; 16]> {
        self.token.as_deref().copied()
    }

    /// The queue that buffers undelivered messages. An SQS subscription uses it only while the subscribed queue cannot
    /// accept them.
    pub fn backlog_queue(&self) -> ResourceId {
        match self.queue {
            0 => ResourceId::implicit(self.number),
            queue => ResourceId(queue),
        }
    }

    /// Whether the subscription is confirmed, and therefore receives messages.
    pub fn is_confirmed(&self) -> bool {
        self.token.is_none()
    }

    pub(super) fn is_unfiltered(&self) -> bool {
        self.is_confirmed() && self.attribute("FilterPolicy").is_none()
    }

    pub(super) fn matches(&self, topic: u64, protocol: &str, endpoint: &str) -> bool {
        self.topic == topic && *self.protocol == *protocol && *self.endpoint == *endpoint
    }

    fn hash(&self) -> u64 {
        hash(self.topic, &self.protocol, &self.endpoint)
    }
}

/// Indexes of the subscriptions.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Index {
    /// Subscription IDs by the owner's account and region.
    by_owner: BTreeMap<Box<str>, BTreeSet<u64>>,
    /// Pairs of (hash of topic, protocol and endpoint; subscription ID). Hashes may collide, so lookups also compare
    /// the rows.
    by_endpoint: BTreeSet<(u64, u64)>,
    /// Unconfirmed subscriptions by token.
    by_token: BTreeMap<[u8; 16], u64>,
    /// Unconfirmed subscriptions as (creation time, ID), oldest first.
    pending_by_age: BTreeSet<(u64, u64)>,
    /// The IDs of the subscriptions for which an archive replay was ever requested.
    replayed: BTreeSet<u64>,
}

impl Index {
    pub(super) fn insert(&mut self, row: &Subscription, region: &str) {
        let owned = self.by_owner.entry(owner_key(&row.account, region));
        owned.or_default().insert(row.number);
        self.by_endpoint.insert((row.hash(), row.number));
        if let Some(token) = row.token() {
            self.by_token.insert(token, row.number);
            self.pending_by_age.insert((row.created_at, row.number));
        }
        if row.replay != 0 {
            self.replayed.insert(row.number);
        }
    }

    pub(super) fn remove(&mut self, row: &Subscription, region: &str) {
        let owner = owner_key(&row.account, region);
        if let Some(owned) = self.by_owner.get_mut(&owner) {
            owned.remove(&row.number);
            if owned.is_empty() {
                self.by_owner.remove(&owner);
            }
        }
        self.by_endpoint.remove(&(row.hash(), row.number));
        if let Some(token) = row.token() {
            self.by_token.remove(&token);
            self.pending_by_age.remove(&(row.created_at, row.number));
        }
        self.replayed.remove(&row.number);
    }

    pub(super) fn ids_by_owner(&self, owner: &str) -> Option<&BTreeSet<u64>> {
        self.by_owner.get(owner)
    }

    pub(super) fn by_token(&self, token: &[u8]) -> Option<u64> {
        let token: [u8; 16] = token.try_into().ok()?;
        self.by_token.get(&token).copied()
    }

    /// The IDs of the subscriptions for which an archive replay was ever requested.
    pub(super) fn replayed(&self) -> impl Iterator<Item = u64> + '_ {
        self.replayed.iter().copied()
    }

    /// Unconfirmed subscriptions that were created before `before_ms`, oldest first.
    pub(super) fn pending_before(&self, before_ms: u64) -> impl Iterator<Item = u64> + '_ {
        let old = self.pending_by_age.range(..(before_ms, 0));
        old.map(|(_, number)| *number)
    }

    pub(super) fn ids_by_endpoint_hash(
        &self,
        topic: u64,
        protocol: &str,
        endpoint: &str,
    ) -> impl Iterator<Item = u64> + '_ {
        let hash = hash(topic, protocol, endpoint);
        let candidates = self.by_endpoint.range((hash, 0)..=(hash, u64::MAX));
        candidates.map(|(_, number)| *number)
    }
}

/// The key under which an account's subscriptions in a region are indexed.
pub(super) fn owner_key(account: &str, region: &str) -> Box<str> {
    [account, "/", region].concat().into()
}

/// Hashes a subscription's topic, protocol and endpoint. The hash is not stored in snapshots, so a release may change
/// the algorithm.
fn hash(topic: u64, protocol: &str, endpoint: &str) -> u64 {
    // FNV-1a, as for message groups. The separator 0xff never occurs in UTF-8.
    let bytes = protocol.bytes().chain([0xff]).chain(endpoint.bytes());
    let fnv = bytes.fold(0xcbf2_9ce4_8422_2325 ^ topic, |hash: u64, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    hash_u64(fnv)
}
