//! Snapshot encoding of a FIFO queue.
//!
//! ```text
//! 0x80  one row: the first delayed position
//! 0x81  ranges of positions with the same send time: first position, time
//! 0x82  waiting positions by group: name, count, first position, distances to the next ones
//! 0x83  messages in flight, by position
//! 0x84  messages that were received and are waiting again, by position
//! 0x85  like 0x89 without the hash; only releases up to 0.4.0 write it
//! 0x86  receive attempts, by key
//! 0x87  delivery ranks of groups that were served and are unblocked again, by name
//! 0x88  one row: the last assigned rank sequence number, if any
//! 0x89  deduplication ids, by time, each with the hash of its group or 0
//! 0x8a  one row: the default fence, if any (format 5)
//! 0x8b  fences, by deduplication id (format 5)
//! 0x8c  the positions of claims whose visibility timeout a client set explicitly (format 6)
//! 0x8d  retried receives that share a claim: position, generation, count (format 7)
//! ```
//!
//! Derived state (group heads, timers, counts) is rebuilt as the rows are read in this order.

use super::fences::{SECTION_DEFAULT_FENCE, SECTION_FENCES};
use super::{ClaimRetries, ClaimState, FifoQueue, RequeuedMessage};
use crate::rank::DeliveryRank;
use crate::snapshot::{Reader, RestoreError, Rows, list, single};

const SECTION_DELAY: u8 = 0x80;
const SECTION_SEND_TIMES: u8 = 0x81;
const SECTION_GROUPS: u8 = 0x82;
const SECTION_CLAIMS: u8 = 0x83;
const SECTION_REQUEUED: u8 = 0x84;
const SECTION_DEDUPLICATION: u8 = 0x85;
const SECTION_ATTEMPTS: u8 = 0x86;
const SECTION_RANKS: u8 = 0x87;
const SECTION_LAST_SEQUENCE: u8 = 0x88;
const SECTION_DEDUP_WITH_GROUPS: u8 = 0x89;
const SECTION_EXPLICIT_TIMEOUTS: u8 = 0x8c;
const SECTION_CLAIM_RETRIES: u8 = 0x8d;

impl FifoQueue {
    /// Writes the queue's state to a snapshot, in the key sections 0x80-0xbf.
    pub(crate) fn encode(&self, rows: &mut Rows) {
        rows.write(single(SECTION_DELAY), |w| w.u64(self.delay.delayed_from()));
        self.delay.encode_send_times(rows, SECTION_SEND_TIMES);
        self.groups.encode(rows, SECTION_GROUPS, SECTION_RANKS);
        if self.groups.last_sequence() > 0 {
            rows.write(single(SECTION_LAST_SEQUENCE), |w| {
                w.u64(self.groups.last_sequence())
            });
        }
        self.deduplication.encode(rows, SECTION_DEDUP_WITH_GROUPS);
        self.attempts.encode(rows, SECTION_ATTEMPTS);
        self.fences.encode(rows);
        self.encode_claims(rows);
        let changed = rows.changed_keys(&self.requeued.changes);
        rows.put_changed(
            list(SECTION_REQUEUED),
            &self.requeued,
            &changed,
            |rows, position, requeued| {
                rows.write((), |w| {
                    w.u64(*position);
                    w.u64(u64::from(requeued.receive_count));
                    w.time(requeued.first_received_at);
                });
            },
        );
        rows.put_changed(
            (list(SECTION_CLAIM_RETRIES), 1_u8),
            &self.requeued,
            &changed,
            |rows, position, requeued| {
                encode_retries(rows, *position, requeued.retries);
            },
        );
    }

    fn encode_claims(&self, rows: &mut Rows) {
        let changed = rows.changed_keys(&self.claims.changes);
        rows.put_changed(
            list(SECTION_CLAIMS),
            &self.claims,
            &changed,
            |rows, position, claim| {
                rows.write((), |w| {
                    w.u64(*position);
                    w.bytes(self.groups.name(claim.group).as_bytes());
                    w.u64(u64::from(claim.receive_count));
                    w.time(claim.first_received_at);
                    w.time(claim.received_at);
                    w.time(claim.visible_at);
                    w.bytes(claim.attempt.as_ref().map_or(&[][..], |key| key));
                });
            },
        );
        rows.put_changed(
            list(SECTION_EXPLICIT_TIMEOUTS),
            &self.claims,
            &changed,
            |rows, position, claim| {
                if claim.has_explicit_timeout {
                    rows.write((), |w| w.u64(*position));
                }
            },
        );
        rows.put_changed(
            (list(SECTION_CLAIM_RETRIES), 0_u8),
            &self.claims,
            &changed,
            |rows, position, claim| {
                encode_retries(rows, *position, claim.retries);
            },
        );
    }

