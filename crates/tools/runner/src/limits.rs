//! Every bound of the supervisor, with its reason.

use std::time::Duration;

/// Maximum characters in a function name (an AWS limit).
pub(crate) const NAME_CHARS_MAX: usize = 64;
/// Maximum children of one supervisor. Each is a separate process.
pub const CONCURRENCY_MAX: usize = 1_000;

/// Maximum size of a function's response: AWS's 6 MiB plus the 100 bytes that it adds.
pub(crate) const RESPONSE_BYTES_MAX: usize = 6 * 1024 * 1024 + 100;
/// Bytes of an oversized response that are read and discarded, so that its sender receives the error.
pub(crate) const RESPONSE_DISCARDED_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Bytes of the head of a function's request. Java's and Node's clients send the causes of an error in a header of up to
/// 1 MiB.
pub(crate) const HEAD_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Maximum queued requests of one child, which has a few connections with one request each.
pub(crate) const REQUESTS_WAITING_MAX: usize = 64;
/// Maximum connections of one child. A multi-threaded child has a few.
pub(crate) const CHILD_CONNECTIONS_MAX: usize = 64;

/// Time to connect to a node.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How often both ends of a connection send a heartbeat.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// How long a node may be silent before its connection is closed.
pub(crate) const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a slot waits for the shared connection to open.
pub(crate) const OPENING_MAX: Duration = Duration::from_secs(1);
/// Request timeout. A node without events responds after 20 s.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(40);
/// The first delay after a failed request. It doubles each time.
pub(crate) const RETRY_DELAY_MIN: Duration = Duration::from_millis(50);
/// The maximum delay between retries.
pub(crate) const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);
/// An empty long poll normally takes longer than this. After a faster one, the next poll is delayed.
pub(crate) const EMPTY_WAIT_MIN: Duration = Duration::from_secs(1);
/// Maximum distinct failures that are remembered as reported.
pub(crate) const REPORTED_FAILURES_MAX: usize = 16;
/// How often a persistent failure is reported again.
pub(crate) const FAILURE_REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// The delay before a child is restarted. It doubles while children exit without returning a result.
pub(crate) const RESTART_DELAY_MIN: Duration = Duration::from_millis(100);
/// The longest pause before a child is started again.
pub(crate) const RESTART_DELAY_MAX: Duration = Duration::from_secs(30);
/// A warning is printed once if a child has not requested an event by then. It may not be a function, or have slow
/// imports.
pub(crate) const SLOW_START_WARNING_DELAY: Duration = Duration::from_secs(10);
/// Time to restart a child with new settings that does not count against the waiting event's timeout. A node waits 5 s past the timeout.
pub(crate) const RECONFIGURE_MAX: Duration = Duration::from_secs(4);
/// How long to wait for the requests that a child sent before it exited.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for a child to end by itself after SIGTERM.
pub(crate) const CHILD_END_MAX: Duration = Duration::from_secs(2);
/// Time to submit the last result when a child has ended or the supervisor stops.
pub(crate) const LEAVE_MAX: Duration = Duration::from_secs(10);

/// How often the memory of children is sampled.
pub(crate) const MEMORY_SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// Sampling takes at most 1/N of the time, however many processes the machine has.
pub(crate) const MEMORY_SAMPLE_TIME_DIVISOR: u32 = 50;

/// The size of an invocation's log tail, which its caller can request.
pub(crate) const LOG_TAIL_BYTES: usize = 4 * 1024;
/// Bytes of a line of a child's log, which fits a log event. The rest of a longer one is left out.
pub(crate) const LINE_BYTES_MAX: usize = 1_000 * 1024;
/// Maximum log bytes per read, so that a child that never stops writing does not delay its own result.
pub(crate) const LOG_READ_BYTES_MAX: usize = 1024 * 1024;
/// Maximum bytes buffered for a blocked standard output. Further lines are dropped and counted.
pub(crate) const OUTPUT_WAITING_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Time for the last lines to be written at the end.
pub(crate) const OUTPUT_END_MAX: Duration = Duration::from_secs(2);

/// How long lines are collected before they are sent to CloudWatch Logs.
pub(crate) const LOG_BATCH_DELAY: Duration = Duration::from_millis(250);
/// Bytes of log events in one request. Even if every byte is escaped, the request fits a node's limit.
pub(crate) const LOG_BATCH_BYTES_MAX: usize = 1024 * 1024;
/// Bytes of a function's unsent log events. Further lines are dropped and counted.
pub(crate) const LOG_BUFFER_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Time to send the remaining log events at shutdown.
pub(crate) const LOG_FLUSH_MAX: Duration = Duration::from_secs(3);

/// Functions of one host. Each has a connection to a node.
pub(crate) const HOSTED_FUNCTIONS_MAX: usize = 1_000;
/// Versions of one function that a host retains on disk.
pub(crate) const DEPLOYMENTS_MAX: usize = 16;
/// Concurrent downloads of a package or a set of layers, which are held in memory until they are unpacked.
pub(crate) const DOWNLOADS_MAX: usize = 2;
/// Time for a hosted process to initialize. AWS allows 10 s, but a host's CPUs are shared.
pub(crate) const INIT_MAX: Duration = Duration::from_secs(30);
/// Added to a hosted function's `MemorySize`, because resident memory includes the interpreter's shared pages.
pub(crate) const INTERPRETER_ALLOWANCE_MB: u64 = 64;
/// How often a host looks for idle processes.
pub(crate) const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time for an interpreter to report its version.
pub(crate) const PROBE_MAX: Duration = Duration::from_secs(30);
/// Bytes of a source file that is scanned for SDK imports.
pub(crate) const SCANNED_FILE_BYTES_MAX: u64 = 32 * 1024 * 1024;
/// Time for pip or npm to install an SDK.
pub(crate) const SDK_INSTALL_MAX: Duration = Duration::from_secs(300);
/// How long after a failure the installation is not retried, so that an offline host fails quickly.
pub(crate) const SDK_RETRY_DELAY: Duration = Duration::from_secs(300);
