//! Why the cluster could not carry out a request. The gateway gives each its AWS code.

use levada_types::AccountId;
use thiserror::Error;

/// A request that was not carried out, or whose outcome is not known.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RouteError {
    /// No leader of the partition could be reached before the deadline. What was asked may or may
    /// not happen; a send that is retried can be delivered twice on a standard queue.
    #[error("timed out waiting for a response from the partition's leader")]
    Unavailable,
    /// A bounded queue in this process is full; nothing was done.
    #[error("too many requests are pending")]
    Overloaded,
    /// The disk has less free space than the node keeps in reserve; nothing was done.
    #[error("the server's disk is nearly full")]
    DiskFull,
    /// The change would exceed the account's metadata quota; nothing was done.
    #[error(
        "Account {0} has reached its metadata_bytes quota. Delete unused resources, or ask the operator to run `levada quotas set {0} --metadata-bytes SIZE`."
    )]
    MetadataQuota(AccountId),
    /// The queue was deleted meanwhile.
    #[error("the queue does not exist")]
    NoSuchQueue,
    /// The stream was deleted meanwhile.
    #[error("the stream does not exist")]
    NoSuchStream,
    /// The topic was deleted meanwhile.
    #[error("the topic does not exist")]
    NoSuchTopic,
    /// The table was deleted meanwhile.
    #[error("the table does not exist")]
    NoSuchTable,
    /// A message that the index names could not be read from any replica.
    #[error("a stored message could not be read: {0}")]
    Unreadable(String),
    /// Records could not be read from tiered storage. The message names the object, and is shown to the client.
    #[error("{0}")]
    TierUnreadable(String),
}
