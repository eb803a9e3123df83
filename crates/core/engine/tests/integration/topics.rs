//! Random publishes, with shipments that are lost or repeated, against a naive model of which queue gets which message.
//!
//! Topic 9 is in partition 1, its destinations are a standard queue there and a standard and a FIFO queue in partition
//! 2. Each partition is also checked against a copy that is restored after every proposal (see `support`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use levada_engine::LogSlice;
use levada_engine::proto::{self, command, outcome};
use levada_types::{PartitionId, ResourceId, Timestamp};
use proptest::prelude::*;
use prost::Message as _;

use crate::support::Node;

const TOPIC: u64 = 9;
/// The destination queues, as (queue ID, partition, is FIFO).
const QUEUES: [(u64, u32, bool); 3] = [(11, 1, false), (12, 2, false), (13, 2, true)];
/// The queue whose message bodies end with the message's position in the topic.
const POSITION_SUFFIX_QUEUE: u64 = 13;
/// The ID of the subscription to which the archive is replayed.
const SUBSCRIPTION: u64 = POSITION_SUFFIX_QUEUE + 100;
const DEDUPLICATION_WINDOW_MS: u64 = 300_000;
const MINUTE_MS: u64 = 60_000;
const LARGE_BYTES: usize = 100_000;

#[derive(Clone, Debug)]
enum Op {
    Wait(u64),
    Publish {
        group: u8,
        deduplication: u8,
        /// For each queue, the index of the payload that it receives; `None` if it is not a destination.
        payloads: [Option<u8>; 3],
        large: bool,
    },
    /// Ships up to `max` items to a partition. Without `acknowledge`, the source gets no acknowledgement.
    Ship {
        to: u32,
        max: usize,
        acknowledge: bool,
    },
    /// Sets the archive's retention; `None` turns the archive off.
    Archive {
        minutes: Option<u64>,
    },
    /// Requests a replay, which later publishes take into account. It covers the whole archive if `everything` is set,
    /// and otherwise only the messages that an earlier replay had not sent yet.
    RequestReplay {
        everything: bool,
    },
    /// Applies `Replay` commands for the latest archive replay, or for a new one if the latest has finished.
    Replay {
        steps: u8,
    },
    RepeatProposal,
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let form = || prop::option::weighted(0.6, 0..2_u8);
    let op = prop_oneof![
        2 => prop_oneof![0..2_000_u64, 30_000..200_000_u64].prop_map(Op::Wait),
        8 => (0..3_u8, 0..30_u8, [form(), form(), form()], prop::bool::weighted(0.15)).prop_map(
            |(group, deduplication, payloads, large)| Op::Publish { group, deduplication, payloads, large }
        ),
        4 => (1..3_u32, 1..6_usize, any::<bool>())
            .prop_map(|(to, max, acknowledge)| Op::Ship { to, max, acknowledge }),
        1 => prop::option::of(1..5_u64).prop_map(|minutes| Op::Archive { minutes }),
        1 => any::<bool>().prop_map(|everything| Op::RequestReplay { everything }),
        2 => (1..4_u8).prop_map(|steps| Op::Replay { steps }),
        1 => Just(Op::RepeatProposal),
    ];
    prop::collection::vec(op, 1..100)
}

/// A published message in the archive.
struct Archived {
    position: u64,
    at_ms: u64,
    body: Bytes,
}

struct World {
    at_ms: u64,
    nodes: [Node; 2],
    version: u64,
    archive_ms: u64,
    archive: Vec<Archived>,
    /// By deduplication ID: when it was used, and the returned position.
    deduplication_ids: BTreeMap<u8, (u64, u64)>,
    /// By queue: the messages that it should get, in order, each with its group.
    expected: BTreeMap<u64, Vec<(Bytes, String)>>,
    positions: u64,
    bodies: u64,
    /// The number and start position of the latest requested replay, and the number of the latest replay that the topic
    /// partition knows.
    requested_replay: u64,
    start_at: u64,
    started: u64,
    /// The next position of the running replay; 0 until its start position is set.
    replaying: Option<u64>,
    /// Messages from this position on are deferred to the running replay.
    deferred_from: u64,
    /// Positions that were deferred to a replay and not yet sent.
    deferred_positions: BTreeSet<u64>,
}

fn body(number: u64, form: u8, large: bool) -> Bytes {
    let mut body = format!("{number} in form {form}").into_bytes();
    if large {
        body.resize(LARGE_BYTES, 7);
    }
    body.into()
}

