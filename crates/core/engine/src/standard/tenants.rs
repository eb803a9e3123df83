//! Fair queuing: selects the tenant that is served next.
//!
//! On a standard queue, a message's group names its tenant, and all messages without a group form one more tenant. The
//! tenant with the fewest in-flight messages is served, and ties go to the one whose next message has the lowest rank.
//! A tenant with a large backlog or slow consumers therefore does not delay the others. A queue without groups stores
//! only the state of its single tenant. A tenant with just one new message is stored in a compact form (`solo.rs`).

mod solo;

use std::collections::{BTreeMap, BTreeSet};

use super::ready::{PickedMessage, ReadyMessages, ReceiveHistory, merge_lowest};
use crate::rank::{DeliveryRank, RankAllocator};
use crate::size::{Measure, StateSize, allocation};
use crate::snapshot::ChangeLog;
use crate::solo::{PackedNames, SoloGroups};

/// Identifies a tenant. IDs are assigned in order of first appearance, and never reused.
pub(super) type TenantId = u64;

/// The tenant of all messages without a group.
pub(super) const UNGROUPED: TenantId = 0;

/// The ready messages and message counts of one message group.
pub(super) struct Tenant {
    pub(super) group: Box<str>,
    pub(super) ready: ReadyMessages,
    in_flight: u64,
    delayed: u64,
}

impl Tenant {
    /// The memory that the tenant owns, including the copy of its name in `by_group`.
    fn bytes(&self) -> u64 {
        2 * allocation(self.group.len()) + self.ready.size().memory
    }
}

/// The tenants of a queue that uses groups.
#[derive(Default)]
pub(super) struct GroupedTenants {
    /// The tenants that have a message in any state, except [`UNGROUPED`] and the solo ones.
    pub(super) by_id: BTreeMap<TenantId, Tenant>,
    /// The memory that the values of `by_id` own.
    tenant_bytes: u64,
    /// The solo tenants, which are in none of the indexes below.
    pub(super) solos: SoloGroups<TenantId>,
    /// During a restore: the tenants that may turn out to be solo, each with its position, or 0 before that is loaded.
    loading: PackedNames<u64>,
    /// The changed tenants, including solo ones.
    pub(super) changes: ChangeLog<TenantId>,
    pub(super) by_group: BTreeMap<Box<str>, TenantId>,
    /// The delivery order: (in-flight count, rank of the next message, tenant) of each tenant with a ready message,
    /// including [`UNGROUPED`].
    pub(super) order: BTreeSet<(u64, DeliveryRank, TenantId)>,
    /// (lowest ready position, tenant) of each tenant with a ready message.
    pub(super) lowest: BTreeSet<(u64, TenantId)>,
    /// The tenant of each requeued message, by position. Omits the messages of [`UNGROUPED`].
    pub(super) tenant_by_requeued: BTreeMap<u64, TenantId>,
}

/// A tenant's entries in `GroupedTenants::order` and `GroupedTenants::lowest`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct TenantIndexKeys {
    pub(super) order: (u64, DeliveryRank, TenantId),
    pub(super) lowest: (u64, TenantId),
}

impl GroupedTenants {
    fn len(&self) -> usize {
        self.by_id.len() + self.solos.len()
    }

    fn mark_changed(&mut self, tenant: TenantId) {
        self.changes.record(self.len(), || tenant);
    }
}

impl Measure for GroupedTenants {
    fn size(&self) -> StateSize {
        let Self {
            by_id,
            tenant_bytes,
            solos,
            loading,
            changes,
            by_group,
            order,
            lowest,
            tenant_by_requeued,
        } = self;
        let owned = StateSize::of_memory(allocation(size_of::<Self>()));
        let changed = changes.count(self.len());
        (owned + StateSize::of_changes(changed)).with_contents(*tenant_bytes, self.len(), changed)
            + by_id.size()
            + solos.size()
            + loading.size()
            + by_group.size()
            + order.size()
            + lowest.size()
            + tenant_by_requeued.size()
    }
}

