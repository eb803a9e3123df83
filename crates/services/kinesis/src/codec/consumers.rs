//! Consumers with enhanced fan-out: registering, deregistering, describing, listing.

use std::collections::BTreeMap;

use levada_types::limits::STREAM_LIST_RESULTS_MAX;
use levada_wire::model::{input, output};
use levada_wire::protocol::member::EpochTime;

use super::constraint::{CONSUMER_ARN, NEXT_TOKEN, STREAM_ARN, STREAM_NAME};
use super::shape::ResponseShape;
use super::{
    Consumer, ConsumerArn, KinesisError, Shape, StreamArn, StreamReference, Violations,
    stream_reference, tags,
};
use crate::codec::constraint::Constraints;

input! {
    /// Registers a consumer.
    pub struct RegisterStreamConsumerRequest {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: Option<String>,
        /// The consumer's name, which is unique within the stream.
        pub consumer_name: Option<String>,
        /// The tags.
        pub tags: Option<BTreeMap<String, String>>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for RegisterStreamConsumerRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("consumerName", &self.consumer_name, &STREAM_NAME.required());
        violations.tags(&self.tags);
        violations.text("streamARN", &self.stream_arn, &STREAM_ARN.required());
        violations.stream_id(&self.stream_id);
    }

    fn stream(&self) -> Option<Result<StreamReference<'_>, KinesisError>> {
        Some(StreamReference::new(None, self.stream_arn.as_deref()))
    }

    fn check_arguments(&self) -> Result<(), KinesisError> {
        tags::check(&self.tags)
    }
}

output! {
    /// The consumer.
    pub struct RegisterStreamConsumerResponse {
        /// The new consumer.
        pub consumer: Consumer,
    }
}

impl ResponseShape for RegisterStreamConsumerResponse {}

/// The consumer that a request addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConsumerReference<'a> {
    /// By the consumer's ARN.
    Arn(ConsumerArn),
    /// By the stream's ARN and the consumer's name.
    Name(StreamArn, &'a str),
}

/// Combines the three members. Either the consumer ARN or the other two are required, and all that are present must
/// agree. AWS documents the rule but not the error.
fn reference<'a>(
    stream_arn: Option<&str>,
    name: Option<&'a str>,
    arn: Option<&str>,
) -> Result<ConsumerReference<'a>, KinesisError> {
    let stream: Option<StreamArn> = stream_arn
        .map(|arn| arn.parse().map_err(|_| stream_reference::not_a_stream(arn)))
        .transpose()?;
    let Some(arn) = arn else {
        return match (stream, name) {
            (Some(stream), Some(name)) => Ok(ConsumerReference::Name(stream, name)),
            _ => Err(KinesisError::invalid_argument(
                "Either ConsumerARN or both StreamARN and ConsumerName should be provided.",
            )),
        };
    };
    let consumer = stream_reference::consumer(arn)?;
    let agrees = stream.is_none_or(|stream| stream == consumer.stream)
        && name.is_none_or(|name| name == &*consumer.name);
    if agrees {
        Ok(ConsumerReference::Arn(consumer))
    } else {
        Err(KinesisError::invalid_argument(
            "ConsumerARN, StreamARN and ConsumerName must refer to the same consumer.",
        ))
    }
}

macro_rules! by_reference {
    ($($(#[$doc:meta])* $name:ident;)*) => {
        $(
            input! {
                $(#[$doc])*
                pub struct $name {
                    /// The stream's ARN.
                    #[serde(rename = "StreamARN")]
                    pub stream_arn: Option<String>,
                    /// The consumer's name.
                    pub consumer_name: Option<String>,
                    /// The consumer's ARN.
                    #[serde(rename = "ConsumerARN")]
                    pub consumer_arn: Option<String>,
                    /// Reserved by AWS; ignored.
                    pub stream_id: Option<String>,
                }
            }

            impl $name {
                /// The consumer that the request addresses.
                pub fn consumer(&self) -> Result<ConsumerReference<'_>, KinesisError> {
                    reference(
                        self.stream_arn.as_deref(),
                        self.consumer_name.as_deref(),
                        self.consumer_arn.as_deref(),
                    )
                }
            }

            impl Shape for $name {
                fn violations(&self, violations: &mut Violations) {
                    violations.text("streamARN", &self.stream_arn, &STREAM_ARN);
                    violations.text("consumerName", &self.consumer_name, &STREAM_NAME);
                    violations.text("consumerARN", &self.consumer_arn, &CONSUMER_ARN);
                    violations.stream_id(&self.stream_id);
                }

                fn check_arguments(&self) -> Result<(), KinesisError> {
                    self.consumer().map(|_| ())
                }
            }
        )*
    };
}

by_reference! {
    /// Deregisters a consumer.
    DeregisterStreamConsumerRequest;
    /// Describes a consumer.
    DescribeStreamConsumerRequest;
}

output! {
    /// The consumer.
    pub struct DescribeStreamConsumerResponse {
        /// The consumer, including its stream's ARN.
        pub consumer_description: Consumer,
    }
}

impl ResponseShape for DescribeStreamConsumerResponse {}

input! {
    /// Requests a page of a stream's consumers.
    pub struct ListStreamConsumersRequest {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: Option<String>,
        /// The token from the previous page.
        pub next_token: Option<String>,
        /// The page size, from 1 to 10,000. AWS returns at most 100.
        pub max_results: Option<i64>,
        /// Distinguishes streams that reuse a name.
        pub stream_creation_timestamp: Option<EpochTime>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for ListStreamConsumersRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("nextToken", &self.next_token, &NEXT_TOKEN);
        violations.int("maxResults", self.max_results, 1..=STREAM_LIST_RESULTS_MAX);
        violations.text("streamARN", &self.stream_arn, &STREAM_ARN.required());
        violations.stream_id(&self.stream_id);
    }

    fn stream(&self) -> Option<Result<StreamReference<'_>, KinesisError>> {
        Some(StreamReference::new(None, self.stream_arn.as_deref()))
    }
}

output! {
    /// A page of consumers.
    pub struct ListStreamConsumersResponse {
        /// The consumers, sorted by name.
        pub consumers: Vec<Consumer>,
        /// The token for the next page, if there is one.
        pub next_token: Option<String>,
    }
}

/// The estimated JSON size of one consumer.
const CONSUMER_BYTES: usize = 320;

impl ResponseShape for ListStreamConsumersResponse {
    fn size_hint(&self) -> usize {
        64 + self.consumers.len() * CONSUMER_BYTES
    }
}
