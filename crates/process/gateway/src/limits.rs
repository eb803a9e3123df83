//! The gateway's limits and timeouts, each with its rationale.

use std::time::Duration;

use levada_descriptors::Budget;
pub use levada_host::limits::*;

/// The maximum number of open connections. Further connections may only make health checks.
pub const CONNECTIONS_MAX: usize = 16_384;

/// The memory that a connection is charged: hyper's buffers, measured at 25 KiB, and a small request.
pub(crate) const CONNECTION_BYTES: usize = 32 * 1024;

/// The limit of client connections. It is below [`CONNECTIONS_MAX`] if the process may open too few files.
pub fn connections_max() -> usize {
    Budget::current().clients.min(CONNECTIONS_MAX)
}

/// The maximum number of connections from one address: three quarters of the total. All clients on a laptop share an
/// address, as do those behind a load balancer.
pub(crate) const fn connections_per_address(total: usize) -> usize {
    total * 3 / 4
}

/// The number of extra connections beyond these limits, for health checks only. When all are in use, the oldest
/// connection of the address with the most is closed.
pub const HEALTH_CONNECTIONS_MAX: usize = 64;

/// The time that such a connection has for its single request.
pub const HEALTH_CONNECTION_MAX: Duration = Duration::from_secs(5);

/// The minimum interval between log messages about rejected connections.
pub const REJECTION_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The TLS handshake timeout: two round trips on a slow link, and a lost packet.
pub const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

/// The maximum number of concurrent TLS handshakes. Each uses memory before the client is authenticated, and the client
/// may stay silent. A further handshake evicts the oldest one of the address with the most, unless it comes from that
/// address.
pub const HANDSHAKES_MAX: usize = 2_048;

/// The maximum size of a request head, including the request line. A longer one gets status 431. It is also the size of
/// hyper's read buffer. The longest legitimate head is a Query GET with a message in its URL.
pub const HEAD_BYTES_MAX: usize = 64 * 1024;

/// The time limit from the first byte of a request head to its last. A slower client is disconnected.
pub const HEAD_READ_SECS_MAX: u32 = 15;

/// The time limit for a new connection to send its first byte.
pub const FIRST_BYTE_SECS_MAX: u32 = 15;

/// The idle timeout between requests. The connection pools of AWS's SDKs close idle connections after 10 s to 5 min.
pub const IDLE_SECS_MAX: u32 = 900;

/// The maximum number of concurrent requests on one HTTP/2 connection.
pub const H2_STREAMS_MAX: u32 = 1_024;

/// The maximum size of a decoded HTTP/2 request head.
pub const H2_HEAD_BYTES_MAX: u32 = HEAD_BYTES_MAX as u32;

/// The interval between checks of the timeouts above. They count these checks, so it must be one second.
pub const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// Connections that the kernel queues until they are accepted, unless `net.core.somaxconn` is lower. Further clients
/// wait a second or more to retry. Tokio's default of 128 is less than the clients that reconnect together after a
/// failover.
pub const ACCEPT_BACKLOG: u32 = 4_096;

/// The delay after `accept` fails, for example for lack of file descriptors, to avoid a busy loop.
pub const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Time for requests to finish before a development node is reset.
pub const RESET_DRAIN_MAX: Duration = Duration::from_secs(2);
