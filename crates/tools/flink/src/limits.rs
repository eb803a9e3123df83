//! Timeouts and size limits of requests to Flink.

use std::time::Duration;

use levada_types::Backoff;

/// Connection timeout.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a request, including its response.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout of a JAR upload.
pub const UPLOAD_MAX: Duration = Duration::from_secs(300);
/// Timeout of a JAR's `main`, which Flink runs before it responds.
pub const RUN_MAX: Duration = Duration::from_secs(120);
/// Maximum size of a response.
pub const RESPONSE_BYTES_MAX: usize = 32 << 20;
/// Maximum size of a JAR.
pub const JAR_BYTES_MAX: usize = 512 << 20;
/// Maximum characters of a Flink error message.
pub const PROBLEM_CHARS_MAX: usize = 2_000;
/// The backoff for polling an operation. Flink sends no completion notifications.
pub const POLL_BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));
