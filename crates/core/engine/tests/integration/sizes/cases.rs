//! One case for each structure that can grow.

use bytes::Bytes;
use levada_engine::StateKind::{self, Catalog, Queues, Streams, Tables, Tokens, Topics, Transfers};
use levada_engine::proto::command::Kind;
use levada_engine::proto::{self, catalog, item_write};
use levada_types::attribute::encode_item;
use levada_types::{AttributeValue, Item};

use super::Driver;

/// The number of entries that a case adds.
pub(super) const ENTRIES: u64 = 3_000;
const ID: u64 = 10;
const ACCOUNT: &str = "111122223333";
const REGION: &str = "eu-central-1";
const DAY_MS: u64 = 86_400_000;

pub(super) struct Case {
    pub(super) name: &'static str,
    /// The kind that takes the most memory.
    pub(super) kind: StateKind,
    pub(super) overcount_percent_max: u64,
    pub(super) build: fn(&mut Driver),
}

const fn case(name: &'static str, kind: StateKind, build: fn(&mut Driver)) -> Case {
    // The catalog's count includes what services compile from its text.
    let overcount_percent_max = if matches!(kind, Catalog) { 400 } else { 170 };
    Case {
        name,
        kind,
        overcount_percent_max,
        build,
    }
}

#[rustfmt::skip]
pub(super) const CASES: &[Case] = &[
    case("empty queues", Queues, |d| (0..ENTRIES).for_each(|n| queue(d, ID + n, n % 2 == 0))),
    case("small backlogs", Queues, |d| (0..ENTRIES).for_each(|n| { queue(d, ID + n, false); send(d, ID + n, [message(n, None, 1_000)]) })),
    case("sealed backlogs", Queues, |d| { queue(d, ID, false); (0..ENTRIES).for_each(|n| { d.now_ms += 1_000; send(d, ID, [message(n, None, 10)]); d.seal(ID) }) }),
    case("fair solo groups", Queues, |d| backlog(d, false, |n| message(n, Some(n), 10))),
    case("FIFO solo groups", Queues, |d| backlog(d, true, |n| message(n, Some(n), 10))),
    case("fair groups", Queues, |d| backlog(d, false, |n| message(n, Some(n % 1_000), 10))),
    case("FIFO groups", Queues, |d| backlog(d, true, |n| message(n, Some(n % 1_000), 10))),
    case("one FIFO group", Queues, |d| backlog(d, true, |n| message(n, Some(0), 10))),
    case("deduplication IDs", Queues, |d| backlog(d, true, |n| proto::NewMessage { deduplication: id(n), ..message(n, Some(0), 10) })),
    case("delayed messages", Queues, |d| backlog(d, false, |n| proto::NewMessage { delay_ms: Some(10_000 + n), ..message(n, None, 10) })),
    case("messages in flight", Queues, |d| { backlog(d, false, |n| message(n, None, 10)); receive_all(d, ID, 60_000) }),
    case("FIFO messages in flight", Queues, |d| { backlog(d, true, |n| message(n, Some(n), 10)); receive_all(d, ID, 60_000) }),
    case("requeued messages", Queues, |d| { backlog(d, false, |n| message(n, None, 10)); receive_all(d, ID, 0) }),
    case("requeued fair messages", Queues, |d| { backlog(d, false, |n| message(n, Some(n), 10)); receive_all(d, ID, 0) }),
    case("requeued FIFO messages", Queues, |d| { backlog(d, true, |n| message(n, Some(n), 10)); receive_all(d, ID, 0) }),
    case("dead letters", Queues, dead_letters),
    case("fences", Queues, |d| { queue(d, ID, true); d.apply(Kind::Fence(proto::Fence { queue: ID, ids: (0..ENTRIES).map(id).collect(), token: 1, ..Default::default() })) }),
    case("shards", Streams, |d| (0..ENTRIES).for_each(|n| shard(d, ID + n, 1))),
    case("claims on a stream", Streams, |d| { shard(d, ID, ENTRIES); d.seal(ID); receive_all(d, 2 * ID + 100_000, 60_000) }),
    case("topic archives", Topics, |d| (0..ENTRIES).for_each(|n| { topic(d, ID + n); publish(d, ID + n, 0..1, 0) })),
    case("deduplication IDs of a topic", Topics, |d| { topic(d, ID); publish(d, ID, 0..ENTRIES, 0); d.seal(ID) }),
    case("outbox items", Transfers, |d| { topic(d, ID); publish(d, ID, 0..30, 100); d.seal(ID) }),
    case("small items", Tables, |d| items(d, 0, 20)),
    case("large items", Tables, |d| items(d, 0, 3_000)),
    case("indexes", Tables, |d| items(d, 5, 20)),
    case("blobs", Tables, blobs),
    case("transaction tokens", Tokens, tokens),
    case("cached outcomes", Tokens, |d| (1..=ENTRIES).for_each(|origin| d.propose(proto::Proposal { origin, sequence: 1, ..Default::default() }, [Kind::Tick(proto::Tick {})]))),
    case("tombstones", Tokens, |d| (0..ENTRIES).for_each(|resource| d.apply(Kind::DropResource(proto::DropResource { resource })))),
    case("queue rows", Catalog, |d| rows(d, queue_row)),
    case("topic rows", Catalog, |d| rows(d, topic_row)),
    case("subscription rows", Catalog, |d| rows(d, |n| if n == 0 { topic_row(n) } else { subscription_row(n) })),
    case("value rows", Catalog, |d| rows(d, value_row)),
];

