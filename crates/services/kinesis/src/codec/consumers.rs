//! How a request addresses an enhanced fan-out consumer.

use super::shape::{impl_shape, stream_by_arn};
use super::{
    ConsumerArn, DeregisterStreamConsumerRequest, DescribeStreamConsumerRequest, KinesisError,
    StreamArn, stream_reference, tags,
};

impl_shape!(ListStreamConsumersRequest {
    stream_by_arn!();
});

impl_shape!(RegisterStreamConsumerRequest {
    stream_by_arn!();

    fn check_arguments(&self) -> Result<(), KinesisError> {
        tags::check(&self.tags)
    }
});

impl_shape!(DeregisterStreamConsumerRequest, DescribeStreamConsumerRequest {
    fn check_arguments(&self) -> Result<(), KinesisError> {
        self.consumer().map(drop)
    }
});

/// The consumer that a request addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConsumerReference<'a> {
    /// By the consumer's ARN.
    Arn(ConsumerArn),
    /// By the stream's ARN and the consumer's name.
    Name(StreamArn, &'a str),
}

/// Resolves the consumer from `ConsumerARN`, or from `StreamARN` and `ConsumerName`. All members that are present must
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
    ($($name:ident),*) => {$(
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
    )*};
}

by_reference!(
    DeregisterStreamConsumerRequest,
    DescribeStreamConsumerRequest
);
