//! The load generator: its workloads and their measurements.
//!
//! Every mode is a closed loop: a connection sends its next request after the previous response. Only responses between
//! the end of the warm-up and the end of the run are counted.

pub(crate) mod cycle;
pub(crate) mod drain;
pub(crate) mod frames;
pub(crate) mod parked;
pub(crate) mod push;
pub(crate) mod send;
pub(crate) mod steady;
pub(crate) mod tail;

#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use hdrhistogram::Histogram;
use levada_client::sign::Credentials;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use crate::http::{Api, CallError, Connection};
use crate::usage;

/// The delay after an error, so that a server that is down is not called in a tight loop.
const ERROR_DELAY: Duration = Duration::from_millis(10);

/// How long requests in flight at the end may take before they are dropped.
const GRACE: Duration = Duration::from_secs(5);

/// The largest latency that the histogram can distinguish.
const LATENCY_US_MAX: u64 = 120_000_000;

/// The parameters of one load on a queue, topic or stream.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The name of the report.
    pub(crate) name: String,
    /// Whether it is a queue, a topic or a stream.
    pub(crate) api: Api,
    /// The servers as `host:port`. Connections are assigned to them round-robin.
    pub(crate) endpoints: Vec<String>,
    /// The name of the queue, or of the stream.
    pub(crate) queue: String,
    /// Sending connections.
    pub(crate) connections: usize,
    /// Receiving connections, for the modes that receive.
    pub(crate) receivers: usize,
    /// Messages or records per request.
    pub(crate) batch: usize,
    /// Length of a body.
    pub(crate) message_bytes: usize,
    /// For FIFO queues: the number of message groups, used round-robin.
    pub(crate) groups: Option<u64>,
    /// Messages sent and not yet received, for the steady mode.
    pub(crate) window: usize,
    /// Responses during this initial period are not counted.
    pub(crate) warmup: Duration,
    /// The duration of the measurement.
    pub(crate) duration: Duration,
    /// Stop after this many messages, if that comes first.
    pub(crate) messages_max: Option<u64>,
    /// The servers' process IDs, for measuring their CPU time.
    pub(crate) pids: Vec<u32>,
    /// The access key that signs requests in the send mode, for servers that enforce authentication.
    pub(crate) key: Option<Credentials>,
    /// Whether each request signs its own invocation ID, as the SDKs for Java, Go and JavaScript do. boto3 does not.
    pub(crate) has_invocation_ids: bool,
}

impl Plan {
    /// The endpoint of connection number `index`.
    fn endpoint(&self, index: usize) -> &str {
        &self.endpoints[index % self.endpoints.len()]
    }
}

/// The results of a load.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    /// The plan's name.
    pub(crate) name: String,
    /// The number of acknowledged messages.
    pub(crate) messages: u64,
    /// Messages per second.
    pub(crate) messages_per_s: f64,
    /// The latency of requests, or from send to receipt, depending on the mode.
    pub(crate) latency: Latency,
    /// Calls that failed.
    pub(crate) errors: u64,
    /// The first error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) first_error: Option<String>,
    /// The servers' CPU seconds per 100,000 messages. Absent if no process ID was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cpu_s_per_100k: Option<f64>,
}

impl Report {
    /// Fails if a request failed or no message was counted, which would make a ratio meaningless.
    pub(crate) fn checked(self) -> Result<Self, String> {
        match &self.first_error {
            Some(error) => Err(format!("{}: {error}", self.name)),
            None if self.messages == 0 => Err(format!("{}: no messages were counted", self.name)),
            None => Ok(self),
        }
    }
}

/// Percentiles, in microseconds.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct Latency {
    /// The median.
    pub(crate) p50_us: u64,
    /// The 99th percentile.
    pub(crate) p99_us: u64,
    /// The 99.9th percentile.
    pub(crate) p999_us: u64,
    /// The maximum.
    pub(crate) max_us: u64,
}

impl Latency {
    /// Reads the percentiles from a histogram of microseconds.
    pub(crate) fn from_histogram(histogram: &Histogram<u64>) -> Self {
        Self {
            p50_us: histogram.value_at_quantile(0.5),
            p99_us: histogram.value_at_quantile(0.99),
            p999_us: histogram.value_at_quantile(0.999),
            max_us: histogram.max(),
        }
    }
}

/// An empty histogram of microseconds, exact to three digits.
pub(crate) fn histogram() -> Histogram<u64> {
    // The only possible error is for invalid bounds, and these are valid constants.
    Histogram::new_with_bounds(1, LATENCY_US_MAX, 3).unwrap_or_else(|_| unreachable!())
}

/// Collects the measurements of all connections of one load.
pub(crate) struct Recorder {
    from: Instant,
    until: Instant,
    messages_max: u64,
    taken: AtomicU64,
    messages: AtomicU64,
    errors: AtomicU64,
    first_error: Mutex<Option<String>>,
    latency: Mutex<Histogram<u64>>,
}

impl Recorder {
    /// Starts the plan's clock.
    pub(crate) fn start(plan: &Plan) -> Self {
        let from = Instant::now() + plan.warmup;
        Self {
            from,
            until: from + plan.duration,
            messages_max: plan.messages_max.unwrap_or(u64::MAX),
            taken: AtomicU64::new(0),
            messages: AtomicU64::new(0),
            errors: AtomicU64::new(0),
            first_error: Mutex::new(None),
            latency: Mutex::new(histogram()),
        }
    }

