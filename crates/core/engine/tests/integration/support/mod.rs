//! Runs a partition as a replica would, with a block store. A shadow copy is restored from a snapshot after each
//! proposal, and must stay identical.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_engine::proto::{self, Record, command, outcome};
use levada_engine::{BlockRef, Effects, FORMAT, Location, Partition, Shipment, to_packed_rows};
use levada_types::rows::Row;
use levada_types::{PartitionId, ResourceId, Timestamp};
use prost::Message;

/// Blocks as a disk would hold them.
type Blocks = BTreeMap<BlockRef, BTreeMap<u64, Bytes>>;

/// A partition, its blocks, and a shadow copy that tests snapshots.
pub(crate) struct Node {
    pub(crate) id: PartitionId,
    pub(crate) partition: Partition,
    /// A second replica that applies every proposal, and is then restored from a snapshot.
    shadow: Partition,
    /// The rows after the last proposal.
    rows: Vec<Row>,
    /// The rows when the changes of `partition` were last taken.
    checkpoint: Vec<Row>,
    blocks: Blocks,
    pub(crate) effects: Effects,
    sequence: u64,
    last: Option<(proto::Proposal, Vec<outcome::Kind>)>,
}

/// The proposer ID of all proposals.
const ORIGIN: u64 = 77;

/// An empty partition in the given format. `Partition::new` starts in format 1, which only the replay of an old log
/// stays in.
pub(crate) fn partition_in_format(id: PartitionId, format: u32) -> Partition {
    let kind = Some(command::Kind::RaiseFormat(proto::RaiseFormat { format }));
    let proposal = proto::Proposal {
        commands: vec![proto::Command { kind }],
        ..Default::default()
    };
    let mut partition = Partition::new(id);
    partition.apply(Timestamp::ZERO, proposal, &mut Effects::default());
    assert_eq!(partition.format(), format);
    partition
}

impl Node {
    /// An empty partition in the current format.
    pub(crate) fn new(id: u32) -> Self {
        Self::in_format(id, FORMAT)
    }

    pub(crate) fn in_format(id: u32, format: u32) -> Self {
        let id = PartitionId(id);
        Self {
            id,
            partition: partition_in_format(id, format),
            shadow: partition_in_format(id, format),
            rows: Vec::new(),
            checkpoint: Vec::new(),
            blocks: BTreeMap::new(),
            effects: Effects::default(),
            sequence: 0,
            last: None,
        }
    }

    /// Applies one command.
    pub(crate) fn apply_one(&mut self, at: Timestamp, kind: command::Kind) -> outcome::Kind {
        self.apply(at, vec![kind]).remove(0)
    }

    /// Confirms that a receive's messages were delivered, as a node does, which ends the extensions of their claims
    /// (`hold.rs`). The receive's wake-ups stay in the recorded effects.
    pub(crate) fn confirm(&mut self, at: Timestamp, received: &proto::ReceiveOutcome) {
        let held = received.claimed.iter().filter(|c| c.hold.is_some());
        let claims = held.map(|claimed| proto::ClaimResolution {
            receipt: Some(proto::ReceiptRef {
                position: claimed.position,
                // Only a queue on a stream names the log, and counts generations apart from receives.
                generation: match claimed.log {
                    0 => claimed.receive_count,
                    _ => claimed.generation,
                },
                log: claimed.log,
            }),
            resolution: proto::Resolution::Confirm.into(),
            hold: claimed.hold,
        });
        let (queue, claims): (_, Vec<_>) = (received.queue, claims.collect());
        if !claims.is_empty() {
            let wake = std::mem::take(&mut self.effects.wake);
            self.apply_one(
                at,
                command::Kind::ResolveClaims(proto::ResolveClaims { queue, claims }),
            );
            self.effects.wake.extend(wake);
        }
    }

    /// Applies commands as one proposal, on the partition and on its shadow.
    pub(crate) fn apply(&mut self, at: Timestamp, kinds: Vec<command::Kind>) -> Vec<outcome::Kind> {
        self.sequence += 1;
        let commands = kinds
            .into_iter()
            .map(|kind| proto::Command { kind: Some(kind) })
            .collect();
        let proposal = proto::Proposal {
            origin: ORIGIN,
            sequence: self.sequence,
            acknowledged_through: self.sequence.saturating_sub(3),
            commands,
        };
        let outcomes = self.propose(at, proposal.clone());
        self.last = Some((proposal, outcomes.clone()));
        outcomes
    }

