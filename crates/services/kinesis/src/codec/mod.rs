//! Amazon Kinesis Data Streams, API version 2013-12-02: its actions, errors, and the frames of
//! `SubscribeToShard`.
//!
//! The actions on records are hand-written. The types and model constraints of all other actions are generated from
//! `model.toml`, and the files here add the validation that the model cannot express. Iterators and page tokens are
//! opaque strings here; the `actions` module interprets them.
//!
//! The generated code uses the serde backend rather than `levada-shapes`, which would change responses: it words type
//! errors differently, reads and writes CBOR timestamps in seconds, and validates before the request is authorized.

mod channels;
mod constraint;
mod consumers;
mod get_records;
mod get_shard_iterator;
mod list_shards;
mod position;
mod put_record;
mod put_records;
mod queue_records;
mod queues;
mod shape;
mod size_hints;
mod streams;
pub mod subscribe_to_shard;
mod tags;

pub use levada_wire::kinesis::aggregated;
pub use levada_wire::kinesis::channel_settings::*;
use levada_wire::kinesis::error;
use levada_wire::kinesis::number;
pub(crate) use levada_wire::kinesis::pattern;
use levada_wire::kinesis::stream_reference;

pub use channels::ChannelArn;
pub(crate) use channels::parse_channel_arn;
pub use consumers::ConsumerReference;
pub use error::{KinesisError, KinesisErrorKind};
pub use generated::*;
pub use get_records::{ChildShard, GetRecordsRequest, GetRecordsResponse, Record};
pub use get_shard_iterator::{GetShardIteratorRequest, GetShardIteratorResponse};
pub use levada_wire::model::{Values, Violations};
pub use list_shards::ShardFilter;
pub use number::{HashKey, InvalidNumber, SequenceNumber, ShardId};
pub use position::{Position, ShardIteratorType};
pub use put_record::{PutRecordRequest, PutRecordResponse};
pub use put_records::{
    PutRecordsRequest, PutRecordsRequestEntry, PutRecordsResponse, PutRecordsResultEntry,
};
pub use queue_records::*;
pub use queues::StreamQueueArn;
pub(crate) use queues::parse_queue_arn;
pub use shape::{Empty, Shape};
pub use stream_reference::{ConsumerArn, StreamArn, StreamReference};
pub use subscribe_to_shard::{StartingPosition, SubscribeToShardEvent, SubscribeToShardRequest};

use levada_wire::Decoded;
use levada_wire::api::{Api, ErrorFormat, LARGE_BODY_BYTES_MAX};
use levada_wire::error::AwsError;
use levada_wire::protocol::{Encoded, Protocol, cbor, encode_document, json};

use shape::ResponseShape;

/// The prefix of `X-Amz-Target`, before the dot and the action.
pub const TARGET_PREFIX: &str = "Kinesis_20131202";

/// How the gateway recognizes Kinesis requests.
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

/// Declares `Action`, `Request` and `Response`.
macro_rules! actions {
    (
        result { $($name:ident, $request:ident, $response:ty;)* }
        streamed { $($streamed:ident, $streamed_request:ident;)* }
    ) => {
        levada_wire::action_names! { $($name,)* $($streamed,)* }

        /// A decoded Kinesis request, with one variant per action.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Request {
            $(#[doc = concat!("`", stringify!($name), "`")] $name($request),)*
            $(#[doc = concat!("`", stringify!($streamed), "`")] $streamed($streamed_request),)*
        }

        impl Request {
            /// Decodes a request body in JSON or CBOR.
            pub fn decode(action: Action, protocol: Protocol, body: &[u8]) -> Result<Self, AwsError> {
                match action {
                    $(Action::$name => decode_body(protocol, body).map(Self::$name),)*
                    $(Action::$streamed => decode_body(protocol, body).map(Self::$streamed),)*
                }
            }

            /// The requested action.
            pub const fn action(&self) -> Action {
                match self {
                    $(Self::$name(_) => Action::$name,)*
                    $(Self::$streamed(_) => Action::$streamed,)*
                }
            }

            pub(super) fn shape(&self) -> &dyn Shape {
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

// Declared after `actions!`, which it invokes.
#[path = "../../generated/shapes.rs"]
mod generated;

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

fn decode_body<T: serde::de::DeserializeOwned>(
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
