//! FIFO queues, tested through the partition that holds them.

use levada_types::{PartitionId, ResourceId, Timestamp};

use crate::proto::{
    self, Claimed, DeleteResult, NewMessage, NewVisibility, QueueConfig, ReceiptRef,
    VisibilityResult, command, outcome,
};
use crate::testing::new_partition;
use crate::{Effects, Partition, QueueView};

const QUEUE: u64 = 7;

/// A partition with one FIFO queue, and a clock.
struct Harness {
    partition: Partition,
    at_ms: u64,
    sent: u8,
    woken: u32,
}

impl Harness {
    fn new() -> Self {
        Self::with_config(|_| {})
    }

    fn with_config(change: impl FnOnce(&mut QueueConfig)) -> Self {
        let partition = new_partition(PartitionId(1));
        let mut harness = Self {
            partition,
            at_ms: 1_000,
            sent: 0,
            woken: 0,
        };
        harness.configure(1, change);
        harness
    }

    fn configure(&mut self, version: u64, change: impl FnOnce(&mut QueueConfig)) {
        let mut config = QueueConfig {
            queue: QUEUE,
            version,
            fifo: true,
            visibility_timeout_ms: 30_000,
            retention_ms: 345_600_000,
            in_flight_max: 120_000,
            ..QueueConfig::default()
        };
        change(&mut config);
        self.apply(command::Kind::ConfigureQueue(proto::ConfigureQueue {
            config: Some(config),
        }));
    }

    fn apply(&mut self, kind: command::Kind) -> outcome::Kind {
        let commands = vec![proto::Command { kind: Some(kind) }];
        let proposal = proto::Proposal {
            commands,
            ..Default::default()
        };
        let mut effects = Effects::default();
        let at = Timestamp::from_millis(self.at_ms);
        let before = self.partition.snapshot();
        let outcome = self.partition.apply(at, proposal, &mut effects).remove(0);
        self.woken = effects.wake.iter().map(|(_, count)| *count).sum();
        let rows = crate::testing::check_changes(&mut self.partition, &before);
        let back = Partition::restore(PartitionId(1), rows.clone()).unwrap();
        assert_eq!(back.snapshot(), rows, "a snapshot restores to itself");
        self.partition = back;
        outcome.kind.unwrap()
    }

    fn tick(&mut self, at_ms: u64) {
        self.at_ms = at_ms;
        self.apply(command::Kind::Tick(proto::Tick {}));
    }

    fn send_with_dedup_id(&mut self, group: &str, deduplication: [u8; 16]) -> proto::Sent {
        self.sent += 1;
        let message = NewMessage {
            message_id: vec![self.sent; 16].into(),
            group: group.into(),
            deduplication: deduplication.to_vec().into(),
            ..NewMessage::default()
        };
        let send = proto::Send {
            queue: QUEUE,
            config_version: 1,
            messages: vec![message],
        };
        match self.apply(command::Kind::Send(send)) {
            outcome::Kind::Send(mut outcome) => outcome.sent.remove(0),
            other => panic!("{other:?}"),
        }
    }

    fn send(&mut self, group: &str) -> u64 {
        let id = [100 + self.sent; 16];
        let sent = self.send_with_dedup_id(group, id);
        assert!(!sent.duplicate);
        sent.position
    }

    fn claim(&mut self, max: u32, attempt: &[u8]) -> Vec<Claimed> {
        let receive = proto::Receive {
            queue: QUEUE,
            config_version: 1,
            messages_max: max,
            visibility_timeout_ms: None,
            attempt: attempt.to_vec().into(),
            conserves_memory: false,
        };
        match self.apply(command::Kind::Receive(receive)) {
            outcome::Kind::Receive(outcome) => outcome.claimed,
            other => panic!("{other:?}"),
        }
    }

    fn receive(&mut self, max: u32) -> Vec<u64> {
        self.claim(max, b"")
            .iter()
            .map(|claimed| claimed.position)
            .collect()
    }