impl World {
    fn new() -> Self {
        let mut nodes = [Node::new(1), Node::new(2)];
        for (queue, partition, fifo) in QUEUES {
            let config = proto::QueueConfig {
                queue,
                version: 1,
                fifo,
                visibility_timeout_ms: 43_200_000,
                retention_ms: 1_209_600_000,
                in_flight_max: 120_000,
                ..Default::default()
            };
            let configure = proto::ConfigureQueue {
                config: Some(config),
            };
            let node = &mut nodes[partition as usize - 1];
            node.apply_one(Timestamp::ZERO, command::Kind::ConfigureQueue(configure));
        }
        let mut world = Self {
            at_ms: 1_000,
            nodes,
            version: 0,
            archive_ms: 0,
            archive: Vec::new(),
            deduplication_ids: BTreeMap::new(),
            expected: BTreeMap::new(),
            positions: 0,
            bodies: 0,
            requested_replay: 0,
            start_at: 0,
            started: 0,
            replaying: None,
            deferred_from: 0,
            deferred_positions: BTreeSet::new(),
        };
        world.configure(0);
        world
    }

    fn source(&mut self, kind: command::Kind) -> outcome::Kind {
        let at = Timestamp::from_millis(self.at_ms);
        self.nodes[0].apply_one(at, kind)
    }

    fn configure(&mut self, retention_ms: u64) {
        self.version += 1;
        let config = proto::TopicConfig {
            topic: TOPIC,
            version: self.version,
            fifo: true,
            deduplicate_by_group: false,
            retention_ms,
        };
        let configure = proto::ConfigureTopic {
            config: Some(config),
        };
        self.source(command::Kind::ConfigureTopic(configure));
        if retention_ms == 0 {
            self.archive.clear();
            self.replaying = None;
        }
        self.archive_ms = retention_ms;
        self.expire();
    }

    /// Expires archived messages a minute at a time, once the retention has passed since the end of their minute.
    fn expire(&mut self) {
        let (at_ms, archive_ms) = (self.at_ms, self.archive_ms);
        let minute_ends = |at_ms: u64| (at_ms / MINUTE_MS + 1) * MINUTE_MS;
        self.archive
            .retain(|archived| minute_ends(archived.at_ms) + archive_ms > at_ms);
        let first = self
            .archive
            .first()
            .map_or(u64::MAX, |archived| archived.position);
        self.deferred_positions
            .retain(|position| *position >= first);
        self.deduplication_ids
            .retain(|_, (used_at, _)| at_ms - *used_at < DEDUPLICATION_WINDOW_MS);
    }

    fn step(&mut self, op: &Op) {
        match *op {
            Op::Wait(ms) => {
                self.at_ms += ms;
                for node in &mut self.nodes {
                    let at = Timestamp::from_millis(self.at_ms);
                    node.apply_one(at, command::Kind::Tick(proto::Tick {}));
                }
                self.expire();
            }
            Op::Publish {
                group,
                deduplication,
                payloads,
                large,
            } => self.publish(group, deduplication, payloads, large),
            Op::Ship {
                to,
                max,
                acknowledge,
            } => self.ship(to, max, acknowledge),
            Op::Archive { minutes } => self.configure(minutes.unwrap_or(0) * MINUTE_MS),
            Op::RequestReplay { everything } => {
                self.requested_replay += 1;
                self.start_at = if everything { 0 } else { u64::MAX };
            }
            Op::Replay { steps } => self.replay(steps),
            Op::RepeatProposal => {
                let at = Timestamp::from_millis(self.at_ms);
                self.nodes
                    .iter_mut()
                    .for_each(|node| node.retry_last_proposal(at));
            }
        }
        self.compare_archive();
    }

