//! A test harness: a partition with a clock. After each command it checks that a snapshot restores to the same state.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_types::{PartitionId, ResourceId, Timestamp};
use prost::Message;

use crate::proto::{
    ChangeVisibility, Claimed, Command, ConfigureQueue, Delete, Delivered, NewMessage,
    NewVisibility, Outcome, Proposal, QueueConfig, ReceiptRef, Receive, ReceiveOutcome, Record,
    Send, Tick, VisibilityResult, command, outcome,
};
use crate::testing::new_partition;
use crate::{BlockRef, Effects, Location, Partition, Shipment};

pub(super) const Q: ResourceId = ResourceId(7);
pub(super) const DLQ: ResourceId = ResourceId(8);
pub(super) const PARTITION: PartitionId = PartitionId(1);

/// A partition, its clock, and the effects of the last command.
pub(super) struct Harness {
    pub(super) partition: Partition,
    pub(super) now_ms: u64,
    pub(super) effects: Effects,
    /// Whether to continue with the partition that was restored from the snapshot.
    pub(super) continues_from_snapshot: bool,
    /// The blocks that a replica would store on disk.
    blocks: BTreeMap<BlockRef, BTreeMap<u64, Record>>,
}

pub(super) fn config(queue: ResourceId) -> QueueConfig {
    QueueConfig {
        queue: queue.0,
        version: 1,
        visibility_timeout_ms: 30_000,
        retention_ms: 3_600_000,
        in_flight_max: 120_000,
        ..QueueConfig::default()
    }
}

impl Harness {
    pub(super) fn new(config: QueueConfig) -> Self {
        let mut harness = Self {
            partition: new_partition(PARTITION),
            now_ms: 1_000_000,
            effects: Effects::default(),
            continues_from_snapshot: true,
            blocks: BTreeMap::new(),
        };
        harness.configure(config);
        harness
    }

    pub(super) fn configure(&mut self, config: QueueConfig) {
        self.apply(command::Kind::ConfigureQueue(ConfigureQueue {
            config: Some(config),
        }));
    }

    pub(super) fn apply(&mut self, kind: command::Kind) -> outcome::Kind {
        let proposal = Proposal {
            commands: vec![Command { kind: Some(kind) }],
            ..Proposal::default()
        };
        self.propose(proposal).remove(0).kind.unwrap()
    }

    /// Applies a proposal, and checks that a restored partition has an identical snapshot.
    pub(super) fn propose(&mut self, proposal: Proposal) -> Vec<Outcome> {
        self.effects = Effects::default();
        let at = Timestamp::from_millis(self.now_ms);
        let before = self.partition.snapshot();
        let outcomes = self.partition.apply(at, proposal, &mut self.effects);
        for sealed in &self.effects.sealed {
            let records = sealed.records.iter();
            let records = records.map(|(p, r)| (*p, Record::decode(r.clone()).unwrap()));
            self.blocks.insert(sealed.block, records.collect());
        }
        for block in &self.effects.dropped {
            assert!(
                self.blocks.remove(block).is_some(),
                "{block:?} is dropped once"
            );
        }
        assert!(self.blocks.keys().copied().eq(self.partition.blocks()));
        let rows = crate::testing::check_changes(&mut self.partition, &before);
        assert!(
            rows.is_sorted_by(|a, b| a.0 < b.0),
            "keys are strictly increasing"
        );
        let restored = Partition::restore(PARTITION, rows.clone()).unwrap();
        assert_eq!(restored.snapshot(), rows);
        assert_eq!(restored.next_due(), self.partition.next_due());
        assert!(
            self.partition.next_due().is_none_or(|due| due > at),
            "a leader would tick for ever"
        );
        assert_eq!(restored.queue(Q), self.partition.queue(Q));
        if self.continues_from_snapshot {
            self.partition = restored;
        }
        outcomes
    }

    pub(super) fn tick(&mut self, ms: u64) {
        self.now_ms += ms;
        self.apply(command::Kind::Tick(Tick {}));
    }