    /// Restores one snapshot row. Rows arrive in order of section and suffix.
    pub(crate) fn load(&mut self, section: u8, value: &[u8]) -> Result<(), RestoreError> {
        let mut r = Reader::new(value, "FIFO queue");
        while !r.is_empty() {
            match section {
                SECTION_DELAY => {
                    let position = r.u64()?;
                    self.delay.restore_delayed_from(position);
                    self.groups.set_delayed_from(position);
                }
                SECTION_SEND_TIMES => self.delay.restore_send_time(&mut r)?,
                SECTION_GROUPS => self.load_group(&mut r)?,
                SECTION_CLAIMS => self.load_claim(&mut r)?,
                SECTION_REQUEUED => {
                    let position = r.u64()?;
                    let (receive_count, first_received_at) = (r.u32()?, r.time()?);
                    self.requeued.insert(
                        position,
                        RequeuedMessage {
                            receive_count,
                            first_received_at,
                            retries: ClaimRetries::default(),
                        },
                    );
                }
                SECTION_DEDUPLICATION => self.deduplication.restore(&mut r)?,
                SECTION_ATTEMPTS => self.attempts.restore(&mut r)?,
                SECTION_EXPLICIT_TIMEOUTS => {
                    let claim = self.claims.get_mut(&r.u64()?);
                    claim
                        .ok_or(RestoreError::Row("claim"))?
                        .has_explicit_timeout = true;
                }
                SECTION_CLAIM_RETRIES => {
                    let retries = self
                        .retries_mut(r.u64()?)
                        .ok_or(RestoreError::Row("claim"))?;
                    (retries.generation, retries.count) = (r.u32()?, r.u32()?);
                }
                SECTION_RANKS => self.load_rank(&mut r)?,
                SECTION_LAST_SEQUENCE => self.groups.restore_last_sequence(r.u64()?),
                SECTION_DEDUP_WITH_GROUPS => self
                    .deduplication
                    .restore_with_group_hash(r.u64()?, &mut r)?,
                SECTION_DEFAULT_FENCE | SECTION_FENCES => self.fences.restore(section, &mut r)?,
                _ => return Err(RestoreError::Row("FIFO queue")),
            }
        }
        Ok(())
    }

    fn load_group(&mut self, r: &mut Reader<'_>) -> Result<(), RestoreError> {
        const INVALID_ROW: RestoreError = RestoreError::Row("FIFO group");
        let name = r.str()?;
        let count = r.u64()?;
        let mut last = self.groups.last_waiting(name).unwrap_or(0);
        let mut position: u64 = 0;
        for _ in 0..count {
            position = position
                .checked_add(r.u64()?)
                .filter(|p| *p > last)
                .ok_or(INVALID_ROW)?;
            last = position;
            self.groups.push(name, position);
            self.delay.add_waiting(position);
        }
        Ok(())
    }

    fn load_rank(&mut self, r: &mut Reader<'_>) -> Result<(), RestoreError> {
        let name = r.str()?;
        let rank = DeliveryRank {
            after: r.u64()?,
            sequence: r.u64()?,
        };
        match self.groups.restore_rank(name, rank) {
            true => Ok(()),
            false => Err(RestoreError::Row("FIFO group position")),
        }
    }

    fn load_claim(&mut self, r: &mut Reader<'_>) -> Result<(), RestoreError> {
        let position = r.u64()?;
        let group = r.str()?;
        let (receive_count, first_received_at) = (r.u32()?, r.time()?);
        let (received_at, visible_at) = (r.time()?, r.time()?);
        let attempt = r.bytes()?.try_into().ok();
        if self.claims.contains_key(&position) {
            return Err(RestoreError::Row("FIFO message in flight"));
        }
        let group = self.groups.add_in_flight(group, position);
        let claim = ClaimState {
            group,
            receive_count,
            first_received_at,
            received_at,
            visible_at,
            attempt,
            has_explicit_timeout: false,
            retries: ClaimRetries::default(),
        };
        self.timers.insert((visible_at, position));
        self.claims.insert(position, claim);
        Ok(())
    }
}

fn encode_retries(rows: &mut Rows, position: u64, retries: ClaimRetries) {
    if retries.count > 0 {
        rows.write((), |w| {
            w.u64(position);
            w.u64(u64::from(retries.generation));
            w.u64(u64::from(retries.count));
        });
    }
}