    fn publish(&mut self, group: u8, deduplication: u8, payloads: [Option<u8>; 3], large: bool) {
        self.bodies += 1;
        let number = self.bodies;
        let group = format!("group {group}");
        let destinations = QUEUES.iter().zip(payloads).filter_map(|(to, form)| {
            Some(proto::Destination {
                queue: to.0,
                partition: to.1,
                variant: u32::from(form?),
                suffix: format!(" for {}", to.0).into(),
                subscription: to.0 + 100,
                numbered: to.0 == POSITION_SUFFIX_QUEUE,
                replay: if to.0 == POSITION_SUFFIX_QUEUE {
                    self.requested_replay
                } else {
                    0
                },
            })
        });
        let message = proto::PublishedMessage {
            message_id: u128::from(number).to_be_bytes().to_vec().into(),
            group: group.clone(),
            deduplication: vec![deduplication; 16].into(),
            variants: vec![body(number, 0, large), body(number, 1, large)],
            destinations: destinations.collect(),
            trace: Default::default(),
        };
        let message_id = message.message_id.clone();
        let publish = proto::Publish {
            fan_out_through: 0,
            topic: TOPIC,
            version: self.version,
            messages: vec![message],
        };
        let stale = proto::Publish {
            version: self.version - 1,
            ..publish.clone()
        };
        let outcome::Kind::Publish(rejected) = self.source(command::Kind::Publish(stale)) else {
            panic!("not published");
        };
        assert_eq!(rejected.status(), proto::PublishStatus::Stale);
        let outcome::Kind::Publish(done) = self.source(command::Kind::Publish(publish)) else {
            panic!("not published");
        };
        assert_eq!(done.status(), proto::PublishStatus::Done);
        let published = &done.published[0];
        if let Some((_, position)) = self.deduplication_ids.get(&deduplication) {
            assert_eq!((published.duplicate, published.position), (true, *position));
            return;
        }
        assert!(!published.duplicate);
        assert_eq!(published.message_id, message_id);
        assert!(published.position > self.positions, "positions rise");
        self.positions = published.position;
        self.deduplication_ids
            .insert(deduplication, (self.at_ms, published.position));
        let [.., replayed_form] = payloads;
        let begins = self.archive_ms > 0 && self.started < self.requested_replay;
        if begins && replayed_form.is_some() {
            self.start_replay(published.position);
        }
        if self.replaying.is_some() && replayed_form.is_some() {
            self.deferred_positions.insert(published.position);
        }
        for (to, form) in QUEUES.iter().zip(payloads) {
            let is_replayed = to.0 == POSITION_SUFFIX_QUEUE && self.replaying.is_some();
            if let Some(form) = form.filter(|_| !is_replayed) {
                self.expect(to.0, &body(number, form, large), &group, published.position);
            }
        }
        if self.archive_ms > 0 {
            self.archive.push(Archived {
                position: published.position,
                at_ms: self.at_ms,
                body: body(number, 0, large),
            });
        }
    }

    fn expect(&mut self, queue: u64, body: &Bytes, group: &str, position: u64) {
        let suffix = format!(" for {queue}");
        let number = position.to_le_bytes();
        let number = if queue == POSITION_SUFFIX_QUEUE {
            &number[..]
        } else {
            &[]
        };
        let body = [&body[..], suffix.as_bytes(), number].concat().into();
        let expected = self.expected.entry(queue).or_default();
        expected.push((body, group.into()));
    }

    fn ship(&mut self, to: u32, max: usize, acknowledge: bool) {
        let at = Timestamp::from_millis(self.at_ms);
        let shipment = self.nodes[0].shipment(PartitionId(to), 0, max);
        let through = shipment.through();
        if through == 0 {
            return;
        }
        let deliver = command::Kind::Deliver(shipment.into_command());
        let outcome = self.nodes[to as usize - 1].apply_one(at, deliver);
        assert!(matches!(outcome, outcome::Kind::Done(_)), "{outcome:?}");
        if acknowledge {
            let delivered = proto::Delivered {
                destination: to,
                through,
            };
            self.source(command::Kind::Delivered(delivered));
        }
    }

    /// Reads everything that the archive has from a position on.
    fn read(&self, from: u64) -> Vec<proto::Record> {
        let log = ResourceId(TOPIC);
        let view = self.nodes[0].partition.archive(log).expect("configured");
        let mut next = from.max(view.horizon);
        let mut found = Vec::new();
        while next < view.next {
            let slice = self.nodes[0].partition.shard_slice(log, next, 3, 1_000_000);
            let records: Vec<proto::Record> = match slice.expect("configured") {
                LogSlice::Tail(records) => records
                    .into_iter()
                    .map(|encoded| proto::Record::decode(encoded).expect("a record"))
                    .collect(),
                LogSlice::Object(_) => panic!("archives are not tiered"),
                LogSlice::Block(block) => self.nodes[0].block(block, next),
            };
            let Some(last) = records.last() else { break };
            next = last.position + 1;
            found.extend(records.into_iter().filter(|record| record.variant == 0));
        }
        found
    }

    fn compare_archive(&self) {
        if self.archive_ms == 0 {
            return;
        }
        let read = self.read(0);
        let read: Vec<(u64, &Bytes)> = read.iter().map(|r| (r.position, &r.payload)).collect();
        let archived = self
            .archive
            .iter()
            .map(|archived| (archived.position, &archived.body));
        assert_eq!(read, archived.collect::<Vec<_>>());
    }

    /// Starts the requested replay, replacing a running one, and sets the first position that is deferred to it.
    fn start_replay(&mut self, next_position: u64) {
        self.deferred_from = match self.replaying {
            Some(next) => self.deferred_from.max(next),
            None => next_position,
        };
        self.started = self.requested_replay;
        self.replaying = Some(0);
    }