    pub(super) fn send_all(&mut self, messages: Vec<NewMessage>) -> Vec<u64> {
        let send = Send {
            queue: Q.0,
            config_version: 1,
            messages,
        };
        let outcome::Kind::Send(sent) = self.apply(command::Kind::Send(send)) else {
            panic!()
        };
        sent.sent.iter().map(|s| s.position).collect()
    }

    pub(super) fn send(&mut self, count: usize) -> Vec<u64> {
        self.send_all(vec![message("", None); count])
    }

    pub(super) fn receive_from(&mut self, queue: ResourceId, max: u32) -> ReceiveOutcome {
        let receive = Receive {
            queue: queue.0,
            messages_max: max,
            ..Receive::default()
        };
        let outcome::Kind::Receive(r) = self.apply(command::Kind::Receive(receive)) else {
            panic!()
        };
        r
    }

    pub(super) fn receive(&mut self, max: u32) -> Vec<Claimed> {
        self.receive_from(Q, max).claimed
    }

    pub(super) fn receive_positions(&mut self, max: u32) -> Vec<u64> {
        self.receive(max).iter().map(|c| c.position).collect()
    }

    pub(super) fn delete(&mut self, position: u64, generation: u32) {
        let receipts = vec![ReceiptRef {
            position,
            generation,
            log: 0,
        }];
        self.apply(command::Kind::Delete(Delete {
            queue: Q.0,
            receipts,
        }));
    }

    pub(super) fn change_visibility(
        &mut self,
        position: u64,
        generation: u32,
        ms: u64,
    ) -> VisibilityResult {
        let receipt = Some(ReceiptRef {
            position,
            generation,
            log: 0,
        });
        let changes = vec![NewVisibility {
            is_renewal: false,
            receipt,
            visibility_timeout_ms: ms,
        }];
        let change = ChangeVisibility {
            queue: Q.0,
            changes,
        };
        let outcome = self.apply(command::Kind::ChangeVisibility(change));
        let outcome::Kind::ChangeVisibility(c) = outcome else {
            panic!()
        };
        c.results[0].try_into().unwrap()
    }

    pub(super) fn counts(&self) -> (u64, u64, u64) {
        let c = self.partition.queue(Q).unwrap().counts;
        (c.ready, c.in_flight, c.delayed)
    }

    pub(super) fn wakeup_count(&self) -> u32 {
        self.effects
            .wake
            .iter()
            .filter(|(q, _)| *q == Q)
            .map(|(_, n)| *n)
            .sum()
    }

    /// A live message's record, from memory or from its block.
    pub(super) fn record(&self, queue: ResourceId, position: u64) -> Record {
        match self.partition.locate(queue, position) {
            Some(Location::Tail(record)) => record,
            Some(Location::Block(block)) => self.blocks[&block][&position].clone(),
            None => panic!("the record of {position} in {queue} is missing"),
        }
    }

    /// Delivers the outbox to this same partition twice, to check that a repeated shipment has no effect.
    pub(super) fn ship(&mut self) {
        let mut shipment = Shipment::from(PARTITION);
        for item in self.partition.outbox(PARTITION, 100) {
            let record = self.record(item.from_queue, item.position);
            shipment.add(item, Some(record));
        }
        let through = shipment.through();
        let deliver = shipment.into_command();
        for _ in 0..2 {
            let outcome = self.apply(command::Kind::Deliver(deliver.clone()));
            assert!(matches!(outcome, outcome::Kind::Done(_)), "{outcome:?}");
        }
        self.apply(command::Kind::Delivered(Delivered {
            destination: PARTITION.0,
            through,
        }));
    }
}

pub(super) fn message(group: &str, delay_ms: Option<u64>) -> NewMessage {
    NewMessage {
        message_id: Bytes::from_static(b"0123456789abcdef"),
        payload: Bytes::from_static(b"payload"),
        group: group.into(),
        delay_ms,
        ..NewMessage::default()
    }
}
