//! Distributes stored messages to the subscriptions of large topics, for the partitions that this node leads. Topics
//! are served round-robin, one page of subscriptions at a time.
//!
//! All progress is stored in the partition, so the worker can be cancelled at any point.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use levada_broker::{PendingFanOut, RouteError};
use levada_host::Host;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use crate::publisher::stored::send_page;

/// Maximum total size of one page's copies. Together, the pages take at most a sixteenth of the memory pool.
const PAGE_BYTES_MAX: usize = 32 << 20;
const CONCURRENT_PAGES_MAX: usize = 8;
/// Fan-outs slow down while this many delivery queues wait for a worker, because each waiting queue uses memory.
const WAITING_QUEUES_MAX: usize = 8_192;
/// The pause between pages while push workers are behind. Fan-outs do not stop completely, because other topics may be
/// causing the backlog.
const BACKPRESSURE_DELAY: Duration = Duration::from_secs(2);
/// The pause while the partition's outboxes are too full for another page of copies.
const DRAIN_DELAY: Duration = Duration::from_millis(20);
/// The pause after an error, or while the topic's owner is over its quota.
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct FanOutWorker<'a> {
    pub(crate) host: &'a Host,
    /// Maximum number of subscriptions per page.
    pub(crate) page_max: usize,
    /// Counts the copies that queue policies denied.
    pub(crate) denied: &'a AtomicU64,
    /// The number of delivery queues that wait for a worker.
    pub(crate) waiting: &'a AtomicUsize,
    /// Set to the number of unfinished fan-outs.
    pub(crate) backlog: &'a AtomicUsize,
}

impl FanOutWorker<'_> {
    pub(crate) async fn run(&self) -> Infallible {
        let broker = self.host.broker();
        let key = |pending: &PendingFanOut| (pending.topic, pending.partition);
        let mut paused = BTreeMap::new();
        loop {
            let mut pending = broker.topics().pending_fan_outs();
            self.backlog.store(
                pending.iter().map(|one| one.backlog).sum(),
                Ordering::Relaxed,
            );
            paused.retain(|_, until| *until > Instant::now());
            pending.retain(|one| !paused.contains_key(&key(one)));
            if pending.is_empty() {
                match paused.values().min() {
                    Some(until) => timeout_at(*until, broker.topics().fan_out_added())
                        .await
                        .unwrap_or_default(),
                    None => broker.topics().fan_out_added().await,
                }
            }
            let pages = stream::iter(pending).map(|one| async move {
                let pause = self.step(&one).await.unwrap_or_else(|error| {
                    warn!(topic = one.topic, %error, "failed to send a published message to its next subscriptions; will retry");
                    RETRY_DELAY
                });
                (key(&one), Instant::now() + pause)
            });
            paused.extend(
                pages
                    .buffer_unordered(CONCURRENT_PAGES_MAX)
                    .collect::<Vec<_>>()
                    .await,
            );
        }
    }

    /// Sends a stored message to one page of subscriptions, and returns the delay before the next page.
    async fn step(&self, pending: &PendingFanOut) -> Result<Duration, RouteError> {
        let broker = self.host.broker();
        if !broker.topics().has_capacity_for_page(pending.partition) {
            return Ok(DRAIN_DELAY);
        }
        let record = broker.topics().fan_out_record(pending).await?;
        let bytes_max = broker
            .memory()
            .scale(PAGE_BYTES_MAX, 16 * CONCURRENT_PAGES_MAX as u64);
        let mut size = self
            .page_max
            .min((bytes_max / record.payload.len().max(1)).max(1));
        loop {
            let page = broker.topics().fan_out_page(pending, size).await?;
            let has_pushes = page
                .subscribers
                .subscriptions
                .iter()
                .any(|one| one.row.queue != 0);
            match send_page(self.host, self.denied, pending, &page, &record).await? {
                Ok(true)
                    if has_pushes && self.waiting.load(Ordering::Relaxed) > WAITING_QUEUES_MAX =>
                {
                    return Ok(BACKPRESSURE_DELAY);
                }
                Ok(true) => return Ok(Duration::ZERO),
                Ok(false) => return Ok(RETRY_DELAY),
                // Over quota: retry with a smaller page. The minimum is 2, because a single copy needs no reservation
                // and would bypass the quota.
                Err(_) if size > 2 => size = (size / 8).max(2),
                Err(_) => return Ok(RETRY_DELAY),
            }
        }
    }
}
