//! Deduplicates proposals, so that a retried proposal is applied only once.
//!
//! A *proposer* is one process's proposal queue for this partition. It numbers its proposals from 1, and may retry them
//! in any order until it has their outcomes. Outcomes are cached, without the messages' records, until the proposer
//! acknowledges them or has been idle for [`PROPOSER_IDLE_MS_MAX`].

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, Bytes};
use levada_types::Timestamp;
use prost::Message;

use crate::proto::{Outcome, ReceiveOutcome, outcome};
use crate::size::{Measure, StateSize, allocation};
use crate::snapshot::{Reader, RestoreError, Rows, Table, key_field};

/// The idle time after which a proposer's cached outcomes are evicted. The limit far exceeds any caller's timeout.
const PROPOSER_IDLE_MS_MAX: u64 = 600_000;
/// Maximum number of cached outcomes per proposer, far more than it has proposals in flight. Beyond the limit, the
/// oldest outcomes are evicted as if the proposer had acknowledged them.
const OUTCOMES_PER_PROPOSER_MAX: usize = 4_096;
/// The approximate size of the outcome of a single-message send.
const OUTCOME_BYTES_ESTIMATE: usize = 32;

#[derive(Default)]
struct Proposer {
    last_at: Timestamp,
    /// Every sequence number up to this one was applied, and its outcomes were evicted.
    evicted_through: u64,
    /// The encoded outcomes by sequence number, each with a length prefix.
    outcomes: BTreeMap<u64, Bytes>,
    /// The memory of the values of `outcomes`.
    outcome_bytes: u64,
}

impl Proposer {
    fn bytes(&self) -> u64 {
        self.outcomes.size().memory + self.outcome_bytes
    }

    fn insert(&mut self, sequence: u64, encoded: &[u8]) {
        self.outcome_bytes += allocation(encoded.len());
        let replaced = self
            .outcomes
            .insert(sequence, Bytes::copy_from_slice(encoded));
        self.outcome_bytes -= replaced.map_or(0, |replaced| allocation(replaced.len()));
    }

    fn evict_through(&mut self, sequence: u64) {
        self.evicted_through = self.evicted_through.max(sequence);
        while let Some(oldest) = self
            .outcomes
            .first_entry()
            .filter(|oldest| *oldest.key() <= sequence)
        {
            self.outcome_bytes -= allocation(oldest.remove().len());
        }
    }
}

/// Whether a proposal was applied before.
pub(crate) enum ProposalStatus {
    /// Not applied yet. The caller applies it and then calls `cache_outcomes`.
    New,
    /// Already applied, with these outcomes. Empty if the proposer has acknowledged them.
    Duplicate(Vec<Outcome>),
}

/// The known proposers and their cached outcomes.
#[derive(Default)]
pub(crate) struct ProposalDedup {
    proposers: BTreeMap<u64, Proposer>,
    /// Proposers by the time of their last proposal.
    by_last_proposal: BTreeSet<(Timestamp, u64)>,
    /// The memory that the proposers own.
    proposer_bytes: u64,
}

impl ProposalDedup {
    /// Evicts idle proposers.
    pub(crate) fn advance_time(&mut self, at: Timestamp) {
        while let Some((last_at, origin)) = self.by_last_proposal.first().copied() {
            if last_at.plus_millis(PROPOSER_IDLE_MS_MAX) > at {
                return;
            }
            self.by_last_proposal.pop_first();
            self.proposer_bytes -= self
                .proposers
                .remove(&origin)
                .map_or(0, |idle| idle.bytes());
        }
    }

    /// Looks up a proposal, and evicts the outcomes that its proposer has acknowledged.
    pub(crate) fn lookup(
        &mut self,
        at: Timestamp,
        origin: u64,
        sequence: u64,
        acknowledged_through: u64,
    ) -> ProposalStatus {
        let proposer = self.proposers.entry(origin).or_default();
        self.by_last_proposal.remove(&(proposer.last_at, origin));
        self.by_last_proposal.insert((at, origin));
        proposer.last_at = at;
        // A proposer cannot acknowledge the proposal that it is sending.
        let acknowledged_through = acknowledged_through.min(sequence.saturating_sub(1));
        if acknowledged_through > proposer.evicted_through {
            self.proposer_bytes -= proposer.bytes();
            proposer.evict_through(acknowledged_through);
            self.proposer_bytes += proposer.bytes();
        }
        if sequence <= proposer.evicted_through {
            return ProposalStatus::Duplicate(Vec::new());
        }
        match proposer.outcomes.get(&sequence) {
            Some(encoded) => ProposalStatus::Duplicate(decode_outcomes(encoded.clone())),
            None => ProposalStatus::New,
        }
    }

    /// Caches the outcomes of a proposal that `lookup` reported as new.
    pub(crate) fn cache_outcomes(&mut self, origin: u64, sequence: u64, outcomes: &[Outcome]) {
        let Some(proposer) = self.proposers.get_mut(&origin) else {
            return;
        };
        self.proposer_bytes -= proposer.bytes();
        proposer.insert(sequence, &encode_outcomes(outcomes));
        if proposer.outcomes.len() > OUTCOMES_PER_PROPOSER_MAX
            && let Some(oldest) = proposer.outcomes.keys().next().copied()
        {
            proposer.evict_through(oldest);
        }
        self.proposer_bytes += proposer.bytes();
    }