    fn propose(&mut self, at: Timestamp, proposal: proto::Proposal) -> Vec<outcome::Kind> {
        self.effects = Effects::default();
        let mut shadows = Effects::default();
        let outcomes = self
            .partition
            .apply(at, proposal.clone(), &mut self.effects);
        let shadow_outcomes = self.shadow.apply(at, proposal, &mut shadows);
        assert_eq!(
            outcomes, shadow_outcomes,
            "a restored partition has the same outcomes"
        );
        assert_eq!(
            format!("{:?}", self.effects),
            format!("{shadows:?}"),
            "and has the same effects"
        );
        let rows = self.partition.snapshot();
        assert_eq!(rows, self.shadow.snapshot(), "and the same rows");
        assert!(rows.is_sorted(), "rows are sorted");
        self.check_changes(&rows);
        // Alternate between this version's rows and those of 0.4.0.
        self.shadow = match self.sequence % 4 {
            0 => Partition::restore(self.id, to_packed_rows(&mut rows.iter().cloned())),
            _ => Partition::restore(self.id, rows.clone()),
        }
        .expect("a valid snapshot");
        self.rows = rows;
        self.store_blocks();
        outcomes
            .into_iter()
            .map(|outcome| outcome.kind.expect("a known command"))
            .collect()
    }

    /// Checks the changes of one proposal on the shadow, and those of several proposals on the partition.
    fn check_changes(&mut self, rows: &[Row]) {
        assert_eq!(
            self.shadow.take_changes().apply(&self.rows),
            rows,
            "a change was not tracked"
        );
        if self.sequence.is_multiple_of(3) {
            self.checkpoint = self.partition.take_changes().apply(&self.checkpoint);
            assert_eq!(
                self.checkpoint, rows,
                "one of several changes was not tracked"
            );
        }
    }

    /// Retries the last proposal, and checks that the outcomes are the same and the state is unchanged.
    pub(crate) fn retry_last_proposal(&mut self, at: Timestamp) {
        let Some((proposal, outcomes)) = self.last.take() else {
            return;
        };
        // Advances time first, so that its effects are not attributed to the proposal.
        self.propose(at, proto::Proposal::default());
        let before = self.partition.snapshot();
        let again = self.propose(at, proposal.clone());
        let strip =
            |outcomes: &[outcome::Kind]| outcomes.iter().map(without_records).collect::<Vec<_>>();
        assert_eq!(
            strip(&again),
            strip(&outcomes),
            "a retried proposal has the same outcomes"
        );
        // Only the proposer's row may change, because it has the time of the last proposal.
        let is_other_row = |row: &&(Bytes, Bytes)| row.0.first() != Some(&0x02);
        let after = self.partition.snapshot();
        assert!(
            before
                .iter()
                .filter(is_other_row)
                .eq(after.iter().filter(is_other_row)),
            "and changes nothing"
        );
        self.last = Some((proposal, outcomes));
    }

    fn store_blocks(&mut self) {
        for sealed in &self.effects.sealed {
            let records = sealed.records.iter().cloned().collect();
            assert!(
                self.blocks.insert(sealed.block, records).is_none(),
                "block names are unique"
            );
        }
        for block in &self.effects.dropped {
            assert!(
                self.blocks.remove(block).is_some(),
                "only what was sealed is dropped"
            );
        }
        let known: Vec<BlockRef> = self.blocks.keys().copied().collect();
        assert_eq!(
            self.partition.blocks(),
            known,
            "the partition knows its blocks"
        );
    }

    /// The record at a position, from memory or from a block.
    pub(crate) fn record(&self, queue: u64, position: u64) -> Option<Record> {
        match self.partition.locate(ResourceId(queue), position)? {
            Location::Tail(record) => Some(record),
            Location::Block(block) => {
                let encoded = self.blocks[&block].get(&position)?.clone();
                Some(Record::decode(encoded).expect("a record"))
            }
        }
    }

    /// The records of a block from a position on.
    pub(crate) fn block(&self, block: BlockRef, from: u64) -> Vec<Record> {
        let records = self.blocks[&block].range(from..);
        records
            .map(|(_, encoded)| Record::decode(encoded.clone()).expect("a record"))
            .collect()
    }

    /// The pending outbox items for `to`, with their records.
    pub(crate) fn outbox(&self, to: PartitionId) -> Vec<proto::TransferItem> {
        self.shipment(to, 0, usize::MAX).into_command().items
    }

    /// A shipment of up to `max` items for `to` whose numbers are above `after`.
    pub(crate) fn shipment(&self, to: PartitionId, after: u64, max: usize) -> Shipment {
        let mut shipment = Shipment::from(self.id);
        for item in self.partition.outbox_after(to, after, max) {
            let record = self.record(item.from_queue.0, item.position);
            assert!(record.is_some(), "an outbox item's record is retained");
            let record = record.filter(|_| !shipment.has_record(&item));
            shipment.add(item, record);
        }
        shipment
    }

    /// The number of a queue's messages that the last proposal made claimable.
    pub(crate) fn woken(&self, queue: u64) -> u32 {
        self.effects
            .wake
            .iter()
            .filter(|(q, _)| q.0 == queue)
            .map(|(_, count)| *count)
            .sum()
    }
}

fn without_records(outcome: &outcome::Kind) -> outcome::Kind {
    let mut outcome = outcome.clone();
    if let outcome::Kind::Receive(received) = &mut outcome {
        received
            .claimed
            .iter_mut()
            .for_each(|claimed| claimed.record = None);
    }
    outcome
}
