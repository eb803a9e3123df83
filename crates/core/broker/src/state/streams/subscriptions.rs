//! Subscriptions to shards: which consumer has a shard pushed, and at which node. A later subscription of the same
//! consumer to the same shard replaces the earlier one, at whichever node, but is refused within seconds of it.
//!
//! Each node has its own subscriptions, in memory. A new one is entered there, and then every other member is asked:
//! one that has a recent subscription refuses, one that has an older one ends it. If two begin at the same moment, each
//! finds the other's entry, and the one at the node with the lower id wins. A member that does not answer is not waited
//! for for long: its subscription goes on until it ends by itself.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use levada_types::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

/// How long after a subscription another one is refused.
const REFUSED_FOR: Duration = Duration::from_secs(5);
/// Limit of subscriptions that one node serves. Each may hold a few frames.
const SUBSCRIPTIONS_MAX: usize = 4_096;

/// A consumer and a shard.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SubscriptionKey {
    /// The stream's number.
    pub stream: u64,
    /// When the consumer was registered, in milliseconds since the epoch: tells it from an earlier one of the same
    /// name.
    pub registered_at: u64,
    /// The consumer's name.
    pub consumer: String,
    /// The shard's number.
    pub shard: u32,
}

/// Why there is no subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubscriptionRefused {
    /// The previous subscription is too recent.
    TooSoon,
    /// The node serves as many as it can.
    TooMany,
}

/// All subscriptions of this node.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    entries: HashMap<SubscriptionKey, Entry>,
    next_number: u64,
}

#[derive(Debug)]
struct Entry {
    number: u64,
    begun: Instant,
    /// The other members have not all answered yet.
    is_asking: bool,
    /// Dropping it ends the subscription.
    ending: watch::Sender<()>,
}

/// A subscription that was entered in the table.
#[derive(Debug)]
pub(crate) struct Begun {
    pub(crate) number: u64,
    pub(crate) ended: watch::Receiver<()>,
}

impl Subscriptions {
    /// Enters a subscription in place of the previous one.
    pub(crate) fn begin(&self, key: SubscriptionKey) -> Result<Begun, SubscriptionRefused> {
        let mut table = self.lock();
        let now = Instant::now();
        if table.entries.get(&key).is_some_and(|e| e.is_young(now)) {
            return Err(SubscriptionRefused::TooSoon);
        }
        table
            .entries
            .retain(|_, entry| !entry.ending.is_closed() || entry.is_young(now));
        if table.entries.len() >= SUBSCRIPTIONS_MAX && !table.entries.contains_key(&key) {
            return Err(SubscriptionRefused::TooMany);
        }
        table.next_number += 1;
        let (number, (ending, ended)) = (table.next_number, watch::channel(()));
        let entry = Entry {
            number,
            begun: now,
            is_asking: true,
            ending,
        };
        table.entries.insert(key, entry);
        Ok(Begun { number, ended })
    }

    /// Called when all members have answered. Returns false if the entry was replaced or yielded to another node's
    /// meanwhile.
    pub(crate) fn stays(&self, key: &SubscriptionKey, number: u64) -> bool {
        let mut table = self.lock();
        let entry = table.entries.get_mut(key);
        let entry = entry.filter(|entry| entry.number == number);
        entry.map(|entry| entry.is_asking = false).is_some()
    }

    /// Removes an entry again, as another member has a recent subscription.
    pub(crate) fn withdraw(&self, key: &SubscriptionKey, number: u64) {
        let mut table = self.lock();
        if table.entries.get(key).is_some_and(|e| e.number == number) {
            table.entries.remove(key);
        }
    }

    /// A consumer subscribes at the node `from`. Returns whether this node, `own`, refuses that, as it has a recent
    /// subscription; an older one ends.
    pub(crate) fn refuses(&self, key: &SubscriptionKey, own: NodeId, from: NodeId) -> bool {
        let mut table = self.lock();
        let Some(entry) = table.entries.get(key) else {
            return false;
        };
        let yields = entry.is_asking && from < own;
        if entry.is_young(Instant::now()) && !yields {
            return true;
        }
        table.entries.remove(key);
        false
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(|e| e.into_inner())
    }
}

impl Entry {
    fn is_young(&self, now: Instant) -> bool {
        now.duration_since(self.begun) < REFUSED_FOR
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: NodeId = NodeId(2);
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
    async fn a_later_one_takes_over_and_a_sooner_one_is_refused() {
        let subscriptions = Subscriptions::default();
        let mut first = subscriptions.begin(key(0)).unwrap().ended;
        let refused = subscriptions.begin(key(0)).unwrap_err();
        assert_eq!(refused, SubscriptionRefused::TooSoon);
        subscriptions.begin(key(1)).unwrap();
        tokio::time::advance(REFUSED_FOR).await;
        let second = subscriptions.begin(key(0)).unwrap().ended;
        assert!(first.changed().await.is_err(), "the first one has ended");
        assert!(second.has_changed().is_ok(), "the second one has not");
    }

    #[tokio::test(start_paused = true)]
    async fn one_at_another_node_takes_over_when_this_one_is_not_young() {
        let subscriptions = Subscriptions::default();
        let mut begun = subscriptions.begin(key(0)).unwrap();
        assert!(subscriptions.stays(&key(0), begun.number));
        assert!(subscriptions.refuses(&key(0), OWN, LOWER));
        assert!(!subscriptions.refuses(&key(1), OWN, LOWER));
        assert!(begun.ended.has_changed().is_ok());
        tokio::time::advance(REFUSED_FOR).await;
        assert!(!subscriptions.refuses(&key(0), OWN, LOWER));
        assert!(begun.ended.changed().await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn of_two_at_the_same_moment_one_stays() {
        let subscriptions = Subscriptions::default();
        let begun = subscriptions.begin(key(0)).unwrap();
        assert!(subscriptions.refuses(&key(0), OWN, HIGHER));
        assert!(!subscriptions.refuses(&key(0), OWN, LOWER), "it yields");
        assert!(!subscriptions.stays(&key(0), begun.number));
        // A refused subscription does not block the next one.
        let begun = subscriptions.begin(key(0)).unwrap();
        subscriptions.withdraw(&key(0), begun.number);
        assert!(subscriptions.begin(key(0)).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn what_has_ended_makes_room() {
        let subscriptions = Subscriptions::default();
        let held: Vec<_> = (0..SUBSCRIPTIONS_MAX as u32)
            .map(|n| subscriptions.begin(key(n)).unwrap())
            .collect();
        let refused = subscriptions.begin(key(u32::MAX)).unwrap_err();
        assert_eq!(refused, SubscriptionRefused::TooMany);
        drop(held);
        tokio::time::advance(REFUSED_FOR).await;
        assert!(subscriptions.begin(key(u32::MAX)).is_ok());
    }
}
