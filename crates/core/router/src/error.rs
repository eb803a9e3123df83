//! Errors of requests to the cluster. The gateway maps each to an AWS error code.

use levada_types::AccountId;
use thiserror::Error;

/// A request failed, or its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RouteError {
    /// No leader of the partition could be reached before the deadline. The request may or may not take effect, so a
    /// retried send can be delivered twice on a standard queue.
    #[error("timed out waiting for a response from the partition's leader")]
    Unavailable,
    /// A bounded queue in this process is full. The request had no effect.
    #[error("too many requests are pending")]
    Overloaded,
    /// Free disk space is below the node's reserve. The request had no effect.
    #[error("the server's disk is nearly full")]
    DiskFull,
    /// A node has no memory for more state. The request had no effect.
    #[error("the server's memory is nearly full")]
    MemoryFull {
        /// Whether only the accounts that use the most are rejected.
        only_heaviest: bool,
    },
    /// The change would exceed the account's metadata quota. The request had no effect.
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
    /// A message that the queue's index references could not be read from any replica.
    #[error("a stored message could not be read: {0}")]
    Unreadable(String),
    /// Records could not be read from tiered storage. The message names the object, and is shown to the client.
    #[error("{0}")]
    TierUnreadable(String),
}
