//! Generates arbitrary shard commands.

use levada_engine::proto::{self, command};
use proptest::prelude::*;

use super::{bytes, number, receipt, small, span_context, text};

pub(super) fn shard_op() -> BoxedStrategy<command::Kind> {
    let queue = (number(), number(), number(), small()).prop_map(
        |(queue, from, visibility_timeout_ms, receive_count_max)| proto::ShardQueueConfig {
            queue,
            from,
            visibility_timeout_ms,
            receive_count_max,
        },
    );
    let queues = prop::collection::vec(queue, 0..3);
    let config = (number(), number(), number(), any::<bool>(), queues).prop_map(
        |(log, version, retention_ms, closed, queues)| {
            command::Kind::ConfigureShard(proto::ConfigureShard {
                config: Some(proto::ShardConfig {
                    log,
                    version,
                    retention_ms,
                    closed,
                    queues,
                    ..proto::ShardConfig::default()
                }),
            })
        },
    );
    let record = (text(), bytes(), span_context()).prop_map(|(partition_key, data, trace)| {
        proto::NewRecord {
            partition_key,
            data,
            trace,
        }
    });
    let batched = (text(), small(), span_context()).prop_map(|(partition_key, length, trace)| {
        proto::BatchedRecord {
            partition_key,
            length,
            trace,
        }
    });
    let batch = (prop::collection::vec(batched, 0..4), bytes())
        .prop_map(|(records, data)| proto::CompressedBatch { records, data });
    let put = (
        number(),
        prop::collection::vec(record, 0..4),
        prop::collection::vec(batch, 0..3),
    )
        .prop_map(|(log, records, batches)| {
            command::Kind::PutRecords(proto::PutRecords {
                log,
                records,
                batches,
            })
        });
    let restore =
        (number(), prop::collection::vec(receipt(), 0..4)).prop_map(|(queue, receipts)| {
            command::Kind::RestoreRecords(proto::RestoreRecords { queue, receipts })
        });
    prop_oneof![2 => config, 2 => put, 1 => restore].boxed()
}
