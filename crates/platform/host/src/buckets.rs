//! The arguments of the [`Buckets`](crate::ports::Buckets) port.

use levada_types::AccountId;

use crate::auth::caller::Caller;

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