/// The ready messages of a queue, by tenant.
#[derive(Default)]
pub(super) struct TenantQueues {
    pub(super) ungrouped: ReadyMessages,
    ungrouped_in_flight: u64,
    /// The number of ready messages of all tenants.
    ready: u64,
    /// The last assigned tenant ID.
    pub(super) last_id: TenantId,
    /// Assigns the delivery order of the requeued messages of all tenants.
    pub(super) rank_allocator: RankAllocator,
    /// `None` while no message in the queue has a group.
    pub(super) grouped: Option<Box<GroupedTenants>>,
}

impl TenantQueues {
    /// The tenant of a group, created if there is none. The caller adds a message to it.
    pub(super) fn tenant_of(&mut self, group: &str) -> TenantId {
        self.find(group).unwrap_or_else(|| {
            let tenant = self.next_id();
            self.add_tenant(tenant, group);
            tenant
        })
    }

    /// The tenant of a group, if it exists. A solo tenant is promoted.
    pub(super) fn find(&mut self, group: &str) -> Option<TenantId> {
        if group.is_empty() {
            return Some(UNGROUPED);
        }
        let grouped = self.grouped.as_ref()?;
        match grouped.by_group.get(group) {
            Some(tenant) => Some(*tenant),
            None => self.promote(grouped.solos.find(group)?),
        }
    }

    fn next_id(&mut self) -> TenantId {
        self.last_id = self.last_id.saturating_add(1);
        self.last_id
    }

    /// The tenants with a group, whose indexes are created if there are none yet.
    fn grouped_mut(&mut self) -> &mut GroupedTenants {
        let ungrouped = self.grouped.is_none().then(|| self.keys(UNGROUPED));
        let grouped = self.grouped.get_or_insert_default();
        if let Some(Some(keys)) = ungrouped {
            grouped.order.insert(keys.order);
            grouped.lowest.insert(keys.lowest);
        }
        grouped
    }

    /// Creates a tenant without messages.
    fn add_tenant(&mut self, tenant: TenantId, group: &str) {
        let grouped = self.grouped_mut();
        grouped.by_group.insert(group.into(), tenant);
        let new = Tenant {
            group: group.into(),
            ready: ReadyMessages::default(),
            in_flight: 0,
            delayed: 0,
        };
        grouped.tenant_bytes += new.bytes();
        grouped.mark_changed(tenant);
        grouped.by_id.insert(tenant, new);
    }

    /// Frees the indexes if no message has a group.
    fn release_if_ungrouped(&mut self) {
        self.grouped
            .take_if(|grouped| grouped.len() == 0 && grouped.loading.is_empty());
    }

    /// A tenant's index entries, if it has a ready message.
    pub(super) fn keys(&self, tenant: TenantId) -> Option<TenantIndexKeys> {
        let (in_flight, ready) = if tenant == UNGROUPED {
            (self.ungrouped_in_flight, &self.ungrouped)
        } else {
            let found = self.grouped.as_ref()?.by_id.get(&tenant)?;
            (found.in_flight, &found.ready)
        };
        let order = (in_flight, ready.first_rank()?, tenant);
        Some(TenantIndexKeys {
            order,
            lowest: (ready.lowest()?, tenant),
        })
    }

    /// Changes one tenant's state and updates the indexes. A tenant without messages is removed.
    fn update_tenant<T>(
        &mut self,
        tenant: TenantId,
        f: impl FnOnce(&mut ReadyMessages, &mut u64, &mut u64) -> T,
    ) -> Option<T> {
        // The tenant indexes exist only while some message has a group.
        let before = if self.grouped.is_some() {
            self.promote_loading(tenant);
            self.keys(tenant)
        } else {
            None
        };
        let (ready_before, result, ready_after);
        if tenant == UNGROUPED {
            ready_before = self.ungrouped.len();
            result = f(&mut self.ungrouped, &mut self.ungrouped_in_flight, &mut 0);
            ready_after = self.ungrouped.len();
        } else {
            let grouped = self.grouped.as_mut()?;
            let found = grouped.by_id.get_mut(&tenant)?;
            grouped.tenant_bytes -= found.bytes();
            ready_before = found.ready.len();
            result = f(&mut found.ready, &mut found.in_flight, &mut found.delayed);
            ready_after = found.ready.len();
            grouped.tenant_bytes += found.bytes();
            grouped.mark_changed(tenant);
        }
        self.ready = self
            .ready
            .saturating_sub(ready_before)
            .saturating_add(ready_after);
        self.update_indexes(tenant, before);
        Some(result)
    }

