//! A fair pool of slots for clients that have not sent a request yet: TLS handshakes, and connections beyond the
//! limits. When the pool is full, a client from an address with few slots evicts the oldest slot of the address with
//! the most. So one attacker cannot lock others out, while many clients behind one address, such as a load balancer,
//! can use all spare slots.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

/// The IPv6 prefix length that counts as one client, because a subscriber usually controls a whole /64.
const V6_PREFIX_BITS: u32 = 64;

/// A fixed number of slots, shared fairly between client addresses.
#[derive(Debug)]
pub(crate) struct SlotPool {
    max: usize,
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    count: usize,
    next: u64,
    /// The slots in use, by address and then by age. Dropping a sender notifies the slot's holder.
    by_address: HashMap<IpAddr, BTreeMap<u64, oneshot::Sender<()>>>,
}

/// A slot in the pool. Dropping it releases the slot.
#[derive(Debug)]
pub(crate) struct Slot {
    pool: Arc<SlotPool>,
    address: IpAddr,
    number: u64,
    /// Fails when the slot is evicted.
    pub(crate) displaced: oneshot::Receiver<()>,
}

impl SlotPool {
    /// Creates a pool of `max` free slots.
    pub(crate) fn new(max: usize) -> Arc<Self> {
        Arc::new(Self {
            max,
            table: Mutex::default(),
        })
    }

    /// Acquires a slot for an address. Returns `None` if the pool is full and no address has at least two more slots.
    pub(crate) fn take(self: &Arc<Self>, from: IpAddr) -> Option<Slot> {
        let address = address_group(from);
        let mut table = self.lock();
        // Require a lead of two, so that the evicted address still has at least as many slots afterwards.
        if table.count >= self.max && !table.evict_for(address, 2) {
            return None;
        }
        Some(self.allocate(table, address))
    }

    /// Acquires a slot unconditionally. If the pool is full, evicts the oldest slot of the address with the most.
    pub(crate) fn take_from_oldest(self: &Arc<Self>, from: IpAddr) -> Slot {
        let address = address_group(from);
        let mut table = self.lock();
        if table.count >= self.max {
            table.evict_for(address, 0);
        }
        self.allocate(table, address)
    }

    fn allocate(self: &Arc<Self>, mut table: MutexGuard<'_, Table>, address: IpAddr) -> Slot {
        let (slot, displaced) = oneshot::channel();
        let number = table.next;
        table.next += 1;
        table.count += 1;
        let own = table.by_address.entry(address).or_default();
        own.insert(number, slot);
        Slot {
            pool: Arc::clone(self),
            address,
            number,
            displaced,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    /// Evicts the oldest slot of the address with the most, if it has at least `lead` more than `address`.
    fn evict_for(&mut self, address: IpAddr, lead: usize) -> bool {
        let own = self.by_address.get(&address).map_or(0, BTreeMap::len);
        let most = self.by_address.iter().max_by_key(|(_, pool)| pool.len());
        let Some((most, pool)) = most.map(|(most, pool)| (*most, pool)) else {
            return false;
        };
        match pool.keys().next().copied() {
            Some(oldest) if pool.len() >= own + lead => {
                self.end(most, oldest);
                true
            }
            _ => false,
        }
    }

    fn end(&mut self, address: IpAddr, number: u64) {
        let Some(pool) = self.by_address.get_mut(&address) else {
            return;
        };
        if pool.remove(&number).is_some() {
            self.count -= 1;
        }
        if pool.is_empty() {
            self.by_address.remove(&address);
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.pool.lock().end(self.address, self.number);
    }
}

/// The address that a client is counted under: its IPv4 address, or its IPv6 prefix.
pub(crate) fn address_group(from: IpAddr) -> IpAddr {
    match from.to_canonical() {
        IpAddr::V6(address) => {
            let bits = address.to_bits() >> V6_PREFIX_BITS << V6_PREFIX_BITS;
            IpAddr::V6(Ipv6Addr::from_bits(bits))
        }
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn is_displaced(slot: &mut Slot) -> bool {
        slot.displaced.try_recv() == Err(oneshot::error::TryRecvError::Closed)
    }

    #[test]
    fn address_with_all_slots_does_not_lock_out_others() {
        let pool = SlotPool::new(4);
        let take = |text| pool.take(ip(text));
        let mut strangers: Vec<_> = (0..4).filter_map(|_| take("10.0.0.1")).collect();
        assert_eq!(strangers.len(), 4);
        assert!(
            take("10.0.0.1").is_none(),
            "an address cannot evict its own slots"
        );
        let mut other = take("10.0.0.2").unwrap();
        let displaced: Vec<bool> = strangers.iter_mut().map(is_displaced).collect();
        assert_eq!(
            displaced,
            [true, false, false, false],
            "only the oldest slot is evicted"
        );
        let second = take("10.0.0.2").unwrap();
        assert!(take("10.0.0.2").is_none(), "both addresses have two slots");
        assert!(take("10.0.0.1").is_none());
        assert!(!is_displaced(&mut other));
        // A released slot becomes free, and an evicted one is not released twice.
        drop(strangers);
        drop(second);
        let more: Vec<_> = (0..4).filter_map(|_| take("10.0.0.3")).collect();
        assert_eq!(more.len(), 3);
        drop((more, other));
        assert_eq!(pool.lock().count, 0);
        assert!(pool.lock().by_address.is_empty());
    }

    #[test]
    fn addresses_with_one_slot_each_are_not_evicted() {
        let pool = SlotPool::new(2);
        let _first = pool.take(ip("10.0.0.1")).unwrap();
        let _second = pool.take(ip("10.0.0.2")).unwrap();
        assert!(pool.take(ip("10.0.0.3")).is_none());
    }

    #[test]
    fn take_from_oldest_evicts_the_oldest_slot() {
        let pool = SlotPool::new(2);
        let take = |text| pool.take_from_oldest(ip(text));
        let (mut first, mut second) = (take("10.0.0.1"), take("10.0.0.1"));
        let mut third = take("10.0.0.1");
        assert!(is_displaced(&mut first) && !is_displaced(&mut second));
        let _other = take("10.0.0.2");
        assert!(is_displaced(&mut second) && !is_displaced(&mut third));
        let _last = take("10.0.0.2");
        assert_eq!(pool.lock().count, 2);
    }

    #[test]
    fn ipv6_addresses_are_grouped_by_prefix() {
        assert_eq!(address_group(ip("2001:db8:1:2:3::4")), ip("2001:db8:1:2::"));
        assert_eq!(address_group(ip("::ffff:10.0.0.1")), ip("10.0.0.1"));
        assert_eq!(address_group(ip("10.0.0.1")), ip("10.0.0.1"));
    }
}
