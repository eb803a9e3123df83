//! What a call may take, in time and in memory.

use std::time::Duration;

use levada_types::Backoff;

/// Time to connect.
pub const CONNECT_MAX: Duration = Duration::from_secs(5);
/// Time of a call, with its answer.
pub const CALL_MAX: Duration = Duration::from_secs(30);
/// Time to upload a JAR.
pub const UPLOAD_MAX: Duration = Duration::from_secs(300);
/// Time that Flink has for the `main` of a JAR, which it runs before it answers.
pub const RUN_MAX: Duration = Duration::from_secs(120);
/// Bytes of an answer.
pub const ANSWER_BYTES_MAX: usize = 32 << 20;
/// Bytes of a JAR.
pub const JAR_BYTES_MAX: usize = 512 << 20;
/// Characters of what Flink says went wrong.
pub const PROBLEM_CHARS_MAX: usize = 2_000;
/// Between two questions whether something has come to its end, at first and later. Flink tells nobody of it unasked.
pub const POLL_BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));
