//! Receives while memory is exhausted, and sealing tails on command.

use levada_engine::proto::{self, command::Kind, outcome};
use levada_types::Timestamp;

use crate::support::Node;

const QUEUE: u64 = 7;
const AT: Timestamp = Timestamp::from_millis(1_000);

fn backlog(fifo: bool, group: fn(u64) -> String, messages: u64) -> Node {
    let mut node = Node::new(1);
    let config = proto::QueueConfig {
        queue: QUEUE,
        version: 1,
        fifo,
        retention_ms: 60_000,
        in_flight_max: 120_000,
        ..Default::default()
    };
    node.apply_one(
        AT,
        Kind::ConfigureQueue(proto::ConfigureQueue {
            config: Some(config),
        }),
    );
    let messages = (0..messages).map(|n| proto::NewMessage {
        group: group(n),
        payload: vec![1; 10].into(),
        ..Default::default()
    });
    node.apply_one(
        AT,
        Kind::Send(proto::Send {
            queue: QUEUE,
            config_version: 1,
            messages: messages.collect(),
        }),
    );
    node
}

fn receive(node: &mut Node, timeout_ms: u64, conserves_memory: bool) -> Vec<u64> {
    let receive = proto::Receive {
        queue: QUEUE,
        messages_max: 10,
        visibility_timeout_ms: Some(timeout_ms),
        conserves_memory,
        ..Default::default()
    };
    let outcome::Kind::Receive(received) = node.apply_one(AT, Kind::Receive(receive)) else {
        panic!("not the outcome of a receive");
    };
    received
        .claimed
        .iter()
        .map(|claimed| claimed.position)
        .collect()
}

#[test]
fn a_conserving_receive_redelivers_first_and_continues_after_deletes() {
    let own: fn(u64) -> String = |n| n.to_string();
    for (fifo, group) in [(false, (|_| String::new()) as _), (false, own), (true, own)] {
        let mut node = backlog(fifo, group, 150);
        let abandoned = receive(&mut node, 0, false);
        assert_eq!(receive(&mut node, 30_000, true), abandoned);
        let claimed: usize = (0..12)
            .map(|_| receive(&mut node, 30_000, true).len())
            .sum();
        assert_eq!(claimed, 90);
        let receipts = abandoned.iter().map(|position| proto::ReceiptRef {
            position: *position,
            generation: 2,
            log: 0,
        });
        node.apply_one(
            AT,
            Kind::Delete(proto::Delete {
                queue: QUEUE,
                receipts: receipts.collect(),
            }),
        );
        assert_eq!(receive(&mut node, 30_000, true), Vec::from_iter(101..=110));
    }
}

#[test]
fn a_sealed_tail_leaves_memory_and_stays_readable() {
    let mut node = backlog(false, |_| String::new(), 150);
    let before = node.record(QUEUE, 150);
    assert_eq!(node.partition.tails(1).len(), 1);
    node.apply_one(
        AT,
        Kind::SealTails(proto::SealTails {
            logs: vec![QUEUE, QUEUE, 99],
        }),
    );
    assert_eq!(
        (node.partition.size().tails, node.partition.size().blocks),
        (0, 1)
    );
    assert!(before.is_some() && node.record(QUEUE, 150) == before);
}