    fn update_indexes(&mut self, tenant: TenantId, before: Option<TenantIndexKeys>) {
        if self.grouped.is_none() {
            return;
        }
        let after = self.keys(tenant);
        let Some(grouped) = &mut self.grouped else {
            return;
        };
        if before != after {
            if let Some(keys) = before {
                grouped.order.remove(&keys.order);
                grouped.lowest.remove(&keys.lowest);
            }
            if let Some(keys) = after {
                grouped.order.insert(keys.order);
                grouped.lowest.insert(keys.lowest);
            }
        }
        let empty = |t: &Tenant| t.in_flight == 0 && t.delayed == 0 && t.ready.len() == 0;
        if after.is_none() && grouped.by_id.get(&tenant).is_some_and(empty) {
            if let Some(removed) = grouped.by_id.remove(&tenant) {
                grouped.tenant_bytes -= removed.bytes();
                grouped.by_group.remove(&removed.group);
            }
            self.release_if_ungrouped();
        }
    }

    /// Adds the positions `[first, end)`, which were never received.
    pub(super) fn add(&mut self, tenant: TenantId, first: u64, end: u64) {
        self.update_tenant(tenant, |ready, _, _| ready.unreceived.add(first, end));
    }

    /// Makes the tenant's delayed positions `[first, end)` ready.
    pub(super) fn end_delay(&mut self, tenant: TenantId, first: u64, end: u64) {
        self.update_tenant(tenant, |ready, _, delayed| {
            ready.unreceived.add(first, end);
            *delayed = delayed.saturating_sub(end - first);
        });
    }

    /// Counts `count` more delayed messages of the tenant.
    pub(super) fn add_delayed(&mut self, tenant: TenantId, count: u64) {
        self.update_tenant(tenant, |_, _, delayed| {
            *delayed = delayed.saturating_add(count)
        });
    }

    /// Subtracts `count` removed messages from the tenant's delayed count.
    pub(super) fn remove_delayed(&mut self, tenant: TenantId, count: u64) {
        self.update_tenant(tenant, |_, _, delayed| {
            *delayed = delayed.saturating_sub(count)
        });
    }

    /// Removes the next message to deliver. It counts as in flight until `remove_in_flight` or `requeue_message`.
    pub(super) fn pick(&mut self) -> Option<PickedMessage> {
        self.promote_if_next();
        let tenant = match &self.grouped {
            Some(grouped) => grouped.order.first()?.2,
            None => UNGROUPED,
        };
        self.pick_from(tenant, ReadyMessages::pop)
    }

    /// Like [`Self::pick`], but only among the messages that were received before.
    pub(super) fn pick_requeued(&mut self) -> Option<PickedMessage> {
        let grouped = self.grouped.as_ref();
        let tenant = grouped.and_then(|grouped| grouped.tenant_by_requeued.values().next());
        self.pick_from(
            tenant.copied().unwrap_or(UNGROUPED),
            ReadyMessages::pop_requeued,
        )
    }

    fn pick_from(
        &mut self,
        tenant: TenantId,
        pop: impl FnOnce(&mut ReadyMessages) -> Option<(u64, ReceiveHistory)>,
    ) -> Option<PickedMessage> {
        // Pop and count in one update. Otherwise the tenant could be empty in between, and would be removed.
        let (position, history) = self.update_tenant(tenant, |ready, in_flight, _| {
            let popped = pop(ready);
            *in_flight += u64::from(popped.is_some());
            popped
        })??;
        self.unindex_requeued(position);
        Some(PickedMessage {
            position,
            tenant,
            history,
        })
    }

    /// Records that an in-flight message of the tenant was removed.
    pub(super) fn remove_in_flight(&mut self, tenant: TenantId) {
        self.update_tenant(tenant, |_, in_flight, _| {
            *in_flight = in_flight.saturating_sub(1)
        });
    }

