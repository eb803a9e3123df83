//! Snapshot encoding of a FIFO queue.
//!
//! ```text
//! 0x80  one row: the first delayed position
//! 0x81  ranges of positions with the same send time: first position, time
//! 0x82  groups by name, each in entries of up to POSITIONS_PER_ENTRY: name, count, first waiting
//!       position, distances to the next ones
//! 0x83  messages in flight, by position
//! 0x84  messages that were received and are waiting again, by position
//! 0x85  deduplication ids, by time
//! 0x86  receive attempts, by key
//! 0x87  delivery ranks of groups that were served and are unblocked again, by name
//! 0x88  one row: the last assigned rank sequence number, if any
//! 0x89  replaces 0x85 if any id has a group hash: the hash, then the same fields (format 5)
//! 0x8a  one row: the default fence, if any (format 5)
//! 0x8b  fences, by deduplication id (format 5)
//! 0x8c  the positions of claims whose visibility timeout a client set explicitly (format 6)
//! 0x8d  retried receives that share a claim: position, generation, count (format 7)
//! ```
//!
//! Derived state (group heads, timers, counts) is rebuilt as the rows are read in this order.

use std::collections::VecDeque;

use super::dedup::Deduplication;
use super::delay::SendTimeRange;
use super::fences::{SECTION_DEFAULT_FENCE, SECTION_FENCES};
use super::{Attempts, ClaimRetries, ClaimState, FifoQueue, RequeuedMessage};
use crate::rank::DeliveryRank;
use crate::snapshot::{QueueRows, Reader, RestoreError, Writer};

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

/// Maximum number of positions in one group entry. An entry is never split across rows, and rows have a size limit.
const POSITIONS_PER_ENTRY: usize = 1_000;

impl FifoQueue {
    /// Writes the queue's state to a snapshot, in the key sections 0x80-0xbf.
    pub(crate) fn encode(&self, rows: &mut QueueRows<'_>) {
        let mut head = Writer::default();
        head.u64(self.delay.delayed_from());
        rows.put(SECTION_DELAY, 0, head.finish());
        rows.put_all(
            SECTION_SEND_TIMES,
            self.delay.send_times(),
            |w, entry: &SendTimeRange| entry.write(w),
        );
        let entries = self.groups.iter().flat_map(|(name, waiting)| {
            let starts = (0..waiting.len()).step_by(POSITIONS_PER_ENTRY);
            starts.map(move |start| (name, waiting, start))
        });
        rows.put_all(SECTION_GROUPS, entries, write_group);
        rows.put_all(SECTION_CLAIMS, &self.claims, |w, (position, claim)| {
            w.u64(*position);
            w.bytes(self.groups.name(claim.group).as_bytes());
            w.u64(u64::from(claim.receive_count));
            w.time(claim.first_received_at);
            w.time(claim.received_at);
            w.time(claim.visible_at);
            w.bytes(claim.attempt.as_ref().map_or(&[][..], |key| key));
        });
        rows.put_all(
            SECTION_REQUEUED,
            &self.requeued,
            |w, (position, requeued)| {
                w.u64(*position);
                w.u64(u64::from(requeued.receive_count));
                w.time(requeued.first_received_at);
            },
        );
        let ids = &self.deduplication;
        if !ids.has_group_hashes() {
            rows.put_all(SECTION_DEDUPLICATION, ids.iter(), Deduplication::write);
        }
        rows.put_all(SECTION_ATTEMPTS, self.attempts.iter(), Attempts::write);
        rows.put_all(SECTION_RANKS, self.groups.ranks(), |w, (name, rank)| {
            w.bytes(name.as_bytes());
            w.u64(rank.after);
            w.u64(rank.sequence);
        });
        if self.groups.last_sequence() > 0 {
            let mut w = Writer::default();
            w.u64(self.groups.last_sequence());
            rows.put(SECTION_LAST_SEQUENCE, 0, w.finish());
        }
        if ids.has_group_hashes() {
            let tagged = ids.group_hashes().zip(ids.iter());
            rows.put_all(
                SECTION_DEDUP_WITH_GROUPS,
                tagged,
                |w, (group_hash, entry)| {
                    w.u64(group_hash);
                    Deduplication::write(w, entry);
                },
            );
        }
        self.fences.encode(rows);
        let explicit = self
            .claims
            .iter()
            .filter(|(_, claim)| claim.has_explicit_timeout);
        rows.put_all(SECTION_EXPLICIT_TIMEOUTS, explicit, |w, (position, _)| {
            w.u64(*position)
        });
        let in_flight = self
            .claims
            .iter()
            .map(|(position, f)| (position, f.retries));
        let requeued = self
            .requeued
            .iter()
            .map(|(position, r)| (position, r.retries));
        let retries = in_flight
            .chain(requeued)
            .filter(|(_, retries)| retries.count > 0);
        rows.put_all(SECTION_CLAIM_RETRIES, retries, |w, (position, retries)| {
            w.u64(*position);
            w.u64(u64::from(retries.generation));
            w.u64(u64::from(retries.count));
        });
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

fn write_group(w: &mut Writer, (name, waiting, start): (&str, &VecDeque<u64>, usize)) {
    let end = waiting.len().min(start + POSITIONS_PER_ENTRY);
    w.bytes(name.as_bytes());
    w.u64((end - start) as u64);
    let mut last = 0;
    for position in waiting.range(start..end) {
        w.u64(position - last);
        last = *position;
    }
}
