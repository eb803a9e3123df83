//! Amazon Kinesis Data Streams, API version 2013-12-02: its actions, errors, and the frames of
//! `SubscribeToShard`.
//!
//! Each file has the requests, responses and stateless validation of one or a few related actions. Iterators and page
//! tokens are opaque strings here; the `actions` module interprets them.

mod account_settings;
mod channels;
mod constraint;
mod consumers;
mod create_stream;
mod delete_stream;
mod describe_stream;
mod describe_stream_summary;
mod description;
mod encryption;
mod enhanced_monitoring;
mod get_records;
mod get_shard_iterator;
mod limits;
mod list_shards;
mod list_streams;
mod merge_shards;
mod position;
mod put_record;
mod put_records;
mod queue_records;
mod queues;
mod resource_policy;
mod retention;
mod shape;
mod split_shard;
mod stream_settings;
pub mod subscribe_to_shard;
mod tags;
mod update_shard_count;

pub use levada_wire::kinesis::aggregated;
use levada_wire::kinesis::error;
use levada_wire::kinesis::number;
pub(crate) use levada_wire::kinesis::pattern;
use levada_wire::kinesis::stream_reference;

pub use account_settings::*;
pub use channels::*;
pub use consumers::*;
pub use create_stream::CreateStreamRequest;
pub use delete_stream::DeleteStreamRequest;
pub use describe_stream::{DescribeStreamRequest, DescribeStreamResponse, StreamDescription};
pub use describe_stream_summary::{
    DescribeStreamSummaryRequest, DescribeStreamSummaryResponse, StreamDescriptionSummary,
};
pub use description::{
    ChildShard, Consumer, ConsumerStatus, EncryptionType, EnhancedMetrics, HashKeyRange,
    MetricsName, RecordDistributionStrategy, SequenceNumberRange, Shard, StreamMode,
    StreamModeDetails, StreamModeInput, StreamStatus, WarmThroughput,
};
pub use encryption::{StartStreamEncryptionRequest, StopStreamEncryptionRequest};
pub use enhanced_monitoring::{
    DisableEnhancedMonitoringRequest, EnableEnhancedMonitoringRequest, EnhancedMonitoringResponse,
};
pub use error::{KinesisError, KinesisErrorKind};
pub use get_records::{GetRecordsRequest, GetRecordsResponse, Record};
pub use get_shard_iterator::{GetShardIteratorRequest, GetShardIteratorResponse};
pub use levada_wire::model::{Values, Violations};
pub use limits::{DescribeLimitsRequest, DescribeLimitsResponse};
pub use list_shards::{
    ListShardsRequest, ListShardsResponse, ShardFilter, ShardFilterInput, ShardFilterType,
};
pub use list_streams::{ListStreamsRequest, ListStreamsResponse, StreamSummary};
pub use merge_shards::MergeShardsRequest;
pub use number::{HashKey, InvalidNumber, SequenceNumber, ShardId};
pub use position::{Position, ShardIteratorType};
pub use put_record::{PutRecordRequest, PutRecordResponse};
pub use put_records::{
    PutRecordsRequest, PutRecordsRequestEntry, PutRecordsResponse, PutRecordsResultEntry,
};
pub use queue_records::*;
pub use queues::*;
pub use resource_policy::{
    DeleteResourcePolicyRequest, GetResourcePolicyRequest, GetResourcePolicyResponse,
    PutResourcePolicyRequest,
};
pub use retention::{DecreaseStreamRetentionPeriodRequest, IncreaseStreamRetentionPeriodRequest};
pub use shape::{Empty, Shape};
pub use split_shard::SplitShardRequest;
pub use stream_reference::{ConsumerArn, StreamArn, StreamReference};
pub use stream_settings::{
    UpdateMaxRecordSizeRequest, UpdateStreamModeRequest,
    UpdateStreamRecordDistributionStrategyRequest, UpdateStreamWarmThroughputRequest,
    UpdateStreamWarmThroughputResponse,
};
pub use subscribe_to_shard::{StartingPosition, SubscribeToShardEvent, SubscribeToShardRequest};
pub use tags::{
    AddTagsToStreamRequest, ListTagsForResourceRequest, ListTagsForResourceResponse,
    ListTagsForStreamRequest, ListTagsForStreamResponse, RemoveTagsFromStreamRequest, Tag,
    TagResourceRequest, UntagResourceRequest,
};
pub use update_shard_count::{ScalingType, UpdateShardCountRequest, UpdateShardCountResponse};

use levada_wire::Decoded;
use levada_wire::api::{Api, ErrorFormat, LARGE_BODY_BYTES_MAX};
use levada_wire::error::AwsError;
use levada_wire::protocol::{Encoded, Protocol, cbor, encode_document, json};

