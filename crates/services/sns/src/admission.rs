//! Checks quotas and queue availability for the copies that a publish sends to subscribed queues.
//!
//! If a subscribed queue is unavailable, or belongs to another account that is over its quota, a standard topic holds
//! the copy back: it stores the copy in an internal queue of the subscription, from which `deliver/held.rs` forwards it
//! later. Other subscribers are unaffected.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use levada_broker::{Broker, Outgoing, Queue, Topic};
use levada_host::quotas::{QuotaExceeded, Reservation};
use levada_host::{Caller, Host};
use levada_types::{AccountId, ResourceId};
use levada_wire::AwsError;

/// The quota that a publish reserves for its message copies. It is released on drop.
#[derive(Default)]
pub(crate) struct PublishReservation {
    /// The number of copies that are diverted to internal queues, because their queue is unavailable or over quota.
    pub(crate) held: usize,
    reservations: Vec<Reservation>,
}

/// The bytes that messages add to one account.
#[derive(Clone, Copy, Default)]
struct AddedBytes {
    first_copy_bytes: usize,
    further_copy_bytes: usize,
}

/// Checks quotas, and diverts copies for unavailable or over-quota queues to their subscriptions' internal queues.
/// `caller` is `None` for a stored message that has already passed the quota check.
pub(crate) async fn admit(
    host: &Host,
    topic: &Topic,
    messages: &mut [Outgoing],
    caller: Option<&Caller>,
) -> Result<PublishReservation, AwsError> {
    let error = |exceeded: QuotaExceeded| exceeded.error("sns", "Publish");
    let (broker, quotas) = (host.broker(), &host.quotas);
    let (mut admitted, mut full) = (PublishReservation::default(), BTreeSet::new());
    if quotas.is_enabled() {
        for (owner, demand) in added_bytes_by_account(topic, messages)
            .into_iter()
            .filter(|(owner, _)| *owner != topic.account)
        {
            let reserved = if quotas.try_deliver(owner, demand.first_copy_bytes) {
                quotas.reserve_copies(owner, demand.further_copy_bytes)
            } else {
                Err(quotas.reject_write(owner))
            };
            match reserved {
                Ok(reservation) => admitted.reservations.push(reservation),
                Err(_) if topic.can_defer_delivery() => {
                    full.insert(owner);
                }
                Err(exceeded) => return Err(error(exceeded)),
            }
        }
    }
    let mut available = BTreeMap::new();
    admitted.held = divert_copies(broker, topic, messages, |queue| {
        full.contains(&queue.account)
            || !queue.partitions.iter().any(|partition| {
                *available
                    .entry(*partition)
                    .or_insert_with(|| broker.queues().accepts_messages(*partition))
            })
    });
    if quotas.is_enabled() {
        let demand = added_bytes_by_account(topic, messages)
            .remove(&topic.account)
            .unwrap_or_default();
        if let Some(caller) = caller {
            quotas
                .admit_write("sns", caller, topic.account, demand.first_copy_bytes)
                .await?;
        }
        admitted.reservations.push(
            quotas
                .reserve_copies(topic.account, demand.further_copy_bytes)
                .map_err(error)?,
        );
    }
    Ok(admitted)
}

fn divert_copies(
    broker: &Broker,
    topic: &Topic,
    messages: &mut [Outgoing],
    mut is_blocked: impl FnMut(&Queue) -> bool,
) -> usize {
    let mut held = 0;
    for to in messages
        .iter_mut()
        .flat_map(|message| &mut message.destinations)
    {
        if to.queue.subscription.is_none()
            && is_blocked(&to.queue)
            && topic.can_defer_delivery()
            && let Some(queue) = broker.queues().get(ResourceId::implicit(to.subscription))
        {
            to.queue = queue;
            held += 1;
        }
    }
    held
}

fn added_bytes_by_account(topic: &Topic, messages: &[Outgoing]) -> BTreeMap<AccountId, AddedBytes> {
    let mut demands = BTreeMap::<_, AddedBytes>::new();
    for message in messages {
        let bytes = message.variants.iter().map(Bytes::len).max().unwrap_or(0);
        let mut copies = BTreeMap::from([(topic.account, 0_usize)]);
        for to in &message.destinations {
            *copies.entry(to.queue.account).or_default() += 1;
        }
        for (owner, copies) in copies {
            let demand = demands.entry(owner).or_default();
            demand.first_copy_bytes += bytes;
            demand.further_copy_bytes += bytes * copies.saturating_sub(1);
        }
    }
    demands
}