    /// Makes an in-flight message ready again, ranked after position `after`. 0 ranks it before all unreceived
    /// messages.
    pub(super) fn requeue_message(
        &mut self,
        tenant: TenantId,
        position: u64,
        history: ReceiveHistory,
        after: u64,
    ) {
        let rank = self.rank_allocator.next(after);
        self.update_tenant(tenant, |ready, in_flight, _| {
            *in_flight = in_flight.saturating_sub(1);
            ready.requeued.insert(position, history, rank);
        });
        self.index_requeued(tenant, position);
    }

    /// Restores a requeued message from a snapshot.
    pub(super) fn restore_requeued(
        &mut self,
        tenant: TenantId,
        position: u64,
        history: ReceiveHistory,
        rank: DeliveryRank,
    ) {
        self.update_tenant(tenant, |ready, _, _| {
            ready.requeued.insert(position, history, rank)
        });
        self.index_requeued(tenant, position);
    }

    /// Increments the tenant's in-flight count for a claim that is restored from a snapshot.
    pub(super) fn restore_claim(&mut self, tenant: TenantId) {
        self.update_tenant(tenant, |_, in_flight, _| *in_flight += 1);
    }

    /// Records the tenant of a requeued message, for `remove_requeued`.
    fn index_requeued(&mut self, tenant: TenantId, position: u64) {
        if tenant != UNGROUPED
            && let Some(grouped) = &mut self.grouped
        {
            grouped.tenant_by_requeued.insert(position, tenant);
        }
    }

    /// Removes a ready message that was received before.
    pub(super) fn remove_requeued(&mut self, position: u64) -> bool {
        let tenant = self.tenant_of_requeued(position);
        let removed = self.update_tenant(tenant, |ready, _, _| {
            ready.requeued.remove(position).is_some()
        });
        self.unindex_requeued(position);
        removed.unwrap_or(false)
    }

    /// Decrements the receive count of a requeued message, if it equals `generation`. The message is then served first.
    pub(super) fn undo_last_receive(&mut self, position: u64, generation: u32) {
        self.update_tenant(self.tenant_of_requeued(position), |ready, _, _| {
            let history = ready.requeued.history(position);
            if let Some(history) = history.filter(|history| history.receive_count == generation) {
                ready.requeued.insert(
                    position,
                    history.without_last_receive(),
                    DeliveryRank::default(),
                );
            }
        });
    }

    /// Removes a ready message of a tenant.
    pub(super) fn remove(&mut self, tenant: TenantId, position: u64) -> bool {
        if self.remove_solo(tenant, position) {
            return true;
        }
        let removed = self.update_tenant(tenant, |ready, _, _| ready.remove(position));
        if removed == Some(true) {
            self.unindex_requeued(position);
        }
        removed.unwrap_or(false)
    }

    /// Removes a ready message, whichever tenant it belongs to.
    pub(super) fn remove_from_any_tenant(&mut self, position: u64) -> bool {
        self.tenant_of_ready(position)
            .is_some_and(|tenant| self.remove(tenant, position))
    }

    /// The tenant of the ready message at `position`, if there is such a message.
    fn tenant_of_ready(&self, position: u64) -> Option<TenantId> {
        if self.ungrouped.contains(position) {
            return Some(UNGROUPED);
        }
        let grouped = self.grouped.as_ref()?;
        if let Some(solo) = grouped.solos.get(position) {
            return Some(solo.value);
        }
        // Only tenants whose lowest ready position is at most `position` can have it.
        let candidates = grouped.lowest.range(..=(position, TenantId::MAX));
        candidates.map(|(_, tenant)| *tenant).find(|tenant| {
            grouped
                .by_id
                .get(tenant)
                .is_some_and(|found| found.ready.contains(position))
        })
    }

    /// Whether any tenant has a ready message at `position`.
    pub(super) fn contains_ready(&self, position: u64) -> bool {
        self.tenant_of_ready(position).is_some()
    }

    /// Whether a message of this group is ready.
    pub(super) fn is_ready(&self, group: &str, position: u64) -> bool {
        let Some(grouped) = self.grouped.as_ref().filter(|_| !group.is_empty()) else {
            return self.ungrouped.contains(position);
        };
        let tenant = grouped
            .by_group
            .get(group)
            .and_then(|id| grouped.by_id.get(id));
        match tenant {
            Some(tenant) => tenant.ready.contains(position),
            None => grouped
                .solos
                .get(position)
                .is_some_and(|solo| solo.name == group),
        }
    }

