//! The rows that a few commands change do not grow with the state, for each kind of state that can be large.

use bytes::Bytes;
use levada_engine::proto::{self, command, item_write};
use levada_engine::{Effects, FORMAT, Partition};
use levada_types::attribute::encode_item;
use levada_types::{AttributeValue, Item, PartitionId, Timestamp};

use crate::support::partition_in_format;

const ID: u64 = 1;
/// The number of commands that build the state.
const COMMANDS: u64 = 3_000;

fn apply(partition: &mut Partition, at_ms: u64, kinds: Vec<command::Kind>) {
    let commands = kinds
        .into_iter()
        .map(|kind| proto::Command { kind: Some(kind) });
    let proposal = proto::Proposal {
        commands: commands.collect(),
        ..Default::default()
    };
    partition.apply(
        Timestamp::from_millis(at_ms),
        proposal,
        &mut Effects::default(),
    );
}

/// Runs `step` many times, and checks the changes of three more steps.
fn assert_small_changes(
    setup: Vec<command::Kind>,
    step_ms: u64,
    step: impl Fn(u64) -> Vec<command::Kind>,
) {
    let mut partition = partition_in_format(PartitionId::CATALOG, FORMAT);
    apply(&mut partition, 0, setup);
    (0..COMMANDS).for_each(|n| apply(&mut partition, n * step_ms, step(n)));
    let before = partition.snapshot();
    assert!(
        before.len() as u64 >= COMMANDS,
        "only {} rows",
        before.len()
    );
    let mut partition = Partition::restore(partition.id(), before.clone()).unwrap();
    (COMMANDS..COMMANDS + 3).for_each(|n| apply(&mut partition, n * step_ms, step(n)));
    let changes = partition.take_changes();
    assert!(
        changes.rows().len() <= 40,
        "{} rows changed",
        changes.rows().len()
    );
    assert_eq!(changes.apply(&before), partition.snapshot());
}

fn configure_queue(queue: u64, fifo: bool) -> command::Kind {
    let config = proto::QueueConfig {
        queue,
        version: 1,
        fifo,
        visibility_timeout_ms: 43_000_000,
        retention_ms: 345_600_000,
        in_flight_max: 120_000,
        ..Default::default()
    };
    command::Kind::ConfigureQueue(proto::ConfigureQueue {
        config: Some(config),
    })
}

fn send(queue: u64, n: u64, group: &str) -> command::Kind {
    let id = Bytes::from(u128::from(n).to_be_bytes().to_vec());
    let message = proto::NewMessage {
        message_id: id.clone(),
        deduplication: id,
        payload: vec![7; 500].into(),
        group: group.into(),
        ..Default::default()
    };
    command::Kind::Send(proto::Send {
        queue,
        config_version: 1,
        messages: vec![message],
    })
}

fn receive() -> command::Kind {
    command::Kind::Receive(proto::Receive {
        queue: ID,
        config_version: 1,
        messages_max: 1,
        ..Default::default()
    })
}

fn configure_table() -> command::Kind {
    let hash = proto::KeyDefinition {
        name: "id".into(),
        r#type: proto::KeyType::String.into(),
    };
    let key = Some(proto::KeySchema {
        hash: Some(hash),
        range: None,
    });
    let config = proto::TableConfig {
        table: ID,
        version: 1,
        key,
        ..Default::default()
    };
    command::Kind::ConfigureTable(proto::ConfigureTable {
        config: Some(config),
    })
}

#[test]
fn queue_with_many_claims_and_groups() {
    for (fifo, step_ms) in [(false, 1_000), (true, 1_000), (true, 10)] {
        assert_small_changes(vec![configure_queue(ID, fifo)], step_ms, |n| {
            let group = n.to_string();
            vec![
                send(ID, 2 * n, &group),
                send(ID, 2 * n + 1, &group),
                receive(),
            ]
        });
    }
}

#[test]
fn many_queues() {
    assert_small_changes(Vec::new(), 1_000, |n| {
        vec![configure_queue(n + 1, false), send(n + 1, n, "")]
    });
}

#[test]
fn table_with_many_items() {
    assert_small_changes(vec![configure_table()], 1_000, |n| {
        let item = encode_item(&Item::from([(
            "id".into(),
            AttributeValue::S(n.to_string().as_str().into()),
        )]));
        let write = proto::ItemWrite {
            table: ID,
            version: 1,
            key: item.clone(),
            action: Some(item_write::Action::Put(item)),
            ..Default::default()
        };
        let token = Bytes::from(n.to_string());
        vec![command::Kind::WriteItems(proto::WriteItems {
            writes: vec![write],
            token,
            ..Default::default()
        })]
    });
}

#[test]
fn table_with_many_blobs() {
    assert_small_changes(vec![configure_table()], 1_000, |n| {
        let writes = vec![proto::BlobWrite::append(
            &n.to_string(),
            vec![7; 100].into(),
        )];
        vec![command::Kind::WriteBlobs(proto::WriteBlobs {
            table: ID,
            writes,
            ..Default::default()
        })]
    });
}

#[test]
fn catalog_with_many_queues() {
    assert_small_changes(Vec::new(), 1_000, |n| {
        let create = proto::CreateQueue {
            account: "000000000000".into(),
            region: "us-east-1".into(),
            name: format!("queue-{n}"),
            partitions: vec![1],
            ..Default::default()
        };
        let kind = Some(proto::catalog::Kind::CreateQueue(create));
        vec![command::Kind::Catalog(Box::new(proto::Catalog { kind }))]
    });
}
