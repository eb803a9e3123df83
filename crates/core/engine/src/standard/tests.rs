//! Standard queues, tested through the partition that holds them.

use bytes::Bytes;
use levada_types::{PartitionId, ResourceId, Timestamp};

use super::harness::{DLQ, Harness, PARTITION, Q, config, message};
use crate::proto::{
    Command, ConfigureQueue, Deliver, DropResource, Misconfigured, Move, MoveOut, MoveOutOutcome,
    NewMessage, Proposal, Purge, QueueConfig, Receive, Record, Redrive, Send, TransferItem,
    VisibilityResult, command, outcome,
};
use crate::{Location, OutboxKind};

#[test]
fn message_with_expired_claim_is_redelivered_after_waiting_messages() {
    let mut harness = Harness::new(config(Q));
    harness.send(3);
    assert_eq!(harness.receive_positions(2), [1, 2]);
    assert_eq!(harness.counts(), (1, 2, 0));
    assert_eq!(
        harness.partition.next_due(),
        Some(Timestamp::from_millis(1_030_000))
    );
    harness.tick(29_999);
    assert_eq!(harness.wakeup_count(), 0);
    harness.tick(1);
    assert_eq!(harness.wakeup_count(), 2);
    let again = harness.receive(10);
    let seen: Vec<_> = again
        .iter()
        .map(|c| (c.position, c.receive_count))
        .collect();
    assert_eq!(seen, [(3, 1), (1, 2), (2, 2)]);
    assert_eq!(again[1].first_received_at, 1_000_000);
    assert_eq!(again[1].record.as_ref().unwrap().payload, "payload");
}

#[test]
fn receipt_from_an_earlier_receive_still_deletes_the_message() {
    let mut harness = Harness::new(config(Q));
    harness.send(1);
    harness.receive(1);
    harness.tick(30_000);
    harness.send(1);
    assert_eq!(harness.receive(1)[0].receive_count, 2);
    harness.delete(1, 1);
    assert_eq!(harness.counts(), (1, 0, 0));
    harness.delete(1, 2);
    // Message 2 was never received, so this receipt was never issued.
    harness.delete(2, 1);
    assert_eq!(harness.receive_positions(10), [2]);
    harness.tick(30_000);
    harness.delete(2, 1);
    assert_eq!(harness.counts(), (0, 0, 0));
}

#[test]
fn visibility_can_be_changed_for_twelve_hours_from_the_receive() {
    let mut harness = Harness::new(QueueConfig {
        retention_ms: 100 * 3_600_000,
        ..config(Q)
    });
    harness.send(1);
    harness.receive(1);
    harness.tick(999);
    assert_eq!(
        harness.change_visibility(1, 1, 43_200_000),
        VisibilityResult::Changed
    );
    harness.tick(1);
    assert_eq!(
        harness.change_visibility(1, 1, 43_200_000),
        VisibilityResult::TooLong
    );
    assert_eq!(
        harness.change_visibility(1, 1, 43_199_000),
        VisibilityResult::Changed
    );
    assert_eq!(
        harness.change_visibility(1, 1, 0),
        VisibilityResult::Changed
    );
    assert_eq!(harness.wakeup_count(), 1);
    assert_eq!(
        harness.change_visibility(1, 1, 5),
        VisibilityResult::NotInFlight
    );
    assert_eq!(harness.receive(1)[0].receive_count, 2);
    assert_eq!(
        harness.change_visibility(9, 1, 5),
        VisibilityResult::NotFound
    );
}

#[test]
fn receipt_from_an_earlier_receive_changes_the_current_visibility_timeout() {
    let mut harness = Harness::new(config(Q));
    harness.send(1);
    harness.receive(1);
    harness.change_visibility(1, 1, 0);
    assert_eq!(harness.receive(1)[0].receive_count, 2);
    assert_eq!(
        harness.change_visibility(1, 1, 0),
        VisibilityResult::Changed
    );
    assert_eq!(harness.receive(1)[0].receive_count, 3);
}