    fn delete(&mut self, position: u64, generation: u32) -> DeleteResult {
        let receipts = vec![ReceiptRef {
            position,
            generation,
            log: 0,
        }];
        match self.apply(command::Kind::Delete(proto::Delete {
            queue: QUEUE,
            receipts,
        })) {
            outcome::Kind::Delete(outcome) => outcome.results().next().unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn change(&mut self, position: u64, generation: u32, timeout_ms: u64) -> VisibilityResult {
        let receipt = Some(ReceiptRef {
            position,
            generation,
            log: 0,
        });
        let changes = vec![NewVisibility {
            is_renewal: false,
            receipt,
            visibility_timeout_ms: timeout_ms,
        }];
        let command = proto::ChangeVisibility {
            queue: QUEUE,
            changes,
        };
        match self.apply(command::Kind::ChangeVisibility(command)) {
            outcome::Kind::ChangeVisibility(outcome) => outcome.results().next().unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn view(&self) -> QueueView {
        self.partition.queue(ResourceId(QUEUE)).unwrap()
    }

    fn counts(&self) -> (u64, u64, u64) {
        let counts = self.view().counts;
        (counts.ready, counts.in_flight, counts.delayed)
    }
}

#[test]
fn receive_drains_one_group_before_the_next() {
    let mut harness = Harness::new();
    for group in ["a", "b", "a", "b", "a"] {
        harness.send(group);
    }
    assert_eq!(harness.receive(4), [1, 3, 5, 2]);
    assert_eq!(harness.receive(4), [0; 0], "both groups are in flight");
    assert_eq!(harness.counts(), (1, 4, 0));
}

#[test]
fn message_is_not_delivered_while_its_group_has_one_in_flight() {
    let mut harness = Harness::new();
    harness.send("a");
    assert_eq!(harness.woken, 1);
    assert_eq!(harness.receive(10), [1]);
    harness.send("a");
    assert_eq!(harness.woken, 0, "the group is blocked");
    assert!(!harness.view().claimable_now());
    assert_eq!(harness.delete(1, 1), DeleteResult::Deleted);
    assert_eq!(harness.woken, 1, "the group is free");
    assert_eq!(harness.receive(10), [2]);
}

#[test]
fn extended_claim_blocks_later_messages_of_its_group() {
    let mut harness = Harness::new();
    for _ in 0..4 {
        harness.send("a");
    }
    assert_eq!(harness.receive(3), [1, 2, 3]);
    harness.at_ms = 20_000;
    assert_eq!(harness.change(2, 1, 60_000), VisibilityResult::Changed);
    harness.tick(31_000);
    assert_eq!(harness.counts(), (3, 1, 0));
    assert_eq!(harness.woken, 1, "3 waits for 2");
    assert_eq!(harness.receive(10), [1]);
    harness.at_ms = 40_000;
    assert_eq!(harness.delete(2, 1), DeleteResult::Deleted);
    assert_eq!(harness.receive(10), [0; 0], "1 is in flight");
    assert_eq!(harness.delete(1, 2), DeleteResult::Deleted);
    assert_eq!(harness.woken, 2);
    let claims = harness.claim(10, b"");
    let seen: Vec<_> = claims
        .iter()
        .map(|c| (c.position, c.receive_count, c.first_received_at))
        .collect();
    assert_eq!(seen, [(3, 2, 1_000), (4, 1, 40_000)]);
}

#[test]
fn requeued_first_message_of_batch_is_redelivered_without_later_ones() {
    let mut harness = Harness::new();
    for group in ["a", "a", "a", "b"] {
        harness.send(group);
    }
    assert_eq!(harness.receive(2), [1, 2]);
    assert_eq!(harness.change(1, 1, 0), VisibilityResult::Changed);
    assert_eq!(harness.woken, 1);
    assert_eq!(harness.receive(10), [4, 1], "3 waits for 2");
    assert_eq!(harness.change(2, 1, 0), VisibilityResult::Changed);
    assert_eq!(harness.receive(10), [0; 0], "2 waits for 1");
}

#[test]
fn zero_visibility_timeout_returns_message_to_the_front_of_its_group() {
    let mut harness = Harness::new();
    for group in ["a", "a", "b"] {
        harness.send(group);
    }
    assert_eq!(harness.receive(1), [1]);
    assert_eq!(harness.change(1, 1, 0), VisibilityResult::Changed);
    assert_eq!(harness.woken, 2);
    assert_eq!(harness.receive(10), [3, 1, 2], "a moves behind b");
}

#[test]
fn stale_receipt_cannot_delete_or_change_a_message() {
    let mut harness = Harness::new();
    harness.send("a");
    harness.receive(1);
    harness.tick(31_000);
    assert_eq!(harness.delete(1, 1), DeleteResult::Expired, "visible again");
    assert_eq!(harness.change(1, 1, 5_000), VisibilityResult::NotInFlight);
    harness.receive(1);
    assert_eq!(harness.delete(1, 1), DeleteResult::Expired, "claimed again");
    assert_eq!(harness.change(1, 1, 5_000), VisibilityResult::NotInFlight);
    assert_eq!(harness.delete(1, 2), DeleteResult::Deleted);
    assert_eq!(
        harness.delete(1, 2),
        DeleteResult::Deleted,
        "deleting twice succeeds"
    );
    assert_eq!(harness.change(1, 2, 5_000), VisibilityResult::NotFound);
}

#[test]
fn twelve_hour_visibility_limit_counts_from_the_receive() {
    let mut harness = Harness::new();
    harness.send("a");
    harness.receive(1);
    harness.at_ms += 10_000;
    assert_eq!(harness.change(1, 1, 43_190_001), VisibilityResult::TooLong);
    assert_eq!(harness.change(1, 1, 43_190_000), VisibilityResult::Changed);
    assert_eq!(
        harness.partition.next_due(),
        Some(Timestamp::from_millis(301_000)),
        "deduplication expiry"
    );
}

#[test]
fn duplicate_send_returns_the_first_message_id() {
    let mut harness = Harness::new();
    let first = harness.send_with_dedup_id("a", [5; 16]);
    harness.receive(1);
    harness.delete(1, 1);
    harness.at_ms = 300_999;
    let again = harness.send_with_dedup_id("b", [5; 16]);
    assert!(
        again.duplicate,
        "also after the delete, also in another group"
    );
    assert_eq!(
        (again.position, &again.message_id),
        (first.position, &first.message_id)
    );
    assert_eq!(harness.counts(), (0, 0, 0));
    harness.at_ms = 301_000;
    assert!(
        !harness.send_with_dedup_id("a", [5; 16]).duplicate,
        "five minutes from the first send"
    );
}

#[test]
fn group_scope_deduplicates_per_group() {
    let mut harness = Harness::with_config(|config| config.deduplicate_by_group = true);
    harness.send_with_dedup_id("a", [5; 16]);
    assert!(!harness.send_with_dedup_id("b", [5; 16]).duplicate);
    assert!(harness.send_with_dedup_id("a", [5; 16]).duplicate);
}

#[test]
fn purge_clears_deduplication_ids() {
    let mut harness = Harness::with_config(|config| config.delay_ms = 10_000);
    harness.send_with_dedup_id("a", [5; 16]);
    harness.tick(11_000);
    harness.receive(1);
    harness.send_with_dedup_id("a", [6; 16]);
    harness.apply(command::Kind::Purge(proto::Purge { queue: QUEUE }));
    assert_eq!(harness.counts(), (0, 0, 0));
    assert_eq!(harness.delete(1, 1), DeleteResult::Deleted);
    assert!(!harness.send_with_dedup_id("a", [5; 16]).duplicate);
    harness.send("a");
    assert_eq!(harness.counts(), (0, 0, 2));
}

#[test]
fn retried_receive_attempt_returns_the_same_receipts() {
    let mut harness = Harness::new();
    for group in ["a", "a", "b"] {
        harness.send(group);
    }
    let attempt = [8; 16];
    let first = harness.claim(2, &attempt);
    harness.at_ms = 21_000;
    assert_eq!(harness.claim(10, &attempt), first);
    harness.tick(50_999);
    assert_eq!(
        harness.counts(),
        (1, 2, 0),
        "the visibility timeout restarted"
    );
    assert_eq!(harness.claim(10, &attempt), first);
    harness.change(1, 1, 30_000);
    let other = harness.claim(10, &attempt);
    assert_eq!(
        other.iter().map(|c| c.position).collect::<Vec<_>>(),
        [3],
        "changed: a new receive"
    );
}

#[test]
fn receive_attempt_id_is_invalid_after_a_delete_or_five_minutes() {
    let attempt = [8; 16];
    let mut harness = Harness::with_config(|config| config.visibility_timeout_ms = 43_200_000);
    harness.send("a");
    harness.send("a");
    harness.claim(2, &attempt);
    harness.delete(2, 1);
    assert_eq!(harness.claim(2, &attempt), []);
    harness.change(1, 1, 0);
    assert_eq!(harness.claim(2, &attempt)[0].receive_count, 2);
    harness.at_ms += 299_999;
    assert_eq!(harness.claim(2, &attempt)[0].receive_count, 2);
    harness.at_ms += 1;
    assert_eq!(
        harness.claim(2, &attempt),
        [],
        "a new receive, and nothing is free"
    );
}

#[test]
fn delayed_messages_do_not_block_earlier_ones() {
    let mut harness = Harness::with_config(|config| config.delay_ms = 5_000);
    harness.send("a");
    harness.at_ms = 3_000;
    harness.send("b");
    harness.send("a");
    assert_eq!((harness.woken, harness.counts()), (0, (0, 0, 3)));
    assert_eq!(
        harness.partition.next_due(),
        Some(Timestamp::from_millis(6_000))
    );
    harness.tick(6_000);
    assert_eq!((harness.woken, harness.counts()), (1, (1, 0, 2)));
    assert_eq!(harness.receive(10), [1]);
    harness.tick(8_000);
    assert_eq!(harness.woken, 1, "b's; a is in flight");
    assert_eq!(harness.receive(10), [2]);
    harness.delete(1, 1);
    assert_eq!(harness.receive(10), [3]);
}

#[test]
fn new_delay_applies_to_waiting_messages() {
    let mut harness = Harness::new();
    harness.send("a");
    harness.configure(2, |config| config.delay_ms = 60_000);
    assert_eq!(harness.counts(), (0, 0, 1));
    harness.configure(3, |config| config.delay_ms = 0);
    assert_eq!((harness.woken > 0, harness.counts()), (true, (1, 0, 0)));
}

#[test]
fn receive_at_in_flight_limit_returns_nothing() {
    let mut harness = Harness::with_config(|config| config.in_flight_max = 2);
    for group in ["a", "b", "c"] {
        harness.send(group);
    }
    assert_eq!(harness.receive(10), [1, 2]);
    assert_eq!(harness.receive(10), [0; 0]);
    harness.delete(1, 1);
    assert_eq!(harness.woken, 1, "c fits within the limit");
    assert_eq!(harness.receive(10), [3]);
    harness.send("b");
    harness.change(2, 1, 0);
    assert_eq!(harness.woken, 2, "both messages of b");
    harness.send("d");
    assert_eq!(harness.receive(1), [2]);
    harness.change(3, 1, 43_000);
    harness.delete(2, 2);
    assert_eq!(harness.woken, 1, "b's next");
}

#[test]
fn dead_lettering_unblocks_the_next_message() {
    let redrive = proto::Redrive {
        receive_count_max: 1,
        target_queue: 8,
        target_partitions: vec![4],
    };
    let mut harness = Harness::with_config(|config| config.redrive = Some(redrive));
    harness.send("a");
    harness.send("a");
    harness.receive(1);
    harness.change(1, 1, 0);
    assert_eq!(harness.receive(1), [2]);
    assert_eq!(harness.counts(), (0, 1, 0));
    let outbox = harness.partition.outbox(PartitionId(4), 10);
    assert_eq!((outbox.len(), outbox[0].position), (1, 1));
    assert_eq!(harness.delete(1, 1), DeleteResult::Deleted);
    assert!(
        harness.partition.locate(ResourceId(QUEUE), 1).is_some(),
        "the outbox pins the record"
    );
}

#[test]
fn retention_expires_waiting_and_in_flight_messages() {
    let mut harness = Harness::with_config(|config| {
        config.retention_ms = 60_000;
        config.visibility_timeout_ms = 600_000;
    });
    for group in ["a", "a", "b"] {
        harness.send(group);
    }
    assert_eq!(harness.receive(1), [1]);
    harness.at_ms = 30_000;
    harness.send("a");
    harness.tick(62_001);
    assert_eq!((harness.woken, harness.counts()), (1, (1, 0, 0)));
    assert_eq!(harness.change(1, 1, 5), VisibilityResult::NotFound);
    assert_eq!(harness.receive(10), [4]);
}

#[test]
fn moving_messages_out_preserves_group_order() {
    let mut harness = Harness::new();
    for group in ["a", "b", "a", "b"] {
        harness.send(group);
    }
    let queue = ResourceId(QUEUE);
    assert_eq!(harness.partition.peek_ready(queue, 3), [1, 3, 2]);
    let moves = [3, 1, 3].map(|position| proto::Move {
        position,
        to_queue: 9,
        ..Default::default()
    });
    let command = proto::MoveOut {
        queue: QUEUE,
        moves: moves.to_vec(),
    };
    let outcome = harness.apply(command::Kind::MoveOut(command));
    assert_eq!(
        outcome,
        outcome::Kind::MoveOut(proto::MoveOutOutcome { moved: 2 })
    );
    let outbox = harness.partition.outbox(PartitionId(0), 10);
    assert_eq!(
        outbox.iter().map(|item| item.position).collect::<Vec<_>>(),
        [1, 3]
    );
    assert_eq!(harness.partition.peek_ready(queue, 9), [2, 4]);
}

#[test]
fn moving_a_claimed_message_unblocks_its_group() {
    let mut harness = Harness::new();
    harness.send("a");
    harness.send("a");
    assert_eq!(harness.receive(1), [1]);
    for (generation, moved, claimable) in [(2, 0, 0), (1, 1, 1), (1, 0, 1)] {
        let claimed = proto::Move {
            position: 1,
            to_queue: 9,
            generation,
            ..Default::default()
        };
        let command = proto::MoveOut {
            queue: QUEUE,
            moves: vec![claimed],
        };
        let outcome = harness.apply(command::Kind::MoveOut(command));
        assert_eq!(
            outcome,
            outcome::Kind::MoveOut(proto::MoveOutOutcome { moved })
        );
        assert_eq!(
            harness.partition.peek_ready(ResourceId(QUEUE), 9).len(),
            claimable
        );
    }
    assert_eq!(harness.receive(1), [2]);
}

#[test]
fn waiting_list_includes_messages_of_blocked_groups() {
    let mut harness = Harness::new();
    for group in ["a", "b", "a", "c", "b"] {
        harness.send(group);
    }
    assert_eq!(harness.receive(1), [1]);
    let queue = ResourceId(QUEUE);
    let waiting = |harness: &Harness, from, max| -> Vec<(u64, u32)> {
        let found = harness.partition.waiting(queue, from, max).into_iter();
        found.map(|w| (w.position, w.receive_count)).collect()
    };
    assert_eq!(waiting(&harness, 1, 9), [(2, 0), (3, 0), (4, 0), (5, 0)]);
    assert_eq!(waiting(&harness, 3, 2), [(3, 0), (4, 0)]);
    assert!(waiting(&harness, 1, 0).is_empty());
    harness.change(1, 1, 0);
    assert_eq!(waiting(&harness, 0, 3), [(1, 1), (2, 0), (3, 0)]);
    // A new delay also applies to messages that were just sent.
    harness.configure(2, |config| config.delay_ms = 5_000);
    assert!(waiting(&harness, 0, 9).is_empty());
    assert_eq!(harness.counts(), (0, 0, 5));
    harness.tick(20_000);
    assert_eq!(waiting(&harness, 5, 9), [(5, 0)]);
}

#[test]
fn removal_from_a_blocked_group_skips_in_flight_messages() {
    let mut harness = Harness::new();
    for _ in 0..5 {
        harness.send("a");
    }
    assert_eq!(harness.receive(1), [1]);
    let requested = [
        (1, "a", 0),
        (4, "a", 9),
        (4, "a", 9),
        (2, "a", 0),
        (3, "b", 0),
    ];
    let removals = requested.map(|(position, group, to_queue)| proto::Removal {
        position,
        group: group.into(),
        to_queue,
        ..Default::default()
    });
    let outcome = harness.apply(command::Kind::RemoveMessages(proto::RemoveMessages {
        queue: QUEUE,
        removals: removals.to_vec(),
    }));
    assert_eq!(
        outcome,
        outcome::Kind::MoveOut(proto::MoveOutOutcome { moved: 2 })
    );
    let outbox = harness.partition.outbox(PartitionId(0), 10);
    assert_eq!(Vec::from_iter(outbox.iter().map(|item| item.position)), [4]);
    harness.tick(40_000);
    assert_eq!(harness.receive(10), [1, 3, 5]);
}
