//! Limits that apply to the requests of every service.

use std::time::Duration;

/// Bodies and answers longer than this are counted. Nearly all are shorter, and are bounded by the number of connections.
pub const SMALL_BYTES_MAX: usize = 64 * 1024;

/// The same on a connection of HTTP/2, which has many of each at one time.
pub const H2_SMALL_BYTES_MAX: usize = 4 * 1024;

/// Bytes of bodies that the process holds at one time; beyond it callers are throttled.
pub const BODIES_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Those of one connection: a dozen batches of 5 MiB that an HTTP/2 client sends at once, or the largest deployment package.
pub const CONNECTION_BODIES_BYTES_MAX: usize = 67 * 1024 * 1024;

/// Estimated bytes of decompressed and decoded requests, and of the items that they read, that the process holds at one time.
/// Further requests wait for [`ANSWER_ROOM_WAIT_MAX`] and are then throttled.
pub const WORKING_BYTES_MAX: usize = 384 * 1024 * 1024;

/// Bytes of responses that may wait for [`ANSWERS_BYTES_MAX`]. Their records are already in memory, so further callers are throttled at once.
pub const WAITING_BYTES_MAX: usize = 256 * 1024 * 1024;

/// GetRecords requests that read at one time. Each loads up to 10 MiB before the size of its response is known.
pub const SHARD_READS_MAX: usize = 24;

/// Bytes of answers that clients have yet to take; beyond it answers wait.
pub const ANSWERS_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Those of one connection: two of the longest.
pub const CONNECTION_ANSWERS_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Time that an answer waits for others to be taken. Then the caller is throttled.
pub const ANSWER_ROOM_WAIT_MAX: Duration = Duration::from_secs(10);

/// Bytes of an answer that are handed to an HTTP/2 connection at a time: a frame. What it was handed it keeps until the client
/// takes it, also of a request that has ended.
pub const H2_PIECE_BYTES_MAX: usize = 16 * 1024;

/// Bytes of addresses reserved for a body before any of it has arrived. Memory is taken as it fills.
pub const BODY_RESERVE_BYTES_MAX: usize = 1024 * 1024 + 4096;

/// Time from the end of a head to the end of its body: 1 MiB at 300 kbit/s, 10 MiB of records at 4 Mbit/s.
pub const BODY_READ_MAX: Duration = Duration::from_secs(30);

/// Time that a client may take no bytes of an answer.
pub const WRITE_STALL_SECS_MAX: u32 = 30;

/// How often a change that was made of a queue's or a stream's row as it was read is tried anew when another change
/// came between. Losing this often in a row needs more writers than either ever has.
pub const CHANGE_ATTEMPTS_MAX: usize = 16;

/// How often a publish is addressed anew because the topic's subscriptions changed on its way. Losing this often in a row
/// needs a topic that is subscribed to without a pause.
pub const PUBLISH_ATTEMPTS_MAX: usize = 16;

/// How long the body of a rejected streaming request is still read.
pub const LINGER_MAX: Duration = Duration::from_secs(2);

/// Estimated bytes of source records that routes hold on a node. One account gets about half.
pub const ROUTE_INPUT_BYTES_MAX: usize = 512 * 1024 * 1024;

/// The same for the responses of enrichments.
pub const ROUTE_RESPONSE_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The same for the output of templates and transformations.
pub const ROUTE_OUTPUT_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Bytes that a node's routes write to the cluster at one time. One account gets about half.
pub const ROUTE_WRITE_BYTES_MAX: usize = 4 * 1024 * 1024;
