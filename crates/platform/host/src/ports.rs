//! How services use each other without depending on each other's crates.

mod logs;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::{Queue, ReceiveOptions, RouteError, Stream};
use levada_types::{AccountId, Receipt, Region, SpanContext};
use levada_wire::kinesis::KinesisError;
use levada_wire::message::StoredMessage;
use levada_wire::sqs::SqsError;

use crate::auth::caller::Caller;
use crate::auth::resource::Resource;
use crate::buckets::{BucketActor, ObjectLocation};
use crate::delivery::{Credit, Target};
use crate::encryption::{KeyAccessError, KeyUse};
use crate::host::Host;
use crate::service::Pending;

pub use logs::{LogEvent, LogWrite, Logs};

macro_rules! ports {
    ($($name:ident: $port:ident,)*) => {
        /// The ports that the registered services [provide](crate::Service::provide).
        #[derive(Default)]
        pub struct Ports {
            /// The kinds of delivery target, by the service name in their ARNs.
            pub targets: BTreeMap<&'static str, Arc<dyn Target>>,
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

    functions: Functions,
    buckets: Buckets,
    keys: Keys,
    metrics: Metrics,

    logs: Logs,
}

/// SQS.
pub trait Queues: Send + Sync {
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
    /// The receipt for deleting or releasing it.
    pub receipt: Receipt,
    /// Its message ID.
    pub id: String,
    /// Its trace header, or empty.
    pub trace: String,
    /// Set if it is traced.
    pub span: Option<SpanContext>,
    /// The message as a JSON record of a function's event.
    pub record: Bytes,
    /// The storage that its deletion frees.
    pub credit: Credit,
}

/// SNS.
pub trait Topics: Send + Sync {
    /// Signs the envelope of a message that a queue received from a topic, unless that is disabled.
    fn sign<'a>(&'a self, message: &'a mut StoredMessage) -> BoxFuture<'a, ()>;
}

/// Kinesis Data Streams.
pub trait Streams: Send + Sync {
    /// Creates a stream with one shard.
    fn create<'a>(&'a self, host: &'a Host, caller: &'a Caller, name: &str) -> Pending<'a, ()>;

    /// Whether a stream can be read and written.
    fn is_usable(&self, stream: &Stream) -> bool;

    /// Checks that the caller may decrypt with the stream's KMS key, if it has one.
    fn check_key(&self, host: &Host, caller: &Caller, stream: &Stream) -> Result<(), KinesisError>;
}

/// Lambda.
pub trait Functions: Send + Sync {
    /// Whether the function exists in this cluster, or an external endpoint would run it.
    fn is_invocable(&self, host: &Host, arn: &str) -> bool;

    /// Invokes a function and waits for its response. The worker has authorized this itself.
    fn call<'a>(
        &'a self,
        host: &'a Host,
        arn: &'a str,
        event: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, String>>;

    /// The name of the log group that a function writes to, if the function exists.
    fn log_group(&self, host: &Host, arn: &str) -> Option<String>;
}

/// S3. An error is retryable if it is a [`Failure::Route`](crate::Failure::Route) or has a status of 500 or above.
pub trait Buckets: Send + Sync {
    /// Whether this node serves built-in buckets. Otherwise it uses an external object store.
    fn is_built_in(&self) -> bool;

    /// Whether the local catalog has a built-in bucket with this name, in any account.
    fn exists(&self, host: &Host, bucket: &str) -> bool;

    /// The owner, region, policy and tags of a built-in bucket in the local catalog.
    fn describe(&self, host: &Host, bucket: &str) -> Option<(AccountId, Region, Resource)>;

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
    /// Checks that a key is usable and that the caller may use it, and returns its ARN.
    fn check(
        &self,
        host: &Host,
        caller: &Caller,
        key_use: &KeyUse<'_>,
    ) -> Result<String, KeyAccessError>;
}

/// CloudWatch.
pub trait Metrics: Send + Sync {
    /// Records `count` samples of `value` for a built-in metric.
    fn record(&self, metric: Metric<'_>, value: f64, count: f64);

    /// Records one sample for a built-in metric that has further dimensions.
    fn record_with(&self, metric: Metric<'_>, dimensions: &[(&str, &str)], value: f64);

    /// Stores custom metrics of the caller's account, without authorization. Returns the number of samples that were invalid or
    /// exceeded a quota. Errors are retryable.
    fn put<'a>(&'a self, caller: &'a Caller, samples: Vec<CustomSample>) -> Pending<'a, usize>;
}

/// Values of a custom metric at one time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CustomSample {
    /// The metric's namespace.
    pub namespace: String,
    /// The metric's name.
    pub name: String,
    /// The value of each dimension.
    pub dimensions: BTreeMap<String, String>,
    /// For example `Count`.
    pub unit: Option<String>,
    /// Milliseconds since the epoch.
    pub timestamp_ms: u64,
    /// Whether it is stored by the second.
    pub is_high_resolution: bool,
    /// The observed values.
    pub values: Vec<f64>,
    /// How often each value was observed. Empty if each was observed once.
    pub counts: Vec<f64>,
    /// The exact statistics, if `values` only approximates the distribution or is empty.
    pub statistics: Option<StatisticSet>,
}

/// The statistics of samples that a client has aggregated.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct StatisticSet {
    /// The number of samples.
    pub count: f64,
    /// Their sum.
    pub sum: f64,
    /// The lowest sample.
    pub minimum: f64,
    /// The highest sample.
    pub maximum: f64,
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
