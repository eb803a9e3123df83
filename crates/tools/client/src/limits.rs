//! The client's limits, each with its reason.

use std::time::Duration;

/// A host that has not accepted a connection by then is down, or behind a firewall that drops packets.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The default wait for more of a response. A node's slowest operation, reading a backup's part from a peer, has 30 s.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// The size of a buffered response. The largest, a page of stream records in Base64, has 14 MiB.
pub(crate) const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// The length of a server's error code or message in an error.
pub(crate) const MESSAGE_CHARS_MAX: usize = 1_000;

/// The first delay before a throttled request is retried. It doubles each time.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Retries of a throttled request: 25 s in all.
pub(crate) const RETRIES_MAX: u32 = 7;

/// The size of a profile file, a CA bundle or a credential process's output. The system's CA bundle has about 200 KiB.
pub(crate) const FILE_BYTES_MAX: u64 = 4 << 20;
/// Roles in a chain of `source_profile`s. It also ends a cycle.
pub(crate) const ROLES_MAX: usize = 8;
/// The run time of a credential process, which may prompt for a password.
pub(crate) const PROCESS_TIMEOUT: Duration = Duration::from_secs(120);
/// How long before their expiry credentials are refreshed, to allow for clock skew and a short outage.
pub(crate) const REFRESH_MARGIN: Duration = Duration::from_secs(300);
/// The wait for a response of STS or an identity provider, while other requests wait for the credentials.
pub(crate) const STS_TIMEOUT: Duration = Duration::from_secs(5);
/// How soon a failed refresh or a rejected request may cause another call to STS or a credential process.
pub(crate) const RELOAD_INTERVAL_MIN: Duration = Duration::from_secs(10);
/// Retries of a request that reached the wrong node. A random choice among 20 nodes fails this often once in 10^11 requests.
pub(crate) const MISDIRECTED_RETRIES_MAX: u32 = 500;