#[test]
fn zero_visibility_receive_returns_each_message_once() {
    let mut harness = Harness::new(QueueConfig {
        visibility_timeout_ms: 0,
        ..config(Q)
    });
    harness.send(2);
    assert_eq!(harness.receive_positions(10), [1, 2]);
    assert_eq!(harness.wakeup_count(), 2);
    assert_eq!(harness.counts(), (2, 0, 0));
    assert_eq!(harness.receive(10)[0].receive_count, 2);
}

#[test]
fn end_of_delay_wakes_receivers() {
    let mut harness = Harness::new(QueueConfig {
        delay_ms: 5_000,
        ..config(Q)
    });
    harness.send_all(vec![
        message("", None),
        message("", Some(0)),
        message("", Some(1_000)),
    ]);
    assert_eq!(harness.wakeup_count(), 1);
    assert_eq!(harness.counts(), (1, 0, 2));
    assert_eq!(harness.receive_positions(10), [2]);
    harness.tick(1_000);
    assert_eq!(harness.wakeup_count(), 1);
    assert_eq!(harness.receive_positions(10), [3]);
    harness.tick(4_000);
    assert_eq!(harness.receive_positions(10), [1]);
}

#[test]
fn receive_at_in_flight_limit_reports_over_limit() {
    let mut harness = Harness::new(QueueConfig {
        in_flight_max: 2,
        ..config(Q)
    });
    harness.send(3);
    assert_eq!(harness.receive(10).len(), 2);
    assert!(!harness.partition.queue(Q).unwrap().claimable_now());
    assert!(harness.receive_from(Q, 1).over_limit);
    harness.configure(QueueConfig {
        in_flight_max: 3,
        version: 2,
        ..config(Q)
    });
    assert_eq!(harness.wakeup_count(), 1);
    assert_eq!(harness.receive(10).len(), 1);
}

#[test]
fn tenant_with_fewest_in_flight_is_served_next() {
    let mut harness = Harness::new(config(Q));
    harness.send_all(vec![message("noisy", None); 5]);
    harness.send_all(vec![
        message("quiet", None),
        message("", None),
        message("quiet", None),
    ]);
    // Among tenants with equal in-flight counts, the one with the oldest next message is served.
    assert_eq!(harness.receive_positions(3), [1, 6, 7]);
    assert_eq!(harness.receive_positions(2), [2, 8]);
    assert_eq!(harness.receive_positions(9), [3, 4, 5]);
    // The tenant with fewer in-flight messages is served next, although its message is newer.
    harness.delete(6, 1);
    harness.send_all(vec![message("noisy", None), message("quiet", None)]);
    assert_eq!(harness.receive_positions(1), [10]);
    harness.tick(30_000);
    assert_eq!(harness.counts(), (9, 0, 0));
    for position in 1..=10 {
        harness.delete(position, 1);
    }
    assert_eq!(harness.counts(), (1, 0, 0), "9 was never received");
    assert_eq!(harness.receive_positions(9), [9]);
}

#[test]
fn retention_expires_messages_in_every_state() {
    let mut harness = Harness::new(QueueConfig {
        retention_ms: 60_000,
        ..config(Q)
    });
    harness.send_all(vec![
        message("", None),
        message("a", None),
        message("", Some(900_000)),
    ]);
    harness.receive(1);
    harness.tick(30_000);
    harness.send(1);
    harness.receive_positions(2);
    // The first three messages were sent at 1,000 s. They expire 60 s after that second ends, at 1,061 s.
    harness.tick(30_999);
    assert_eq!(harness.counts().2, 1);
    harness.tick(1);
    assert_eq!(harness.counts(), (1, 0, 0));
    assert_eq!(harness.partition.locate(Q, 1), None);
    harness.tick(30_000);
    assert_eq!(harness.counts(), (0, 0, 0));
    assert_eq!(harness.partition.next_due(), None);
}

#[test]
fn shorter_retention_applies_immediately() {
    let mut harness = Harness::new(config(Q));
    harness.send(1);
    harness.tick(100_000);
    harness.configure(QueueConfig {
        retention_ms: 60_000,
        version: 2,
        ..config(Q)
    });
    assert_eq!(harness.counts(), (0, 0, 0));
}

