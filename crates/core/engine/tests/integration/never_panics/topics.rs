//! Generates arbitrary publishes, replays and catalog commands for topics.

use levada_engine::proto::{self, catalog, command};
use proptest::prelude::*;

use super::{attributes, bytes, number, small, text};

pub(super) fn configure(topic: u64, version: u64, retention_ms: u64) -> command::Kind {
    let config = proto::TopicConfig {
        topic,
        version,
        fifo: true,
        deduplicate_by_group: version.is_multiple_of(2),
        retention_ms,
    };
    command::Kind::ConfigureTopic(proto::ConfigureTopic {
        config: Some(config),
    })
}

fn destination() -> BoxedStrategy<proto::Destination> {
    (
        number(),
        0..3_u32,
        small(),
        bytes(),
        number(),
        any::<bool>(),
        number(),
    )
        .prop_map(
            |(queue, partition, variant, suffix, subscription, numbered, replay)| {
                proto::Destination {
                    queue,
                    partition,
                    variant,
                    suffix,
                    subscription,
                    numbered,
                    replay,
                }
            },
        )
        .boxed()
}

pub(super) fn topic_op() -> BoxedStrategy<command::Kind> {
    let variants = prop::collection::vec(bytes(), 0..3);
    let destinations = prop::collection::vec(destination(), 0..4);
    let message = (
        bytes(),
        text(),
        bytes(),
        variants,
        destinations,
        super::span_context(),
    )
        .prop_map(
            |(message_id, group, deduplication, variants, destinations, trace)| {
                proto::PublishedMessage {
                    message_id,
                    group,
                    deduplication,
                    variants,
                    destinations,
                    trace,
                }
            },
        );
    let message = message.boxed();
    let page = (
        number(),
        number(),
        number(),
        number(),
        prop::option::of(message.clone()),
    )
        .prop_map(|(topic, position, after, through, message)| {
            command::Kind::ContinueFanOut(proto::ContinueFanOut {
                topic,
                position,
                after,
                through,
                message,
            })
        });
    let fan_out_through = prop_oneof![Just(0), number()];
    let publish = (
        number(),
        number(),
        prop::collection::vec(message, 0..3),
        fan_out_through,
    )
        .prop_map(|(topic, version, messages, fan_out_through)| {
            command::Kind::Publish(proto::Publish {
                topic,
                version,
                messages,
                fan_out_through,
            })
        });
    let replayed =
        (number(), prop::option::of(destination())).prop_map(|(position, destination)| {
            proto::ReplayedMessage {
                position,
                destination,
            }
        });
    let numbers = (number(), number(), number(), number(), number());
    let replay = (
        numbers,
        prop::option::of(number()),
        prop::collection::vec(replayed, 0..3),
        prop::bool::weighted(0.1),
    )
        .prop_map(
            |((topic, subscription, replay, after, through), start_at, messages, remove)| {
                command::Kind::Replay(proto::Replay {
                    topic,
                    subscription,
                    replay,
                    start_at,
                    after,
                    messages,
                    through,
                    remove,
                })
            },
        );
    let configure = (number(), number(), number())
        .prop_map(|(topic, version, retention_ms)| configure(topic, version, retention_ms));
    prop_oneof![5 => publish, 3 => page, 2 => replay, 1 => configure].boxed()
}

pub(super) fn catalog_topic_op() -> BoxedStrategy<catalog::Kind> {
    let topic = (number(), text(), text(), attributes(), number()).prop_map(
        |(topic, region, name, attributes, if_version)| {
            let row = proto::TopicRow {
                topic,
                account: "000000000000".into(),
                region,
                name,
                attributes,
                partitions: vec![0, 1],
                ..Default::default()
            };
            catalog::Kind::SetTopic(proto::SetTopic {
                row: Some(row),
                if_version,
            })
        },
    );
    let subscription = (
        number(),
        number(),
        text(),
        attributes(),
        bytes(),
        number(),
        any::<bool>(),
    )
        .prop_map(
            |(subscription, topic, endpoint, attributes, token, if_version, is_pushed)| {
                let row = proto::SubscriptionRow {
                    subscription,
                    topic,
                    endpoint,
                    attributes,
                    token,
                    ..Default::default()
                };
                let delivery = proto::DeliveryQueue {
                    is_implicit: subscription.is_multiple_of(2),
                    partitions: vec![1],
                    ..Default::default()
                };
                catalog::Kind::SetSubscription(proto::SetSubscription {
                    row: Some(row),
                    if_version,
                    delivery: is_pushed.then_some(delivery),
                })
            },
        );
    let drop_topic = (number(), number()).prop_map(|(topic, if_version)| {
        catalog::Kind::DropTopic(proto::DropTopic { topic, if_version })
    });
    let drop_subscription = (number(), number()).prop_map(|(subscription, if_version)| {
        catalog::Kind::DropSubscription(proto::DropSubscription {
            subscription,
            if_version,
        })
    });
    let add_partitions = (number(), prop::collection::vec(small(), 0..3), small()).prop_map(
        |(id, partitions, if_partition_count)| {
            catalog::Kind::AddPartitions(proto::AddPartitions {
                id,
                partitions,
                if_partition_count,
            })
        },
    );
    prop_oneof![3 => topic, 1 => add_partitions, 4 => subscription, 1 => drop_topic, 1 => drop_subscription].boxed()
}
