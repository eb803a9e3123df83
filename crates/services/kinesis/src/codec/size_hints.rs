//! The estimated JSON size of each generated response.

use super::shape::ResponseShape;

const CHANNEL_BYTES: usize = 512;
const CONSUMER_BYTES: usize = 320;
const QUEUE_BYTES: usize = 320;
const QUEUE_STREAM_BYTES: usize = 192;
const SHARD_BYTES: usize = 384;
const STREAM_BYTES: usize = 320;
const TAG_BYTES: usize = 96;

/// Implements [`ResponseShape`]. A response without an estimate gets the default.
macro_rules! size_hints {
    ($($name:ident $(=> |$response:pat_param| $bytes:expr)?,)*) => {$(
        impl ResponseShape for super::$name {
            $(fn size_hint(&self) -> usize {
                let $response = self;
                $bytes
            })?
        }
    )*};
}

size_hints! {
    AccountSettingsResponse,
    ChannelDescriptionResponse => |_| 1_536,
    DescribeLimitsResponse,
    DescribeStreamConsumerResponse,
    DescribeStreamResponse => |r| 1_024 + r.stream_description.shards.len() * SHARD_BYTES,
    DescribeStreamSummaryResponse => |_| 1_024,
    EnhancedMonitoringResponse,
    GetResourcePolicyResponse => |r| 64 + r.policy.len() * 2,
    ListChannelsResponse => |r| 64 + r.channel_summaries.len() * CHANNEL_BYTES,
    ListQueuesResponse => |r| {
        let streams: usize = r.queue_summaries.iter().map(|queue| queue.streams.len()).sum();
        64 + r.queue_summaries.len() * QUEUE_BYTES + streams * QUEUE_STREAM_BYTES
    },
    ListShardsResponse => |r| 64 + r.shards.len() * SHARD_BYTES,
    ListStreamConsumersResponse => |r| 64 + r.consumers.len() * CONSUMER_BYTES,
    ListStreamsResponse => |r| 64 + r.stream_names.len() * STREAM_BYTES,
    ListTagsForResourceResponse => |r| 64 + r.tags.len() * TAG_BYTES,
    ListTagsForStreamResponse => |r| 64 + r.tags.len() * TAG_BYTES,
    QueueDescriptionResponse => |r| 512 + r.queue_description.stream_configuration_list.len() * QUEUE_STREAM_BYTES,
    RegisterStreamConsumerResponse,
    UpdateShardCountResponse,
    UpdateStreamWarmThroughputResponse,
}