fn id(n: u64) -> Bytes {
    u128::from(n + 1).to_le_bytes().to_vec().into()
}

/// A name as long as a UUID.
fn name(n: u64) -> String {
    format!("{:036x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

fn queue(d: &mut Driver, queue: u64, fifo: bool) {
    let config = proto::QueueConfig {
        queue,
        version: 1,
        fifo,
        retention_ms: DAY_MS,
        in_flight_max: 120_000,
        ..Default::default()
    };
    d.apply(Kind::ConfigureQueue(proto::ConfigureQueue {
        config: Some(config),
    }));
}

fn message(n: u64, group: Option<u64>, bytes: usize) -> proto::NewMessage {
    proto::NewMessage {
        message_id: id(n),
        group: group.map(name).unwrap_or_default(),
        payload: vec![1; bytes].into(),
        ..Default::default()
    }
}

fn send(d: &mut Driver, queue: u64, messages: impl IntoIterator<Item = proto::NewMessage>) {
    let messages = messages.into_iter().collect();
    d.apply(Kind::Send(proto::Send {
        queue,
        config_version: 1,
        messages,
    }));
}

/// Leaves only the index of a backlog in memory.
fn backlog(d: &mut Driver, fifo: bool, message: impl Fn(u64) -> proto::NewMessage) {
    queue(d, ID, fifo);
    send(d, ID, (0..ENTRIES).map(message));
    d.seal(ID);
}

fn receive_all(d: &mut Driver, queue: u64, timeout_ms: u64) {
    for n in 0..ENTRIES / 10 {
        let visibility_timeout_ms = Some(timeout_ms);
        d.apply(Kind::Receive(proto::Receive {
            queue,
            messages_max: 10,
            visibility_timeout_ms,
            attempt: id(n),
            ..Default::default()
        }));
    }
}

fn dead_letters(d: &mut Driver) {
    queue(d, ID, false);
    let items = (1..=ENTRIES).map(|number| proto::TransferItem {
        number,
        queue: ID,
        record: Some(proto::Record {
            sent_at: number % 2 * 1_000,
            dead_letter_source: 1,
            ..Default::default()
        }),
        ..Default::default()
    });
    d.apply(Kind::Deliver(proto::Deliver {
        source: 2,
        items: items.collect(),
        ..Default::default()
    }));
    d.seal(ID);
}

fn shard(d: &mut Driver, log: u64, records: u64) {
    let queues = vec![proto::ShardQueueConfig {
        queue: 2 * log + 100_000,
        ..Default::default()
    }];
    let config = proto::ShardConfig {
        log,
        version: 1,
        retention_ms: DAY_MS,
        queues,
        ..Default::default()
    };
    d.apply(Kind::ConfigureShard(proto::ConfigureShard {
        config: Some(config),
    }));
    let records = (0..records).map(|n| proto::NewRecord {
        partition_key: name(n),
        data: vec![1; 500].into(),
        ..Default::default()
    });
    d.apply(Kind::PutRecords(proto::PutRecords {
        log,
        records: records.collect(),
        ..Default::default()
    }));
}

fn topic(d: &mut Driver, topic: u64) {
    let config = proto::TopicConfig {
        topic,
        version: 1,
        fifo: true,
        retention_ms: DAY_MS,
        ..Default::default()
    };
    d.apply(Kind::ConfigureTopic(proto::ConfigureTopic {
        config: Some(config),
    }));
}

fn publish(d: &mut Driver, topic: u64, numbers: std::ops::Range<u64>, subscriptions: u64) {
    let to = |queue| proto::Destination {
        queue,
        partition: 2,
        suffix: name(queue).into(),
        ..Default::default()
    };
    let messages = numbers.map(|n| proto::PublishedMessage {
        message_id: id(n),
        deduplication: id(n),
        variants: vec![vec![1; 5_000 / (1 + 99 * (n as usize % 2))].into()],
        destinations: (0..subscriptions).map(to).collect(),
        ..Default::default()
    });
    d.apply(Kind::Publish(proto::Publish {
        topic,
        version: 1,
        messages: messages.collect(),
        ..Default::default()
    }));
}

fn table(d: &mut Driver, indexes: u64) {
    let schema = |name: &str| {
        let hash = proto::KeyDefinition {
            name: name.into(),
            r#type: proto::KeyType::String.into(),
        };
        Some(proto::KeySchema {
            hash: Some(hash),
            range: None,
        })
    };
    let index = |n| proto::IndexConfig {
        name: name(n),
        key: schema("v"),
        ..Default::default()
    };
    let config = proto::TableConfig {
        table: ID,
        version: 1,
        key: schema("k"),
        indexes: (0..indexes).map(index).collect(),
        ..Default::default()
    };
    d.apply(Kind::ConfigureTable(proto::ConfigureTable {
        config: Some(config),
    }));
}

fn put(n: u64, bytes: usize) -> Vec<proto::ItemWrite> {
    let mut item = Item::from([("k".into(), AttributeValue::S(name(n).as_str().into()))]);
    let key = encode_item(&item);
    item.insert(
        "v".into(),
        AttributeValue::S("v".repeat(bytes).as_str().into()),
    );
    let action = Some(item_write::Action::Put(encode_item(&item)));
    vec![proto::ItemWrite {
        table: ID,
        key,
        action,
        ..Default::default()
    }]
}

fn items(d: &mut Driver, indexes: u64, bytes: usize) {
    table(d, indexes);
    for n in 0..ENTRIES {
        d.apply(Kind::WriteItems(proto::WriteItems {
            writes: put(n, bytes),
            ..Default::default()
        }));
    }
}

fn tokens(d: &mut Driver) {
    table(d, 0);
    for n in 0..ENTRIES {
        d.apply(Kind::WriteItems(proto::WriteItems {
            writes: put(0, 1_000),
            token: id(n),
            fingerprint: id(n),
            ..Default::default()
        }));
    }
}

fn blobs(d: &mut Driver) {
    table(d, 0);
    let writes = (0..ENTRIES).map(|n| proto::BlobWrite {
        data: vec![1; 100].into(),
        ..proto::BlobWrite::put(name(n), name(n))
    });
    d.apply(Kind::WriteBlobs(proto::WriteBlobs {
        table: ID,
        writes: writes.collect(),
        ..Default::default()
    }));
    d.seal(ID);
}

fn rows(d: &mut Driver, row: impl Fn(u64) -> catalog::Kind) {
    for n in 0..ENTRIES {
        d.apply(Kind::Catalog(Box::new(proto::Catalog {
            kind: Some(row(n)),
        })));
    }
}

fn queue_row(n: u64) -> catalog::Kind {
    catalog::Kind::CreateQueue(proto::CreateQueue {
        account: ACCOUNT.into(),
        region: REGION.into(),
        name: name(n),
        partitions: vec![1, 2, 3],
        ..Default::default()
    })
}

fn topic_row(n: u64) -> catalog::Kind {
    let row = proto::TopicRow {
        account: ACCOUNT.into(),
        region: REGION.into(),
        name: name(n),
        partitions: vec![1, 2, 3],
        ..Default::default()
    };
    catalog::Kind::SetTopic(proto::SetTopic {
        row: Some(row),
        if_version: 0,
    })
}

fn subscription_row(n: u64) -> catalog::Kind {
    let row = proto::SubscriptionRow {
        topic: 1,
        account: ACCOUNT.into(),
        protocol: "sqs".into(),
        endpoint: name(n),
        ..Default::default()
    };
    catalog::Kind::SetSubscription(proto::SetSubscription {
        row: Some(row),
        ..Default::default()
    })
}

fn value_row(n: u64) -> catalog::Kind {
    let write = proto::ValueWrite {
        kind: "rule".into(),
        name: format!("{ACCOUNT}/{}", name(n)),
        value: Some(name(n).into()),
        ..Default::default()
    };
    catalog::Kind::SetValues(proto::SetValues {
        writes: vec![write],
    })
}