    /// Removes every ready message up to `through`; returns them as ranges.
    pub(super) fn remove_through(&mut self, through: u64) -> Vec<(u64, u64)> {
        let mut removed = Vec::new();
        while let Some((lowest, tenant)) = self.lowest_with_tenant()
            && lowest <= through
        {
            if self.remove_solo(tenant, lowest) {
                removed.push((lowest, lowest + 1));
                continue;
            }
            self.update_tenant(tenant, |ready, _, _| {
                ready.unreceived.remove_through(through, &mut removed);
                ready.requeued.remove_through(through, &mut removed);
            });
        }
        if let Some(grouped) = &mut self.grouped {
            grouped.tenant_by_requeued = grouped
                .tenant_by_requeued
                .split_off(&through.saturating_add(1));
        }
        removed
    }

    /// The lowest ready position and its tenant.
    fn lowest_with_tenant(&self) -> Option<(u64, TenantId)> {
        match &self.grouped {
            Some(grouped) => {
                let solo = grouped.solos.first().map(|solo| (solo.key, solo.value));
                grouped
                    .lowest
                    .first()
                    .copied()
                    .into_iter()
                    .chain(solo)
                    .min()
            }
            None => Some((self.ungrouped.lowest()?, UNGROUPED)),
        }
    }

    /// The log position of the oldest ready message of any tenant.
    pub(super) fn lowest(&self) -> Option<u64> {
        self.lowest_with_tenant().map(|(position, _)| position)
    }

    /// Up to `max` ready positions, sorted. They are not necessarily the lowest.
    pub(super) fn peek(&self, max: usize) -> Vec<u64> {
        if self.grouped.is_some() {
            return self.ready_from(0, max).into_keys().collect();
        }
        let mut positions: Vec<u64> = self.ungrouped.positions().take(max).collect();
        positions.sort_unstable();
        positions
    }

    /// The first `max` ready messages starting at `from`, by position. Stops scanning at the first tenant that starts
    /// after all positions found so far, once there are `max` of them.
    pub(super) fn ready_from(&self, from: u64, max: usize) -> BTreeMap<u64, ReceiveHistory> {
        let mut found = BTreeMap::new();
        let Some(grouped) = &self.grouped else {
            self.ungrouped.collect_lowest_from(from, max, &mut found);
            return found;
        };
        let solos = grouped.solos.iter_from(from);
        merge_lowest(
            solos.map(|solo| (solo.key, ReceiveHistory::default())),
            max,
            &mut found,
        );
        for (lowest, tenant) in &grouped.lowest {
            let last = found.last_key_value().map(|(position, _)| *position);
            if found.len() >= max && last.is_none_or(|last| last < *lowest) {
                break;
            }
            let ready = if *tenant == UNGROUPED {
                Some(&self.ungrouped)
            } else {
                grouped.by_id.get(tenant).map(|t| &t.ready)
            };
            if let Some(ready) = ready {
                ready.collect_lowest_from(from, max, &mut found);
            }
        }
        found
    }

    /// The number of ready messages of all tenants.
    pub(super) fn ready(&self) -> u64 {
        self.ready
    }

    /// Creates the empty state of a purged queue. It retains the tenant ID counter, so that IDs are not reused.
    pub(super) fn new_after_purge(&self) -> Self {
        Self {
            last_id: self.last_id,
            ..Self::default()
        }
    }

    fn tenant_of_requeued(&self, position: u64) -> TenantId {
        let grouped = self.grouped.as_ref();
        let found = grouped.and_then(|grouped| grouped.tenant_by_requeued.get(&position));
        found.copied().unwrap_or(UNGROUPED)
    }

    fn unindex_requeued(&mut self, position: u64) {
        if let Some(grouped) = &mut self.grouped {
            grouped.tenant_by_requeued.remove(&position);
        }
    }
}

impl Measure for TenantQueues {
    fn size(&self) -> StateSize {
        let Self {
            ungrouped_in_flight: _,
            ready: _,
            last_id: _,
            rank_allocator: _,
            ungrouped,
            grouped,
        } = self;
        ungrouped.size() + grouped.iter().map(|grouped| grouped.size()).sum()
    }
}
