//! How services use each other without depending on each other's crates.

mod events;
mod logs;

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::{Queue, ReceiveOptions, RouteError, Stream, Topic};
use levada_outbound::{FunctionHost, RecordIntake};
use levada_types::{AccountId, Receipt, Region};
use levada_wire::kinesis::{CreateStreamRequest, KinesisError};
use levada_wire::sns::PublishRequest;
use levada_wire::sqs::{ReceivedMessage, SendMessageRequest, SqsError, StoredMessage};

use crate::auth::caller::Caller;
use crate::auth::cross_account::Requester;
use crate::auth::resource::Target;
use crate::buckets::{BucketActor, NewObject, ObjectLocation};
use crate::encryption::{KeyRefusal, KeyUse};
use crate::host::Host;
use crate::service::Pending;

pub use events::{Events, ServiceEvent};
pub use logs::{LogEvent, LogWrite, Logs};

macro_rules! ports {
    ($($name:ident: $port:ident,)*) => {
        /// The ports that the registered services [provide](crate::Service::provide).
        #[derive(Default)]
        pub struct Ports {
            $(#[doc = concat!("See [`", stringify!($port), "`].")] pub $name: Option<Arc<dyn $port>>,)*
        }

        impl Ports {
            $(
                /// The port, or an error if its service is not registered.
                pub fn $name(&self) -> Result<&dyn $port, RouteError> {
                    self.$name.as_deref().ok_or(RouteError::Unavailable)
                }
            )*
        }
    };
}

ports! {
    queues: Queues,
    topics: Topics,
    streams: Streams,
    delivery_streams: DeliveryStreams,
    functions: Functions,
    buckets: Buckets,
    keys: Keys,
    metrics: Metrics,
    events: Events,
    logs: Logs,
}

/// SQS.
pub trait Queues: Send + Sync {
    /// Sends a message and returns its id.
    fn send<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        request: SendMessageRequest,
    ) -> Pending<'a, String>;

    /// Receives messages with all their attributes. The worker has authorized this itself.
    fn receive<'a>(
        &'a self,
        host: &'a Host,
        queue: &'a Arc<Queue>,
        options: ReceiveOptions,
    ) -> BoxFuture<'a, Result<Vec<Claimed>, RouteError>>;

    /// Checks that the caller may decrypt with the queue's KMS key, if it has one.
    fn check_key(&self, host: &Host, caller: &Caller, queue: &Queue) -> Result<(), SqsError>;
}

/// A message in flight.
#[derive(Clone, Debug)]
pub struct Claimed {
    /// What deletes or releases it.
    pub receipt: Receipt,
    /// The message, as a client would receive it.
    pub message: ReceivedMessage,
}

/// SNS.
pub trait Topics: Send + Sync {
    /// Publishes a message and returns its id.
    fn publish<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        request: PublishRequest,
    ) -> Pending<'a, String>;

    /// Publishes a message to a topic, unless the same text was published within the deduplication interval.
    fn publish_once<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        request: PublishRequest,
    ) -> Pending<'a, ()>;

    /// Signs the envelope of a message that a queue received from a topic, unless that is disabled.
    fn sign<'a>(&'a self, message: &'a mut StoredMessage) -> BoxFuture<'a, ()>;

    /// The size of the largest message that a topic accepts.
    fn message_bytes_max(&self, topic: &Topic) -> usize;
}

/// Kinesis Data Streams.
pub trait Streams: Send + Sync {
    /// Creates a stream.
    fn create<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        request: CreateStreamRequest,
    ) -> Pending<'a, ()>;

    /// Puts a record into a stream in the caller's region, with the authorization and the errors of `PutRecord`.
    fn put_record<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        arn: &'a str,
        partition_key: String,
        data: Bytes,
    ) -> Pending<'a, ()>;

    /// Whether a stream can be read and written.
    fn is_usable(&self, stream: &Stream) -> bool;

    /// Checks that the caller may decrypt with the stream's KMS key, if it has one.
    fn check_key(&self, host: &Host, caller: &Caller, stream: &Stream) -> Result<(), KinesisError>;
}

