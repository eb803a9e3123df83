//! Numbers of the requests between nodes, and of the reasons for refusing one. Two versions read them during an
//! upgrade, so a number is never used for something else. Methods below 64 belong to Raft.

use levada_rpc::RemoteError;

/// Has a proposal applied.
pub const PROPOSE: u32 = 64;
/// How many messages a queue holds.
pub const COUNTS: u32 = 65;
/// Who a node is, before it belongs to a cluster.
pub const HELLO: u32 = 66;
/// A founder names a node as a member.
pub const ADOPT: u32 = 67;
/// An empty node asks to be let in.
pub const JOIN: u32 = 68;
/// A block of records.
pub const FETCH_BLOCK: u32 = 69;
/// Whether there is a majority without the node that asks. Answered when the member's copy of the catalog has caught up.
pub const SPARE: u32 = 70;
/// What a member says of itself and of the partitions that it leads.
pub const REPORT: u32 = 71;
/// Transfers a partition's leadership to another node.
pub const HAND_OVER: u32 = 72;
/// Whether a node is still a member.
pub const STANDING: u32 = 73;
/// Which partitions a member leads.
pub const LED: u32 = 74;
/// Whether a copy may be deleted.
pub const RELEASE: u32 = 75;
/// Waits until a queue has messages.
pub const AWAIT: u32 = 76;
/// A step of a backup.
pub const BACKUP: u32 = 77;
/// What parts of queues hold.
pub const LOOK: u32 = 78;
/// Waiting messages, without claiming them.
pub const PEEK: u32 = 79;
/// Records of a shard.
pub const READ_SHARD: u32 = 80;
/// Where a shard begins and ends.
pub const SHARD_ENDS: u32 = 81;
/// A consumer has subscribed to a shard at the calling node: its older subscription at the called one ends.
pub const SUBSCRIBE: u32 = 82;
/// A step in taking the consistent cut of a backup.
pub const BACKUP_CUT: u32 = 83;
/// How many records the leader stores in each of some blocks.
pub const BLOCK_COUNTS: u32 = 84;
/// A step of an incremental backup.
pub const INCREMENTAL_BACKUP: u32 = 89;
/// Items of tables by key.
pub const READ_ITEMS: u32 = 90;
/// Items of a table by range.
pub const QUERY_TABLE: u32 = 91;
/// How much a table holds.
pub const TABLE_SIZE: u32 = 92;
/// What is kept in the memory of the node that leads a partition.
pub const HOME: u32 = 93;
/// A page of blobs.
pub const LIST_BLOBS: u32 = 100;
/// A chunk of a blob.
pub const READ_CHUNK: u32 = 101;
/// The total size of blob stores.
pub const MEASURE_BLOBS: u32 = 102;
/// The bytes that each account stores in the partitions that a member leads.
pub const STORED_BYTES: u32 = 110;
/// Reports a member's recent traffic by account.
pub const TRAFFIC: u32 = 111;
/// Reports the routes on which deliveries fail or have recovered.
pub const DELIVERY_STATUS: u32 = 112;
/// Searches the steps of traced messages that a member has recorded.
pub const SEARCH_TRACES: u32 = 113;
/// A replica over its limit of local bytes asks the leader to upload blocks.
pub const TIER_LIMIT: u32 = 120;
/// The state of tiered storage on a node.
pub const TIER_STATUS: u32 = 121;
/// The state of a node's scrubbers; optionally starts a pass.
pub const SCRUB: u32 = 130;
/// The next tiered object of a partition.
pub const FIND_OBJECT: u32 = 131;
/// Uploads a damaged tiered object again, from the blocks that replicas still have.
pub const REPAIR_OBJECT: u32 = 132;

/// Refusal: the node does not lead the partition.
pub const NOT_LEADER: u32 = 200;
/// Refusal: the proposal failed after it had begun, and may be applied all the same.
pub const UNKNOWN: u32 = 201;
/// Refusal: the node has no copy of the partition.
pub const NO_REPLICA: u32 = 202;
/// Refusal: the node is starting, or of another cluster.
pub const NOT_A_MEMBER: u32 = 203;
/// Refusal: the request cannot be decoded, or this version does not know its method.
pub const MALFORMED: u32 = 204;
/// Refusal: what was asked for cannot be read there.
pub const UNREADABLE: u32 = 205;
/// Refusal: an object of tiered storage cannot be read.
pub const TIER_UNREADABLE: u32 = 220;

/// Refuses a request that cannot be decoded.
pub fn malformed(error: impl std::fmt::Display) -> RemoteError {
    RemoteError::new(MALFORMED, error.to_string())
}

/// Refuses a request that only the leader can answer.
pub fn not_leader() -> RemoteError {
    RemoteError::new(NOT_LEADER, "this node is not the partition's leader")
}
