//! Snapshot encoding of a standard queue.
//!
//! Derived state (timers, indexes, counts) is not written; restoring rebuilds it.

use levada_types::Timestamp;

use super::delayed::DelayedRange;
use super::ready::ReceiveHistory;
use super::send_times::SendTimeRange;
use super::tenants::{TenantId, UNGROUPED};
use super::{ClaimState, StandardQueue};
use crate::rank::DeliveryRank;
use crate::snapshot::{QueueRows, Reader, RestoreError, Writer};

/// Snapshot section with the last assigned tenant ID, if any.
const SECTION_LAST_TENANT: u8 = 0x40;
/// Snapshot section with the fair queuing tenants. Fields: ID, message group.
const SECTION_TENANTS: u8 = 0x41;
/// Snapshot section with the ranges of positions that were never received. Fields: tenant, first, end.
const SECTION_UNRECEIVED: u8 = 0x42;
/// Snapshot section with the requeued messages that have no delivery rank. Fields: tenant, position, receive history.
const SECTION_REQUEUED: u8 = 0x43;
/// Snapshot section with the claims. Fields: position, visibility deadline, receive time, receive history, tenant.
const SECTION_CLAIMS: u8 = 0x44;
/// Snapshot section with the ranges of delayed positions. Fields: due time, first, end, tenant.
const SECTION_DELAYED: u8 = 0x45;
/// Snapshot section with the original send times of dead letters. Fields: first, end, epoch second, tenant.
const SECTION_SEND_TIMES: u8 = 0x46;
/// Snapshot section with the requeued messages that have a delivery rank. Fields: tenant, position, history, rank.
const SECTION_REQUEUED_WITH_RANK: u8 = 0x47;
/// Snapshot section with the sequence number of the most recently assigned `DeliveryRank`, if any.
const SECTION_LAST_SEQUENCE: u8 = 0x48;
/// Snapshot section with the positions of claims whose visibility timeout a client set explicitly (format 6).
const SECTION_EXPLICIT_TIMEOUTS: u8 = 0x49;

impl StandardQueue {
    /// Writes the queue's state to a snapshot, in the key sections 0x40-0x7f.
    pub(crate) fn encode(&self, rows: &mut QueueRows<'_>) {
        if self.tenants.last_id > 0 {
            let mut w = Writer::default();
            w.u64(self.tenants.last_id);
            rows.put(SECTION_LAST_TENANT, 0, w.finish());
        }
        let grouped = self.tenants.grouped.iter().flat_map(|t| &t.by_id);
        rows.put_all(SECTION_TENANTS, grouped.clone(), |w, (id, tenant)| {
            w.u64(*id);
            w.bytes(tenant.group.as_bytes());
        });
        let ungrouped = std::iter::once((UNGROUPED, &self.tenants.ungrouped));
        let ready = ungrouped.chain(grouped.map(|(id, tenant)| (*id, &tenant.ready)));
        let unreceived = ready
            .clone()
            .flat_map(|(id, of)| of.unreceived.iter().map(move |range| (id, range)));
        rows.put_all(SECTION_UNRECEIVED, unreceived, |w, (id, (first, end))| {
            w.u64(id);
            w.u64(first);
            w.u64(end);
        });
        let requeued = || {
            let all = ready.clone();
            all.flat_map(|(id, of)| of.requeued.iter().map(move |one| (id, one)))
        };
        let has_rank = |rank: &DeliveryRank| *rank != DeliveryRank::default();
        let unranked = requeued().filter(|(_, (.., p))| !has_rank(p));
        rows.put_all(SECTION_REQUEUED, unranked, |w, (id, requeued)| {
            let (position, history, _) = requeued;
            w.u64(id);
            w.u64(position);
            write_history(w, &history);
        });
        rows.put_all(SECTION_CLAIMS, &self.claims, |w, (position, claim)| {
            w.u64(*position);
            w.time(claim.visible_at);
            w.time(claim.received_at);
            write_history(w, &claim.history);
            w.u64(claim.tenant);
        });
        rows.put_all(SECTION_DELAYED, self.delayed.iter(), |w, (due, range)| {
            w.time(due);
            w.u64(range.first);
            w.u64(range.end);
            w.u64(range.tenant);
        });
        rows.put_all(SECTION_SEND_TIMES, self.send_times.iter(), |w, range| {
            w.u64(range.first);
            w.u64(range.end);
            w.u64(range.sent_second);
            w.u64(range.tenant);
        });
        let ranked = requeued().filter(|(_, (.., p))| has_rank(p));
        rows.put_all(SECTION_REQUEUED_WITH_RANK, ranked, |w, (id, requeued)| {
            let (position, history, rank) = requeued;
            w.u64(id);
            w.u64(position);
            write_history(w, &history);
            w.u64(rank.after);
            w.u64(rank.sequence);
        });
        if self.tenants.rank_allocator.last > 0 {
            let mut w = Writer::default();
            w.u64(self.tenants.rank_allocator.last);
            rows.put(SECTION_LAST_SEQUENCE, 0, w.finish());
        }
        let explicit = self
            .claims
            .iter()
            .filter(|(_, claim)| claim.has_explicit_timeout);
        rows.put_all(SECTION_EXPLICIT_TIMEOUTS, explicit, |w, (position, _)| {
            w.u64(*position)
        });
    }