use shape::ResponseShape;

/// The prefix of `X-Amz-Target`, before the dot and the action.
pub const TARGET_PREFIX: &str = "Kinesis_20131202";

/// The API.
pub static API: Api = Api {
    target_prefix: Some(TARGET_PREFIX),
    body_bytes_max: LARGE_BODY_BYTES_MAX,
    decoded: Decoded::Flat,
    unaudited: &[
        "PutRecord",
        "SubscribeToShard",
        "AcknowledgeDeadLetterQueueRecords",
        "AcknowledgeQueueRecords",
        "ReceiveDeadLetterQueueRecords",
        "ReceiveQueueRecords",
        "RestoreDeadLetterQueueRecords",
        "UpdateDeadLetterQueueRecordsVisibility",
        "UpdateQueueRecordsVisibility",
    ],
    errors: ErrorFormat {
        json_type: |error| match error.bare_type() {
            "InternalFailure" => "InternalFailureException",
            bare => bare,
        },
        forbidden_status: 400,
        ..ErrorFormat::DEFAULT
    },
    ..Api::new("kinesis", Action::NAMES)
};

macro_rules! actions {
    (
        result { $($name:ident, $request:ident, $response:ty;)* }
        streamed { $($streamed:ident, $streamed_request:ident;)* }
    ) => {
        levada_wire::action_names! { $($name,)* $($streamed,)* }

        /// A request.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Request {
            $(#[doc = concat!("`", stringify!($name), "`")] $name($request),)*
            $(#[doc = concat!("`", stringify!($streamed), "`")] $streamed($streamed_request),)*
        }

        impl Request {
            /// Decodes a request body in JSON or CBOR.
            pub fn decode(action: Action, protocol: Protocol, body: &[u8]) -> Result<Self, AwsError> {
                match action {
                    $(Action::$name => document(protocol, body).map(Self::$name),)*
                    $(Action::$streamed => document(protocol, body).map(Self::$streamed),)*
                }
            }

            /// The requested action.
            pub const fn action(&self) -> Action {
                match self {
                    $(Self::$name(_) => Action::$name,)*
                    $(Self::$streamed(_) => Action::$streamed,)*
                }
            }

            fn shape(&self) -> &dyn Shape {
                match self {
                    $(Self::$name(request) => request,)*
                    $(Self::$streamed(request) => request,)*
                }
            }
        }

        /// A non-streaming response. For the frames of `SubscribeToShard`, see [`subscribe_to_shard`].
        #[derive(Clone, Debug, PartialEq)]
        pub enum Response {
            $(#[doc = concat!("To `", stringify!($name), "`")] $name($response),)*
        }

        impl Response {
            /// The estimated size of the encoded response in bytes.
            pub fn size_hint(&self) -> usize {
                match self { $(Self::$name(response) => response.size_hint(),)* }
            }

            /// Encodes the response in the caller's protocol.
            pub fn encode(&self, protocol: Protocol) -> Encoded {
                match self { $(Self::$name(response) => encode(response, protocol),)* }
            }
        }
    };
}

actions! {
    result {
        AcknowledgeDeadLetterQueueRecords, AcknowledgeDeadLetterQueueRecordsRequest, QueueRecordsBatchResponse;
        AcknowledgeQueueRecords, AcknowledgeQueueRecordsRequest, QueueRecordsBatchResponse;
        AddTagsToStream, AddTagsToStreamRequest, Empty;
        CreateChannel, CreateChannelRequest, ChannelDescriptionResponse;
        CreateQueue, CreateQueueRequest, QueueDescriptionResponse;
        CreateStream, CreateStreamRequest, Empty;
        DecreaseStreamRetentionPeriod, DecreaseStreamRetentionPeriodRequest, Empty;
        DeleteChannel, DeleteChannelRequest, Empty;
        DeleteQueue, DeleteQueueRequest, Empty;
        DeleteResourcePolicy, DeleteResourcePolicyRequest, Empty;
        DeleteStream, DeleteStreamRequest, Empty;
        DeregisterStreamConsumer, DeregisterStreamConsumerRequest, Empty;
        DescribeAccountSettings, DescribeAccountSettingsRequest, AccountSettingsResponse;
        DescribeChannel, DescribeChannelRequest, ChannelDescriptionResponse;
        DescribeLimits, DescribeLimitsRequest, DescribeLimitsResponse;
        DescribeQueue, DescribeQueueRequest, QueueDescriptionResponse;
        DescribeStream, DescribeStreamRequest, DescribeStreamResponse;
        DescribeStreamConsumer, DescribeStreamConsumerRequest, DescribeStreamConsumerResponse;
        DescribeStreamSummary, DescribeStreamSummaryRequest, DescribeStreamSummaryResponse;
        DisableEnhancedMonitoring, DisableEnhancedMonitoringRequest, EnhancedMonitoringResponse;
        EnableEnhancedMonitoring, EnableEnhancedMonitoringRequest, EnhancedMonitoringResponse;
        GetRecords, GetRecordsRequest, GetRecordsResponse;
        GetResourcePolicy, GetResourcePolicyRequest, GetResourcePolicyResponse;
        GetShardIterator, GetShardIteratorRequest, GetShardIteratorResponse;
        IncreaseStreamRetentionPeriod, IncreaseStreamRetentionPeriodRequest, Empty;
        ListChannels, ListChannelsRequest, ListChannelsResponse;
        ListQueues, ListQueuesRequest, ListQueuesResponse;
        ListShards, ListShardsRequest, ListShardsResponse;
        ListStreamConsumers, ListStreamConsumersRequest, ListStreamConsumersResponse;
        ListStreams, ListStreamsRequest, ListStreamsResponse;
        ListTagsForResource, ListTagsForResourceRequest, ListTagsForResourceResponse;
        ListTagsForStream, ListTagsForStreamRequest, ListTagsForStreamResponse;
        MergeShards, MergeShardsRequest, Empty;
        PutRecord, PutRecordRequest, PutRecordResponse;
        PutRecords, PutRecordsRequest, PutRecordsResponse;
        PutResourcePolicy, PutResourcePolicyRequest, Empty;
        ReceiveDeadLetterQueueRecords, ReceiveDeadLetterQueueRecordsRequest, ReceiveQueueRecordsResponse;
        ReceiveQueueRecords, ReceiveQueueRecordsRequest, ReceiveQueueRecordsResponse;
        RegisterStreamConsumer, RegisterStreamConsumerRequest, RegisterStreamConsumerResponse;
        RemoveTagsFromStream, RemoveTagsFromStreamRequest, Empty;
        RestoreDeadLetterQueueRecords, RestoreDeadLetterQueueRecordsRequest, QueueRecordsBatchResponse;
        SplitShard, SplitShardRequest, Empty;
        StartStreamEncryption, StartStreamEncryptionRequest, Empty;
        StopStreamEncryption, StopStreamEncryptionRequest, Empty;
        TagResource, TagResourceRequest, Empty;
        UntagResource, UntagResourceRequest, Empty;
        UpdateAccountSettings, UpdateAccountSettingsRequest, AccountSettingsResponse;
        UpdateDeadLetterQueueRecordsVisibility, UpdateDeadLetterQueueRecordsVisibilityRequest, QueueRecordsBatchResponse;
        UpdateChannel, UpdateChannelRequest, ChannelDescriptionResponse;
        UpdateMaxRecordSize, UpdateMaxRecordSizeRequest, Empty;
        UpdateQueue, UpdateQueueRequest, QueueDescriptionResponse;
        UpdateQueueRecordsVisibility, UpdateQueueRecordsVisibilityRequest, QueueRecordsBatchResponse;
        UpdateShardCount, UpdateShardCountRequest, UpdateShardCountResponse;
        UpdateStreamMode, UpdateStreamModeRequest, Empty;
        UpdateStreamRecordDistributionStrategy, UpdateStreamRecordDistributionStrategyRequest, Empty;
        UpdateStreamWarmThroughput, UpdateStreamWarmThroughputRequest, UpdateStreamWarmThroughputResponse;
    }
    streamed {
        SubscribeToShard, SubscribeToShardRequest;
    }
}

impl Request {
    /// Runs all checks that do not depend on the stream, in AWS's order.
    pub fn validate(&self) -> Result<(), KinesisError> {
        self.shape().validate()
    }

    /// The stream that the request addresses by name or ARN, if any.
    pub fn stream(&self) -> Option<Result<StreamReference<'_>, KinesisError>> {
        self.shape().stream()
    }
}

fn document<T: serde::de::DeserializeOwned>(
    protocol: Protocol,
    body: &[u8],
) -> Result<T, AwsError> {
    if protocol == Protocol::Cbor11 {
        cbor::from_slice(body)
    } else {
        json::from_slice(body)
    }
}

fn encode<T: ResponseShape>(response: &T, protocol: Protocol) -> Encoded {
    if T::EMPTY {
        Encoded::ok(protocol, Vec::new())
    } else {
        encode_document(response, response.size_hint(), protocol, &API)
    }
}