#[test]
fn sealed_block_is_dropped_after_its_last_message_is_deleted() {
    let mut harness = Harness::new(config(Q));
    let big = NewMessage {
        payload: vec![1; 100_000].into(),
        ..message("", None)
    };
    harness.send_all(vec![big.clone(), big.clone(), big]);
    let sealed = &harness.effects.sealed[0];
    assert_eq!(
        sealed.records.iter().map(|(p, _)| *p).collect::<Vec<_>>(),
        [1, 2, 3]
    );
    let block = sealed.block;
    assert_eq!(harness.partition.blocks(), [block]);
    let claimed = harness.receive(10);
    assert!(claimed.iter().all(|c| c.record.is_none()));
    assert_eq!(harness.partition.locate(Q, 2), Some(Location::Block(block)));
    harness.delete(1, 1);
    harness.delete(3, 1);
    assert!(harness.effects.dropped.is_empty());
    harness.delete(2, 1);
    assert_eq!(harness.effects.dropped, [block]);
    assert!(harness.partition.blocks().is_empty());
    assert_eq!(harness.partition.locate(Q, 2), None);
}

#[test]
fn purge_removes_all_messages_except_those_in_the_outbox() {
    let mut harness = Harness::new(config(Q));
    harness.configure(config(DLQ));
    harness.send_all(vec![
        message("a", None),
        message("", None),
        message("", Some(9_000)),
    ]);
    harness.receive(1);
    let new_message_id = Bytes::from_static(b"fedcba9876543210");
    let step = Move {
        position: 2,
        to_queue: DLQ.0,
        to_partition: PARTITION.0,
        new_message_id,
        generation: 0,
    };
    harness.apply(command::Kind::MoveOut(MoveOut {
        queue: Q.0,
        moves: vec![step],
    }));
    harness.apply(command::Kind::Purge(Purge { queue: Q.0 }));
    assert_eq!(harness.counts(), (0, 0, 0));
    assert_eq!(harness.partition.next_due(), None);
    harness.ship();
    let arrived = harness.receive_from(DLQ, 10).claimed;
    let record = arrived[0].record.as_ref().unwrap();
    assert_eq!((record.sent_at, record.dead_letter_source), (1_000_000, 0));
    assert_eq!(record.message_id, "fedcba9876543210");
    assert_eq!(harness.send(1), [4]);
}

#[test]
fn dead_letter_retains_its_original_send_time() {
    let redrive = Redrive {
        receive_count_max: 2,
        target_queue: DLQ.0,
        target_partitions: vec![PARTITION.0],
    };
    let mut harness = Harness::new(QueueConfig {
        redrive: Some(redrive),
        ..config(Q)
    });
    harness.configure(QueueConfig {
        retention_ms: 100_000,
        ..config(DLQ)
    });
    harness.send(1);
    for generation in 1..=2 {
        assert_eq!(harness.receive_positions(1), [1]);
        harness.change_visibility(1, generation, 0);
        harness.now_ms += 10_000;
    }
    harness.send(1);
    assert_eq!(
        harness.receive_positions(1),
        [2],
        "the next message is served instead"
    );
    assert_eq!(harness.effects.outbox, [PARTITION]);
    let items = harness.partition.outbox(PARTITION, 10);
    assert_eq!(
        items[0].kind,
        OutboxKind::DeadLetter {
            received_before: 2,
            first_received_at: Timestamp::from_millis(1_000_000),
        }
    );
    assert_eq!(harness.counts(), (0, 1, 0));
    harness.ship();
    assert!(harness.partition.outbox_destinations().is_empty());
    assert_eq!(
        harness.partition.locate(Q, 1),
        None,
        "the record is released"
    );
    let arrived = harness.receive_from(DLQ, 10).claimed;
    assert_eq!(arrived.len(), 1, "shipped twice, applied once");
    let record: &Record = arrived[0].record.as_ref().unwrap();
    assert_eq!(record.dead_letter_source, Q.0);
    assert_eq!((record.sent_at, record.received_before), (1_000_000, 2));
    assert_eq!(arrived[0].receive_count, 1);
    // The message was sent at 1,000 s and dead-lettered at 1,020 s. Its 100 s retention counts from the send.
    harness.now_ms = 1_100_999;
    harness.tick(0);
    assert_eq!(harness.partition.queue(DLQ).unwrap().counts.ready, 1);
    harness.tick(1);
    assert_eq!(harness.partition.queue(DLQ).unwrap().counts.ready, 0);
    assert_eq!(harness.partition.locate(DLQ, 1), None);
}

