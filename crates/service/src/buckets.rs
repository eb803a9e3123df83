//! The port through which services read and write S3 objects.

use bytes::Bytes;
use levada_types::AccountId;

use crate::auth::caller::Caller;
use crate::host::Host;
use crate::service::Pending;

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

/// The principal as which an object is accessed.
#[derive(Clone, Copy, Debug)]
pub enum BucketActor<'a> {
    /// The caller of the current request. Its policies and the bucket policy apply.
    Caller(&'a Caller),
    /// A worker. It can use the buckets of its account, and other buckets whose policy allows the account or the role.
    Worker {
        /// The account of the worker's resource.
        account: AccountId,
        /// The ARN of the resource's role.
        role: Option<&'a str>,
    },
}

/// An object to read.
#[derive(Clone, Copy, Debug)]
pub struct ObjectLocation<'a> {
    /// The bucket's name.
    pub bucket: &'a str,
    /// The object's key.
    pub key: &'a str,
    /// The version id. Built-in buckets accept only `null`.
    pub version: Option<&'a str>,
}

/// An object to store.
#[derive(Clone, Debug, Default)]
pub struct NewObject<'a> {
    /// The bucket's name.
    pub bucket: &'a str,
    /// The object's key.
    pub key: &'a str,
    /// The content.
    pub body: Bytes,
    /// The `Content-Type` that readers receive.
    pub content_type: Option<&'a str>,
    /// The `Content-Encoding` that readers receive.
    pub content_encoding: Option<&'a str>,
}