    pub(crate) fn encode(&self, rows: &mut Rows) {
        for (origin, proposer) in &self.proposers {
            rows.write((Table::Proposer, *origin), |w| {
                w.time(proposer.last_at);
                w.u64(proposer.evicted_through);
            });
            for (sequence, encoded) in &proposer.outcomes {
                rows.put((Table::Outcome, (*origin, *sequence)), encoded);
            }
        }
    }

    /// Restores one snapshot row of `Table::Proposer` or `Table::Outcome`. Rows arrive in key order.
    pub(crate) fn load(
        &mut self,
        table: Table,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), RestoreError> {
        let origin = u64::from_be_bytes(key_field(key, 0, "lane")?);
        let proposer = self.proposers.entry(origin).or_default();
        if table == Table::Proposer {
            let mut r = Reader::new(value, "lane");
            proposer.last_at = r.time()?;
            proposer.evicted_through = r.u64()?;
            self.by_last_proposal.insert((proposer.last_at, origin));
        } else {
            let sequence = u64::from_be_bytes(key_field(key, 8, "lane")?);
            self.proposer_bytes -= proposer.bytes();
            proposer.insert(sequence, value);
            self.proposer_bytes += proposer.bytes();
        }
        Ok(())
    }
}

fn encode_outcomes(outcomes: &[Outcome]) -> Vec<u8> {
    let mut out = Vec::with_capacity(outcomes.len() * OUTCOME_BYTES_ESTIMATE);
    for outcome in outcomes {
        // Encoding into a Vec cannot run out of space.
        let _ = match &outcome.kind {
            Some(outcome::Kind::Receive(r)) => without_records(r).encode_length_delimited(&mut out),
            _ => outcome.encode_length_delimited(&mut out),
        };
    }
    out
}

fn without_records(receive: &ReceiveOutcome) -> Outcome {
    let claimed = receive.claimed.iter();
    let claimed = claimed
        .map(|c| crate::proto::Claimed { record: None, ..*c })
        .collect();
    let stripped = ReceiveOutcome {
        claimed,
        ..*receive
    };
    Outcome {
        kind: Some(outcome::Kind::Receive(stripped)),
    }
}

fn decode_outcomes(mut encoded: Bytes) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    while encoded.has_remaining() {
        match Outcome::decode_length_delimited(&mut encoded) {
            Ok(outcome) => outcomes.push(outcome),
            Err(_) => break,
        }
    }
    outcomes
}

impl Measure for ProposalDedup {
    fn size(&self) -> StateSize {
        let Self {
            proposers,
            by_last_proposal,
            proposer_bytes,
        } = self;
        proposers.size() + by_last_proposal.size() + StateSize::of_memory(*proposer_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::{Claimed, Done, Record};

    fn millis(ms: u64) -> Timestamp {
        Timestamp::from_millis(ms)
    }

    fn done_outcome() -> Outcome {
        Outcome {
            kind: Some(outcome::Kind::Done(Done {})),
        }
    }

    fn is_new(seen: &ProposalStatus) -> bool {
        matches!(seen, ProposalStatus::New)
    }

    #[test]
    fn reordered_proposals_are_each_applied_once() {
        let mut r = ProposalDedup::default();
        for sequence in [2, 1, 3] {
            assert!(is_new(&r.lookup(millis(1), 9, sequence, 0)));
            r.cache_outcomes(9, sequence, &[done_outcome()]);
        }
        for sequence in [1, 2, 3] {
            let ProposalStatus::Duplicate(outcomes) = r.lookup(millis(2), 9, sequence, 0) else {
                panic!()
            };
            assert_eq!(outcomes, [done_outcome()]);
        }
        assert!(is_new(&r.lookup(millis(3), 9, 4, 2)));
        let ProposalStatus::Duplicate(outcomes) = r.lookup(millis(3), 9, 2, 2) else {
            panic!()
        };
        assert!(outcomes.is_empty(), "already acknowledged");
    }

    #[test]
    fn only_idle_proposers_are_evicted() {
        let mut r = ProposalDedup::default();
        r.lookup(millis(0), 1, 1, 0);
        r.cache_outcomes(1, 1, &[done_outcome()]);
        r.lookup(millis(0), 2, 1, 0);
        r.cache_outcomes(2, 1, &[done_outcome()]);
        r.lookup(millis(5), 2, 2, 0);
        r.advance_time(millis(PROPOSER_IDLE_MS_MAX - 1));
        assert_eq!(r.proposers.len(), 2);
        r.advance_time(millis(PROPOSER_IDLE_MS_MAX));
        assert_eq!(r.proposers.keys().collect::<Vec<_>>(), [&2]);
    }

    #[test]
    fn cached_outcomes_omit_records() {
        let claimed = Claimed {
            position: 4,
            receive_count: 1,
            first_received_at: 7,
            record: Some(Record::default()),
            ..Claimed::default()
        };
        let receive = ReceiveOutcome {
            claimed: vec![claimed],
            over_limit: false,
            queue: 1,
        };
        let outcome = Outcome {
            kind: Some(outcome::Kind::Receive(receive)),
        };
        let back = decode_outcomes(encode_outcomes(&[outcome]).into());
        let Some(outcome::Kind::Receive(r)) = &back[0].kind else {
            panic!()
        };
        assert_eq!((r.claimed[0].position, &r.claimed[0].record), (4, &None));
    }
}
