//! Snapshot encoding of a standard queue.
//!
//! Derived state (timers, indexes, counts) is not written; restoring rebuilds it.

use levada_types::Timestamp;

use super::delayed::DelayedRange;
use super::ready::{ReadyMessages, ReceiveHistory};
use super::send_times::SendTimeRange;
use super::tenants::{TenantId, UNGROUPED};
use super::{ClaimState, StandardQueue};
use crate::rank::DeliveryRank;
use crate::snapshot::{Reader, RestoreError, Rows, Writer, list, single};

/// Snapshot section with the last assigned tenant ID, if any.
const SECTION_LAST_TENANT: u8 = 0x40;
/// Snapshot section with the fair queuing tenants. Fields: ID, message group.
const SECTION_TENANTS: u8 = 0x41;
/// Snapshot section with the ranges of positions that were never received. Fields: tenant, first, end.
const SECTION_UNRECEIVED: u8 = 0x42;
/// Like `SECTION_REQUEUED_WITH_RANK`, without the rank. Only releases up to 0.4.0 write this section.
const SECTION_REQUEUED: u8 = 0x43;
/// Snapshot section with the claims. Fields: position, visibility deadline, receive time, receive history, tenant.
const SECTION_CLAIMS: u8 = 0x44;
/// Snapshot section with the ranges of delayed positions. Fields: due time, first, end, tenant.
const SECTION_DELAYED: u8 = 0x45;
/// Snapshot section with the original send times of dead letters. Fields: first, end, epoch second, tenant.
const SECTION_SEND_TIMES: u8 = 0x46;
/// Snapshot section with the requeued messages. Fields: tenant, position, history, rank.
const SECTION_REQUEUED_WITH_RANK: u8 = 0x47;
/// Snapshot section with the sequence number of the most recently assigned `DeliveryRank`, if any.
const SECTION_LAST_SEQUENCE: u8 = 0x48;
/// Snapshot section with the positions of claims whose visibility timeout a client set explicitly (format 6).
const SECTION_EXPLICIT_TIMEOUTS: u8 = 0x49;

impl StandardQueue {
    /// Writes the queue's state to a snapshot, in the key sections 0x40-0x7f.
    pub(crate) fn encode(&self, rows: &mut Rows) {
        let counters = [
            (SECTION_LAST_TENANT, self.tenants.last_id),
            (SECTION_LAST_SEQUENCE, self.tenants.rank_allocator.last),
        ];
        for (section, last) in counters.into_iter().filter(|(_, last)| *last > 0) {
            rows.write(single(section), |w| w.u64(last));
        }
        self.encode_tenants(rows);
        let claims = rows.changed_keys(&self.claims.changes);
        rows.put_changed(
            list(SECTION_CLAIMS),
            &self.claims,
            &claims,
            |rows, position, claim| {
                rows.write((), |w| {
                    w.u64(*position);
                    w.time(claim.visible_at);
                    w.time(claim.received_at);
                    write_history(w, &claim.history);
                    w.u64(claim.tenant);
                });
            },
        );
        rows.put_changed(
            list(SECTION_EXPLICIT_TIMEOUTS),
            &self.claims,
            &claims,
            |rows, position, claim| {
                if claim.has_explicit_timeout {
                    rows.write((), |w| w.u64(*position));
                }
            },
        );
        rows.put_map(
            list(SECTION_DELAYED),
            &self.delayed.ranges,
            |rows, (due, _), range| {
                rows.write((), |w| {
                    w.time(*due);
                    w.u64(range.first);
                    w.u64(range.end);
                    w.u64(range.tenant);
                });
            },
        );
        rows.put_map(
            list(SECTION_SEND_TIMES),
            &self.send_times.by_position,
            |rows, _, range| {
                rows.write((), |w| {
                    w.u64(range.first);
                    w.u64(range.end);
                    w.u64(range.sent_second);
                    w.u64(range.tenant);
                });
            },
        );
    }

    /// The messages without a group have their own key prefix, which sorts before that of the other tenants.
    fn encode_tenants(&self, rows: &mut Rows) {
        let (unreceived, requeued) = (list(SECTION_UNRECEIVED), list(SECTION_REQUEUED_WITH_RANK));
        let ungrouped = &self.tenants.ungrouped;
        rows.within((unreceived, 0_u8), |rows| {
            ungrouped.unreceived.encode(rows, UNGROUPED)
        });
        rows.within((requeued, 0_u8), |rows| {
            encode_requeued(rows, UNGROUPED, ungrouped)
        });
        let Some(grouped) = &self.tenants.grouped else {
            return;
        };
        let (tenants, changed) = (&grouped.by_id, rows.changed_keys(&grouped.changes));
        rows.put_changed(
            list(SECTION_TENANTS),
            tenants,
            &changed,
            |rows, id, tenant| rows.write((), |w| write_tenant(w, *id, &tenant.group)),
        );
        rows.put_changed((unreceived, 1_u8), tenants, &changed, |rows, id, tenant| {
            tenant.ready.unreceived.encode(rows, *id)
        });
        rows.put_changed((requeued, 1_u8), tenants, &changed, |rows, id, tenant| {
            encode_requeued(rows, *id, &tenant.ready)
        });
        // A solo tenant changes only by being created, so the changed ones are the newest.
        let solos = grouped.solos.newest_first();
        for solo in solos.take_while(|solo| changed.contains(&solo.value)) {
            let (id, position) = (solo.value, solo.key);
            rows.write((list(SECTION_TENANTS), id), |w| {
                write_tenant(w, id, solo.name)
            });
            rows.write(((unreceived, 1_u8), (id, position)), |w| {
                [id, position, position + 1]
                    .into_iter()
                    .for_each(|n| w.u64(n))
            });
        }
    }

    /// Ends a restore, after the last row.
    pub(crate) fn finish_load(&mut self) {
        self.tenants.finish_load();
    }

    /// Restores one snapshot row. Rows arrive in order of section and suffix.
    pub(crate) fn load(&mut self, section: u8, value: &[u8]) -> Result<(), RestoreError> {
        let r = &mut Reader::new(value, "standard queue");
        while !r.is_empty() {
            match section {
                SECTION_LAST_TENANT => self.tenants.last_id = r.u64()?,
                SECTION_TENANTS => {
                    let (tenant, group) = (r.u64()?, r.str()?);
                    if tenant == UNGROUPED
                        || group.is_empty()
                        || !self.tenants.restore_tenant(tenant, group)
                    {
                        return Err(RestoreError::Row("tenant"));
                    }
                }
                SECTION_UNRECEIVED => {
                    let tenant = r.u64()?;
                    let (first, end) = read_range(r)?;
                    self.tenants.restore_unreceived(tenant, first, end);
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

fn encode_requeued(rows: &mut Rows, tenant: TenantId, ready: &ReadyMessages) {
    rows.put_map(
        (),
        &ready.requeued.by_position,
        |rows, position, (history, rank)| {
            rows.write((), |w| {
                w.u64(tenant);
                w.u64(*position);
                write_history(w, history);
                w.u64(rank.after);
                w.u64(rank.sequence);
            });
        },
    );
}

fn write_tenant(w: &mut Writer, id: TenantId, group: &str) {
    w.u64(id);
    w.bytes(group.as_bytes());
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
