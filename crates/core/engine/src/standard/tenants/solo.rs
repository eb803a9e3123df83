//! Creates, promotes and restores the solo tenants of a fair queue; see [`crate::solo`].

use super::{TenantId, TenantQueues};
use crate::rank::DeliveryRank;

impl TenantQueues {
    /// Adds the newest message of the log as ready, and returns its tenant.
    pub(in crate::standard) fn add_message(&mut self, group: &str, position: u64) -> TenantId {
        if let Some(tenant) = self.find(group) {
            self.add(tenant, position, position + 1);
            return tenant;
        }
        let tenant = self.next_id();
        self.add_solo(tenant, group, position);
        tenant
    }

    fn add_solo(&mut self, tenant: TenantId, group: &str, position: u64) {
        let grouped = self.grouped_mut();
        grouped.mark_changed(tenant);
        if grouped.solos.insert(position, tenant, group) {
            self.ready += 1;
        } else {
            self.add_tenant(tenant, group);
            self.add(tenant, position, position + 1);
        }
    }

    /// Turns the solo tenant whose message is at `position` into a full one.
    pub(super) fn promote(&mut self, position: u64) -> Option<TenantId> {
        let (tenant, group) = self.grouped.as_mut()?.solos.remove(position)?;
        self.ready -= 1;
        self.add_tenant(tenant, &group);
        self.add(tenant, position, position + 1);
        Some(tenant)
    }

    /// Promotes the oldest solo tenant if it is the next to be served.
    pub(super) fn promote_if_next(&mut self) {
        if let Some(grouped) = &self.grouped
            && let Some(solo) = grouped.solos.first()
            && let order = (0, DeliveryRank::at(solo.key), solo.value)
            && grouped.order.first().is_none_or(|next| order < *next)
        {
            self.promote(solo.key);
        }
    }

    /// Removes a tenant if it is solo, and its message is at `position`.
    pub(super) fn remove_solo(&mut self, tenant: TenantId, position: u64) -> bool {
        let Some(grouped) = &mut self.grouped else {
            return false;
        };
        if grouped.solos.get(position).map(|solo| solo.value) != Some(tenant) {
            return false;
        }
        grouped.mark_changed(tenant);
        grouped.solos.remove(position);
        self.ready -= 1;
        self.release_if_ungrouped();
        true
    }

    /// Restores a tenant from a snapshot, in compact form until its messages are known. Returns `false` for a duplicate.
    pub(in crate::standard) fn restore_tenant(&mut self, tenant: TenantId, group: &str) -> bool {
        let grouped = self.grouped_mut();
        !grouped.by_id.contains_key(&tenant) && grouped.loading.insert(tenant, 0, group)
    }

    /// Restores a range of positions that were never received.
    pub(in crate::standard) fn restore_unreceived(
        &mut self,
        tenant: TenantId,
        first: u64,
        end: u64,
    ) {
        let loading = self.grouped.as_mut();
        match loading.and_then(|grouped| grouped.loading.value_mut(tenant)) {
            Some(position @ 0) if end - first == 1 => *position = first,
            _ => self.add(tenant, first, end),
        }
    }

    /// During a restore, makes a tenant a full one, because it has more than one new message.
    pub(super) fn promote_loading(&mut self, tenant: TenantId) {
        let loading = self.grouped.as_mut().map(|grouped| &mut grouped.loading);
        if let Some((position, group)) = loading.and_then(|loading| loading.remove(tenant)) {
            self.add_tenant(tenant, &group);
            if position != 0 {
                self.add(tenant, position, position + 1);
            }
        }
    }

    /// Ends a restore. The tenants that were not promoted are solo.
    pub(in crate::standard) fn finish_load(&mut self) {
        while let Some((tenant, position, group)) =
            (self.grouped.as_mut()).and_then(|grouped| grouped.loading.pop_first())
        {
            if position != 0 {
                self.add_solo(tenant, &group, position);
            }
        }
        self.release_if_ungrouped();
    }
}
