//! Tests of outboxes and shipments.

use super::*;

fn dead_letter(received_before: u32) -> OutboxKind {
    OutboxKind::DeadLetter {
        received_before,
        first_received_at: Timestamp::from_millis(u64::from(received_before) * 7),
    }
}

#[test]
fn item_numbers_continue_after_the_outbox_is_drained() {
    let (to, q) = (PartitionId(3), ResourceId(7));
    let mut transfers = Transfers::default();
    transfers.push(to, q, (q, 10), dead_letter(1));
    transfers.push(to, q, (q, 11), dead_letter(1));
    let positions =
        |items: Vec<OutboxItem>| -> Vec<u64> { items.iter().map(|item| item.position).collect() };
    assert_eq!(positions(transfers.remove_delivered(to, 1)), [10]);
    assert!(transfers.remove_delivered(to, 1).is_empty());
    assert_eq!(transfers.item_count(), 1);
    assert_eq!(positions(transfers.remove_delivered(to, 2)), [11]);
    assert!(transfers.destinations().is_empty());
    transfers.push(to, q, (q, 12), dead_letter(1));
    assert_eq!(transfers.items(to, 0, 9)[0].number, 3);
    assert!(transfers.items(to, 3, 9).is_empty());
}

#[test]
fn group_maps_to_a_stable_partition() {
    let partitions = [4, 9, 2];
    let of = |g: &str| partition_of_group(g, &partitions);
    assert_eq!(of("a"), of("a"));
    assert!(
        (0..50).any(|i| of(&format!("g{i}")) != of("a")),
        "groups spread"
    );
    assert_eq!(partition_of_group("a", &[]), None);
}

#[test]
fn outbox_items_survive_a_snapshot_round_trip() {
    let mut transfers = Transfers::default();
    transfers.push(
        PartitionId(1),
        ResourceId(5),
        (ResourceId(6), 77),
        dead_letter(4),
    );
    transfers.push(
        PartitionId(1),
        ResourceId(5),
        (ResourceId(6), 76),
        dead_letter(0),
    );
    let message_id = Bytes::from_static(b"0123456789abcdef");
    let moved = OutboxKind::Move { message_id };
    transfers.push(PartitionId(1), ResourceId(5), (ResourceId(6), 78), moved);
    let published = OutboxKind::Publish {
        suffix: Bytes::from_static(b"for this one"),
        is_first_variant: true,
    };
    transfers.push(
        PartitionId(1),
        ResourceId(5),
        (ResourceId(6), 79),
        published,
    );
    transfers.set_applied(PartitionId(2), 12);
    let mut rows = Rows::new(crate::snapshot::Selection::Snapshot);
    transfers.encode(&mut rows);
    let mut back = Transfers::default();
    for (key, value) in rows.finish() {
        let table = match key[0] {
            k if k == Table::Outbox as u8 => Table::Outbox,
            k if k == Table::OutboxItem as u8 => Table::OutboxItem,
            _ => Table::Inbox,
        };
        back.load(table, &key[1..], &value).unwrap();
    }
    assert_eq!(
        back.items(PartitionId(1), 0, 9),
        transfers.items(PartitionId(1), 0, 9)
    );
    assert_eq!(back.item_count(), 4);
    assert_eq!(back.applied_from(PartitionId(2)), 12);
    assert_eq!(back.outboxes[&PartitionId(1)].last, 4);
}

#[test]
fn shipment_includes_a_shared_record_once() {
    let mut shipment = Shipment::from(PartitionId(4));
    for (number, queue) in [(1, 7), (2, 8), (3, 7)] {
        let item = OutboxItem {
            number,
            to_queue: ResourceId(queue),
            from_queue: ResourceId(9),
            position: 5 + number / 3,
            kind: OutboxKind::Publish {
                suffix: Bytes::from_static(b"!"),
                is_first_variant: true,
            },
        };
        let record = Record {
            message_id: vec![number as u8; 16].into(),
            payload: "hello".into(),
            ..Record::default()
        };
        let record = (!shipment.has_record(&item)).then_some(record);
        shipment.add(item, record);
    }
    assert_eq!(
        (shipment.payload_bytes(), shipment.destination_bytes()),
        (10, 18)
    );
    assert_eq!(shipment.through(), 3);
    let deliver = shipment.into_command();
    let shared: Vec<u32> = deliver.items.iter().map(|item| item.shared).collect();
    assert_eq!((shared, deliver.shared.len()), (vec![1, 1, 2], 2));
    let of = |item: usize| {
        let item = &deliver.items[item];
        let record = &deliver.shared[item.shared as usize - 1];
        queue_copy_of_published(record, item.queue, &item.suffix)
    };
    assert_eq!(of(0).payload, "hello!");
    assert_eq!(of(0).message_id, of(0).message_id);
    assert_ne!(of(0).message_id, of(1).message_id, "each queue has its own");
    assert_ne!(of(0).message_id, of(2).message_id);
}