#[test]
fn transfer_to_unknown_queue_is_rejected_but_to_dropped_queue_is_skipped() {
    let mut harness = Harness::new(config(Q));
    let item = |number, queue: ResourceId| TransferItem {
        number,
        queue: queue.0,
        record: Some(Record {
            dead_letter_source: 1,
            ..Record::default()
        }),
        ..TransferItem::default()
    };
    let items = vec![item(1, Q), item(2, DLQ), item(3, Q)];
    let deliver = command::Kind::Deliver(Deliver {
        source: 5,
        items,
        ..Deliver::default()
    });
    let rejected = Misconfigured {
        queue: DLQ.0,
        have_version: 0,
        dropped: false,
    };
    assert_eq!(
        harness.apply(deliver.clone()),
        outcome::Kind::Misconfigured(rejected)
    );
    assert_eq!(harness.counts(), (1, 0, 0));
    harness.apply(command::Kind::DropResource(DropResource {
        resource: DLQ.0,
    }));
    assert!(matches!(
        harness.apply(deliver.clone()),
        outcome::Kind::Done(_)
    ));
    assert_eq!(harness.counts(), (2, 0, 0));
    harness.apply(deliver);
    assert_eq!(harness.counts(), (2, 0, 0));
}

#[test]
fn moving_an_in_flight_message_requires_its_current_receive_count() {
    let mut harness = Harness::new(config(Q));
    harness.configure(config(DLQ));
    harness.send(1);
    harness.receive(1);
    let mut moved = |generation| {
        let step = Move {
            position: 1,
            to_queue: DLQ.0,
            to_partition: PARTITION.0,
            new_message_id: Bytes::from_static(b"fedcba9876543210"),
            generation,
        };
        let outcome = harness.apply(command::Kind::MoveOut(MoveOut {
            queue: Q.0,
            moves: vec![step],
        }));
        (outcome, harness.counts())
    };
    let none = outcome::Kind::MoveOut(MoveOutOutcome { moved: 0 });
    assert_eq!(moved(0), (none.clone(), (0, 1, 0)), "it is not ready");
    assert_eq!(moved(2), (none.clone(), (0, 1, 0)), "another claim");
    let one = outcome::Kind::MoveOut(MoveOutOutcome { moved: 1 });
    assert_eq!(moved(1), (one, (0, 0, 0)));
    assert_eq!(moved(1), (none, (0, 0, 0)), "once");
    harness.tick(60_000);
    assert_eq!(harness.counts(), (0, 0, 0), "no claim is left to end");
    harness.ship();
    assert_eq!(harness.receive_from(DLQ, 10).claimed.len(), 1);
}

#[test]
fn dropping_a_queue_clears_its_outbox_items() {
    let mut harness = Harness::new(config(Q));
    harness.send(2);
    let step = Move {
        position: 1,
        to_queue: 9,
        to_partition: 3,
        new_message_id: Bytes::new(),
        generation: 0,
    };
    harness.apply(command::Kind::MoveOut(MoveOut {
        queue: Q.0,
        moves: vec![step],
    }));
    assert_eq!(harness.partition.outbox_len(PartitionId(3)), 1);
    harness.apply(command::Kind::DropResource(DropResource { resource: Q.0 }));
    assert_eq!(harness.partition.outbox_len(PartitionId(3)), 0);
    assert_eq!(harness.partition.next_due(), None);
    let late = harness.apply(command::Kind::ConfigureQueue(ConfigureQueue {
        config: Some(config(Q)),
    }));
    let rejected = Misconfigured {
        queue: Q.0,
        have_version: 0,
        dropped: true,
    };
    assert_eq!(late, outcome::Kind::Misconfigured(rejected));
    assert!(harness.partition.was_dropped(Q));
}