/// Firehose.
pub trait DeliveryStreams: Send + Sync {
    /// What puts records for workers.
    fn intake(&self) -> Arc<dyn RecordIntake>;

    /// The destination that `arn` names, if it is the ARN of a delivery stream.
    fn target(&self, host: &Host, arn: &str) -> Option<Target>;
}

/// Lambda.
pub trait Functions: Send + Sync {
    /// What invokes functions for workers.
    fn invoker(&self) -> Arc<dyn FunctionHost>;

    /// The destination that `arn` names, if it is the ARN of a function.
    fn target(&self, host: &Host, arn: &str) -> Option<Target>;

    /// The name of the log group that a function writes to, if the function exists.
    fn log_group(&self, host: &Host, arn: &str) -> Option<String>;

    /// Queues an asynchronous invocation of a function that `account` owns.
    fn invoke_async<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
        arn: &'a str,
        event: Bytes,
    ) -> Pending<'a, ()>;

    /// Whether a function's current policy admits a worker that `requester` configured in `account`.
    fn worker_may_invoke(
        &self,
        host: &Host,
        account: AccountId,
        requester: Option<Requester>,
        arn: &str,
    ) -> bool;

    /// Whether a function's current policy admits a topic's subscription.
    fn topic_may_invoke(
        &self,
        host: &Host,
        topic: &Topic,
        subscriber: AccountId,
        arn: &str,
    ) -> bool;
}

/// S3. An error is retryable if it is a [`Failure::Route`](crate::Failure::Route) or has a status of 500 or above.
pub trait Buckets: Send + Sync {
    /// Whether this node serves built-in buckets. Otherwise it uses an external object store.
    fn is_built_in(&self) -> bool;

    /// Whether the local catalog has a built-in bucket with this name, in any account.
    fn exists(&self, host: &Host, bucket: &str) -> bool;

    /// Stores an object in a built-in bucket, together with its event notifications.
    fn put<'a>(
        &'a self,
        host: &'a Host,
        actor: BucketActor<'a>,
        object: NewObject<'a>,
    ) -> Pending<'a, ()>;

    /// Reads an object from a built-in bucket or from the external store. An object larger than `bytes_max` is an error.
    fn get<'a>(
        &'a self,
        host: &'a Host,
        actor: BucketActor<'a>,
        location: ObjectLocation<'a>,
        bytes_max: usize,
    ) -> Pending<'a, Bytes>;

    /// Checks that a caller who configures a worker is allowed `action`, such as `s3:PutObject`, on a key or key prefix.
    /// The bucket need not exist yet. With an external store, only the setting `s3.buckets` applies.
    fn authorize<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        action: &'a str,
        bucket: &'a str,
        key: &'a str,
    ) -> Pending<'a, ()>;
}

/// KMS.
pub trait Keys: Send + Sync {
    /// Checks that a key is usable and that the caller may use it.
    fn check(&self, host: &Host, caller: &Caller, key_use: &KeyUse<'_>) -> Result<(), KeyRefusal>;
}

/// CloudWatch.
pub trait Metrics: Send + Sync {
    /// Records `count` samples of `value` for a built-in metric.
    fn record(&self, metric: Metric<'_>, value: f64, count: f64);
}

/// A built-in metric of one resource.
#[derive(Clone, Copy, Debug)]
pub struct Metric<'a> {
    /// The resource's owner.
    pub account: AccountId,
    /// Its region.
    pub region: &'a Region,
    /// For example `AWS/Lambda`.
    pub namespace: &'static str,
    /// For example `Duration`.
    pub name: &'static str,
    /// For example `Milliseconds`.
    pub unit: &'static str,
    /// The name and value of the dimension that identifies the resource.
    pub dimension: (&'static str, &'a str),
}