    /// Restores one snapshot row. Rows arrive in order of section and suffix.
    pub(crate) fn load(&mut self, section: u8, value: &[u8]) -> Result<(), RestoreError> {
        let r = &mut Reader::new(value, "standard queue");
        while !r.is_empty() {
            match section {
                SECTION_LAST_TENANT => self.tenants.last_id = r.u64()?,
                SECTION_TENANTS => {
                    let (tenant, last) = (r.u64()?, self.tenants.last_id);
                    let group = r.str()?;
                    if tenant == UNGROUPED || group.is_empty() {
                        return Err(RestoreError::Row("lane"));
                    }
                    self.tenants.add_tenant(tenant, group);
                    self.tenants.last_id = last;
                }
                SECTION_UNRECEIVED => {
                    let tenant = r.u64()?;
                    let (first, end) = read_range(r)?;
                    self.tenants.add(tenant, first, end);
                }
                SECTION_REQUEUED | SECTION_REQUEUED_WITH_RANK => {
                    let (tenant, position) = (r.u64()?, r.u64()?);
                    let history = read_history(r)?;
                    let rank = if section == SECTION_REQUEUED_WITH_RANK {
                        DeliveryRank {
                            after: r.u64()?,
                            sequence: r.u64()?,
                        }
                    } else {
                        DeliveryRank::default()
                    };
                    self.tenants
                        .restore_requeued(tenant, position, history, rank);
                }
                SECTION_LAST_SEQUENCE => self.tenants.rank_allocator.last = r.u64()?,
                SECTION_CLAIMS => self.load_claim(r)?,
                SECTION_EXPLICIT_TIMEOUTS => {
                    let claim = self.claims.get_mut(&r.u64()?);
                    claim
                        .ok_or(RestoreError::Row("claim"))?
                        .has_explicit_timeout = true;
                }
                SECTION_DELAYED => {
                    let due = r.time()?;
                    let (first, end) = read_range(r)?;
                    let tenant: TenantId = r.u64()?;
                    self.delayed
                        .insert(due, DelayedRange { first, end, tenant });
                    self.tenants.add_delayed(tenant, end - first);
                }
                SECTION_SEND_TIMES => {
                    let (first, end) = read_range(r)?;
                    self.send_times.insert(SendTimeRange {
                        first,
                        end,
                        sent_second: r.u64()?,
                        tenant: r.u64()?,
                    });
                }
                _ => return Err(RestoreError::Row("standard queue")),
            }
        }
        Ok(())
    }

    fn load_claim(&mut self, r: &mut Reader<'_>) -> Result<(), RestoreError> {
        let position = r.u64()?;
        let (visible_at, received_at): (Timestamp, Timestamp) = (r.time()?, r.time()?);
        let history = read_history(r)?;
        let tenant = r.u64()?;
        self.timers.insert((visible_at, position));
        self.claims.insert(
            position,
            ClaimState {
                visible_at,
                received_at,
                history,
                tenant,
                has_explicit_timeout: false,
            },
        );
        self.tenants.restore_claim(tenant);
        Ok(())
    }
}

fn write_history(w: &mut Writer, history: &ReceiveHistory) {
    w.u64(u64::from(history.receive_count));
    w.time(history.first_received_at);
}

fn read_history(r: &mut Reader<'_>) -> Result<ReceiveHistory, RestoreError> {
    Ok(ReceiveHistory {
        receive_count: r.u32()?,
        first_received_at: r.time()?,
    })
}

fn read_range(r: &mut Reader<'_>) -> Result<(u64, u64), RestoreError> {
    let (first, end) = (r.u64()?, r.u64()?);
    if first < end {
        Ok((first, end))
    } else {
        Err(RestoreError::Row("range"))
    }
}