    /// Applies up to `steps` commands that replay the archive to the FIFO queue, two messages per command.
    fn replay(&mut self, steps: u8) {
        if self.replaying.is_none() && self.started == self.requested_replay {
            self.requested_replay += 1;
        }
        for _ in 0..steps {
            if self.archive_ms > 0 && self.started < self.requested_replay {
                let view = self.nodes[0].partition.archive(ResourceId(TOPIC));
                self.start_replay(view.expect("configured").next);
            }
            let mut step = proto::Replay {
                topic: TOPIC,
                subscription: SUBSCRIPTION,
                replay: self.requested_replay,
                ..Default::default()
            };
            let mut scanned = Vec::new();
            match self.replaying {
                Some(next) if next != 0 => {
                    scanned = self.read(next);
                    scanned.truncate(2);
                    step.after = next;
                    step.through = scanned.last().map_or(u64::MAX, |last| last.position);
                    step.messages = scanned.iter().map(replayed_message).collect();
                }
                _ => step.start_at = Some(self.start_at),
            }
            let outcome::Kind::Replay(done) = self.source(command::Kind::Replay(step)) else {
                panic!("not replayed");
            };
            for record in scanned {
                self.deferred_positions.remove(&record.position);
                let (body, group) = (record.payload, record.group);
                self.expect(POSITION_SUFFIX_QUEUE, &body, &group, record.position);
            }
            if self.archive_ms > 0 {
                assert_eq!(
                    (done.replay, done.live_from),
                    (self.requested_replay, self.deferred_from)
                );
            }
            match done.status() {
                proto::ReplayStatus::UnderWay => self.replaying = Some(done.next),
                _ => {
                    self.replaying = None;
                    return;
                }
            }
        }
    }

    fn drain_and_check(mut self) {
        while self.replaying.is_some() {
            self.replay(10);
        }
        assert_eq!(
            self.deferred_positions,
            BTreeSet::new(),
            "no message was missed"
        );
        // Without an archive, only the outboxes retain records in the log.
        self.configure(0);
        for to in [1, 2] {
            self.ship(to, usize::MAX, true);
        }
        assert_eq!(self.nodes[0].partition.outbox_item_count(), 0);
        let view = self.nodes[0].partition.archive(ResourceId(TOPIC));
        for position in 0..view.expect("configured").next {
            let archived = self.nodes[0].partition.locate(ResourceId(TOPIC), position);
            assert_eq!(archived, None, "the log is empty");
        }
        let blocks = self.nodes[0].partition.blocks();
        assert!(blocks.iter().all(|block| block.queue.0 != TOPIC));
        for (queue, partition, fifo) in QUEUES {
            let mut got = self.drain(queue, partition);
            let mut expected = self.expected.remove(&queue).unwrap_or_default();
            let by_group = |all: &[(Bytes, String)]| {
                let mut groups: BTreeMap<String, Vec<Bytes>> = BTreeMap::new();
                for (body, group) in all {
                    groups.entry(group.clone()).or_default().push(body.clone());
                }
                groups
            };
            if fifo {
                assert_eq!(by_group(&got), by_group(&expected));
            } else {
                got.sort();
                expected.sort();
                assert_eq!(got, expected);
            }
        }
    }

    fn drain(&mut self, queue: u64, partition: u32) -> Vec<(Bytes, String)> {
        let at = Timestamp::from_millis(self.at_ms);
        let node = &mut self.nodes[partition as usize - 1];
        let mut got = Vec::new();
        loop {
            let receive = proto::Receive {
                queue,
                messages_max: 10,
                ..Default::default()
            };
            let outcome::Kind::Receive(received) =
                node.apply_one(at, command::Kind::Receive(receive))
            else {
                panic!("not received");
            };
            if received.claimed.is_empty() {
                return got;
            }
            let mut receipts = Vec::new();
            for claimed in received.claimed {
                let record = node.record(queue, claimed.position).expect("claimed");
                got.push((record.payload, record.group));
                receipts.push(proto::ReceiptRef {
                    position: claimed.position,
                    generation: claimed.receive_count,
                    log: 0,
                });
            }
            node.apply_one(at, command::Kind::Delete(proto::Delete { queue, receipts }));
        }
    }
}

fn replayed_message(record: &proto::Record) -> proto::ReplayedMessage {
    let destination = proto::Destination {
        queue: 13,
        partition: 2,
        variant: 0,
        suffix: " for 13".into(),
        subscription: 113,
        numbered: true,
        replay: 0,
    };
    proto::ReplayedMessage {
        position: record.position,
        destination: Some(destination),
    }
}

proptest! {
    #[test]
    fn each_destination_gets_its_messages_once_and_in_order(ops in ops()) {
        let mut world = World::new();
        for op in &ops {
            world.step(op);
        }
        world.drain_and_check();
    }
}
