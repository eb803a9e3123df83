//! Tests paged topic fan-outs, on-demand delivery queues and the payloads that blocks refer to. `support` restores a
//! snapshot after each command.

use bytes::Bytes;
use levada_engine::proto::{self, PublishStatus, command::Kind, outcome};
use levada_types::{ResourceId, Timestamp};

use crate::support::Node;

const TOPIC: u64 = 9;
const NOW: Timestamp = Timestamp::ZERO;

/// A message that is large enough to be sealed into a block.
fn message(subscriptions: &[u64]) -> proto::PublishedMessage {
    let destination = |number: &u64| proto::Destination {
        queue: ResourceId::implicit(*number).0,
        partition: 1,
        ..Default::default()
    };
    proto::PublishedMessage {
        variants: vec![vec![7; 300_000].into()],
        destinations: subscriptions.iter().map(destination).collect(),
        ..Default::default()
    }
}

/// A topic with two messages whose fan-out to the subscriptions with IDs up to 20 is still pending.
fn node_with_fan_outs() -> Node {
    let mut node = Node::new(1);
    let config = Some(proto::TopicConfig {
        topic: TOPIC,
        version: 5,
        ..Default::default()
    });
    node.apply_one(NOW, Kind::ConfigureTopic(proto::ConfigureTopic { config }));
    node.apply_one(
        NOW,
        Kind::Publish(proto::Publish {
            topic: TOPIC,
            version: 1,
            messages: vec![message(&[]); 2],
            fan_out_through: 20,
        }),
    );
    node
}

fn fan_out_page(node: &mut Node, position: u64, after: u64, through: u64) -> PublishStatus {
    let command = proto::ContinueFanOut {
        topic: TOPIC,
        position,
        after,
        through,
        message: Some(message(&[through])),
    };
    let outcome::Kind::Publish(outcome) = node.apply_one(NOW, Kind::ContinueFanOut(command)) else {
        panic!("the topic exists")
    };
    let shipment = node.shipment(node.id, 0, usize::MAX);
    let delivered = proto::Delivered {
        destination: 1,
        through: shipment.through(),
    };
    node.apply(
        NOW,
        vec![
            Kind::Deliver(shipment.into_command()),
            Kind::Delivered(delivered),
        ],
    );
    outcome.status()
}

/// Receives the only message, and returns the command that deletes it.
fn receive(node: &mut Node, subscription: u64) -> Kind {
    let queue = ResourceId::implicit(subscription).0;
    let command = proto::Receive {
        queue,
        config_version: 1,
        messages_max: 10,
        ..Default::default()
    };
    let outcome::Kind::Receive(received) = node.apply_one(NOW, Kind::Receive(command)) else {
        panic!("the queue exists")
    };
    assert_eq!(received.claimed.len(), 1);
    let receipt = proto::ReceiptRef {
        position: received.claimed[0].position,
        generation: 1,
        log: 0,
    };
    Kind::Delete(proto::Delete {
        queue,
        receipts: vec![receipt],
    })
}

#[test]
fn repeated_or_out_of_order_fan_out_page_is_rejected_as_stale() {
    let mut node = node_with_fan_outs();
    for position in [1, 2] {
        assert_eq!(
            fan_out_page(&mut node, position, 10, 20),
            PublishStatus::Stale
        );
        for (after, through) in [(0, 10), (10, 20)] {
            assert!(node.record(TOPIC, position).is_some());
            assert_eq!(
                fan_out_page(&mut node, position, after, through),
                PublishStatus::Done
            );
            assert_eq!(
                fan_out_page(&mut node, position, after, through),
                PublishStatus::Stale
            );
            let delete = receive(&mut node, through);
            node.apply_one(NOW, delete);
        }
    }
    let state = &node.partition;
    assert_eq!(
        (
            state.fan_outs().count(),
            state.queues().count(),
            state.blocks().len()
        ),
        (0, 0, 0)
    );
    assert_eq!(state.next_due(), None);
}

#[test]
fn old_receipt_does_not_delete_message_in_recreated_delivery_queue() {
    let mut node = node_with_fan_outs();
    fan_out_page(&mut node, 1, 0, 10);
    let delete = receive(&mut node, 10);
    node.apply_one(NOW, delete.clone());
    fan_out_page(&mut node, 2, 0, 10);
    receive(&mut node, 10);
    node.apply_one(NOW, delete);
    assert_eq!(
        node.partition
            .queue(ResourceId::implicit(10))
            .unwrap()
            .counts
            .in_flight,
        1
    );
    node.apply_one(NOW.plus_millis(15 * 86_400_000), Kind::Tick(proto::Tick {}));
    assert_eq!(node.partition.queues().count(), 0);
}

#[test]
fn encoded_stream_record_ends_with_the_payload_listed_in_effects() {
    let mut node = Node::new(1);
    let config = Some(proto::ShardConfig {
        log: 1,
        version: 1,
        retention_ms: 1_000,
        ..Default::default()
    });
    node.apply_one(NOW, Kind::ConfigureShard(proto::ConfigureShard { config }));
    let records = [0, 1, 300_000].map(|len| proto::NewRecord {
        partition_key: "key".to_owned(),
        data: Bytes::from_iter((0..len).map(|n: u32| n as u8)),
        trace: Default::default(),
    });
    node.apply_one(
        NOW,
        Kind::PutRecords(proto::PutRecords {
            log: 1,
            records: records.into(),
            batches: Vec::new(),
        }),
    );
    assert_eq!(node.effects.payloads.len(), 3);
    for ((position, record), (_, reported, payload)) in node.effects.sealed[0]
        .records
        .iter()
        .zip(&node.effects.payloads)
    {
        assert!(position == reported && record.ends_with(payload));
    }
}
