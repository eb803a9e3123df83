//! The method numbers and error codes of RPCs between nodes. Nodes of different versions exchange them during an
//! upgrade, so a number must never be reused. Methods below 64 are reserved for lower layers.

use levada_rpc::RemoteError;

/// Forwards a proposal to the leader, and returns its outcomes.
pub const PROPOSE: u32 = 64;
/// Returns a queue's message counts.
pub const QUEUE_COUNTS: u32 = 65;
/// Identifies a node, even before it belongs to a cluster.
pub const HELLO: u32 = 66;
/// Adds the called node to the new cluster that the caller is creating.
pub const ADOPT_MEMBER: u32 = 67;
/// A node with an empty data directory requests to join the cluster.
pub const JOIN: u32 = 68;
/// Returns a block of records.
pub const FETCH_BLOCK: u32 = 69;
/// Returns when the member's local catalog has caught up, which also proves that a majority is available.
pub const CATCH_UP_CATALOG: u32 = 70;
/// Returns a member's report about itself and the partitions that it leads.
pub const MEMBER_REPORT: u32 = 71;
/// Transfers a partition's leadership to another node.
pub const TRANSFER_LEADER: u32 = 72;
/// Returns whether a node is still a member.
pub const MEMBERSHIP_STATUS: u32 = 73;
/// A long poll for the partitions that a member leads.
pub const POLL_LEADERSHIP: u32 = 74;
/// Returns whether the caller may delete its replica of a partition.
pub const RELEASE_REPLICA: u32 = 75;
/// Waits until a queue has messages.
pub const AWAIT_MESSAGES: u32 = 76;
// Versions up to 0.4.0 use 77 for full backups.
/// Returns the statistics of queue partitions.
pub const QUEUE_STATS: u32 = 78;
/// Returns waiting messages without claiming them.
pub const PEEK: u32 = 79;
/// Returns records of a shard.
pub const READ_SHARD: u32 = 80;
/// Returns the first and next positions of a shard.
pub const SHARD_ENDS: u32 = 81;
/// Ends a consumer's older subscription to a shard, because the consumer has subscribed again on the calling node.
pub const SHARD_SUBSCRIBED: u32 = 82;
/// Runs one phase of choosing a backup's consistent cut: the log index at which each partition is captured.
pub const BACKUP_CUT: u32 = 83;
/// Returns the number of records that the leader stores in each of the given blocks.
pub const BLOCK_COUNTS: u32 = 84;
/// Runs one operation of an incremental backup on a member.
pub const INCREMENTAL_BACKUP: u32 = 89;
/// Returns table items by key.
pub const READ_ITEMS: u32 = 90;
/// Returns a range of a table's items.
pub const QUERY_TABLE: u32 = 91;
/// Returns the size of a table.
pub const TABLE_SIZE: u32 = 92;
/// Forwards a request to the node that holds a resource's in-memory state: the leader of the resource's partition.
pub const CALL_OWNER: u32 = 93;
/// Returns a page of a blob store's blobs.
pub const LIST_BLOBS: u32 = 100;
/// Returns a chunk of a blob.
pub const READ_CHUNK: u32 = 101;
/// Returns the total size of the given blob stores.
pub const MEASURE_BLOBS: u32 = 102;
/// Returns the bytes that each account stores in the partitions that a member leads.
pub const STORED_BYTES: u32 = 110;
/// Reports a member's recent traffic by account.
pub const REPORT_TRAFFIC: u32 = 111;
/// Reports the destinations to which deliveries are failing or have recovered.
pub const DELIVERY_STATUS: u32 = 112;
/// Searches the message trace events that a member has recorded.
pub const SEARCH_TRACES: u32 = 113;
/// Tells a peer that several accounts use the cluster.
pub const REPORT_SHARING: u32 = 114;
/// Requests that the leader upload blocks to tiered storage, because the caller exceeds its local storage limit.
pub const TIER_LIMIT: u32 = 120;
/// Returns the state of tiered storage on a node.
pub const TIER_STATUS: u32 = 121;
/// Returns the state of a node's scrubbers, and optionally starts a pass.
pub const SCRUB: u32 = 130;
/// Returns a partition's first tiered object at or after a position.
pub const FIND_OBJECT: u32 = 131;
/// Uploads a damaged tiered object again, from the blocks that replicas still have.
pub const REPAIR_OBJECT: u32 = 132;

/// Error code: the node is not the partition's leader.
pub const NOT_LEADER: u32 = 200;
/// Error code: the proposal failed after it was submitted, and may still be applied.
pub const OUTCOME_UNKNOWN: u32 = 201;
/// Error code: the node has no replica of the partition.
pub const NO_REPLICA: u32 = 202;
/// Error code: the node is starting, or belongs to another cluster.
pub const NOT_A_MEMBER: u32 = 203;
/// Error code: the request cannot be decoded, or this version does not know its method.
pub const MALFORMED: u32 = 204;
/// Error code: the node cannot read the requested data.
pub const UNREADABLE: u32 = 205;
/// Error code: an object in tiered storage cannot be read.
pub const TIER_UNREADABLE: u32 = 220;

/// The error for a request that cannot be decoded.
pub fn malformed(error: impl std::fmt::Display) -> RemoteError {
    RemoteError::new(MALFORMED, error.to_string())
}

/// The error for a request that only the leader can handle.
pub fn not_leader() -> RemoteError {
    RemoteError::new(NOT_LEADER, "this node is not the partition's leader")
}
