//! Sends records to their stream or queue in order, and retries until they are accepted. After a partial failure, only
//! the rejected records are resent, before any others. No record is dropped.

mod queue;
mod stream;

use std::sync::Arc;
use std::time::Duration;

use levada_client::{Client, Error};
use levada_types::Backoff;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{info, warn};

use crate::batch::Record;
use crate::config::Target;
use crate::limits;
use crate::status::Counters;

/// The shutdown deadline, once a shutdown has been requested.
pub(crate) type Stop = watch::Receiver<Option<Instant>>;

/// Sends to one target.
pub(crate) struct Sender {
    title: String,
    broker: Client,
    target: Target,
    /// The URL of a queue, once it was looked up.
    queue_url: Option<String>,
    counters: Arc<Counters>,
    stop: Stop,
    outage: Option<Outage>,
}

/// A period during which requests fail or are rejected.
struct Outage {
    since: Instant,
    logged_at: Option<Instant>,
}

/// The rejected records of a request.
struct Rejected {
    /// Their indexes in the call.
    indexes: Vec<usize>,
    /// The first reason.
    why: String,
    /// Whether throttling caused the rejection.
    is_throttled: bool,
}

/// Truncates a text for the log.
fn shortened(text: &str) -> String {
    text.chars().take(crate::limits::CAUSE_CHARS_MAX).collect()
}

impl Sender {
    pub(crate) fn new(
        title: String,
        broker: Client,
        target: Target,
        counters: Arc<Counters>,
        stop: Stop,
    ) -> Self {
        Self {
            title,
            broker,
            target,
            queue_url: None,
            counters,
            stop,
            outage: None,
        }
    }

    /// Sends records. Returns true once all are accepted, false if the agent has to end before that.
    pub(crate) async fn send(&mut self, records: &[Record]) -> bool {
        let mut rest = records;
        while !rest.is_empty() {
            let count = match self.target {
                Target::Stream(_) | Target::DeliveryStream(_) => rest.len(),
                Target::Queue(_) => queue::batch_len(rest),
            };
            let (call, after) = rest.split_at(count);
            if !self.send_call(call.iter().collect()).await {
                return false;
            }
            rest = after;
        }
        true
    }

    /// Sends the records of one call, and repeats it until all are accepted.
    async fn send_call(&mut self, mut records: Vec<&Record>) -> bool {
        let mut backoff = Backoff::new(limits::BACKOFF_MIN, limits::BACKOFF_MAX);
        let mut stop = self.stop.clone();
        loop {
            let outcome = tokio::select! {
                outcome = self.call(&records) => outcome,
                () = wait_for_deadline(&mut stop) => return false,
            };
            let (why, is_throttled) = match outcome {
                Ok(None) => {
                    self.count_sent(&records);
                    self.end_outage();
                    return true;
                }
                Ok(Some(rejected)) => {
                    let is_left = |index: &usize| rejected.indexes.contains(index);
                    let (left, done): (Vec<_>, Vec<_>) = records
                        .into_iter()
                        .enumerate()
                        .partition(|(index, _)| is_left(index));
                    let done: Vec<&Record> = done.into_iter().map(|(_, record)| record).collect();
                    records = left.into_iter().map(|(_, record)| record).collect();
                    if !done.is_empty() {
                        backoff.reset();
                        self.count_sent(&done);
                    }
                    Counters::add(&self.counters.retried, records.len());
                    (rejected.why, rejected.is_throttled)
                }
                Err(e) => {
                    Counters::add(&self.counters.retried, 1);
                    (e.to_string(), false)
                }
            };
            self.log_failure(&why, is_throttled);
            let wait: Duration = backoff.next_jittered(rand::random());
            tokio::select! {
                () = sleep(wait) => {}
                () = wait_for_deadline(&mut stop) => return false,
            }
        }
    }

    /// Sends one request. Returns `None` if no record was rejected.
    async fn call(&mut self, records: &[&Record]) -> Result<Option<Rejected>, Error> {
        match &self.target {
            Target::Stream(stream) => stream::put(&self.broker, stream, records).await,
            Target::DeliveryStream(stream) => stream::deliver(&self.broker, stream, records).await,
            Target::Queue(queue) => {
                let url = match &self.queue_url {
                    Some(url) => url,
                    None => {
                        let url = queue::url(&self.broker, queue).await?;
                        self.queue_url.insert(url)
                    }
                };
                let sent = queue::send(&self.broker, url, records).await;
                if matches!(sent, Err(Error::Service { .. })) {
                    // The queue may have been deleted and created again.
                    self.queue_url = None;
                }
                sent
            }
        }
    }

    fn count_sent(&self, records: &[&Record]) {
        Counters::add(&self.counters.sent, records.len());
        let bytes = records.iter().map(|record| record.data.len()).sum();
        Counters::add(&self.counters.bytes, bytes);
    }

    /// Logs a failure immediately, and then periodically while it lasts. Throttling is logged only if it persists.
    fn log_failure(&mut self, why: &str, is_throttled: bool) {
        let now = Instant::now();
        let outage = self.outage.get_or_insert(Outage {
            since: now,
            logged_at: None,
        });
        let is_due = match outage.logged_at {
            Some(logged_at) => now >= logged_at + limits::FAILURE_LOG_INTERVAL,
            None => !is_throttled || now >= outage.since + limits::FAILURE_LOG_INTERVAL,
        };
        if is_due {
            outage.logged_at = Some(now);
            warn!("{}: failed to send records, retrying: {why}", self.title);
        }
    }

    fn end_outage(&mut self) {
        if let Some(outage) = self.outage.take()
            && outage.logged_at.is_some()
        {
            let seconds = outage.since.elapsed().as_secs();
            info!("{}: sending resumed after {seconds} s", self.title);
        }
    }
}

/// Returns at the shutdown deadline.
async fn wait_for_deadline(stop: &mut Stop) {
    let deadline = match stop.wait_for(Option::is_some).await {
        Ok(deadline) => *deadline,
        // `run` has returned: there is no more time.
        Err(_) => None,
    };
    if let Some(deadline) = deadline {
        sleep_until(deadline).await;
    }
}
