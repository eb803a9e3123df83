//! The shard subscriptions (enhanced fan-out) that this node serves. A consumer's new subscription to a shard replaces
//! its previous one on any node, but is rejected if that one is only a few seconds old.
//!
//! Each node holds its subscriptions in memory. It registers a new one and then queries every other member. A member
//! with a recent subscription rejects the new one; a member with an older one ends it. If two start concurrently, the
//! node with the lower ID wins. The query to an unresponsive member times out quickly, and that member's subscription
//! continues until it expires.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use levada_types::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

/// A new subscription is rejected for this long after the previous one.
const RESUBSCRIBE_INTERVAL_MIN: Duration = Duration::from_secs(5);
/// Maximum number of subscriptions that one node serves. Each may buffer a few frames.
const SUBSCRIPTIONS_MAX: usize = 4_096;

/// Identifies a subscription by its consumer and shard.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SubscriptionKey {
    /// The stream's ID.
    pub stream: u64,
    /// The consumer's registration time in milliseconds since the epoch, which distinguishes it from an earlier
    /// consumer with the same name.
    pub registered_at: u64,
    /// The consumer's name.
    pub consumer: String,
    /// The shard's number.
    pub shard: u32,
}

/// The reason why a subscription was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubscribeError {
    /// The previous subscription is too recent.
    TooSoon,
    /// The node has reached its limit of subscriptions.
    TooMany,
}

/// All subscriptions of this node.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions(Mutex<SubscriptionTable>);

#[derive(Debug, Default)]
struct SubscriptionTable {
    entries: HashMap<SubscriptionKey, Entry>,
    next_number: u64,
}

#[derive(Debug)]
struct Entry {
    number: u64,
    started_at: Instant,
    /// Whether this node is still waiting for other members to report a conflicting subscription.
    is_unconfirmed: bool,
    /// Dropping this sender ends the subscription.
    end_signal: watch::Sender<()>,
}

/// The handle of a registered subscription.
#[derive(Debug)]
pub(crate) struct Registration {
    pub(crate) number: u64,
    pub(crate) ended: watch::Receiver<()>,
}

impl Subscriptions {
    /// Registers a subscription, replacing the previous one.
    pub(crate) fn register(&self, key: SubscriptionKey) -> Result<Registration, SubscribeError> {
        let mut table = self.lock();
        let now = Instant::now();
        if table.entries.get(&key).is_some_and(|e| e.is_recent(now)) {
            return Err(SubscribeError::TooSoon);
        }
        table
            .entries
            .retain(|_, entry| !entry.end_signal.is_closed() || entry.is_recent(now));
        if table.entries.len() >= SUBSCRIPTIONS_MAX && !table.entries.contains_key(&key) {
            return Err(SubscribeError::TooMany);
        }
        table.next_number += 1;
        let (number, (ending, ended)) = (table.next_number, watch::channel(()));
        let entry = Entry {
            number,
            started_at: now,
            is_unconfirmed: true,
            end_signal: ending,
        };
        table.entries.insert(key, entry);
        Ok(Registration { number, ended })
    }

    /// Confirms a subscription after all members have responded. Returns false if a later subscription, on this node or
    /// another, has replaced it.
    pub(crate) fn confirm(&self, key: &SubscriptionKey, number: u64) -> bool {
        let mut table = self.lock();
        let entry = table.entries.get_mut(key);
        let entry = entry.filter(|entry| entry.number == number);
        entry.map(|entry| entry.is_unconfirmed = false).is_some()
    }

    /// Removes a registration because another member has a recent subscription.
    pub(crate) fn withdraw(&self, key: &SubscriptionKey, number: u64) {
        let mut table = self.lock();
        if table.entries.get(key).is_some_and(|e| e.number == number) {
            table.entries.remove(key);
        }
    }

    /// Whether this node, `local`, rejects a new subscription on the node `from` because it has a recent one with the
    /// same key. Otherwise the local subscription, if any, is ended.
    pub(crate) fn rejects_remote(
        &self,
        key: &SubscriptionKey,
        local: NodeId,
        from: NodeId,
    ) -> bool {
        let mut table = self.lock();
        let Some(entry) = table.entries.get(key) else {
            return false;
        };
        let yields = entry.is_unconfirmed && from < local;
        if entry.is_recent(Instant::now()) && !yields {
            return true;
        }
        table.entries.remove(key);
        false
    }

    fn lock(&self) -> MutexGuard<'_, SubscriptionTable> {
        self.0.lock().unwrap_or_else(|e| e.into_inner())
    }
}

impl Entry {
    fn is_recent(&self, now: Instant) -> bool {
        now.duration_since(self.started_at) < RESUBSCRIBE_INTERVAL_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCAL: NodeId = NodeId(2);
    const LOWER: NodeId = NodeId(1);
    const HIGHER: NodeId = NodeId(3);

    fn key(shard: u32) -> SubscriptionKey {
        SubscriptionKey {
            stream: 1,
            registered_at: 2,
            consumer: "c".into(),
            shard,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn resubscribe_replaces_subscription_only_after_minimum_interval() {
        let subscriptions = Subscriptions::default();
        let mut first = subscriptions.register(key(0)).unwrap().ended;
        let error = subscriptions.register(key(0)).unwrap_err();
        assert_eq!(error, SubscribeError::TooSoon);
        subscriptions.register(key(1)).unwrap();
        tokio::time::advance(RESUBSCRIBE_INTERVAL_MIN).await;
        let second = subscriptions.register(key(0)).unwrap().ended;
        assert!(first.changed().await.is_err(), "the first one has ended");
        assert!(second.has_changed().is_ok(), "the second one has not");
    }

    #[tokio::test(start_paused = true)]
    async fn remote_subscription_replaces_local_one_only_after_interval() {
        let subscriptions = Subscriptions::default();
        let mut registration = subscriptions.register(key(0)).unwrap();
        assert!(subscriptions.confirm(&key(0), registration.number));
        assert!(subscriptions.rejects_remote(&key(0), LOCAL, LOWER));
        assert!(!subscriptions.rejects_remote(&key(1), LOCAL, LOWER));
        assert!(registration.ended.has_changed().is_ok());
        tokio::time::advance(RESUBSCRIBE_INTERVAL_MIN).await;
        assert!(!subscriptions.rejects_remote(&key(0), LOCAL, LOWER));
        assert!(registration.ended.changed().await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn lower_node_id_wins_between_concurrent_subscriptions() {
        let subscriptions = Subscriptions::default();
        let registration = subscriptions.register(key(0)).unwrap();
        assert!(subscriptions.rejects_remote(&key(0), LOCAL, HIGHER));
        assert!(
            !subscriptions.rejects_remote(&key(0), LOCAL, LOWER),
            "it yields"
        );
        assert!(!subscriptions.confirm(&key(0), registration.number));
        // A rejected subscription does not block the next one.
        let registration = subscriptions.register(key(0)).unwrap();
        subscriptions.withdraw(&key(0), registration.number);
        assert!(subscriptions.register(key(0)).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn ended_subscriptions_do_not_count_towards_node_limit() {
        let subscriptions = Subscriptions::default();
        let held: Vec<_> = (0..SUBSCRIPTIONS_MAX as u32)
            .map(|n| subscriptions.register(key(n)).unwrap())
            .collect();
        let error = subscriptions.register(key(u32::MAX)).unwrap_err();
        assert_eq!(error, SubscribeError::TooMany);
        drop(held);
        tokio::time::advance(RESUBSCRIBE_INTERVAL_MIN).await;
        assert!(subscriptions.register(key(u32::MAX)).is_ok());
    }
}
