//! The limits of deliveries, with their reasons. Settings may lower those that say so; nothing raises them.

use std::time::Duration;

/// Time-out of one request to an endpoint, from looking up its name to the end of its answer. As at AWS.
pub const ATTEMPT_TIME_MAX: Duration = Duration::from_secs(15);
/// How long an attempt waits for a socket. After that it is put off, which does not count as a failure of the endpoint.
pub const SOCKET_WAIT_MAX: Duration = Duration::from_secs(20);
/// Head start of one address before the next one of the same name is tried in parallel (RFC 8305, section 5).
pub const ADDRESS_HEAD_START: Duration = Duration::from_millis(250);
/// Interval of pings on an HTTP/2 connection, used or idle.
pub const PING_EVERY: Duration = Duration::from_secs(60);
/// How long the answer to a ping may take. So a dead connection is mostly closed before a request needs it.
pub const PING_ANSWER_MAX: Duration = Duration::from_secs(10);
/// If a pooled connection ends this soon after a request was written to it, the server had most likely closed it before
/// the request arrived.
pub const CROSSING_TIME_MAX: Duration = Duration::from_secs(1);
/// Limit of the `Retry-After` that is obeyed: the longest delay that a delivery policy can have.
pub const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);
/// Limit of bytes read of an answer. The rest is not read, and its connection is closed.
pub const ANSWER_BYTES_MAX: usize = 64 * 1024;
/// Time-out of a function whose answer is waited for. As at AWS, where records are transformed.
pub const FUNCTION_TIME_MAX: Duration = Duration::from_secs(300);
/// Limit of bytes of that answer, and of what the function gets.
pub const FUNCTION_ANSWER_BYTES_MAX: usize = 6 * 1024 * 1024;
/// Limit of headers in an answer. hyper itself limits their bytes, to less than 512 KiB.
pub const ANSWER_HEADERS_MAX: usize = 64;
/// Limit of bytes kept of an answer or an error, to be shown.
pub const DETAIL_BYTES_MAX: usize = 512;

/// Limit of attempts in flight on a node, and so of sockets in use. One account gets half of this and the next two limits.
pub const SOCKETS_MAX: usize = 512;
/// Limit of sockets for failing endpoints: however many there are, three quarters of the sockets are left for the
/// others.
pub const SOCKETS_FAILING_MAX: usize = 128;
/// Limit of sockets to one host.
pub const SOCKETS_PER_HOST_MAX: usize = 64;
/// The slowest upload that the timeout of a transfer allows for: 128 kbit/s.
pub const UPLOAD_BYTES_PER_SEC_MIN: usize = 16_000;
/// Limit of idle connections that a node keeps open.
pub const IDLE_MAX: usize = 128;
/// Limit of idle connections to one origin.
pub const IDLE_PER_ORIGIN_MAX: usize = 8;
/// How long idle connections are kept. Servers close them after 5 s (Node.js) to 75 s (nginx).
pub const IDLE_TIME_MAX: Duration = Duration::from_secs(15);
/// Limit of HTTP/2 connections, one for each origin and credential. Each carries many requests.
pub const SHARED_CONNECTIONS_MAX: usize = 64;
/// Limit of addresses of one name that are tried.
pub const ADDRESSES_MAX: usize = 8;
