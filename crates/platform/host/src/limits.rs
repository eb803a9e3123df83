//! Limits that apply to the requests of every service.

use std::time::Duration;

/// Request and response bodies above this size count against the memory pool. Nearly all are smaller, and the
/// connection limit bounds their memory.
pub const SMALL_BYTES_MAX: usize = 16 * 1024;

/// The same threshold for HTTP/2, where one connection has many concurrent requests.
pub const H2_SMALL_BYTES_MAX: usize = 4 * 1024;

/// Bytes of request bodies for one connection: a dozen concurrent 5 MiB batches from an HTTP/2 client, or the largest
/// deployment package.
pub const CONNECTION_BODIES_BYTES_MAX: usize = 67 * 1024 * 1024;

/// Bytes of unread responses for one connection: two of the largest size.
pub const CONNECTION_RESPONSES_BYTES_MAX: usize = 32 * 1024 * 1024;

/// How long a request waits for memory before the caller is throttled.
pub const MEMORY_WAIT_MAX: Duration = Duration::from_secs(10);

/// How long the declared length of a body stays reserved. A slower client is charged only for what has arrived.
pub const BODY_RESERVATION_MAX: Duration = Duration::from_secs(1);

/// Bytes of a response that are passed to an HTTP/2 connection at a time: one frame. The connection buffers them until
/// the client reads them, even after the request has ended.
pub const H2_CHUNK_BYTES_MAX: usize = 16 * 1024;

/// Bytes of address space that are reserved for a body before it arrives. Physical memory is used only as the buffer
/// fills.
pub const BODY_RESERVE_BYTES_MAX: usize = 1024 * 1024 + 4096;

/// The timeout for reading a request body after its head: enough for 1 MiB at 300 kbit/s, or 10 MiB of records at 4
/// Mbit/s.
pub const BODY_READ_MAX: Duration = Duration::from_secs(30);

/// How long a client may stop reading a response.
pub const WRITE_STALL_SECS_MAX: u32 = 30;

/// Attempts of a read-modify-write of a queue's or stream's catalog row that conflicts with other changes. This many
/// consecutive conflicts would need more writers than a resource ever has.
pub const CHANGE_ATTEMPTS_MAX: usize = 16;

/// Attempts of a publish whose topic's subscriptions change while it is in flight. This many consecutive conflicts
/// would need continuous subscription changes.
pub const PUBLISH_ATTEMPTS_MAX: usize = 16;

/// How long the body of a rejected streaming request is still read.
pub const LINGER_MAX: Duration = Duration::from_secs(2);

/// Bytes that a node's routes write to the cluster at one time. One account gets about half.
pub const ROUTE_WRITE_BYTES_MAX: usize = 4 * 1024 * 1024;
