//! Delivery limits and their rationale. Settings can lower some of them, but never raise them.

use std::time::Duration;

/// Timeout of one request, from the DNS lookup to the end of the response. The same as on AWS.
pub const ATTEMPT_TIME_MAX: Duration = Duration::from_secs(15);
/// Maximum wait for a socket. The attempt is then postponed, which does not count as an endpoint failure.
pub const SOCKET_WAIT_MAX: Duration = Duration::from_secs(20);
/// Delay before the host's next address is tried in parallel (RFC 8305, section 5).
pub const ADDRESS_HEAD_START: Duration = Duration::from_millis(250);
/// Ping interval of an HTTP/2 connection, whether active or idle.
pub const PING_INTERVAL: Duration = Duration::from_secs(60);
/// Timeout of a ping. Pings usually close a dead connection before a request needs it.
pub const PING_TIMEOUT: Duration = Duration::from_secs(10);
/// If a pooled connection ends this soon after a request was written to it, the server had most likely closed it before
/// the request arrived.
pub const STALE_CONNECTION_WINDOW: Duration = Duration::from_secs(1);
/// Maximum `Retry-After` that is honored: the longest delay that a delivery policy can have.
pub const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);
/// Maximum number of response bytes to read. The connection of a longer response is closed.
pub const RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// Timeout of a synchronous function invocation. The same as for Firehose record transformation on AWS.
pub const FUNCTION_TIME_MAX: Duration = Duration::from_secs(300);
/// Maximum size of the request and of the response of a synchronous invocation.
pub const FUNCTION_RESPONSE_BYTES_MAX: usize = 6 * 1024 * 1024;
/// Maximum number of response headers. hyper limits their total size to less than 512 KiB.
pub const RESPONSE_HEADERS_MAX: usize = 64;
/// Maximum bytes of a response or an error that are retained for display.
pub const DETAIL_BYTES_MAX: usize = 512;

/// Maximum number of attempts in flight on a node, and thus of sockets in use. One account gets at most half of this
/// and of the next two limits.
pub const SOCKETS_MAX: usize = 512;
/// Maximum number of sockets for all failing endpoints together, which leaves three quarters for healthy ones.
pub const SOCKETS_FAILING_MAX: usize = 128;
/// Maximum number of sockets to one host.
pub const SOCKETS_PER_HOST_MAX: usize = 64;
/// The slowest upload that the timeout of a transfer allows for: 128 kbit/s.
pub const UPLOAD_BYTES_PER_SEC_MIN: usize = 16_000;
/// Maximum number of idle connections on a node.
pub const IDLE_MAX: usize = 128;
/// Maximum number of idle connections to one origin.
pub const IDLE_PER_ORIGIN_MAX: usize = 8;
/// Idle timeout of a pooled connection. Servers close idle connections after 5 s (Node.js) to 75 s (nginx).
pub const IDLE_TIME_MAX: Duration = Duration::from_secs(15);
/// Maximum number of HTTP/2 connections, one per origin and credential. Each carries many requests.
pub const SHARED_CONNECTIONS_MAX: usize = 64;
/// Maximum number of addresses to try for one host.
pub const ADDRESSES_MAX: usize = 8;