    /// Reserves `count` messages to send. Returns false once the time or the message limit is exhausted.
    pub(crate) fn take(&self, count: usize) -> bool {
        Instant::now() < self.until
            && self.taken.fetch_add(count as u64, Ordering::Relaxed) < self.messages_max
    }

    /// Whether the load's time has not ended yet.
    pub(crate) fn running(&self) -> bool {
        Instant::now() < self.until
    }

    /// Counts messages that were acknowledged at `done`.
    pub(crate) fn count(&self, done: Instant, messages: usize) {
        if done >= self.from && done < self.until {
            self.messages.fetch_add(messages as u64, Ordering::Relaxed);
        }
    }

    /// Records the latency of an operation that ended at `done`.
    pub(crate) fn latency(&self, done: Instant, latency: Duration) {
        if done >= self.from && done < self.until {
            let latency_us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
            lock(&self.latency).saturating_record(latency_us);
        }
    }

    /// Records a failed call.
    pub(crate) fn error(&self, error: &CallError) {
        self.errors.fetch_add(1, Ordering::Relaxed);
        lock(&self.first_error).get_or_insert_with(|| error.to_string());
    }

    /// The number of messages acknowledged so far.
    pub(crate) fn messages(&self) -> u64 {
        self.messages.load(Ordering::Relaxed)
    }

    /// Waits for the tasks of the load, and reports.
    pub(crate) async fn finish(&self, plan: &Plan, mut tasks: JoinSet<()>) -> Report {
        tokio::time::sleep_until(self.from.into()).await;
        let cpu_before_s = usage::cpu_s(&plan.pids);
        let end: tokio::time::Instant = self.until.into();
        // A fill ends when all messages are sent. A timed load ends at its deadline, and its CPU time is sampled then.
        tokio::time::timeout_at(end, joined(&mut tasks)).await.ok();
        let ended = Instant::now().min(self.until);
        let cpu_s = usage::cpu_s(&plan.pids) - cpu_before_s;
        tokio::time::timeout_at(end + GRACE, joined(&mut tasks))
            .await
            .ok();
        self.report(plan, ended.saturating_duration_since(self.from), cpu_s)
    }

    fn report(&self, plan: &Plan, counted: Duration, cpu_s: f64) -> Report {
        let messages = self.messages();
        let per_100k = || cpu_s * 100_000.0 / messages.max(1) as f64;
        Report {
            name: plan.name.clone(),
            messages,
            messages_per_s: messages as f64 / counted.as_secs_f64().max(f64::EPSILON),
            latency: Latency::from_histogram(&lock(&self.latency)),
            errors: self.errors.load(Ordering::Relaxed),
            first_error: lock(&self.first_error).clone(),
            cpu_s_per_100k: (!plan.pids.is_empty()).then(per_100k),
        }
    }
}

/// A connection that reconnects after an error, with a delay.
pub(crate) struct ReconnectingClient<'a> {
    endpoint: &'a str,
    connection: Option<Connection>,
}

impl<'a> ReconnectingClient<'a> {
    /// Connects at the first call.
    pub(crate) fn to(endpoint: &'a str) -> Self {
        Self {
            endpoint,
            connection: None,
        }
    }

    /// One call. Errors are recorded, and give `None`.
    pub(crate) async fn call(&mut self, request: &[u8], recorder: &Recorder) -> Option<&[u8]> {
        match self.attempt(request).await {
            Ok(()) => self.connection.as_ref().map(Connection::body),
            Err(error) => {
                recorder.error(&error);
                if !matches!(error, CallError::ErrorStatus { .. }) {
                    self.connection = None;
                }
                tokio::time::sleep(ERROR_DELAY).await;
                None
            }
        }
    }

    async fn attempt(&mut self, request: &[u8]) -> Result<(), CallError> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(self.endpoint).await?,
        };
        self.connection
            .insert(connection)
            .call(request)
            .await
            .map(|_| ())
    }
}

/// Sleeps unless `duration` is zero; Tokio would wait for its next millisecond tick.
async fn pause_for(duration: Duration) {
    if !duration.is_zero() {
        tokio::time::sleep(duration).await;
    }
}

async fn joined(tasks: &mut JoinSet<()>) {
    while tasks.join_next().await.is_some() {}
}

/// The process's monotonic time in nanoseconds, for timestamps in message bodies.
pub(crate) fn now_ns() -> u64 {
    static STARTED: OnceLock<Instant> = OnceLock::new();
    let started = STARTED.get_or_init(Instant::now);
    u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX)
}

/// A number that is unique across runs, for deduplication IDs and partition keys.
pub(crate) fn unique() -> u64 {
    static NEXT: OnceLock<AtomicU64> = OnceLock::new();
    let next = NEXT.get_or_init(|| {
        let since_epoch = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        AtomicU64::new(u64::try_from(since_epoch.as_nanos()).unwrap_or_default())
    });
    next.fetch_add(1, Ordering::Relaxed)
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    // The counters remain valid after a panic in another thread.
    mutex
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}