#[test]
fn retried_proposal_returns_cached_outcomes() {
    let mut harness = Harness::new(config(Q));
    harness.send(3);
    let receive = Receive {
        queue: Q.0,
        messages_max: 2,
        ..Receive::default()
    };
    let commands = vec![Command {
        kind: Some(command::Kind::Receive(receive)),
    }];
    let proposal = Proposal {
        origin: 77,
        sequence: 1,
        acknowledged_through: 0,
        commands,
    };
    let first = harness.propose(proposal.clone());
    assert_eq!(
        harness.propose(proposal.clone()),
        first,
        "including records"
    );
    assert_eq!(harness.counts(), (1, 2, 0));
    let next = Proposal {
        sequence: 2,
        acknowledged_through: 1,
        ..proposal.clone()
    };
    assert_ne!(harness.propose(next), first);
    assert!(harness.propose(proposal).is_empty());
}

#[test]
fn send_with_newer_config_version_returns_misconfigured() {
    let mut harness = Harness::new(config(Q));
    let send = Send {
        queue: Q.0,
        config_version: 2,
        messages: vec![message("", None)],
    };
    let rejected = Misconfigured {
        queue: Q.0,
        have_version: 1,
        dropped: false,
    };
    assert_eq!(
        harness.apply(command::Kind::Send(send)),
        outcome::Kind::Misconfigured(rejected)
    );
    harness.configure(QueueConfig {
        version: 1,
        delay_ms: 9_000,
        ..config(Q)
    });
    harness.send(1);
    assert_eq!(
        harness.counts(),
        (1, 0, 0),
        "an equal version changes nothing"
    );
}

#[test]
fn tail_is_sealed_when_small_messages_exceed_its_byte_limit() {
    let mut harness = Harness::new(config(Q));
    harness.send(1_000);
    assert!(harness.effects.sealed.is_empty());
    // The total is below the limit of 16,384 positions.
    harness.send(15_000);
    assert!(!harness.effects.sealed.is_empty());
    assert!(!harness.partition.blocks().is_empty());
}

#[test]
fn waiting_list_orders_messages_of_all_tenants_by_position() {
    let mut harness = Harness::new(config(Q));
    harness.send(2);
    harness.send_all(vec![message("a", None), message("b", None)]);
    harness.send_all(vec![message("a", Some(5_000)), message("a", None)]);
    let claimed = harness.receive(2);
    let taken: Vec<u64> = claimed.iter().map(|c| c.position).collect();
    let waiting = |harness: &Harness, from, max| -> Vec<(u64, u32)> {
        let found = harness.partition.waiting(Q, from, max).into_iter();
        found.map(|w| (w.position, w.receive_count)).collect()
    };
    let left: Vec<(u64, u32)> = [1, 2, 3, 4, 6]
        .into_iter()
        .filter(|position| !taken.contains(position))
        .map(|position| (position, 0))
        .collect();
    assert_eq!(left.len(), 3);
    assert_eq!(waiting(&harness, 0, 10), left);
    // The delayed message is due, and the claims have ended.
    harness.tick(30_000);
    let of = |position| u32::from(taken.contains(&position));
    let all: Vec<(u64, u32)> = (1..=6).map(|position| (position, of(position))).collect();
    assert_eq!(waiting(&harness, 1, 10), all);
    assert_eq!(waiting(&harness, 1, 4), all[..4]);
    assert_eq!(waiting(&harness, 3, 2), all[2..4]);
    assert!(waiting(&harness, 7, 10).is_empty() && waiting(&harness, 1, 0).is_empty());
    let seen = harness.partition.waiting(Q, taken[0], 1)[0];
    assert_eq!(seen.first_received_at, Timestamp::from_millis(1_000_000));
    assert!(
        harness.partition.waiting(DLQ, 1, 10).is_empty(),
        "not in this partition"
    );
    assert_eq!(
        (
            harness.counts(),
            harness.partition.queue(Q).unwrap().accepted
        ),
        ((6, 0, 0), 6)
    );
}
