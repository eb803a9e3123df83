//! Passes leased messages to the handler, and deletes, hides or releases them.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use levada_host::Host;
use levada_host::delivery::DeliveryError;
use levada_types::SpanContext;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use super::deleter::Deletion;
use super::lease::{Handle, LEASE, LEASE_RENEWAL, Lease};
use super::limiter::BatchStats;
use super::{QueueHandler, QueueSource};
use crate::retry::Disposition;
use crate::worker::ConfigSource;

/// How long messages wait for a slot before they return to the queue.
const SLOT_WAIT_MAX: Duration = Duration::from_secs(3_600);

/// The state that the tasks of one worker share.
pub(super) struct Shared<H, S> {
    pub(super) host: Arc<Host>,
    pub(super) handler: H,
    pub(super) configs: S,
    pub(super) deletions: mpsc::Sender<Deletion>,
}

impl<H: QueueHandler, S: ConfigSource<Config = H::Config> + Send + 'static> Shared<H, S> {
    /// Reports a failed request to the queue. Its messages return when their lease expires.
    pub(super) fn check<T>(&self, config: &H::Config, result: Result<T, DeliveryError>) {
        if let Err(error) = result {
            debug!(
                error = error.message,
                "a request to a worker's queue failed"
            );
            self.handler.report(config, Some(&error));
        }
    }

    /// Renews the lease of `handles` until it is cancelled.
    pub(super) async fn renew(
        &self,
        config: &H::Config,
        lease: &mut Lease,
        handles: &[Handle],
    ) -> Infallible {
        loop {
            sleep_until(lease.renew_at).await;
            let next = Instant::now() + LEASE_RENEWAL;
            self.check(config, lease.source.hide(&self.host, handles, LEASE).await);
            // A cancelled renewal remains due.
            lease.renew_at = next;
        }
    }

    /// Handles the messages in order, one batch at a time. `slot` is for the first batch.
    pub(super) async fn process(
        self: Arc<Self>,
        mut config: H::Config,
        mut lease: Lease,
        mut slot: Option<H::Slot>,
    ) -> BatchStats {
        let mut stats = BatchStats {
            bytes: lease.permit.bytes(),
            ..BatchStats::default()
        };
        while !lease.entries.is_empty() {
            if slot.is_none() {
                slot = self.reserve(&mut config, &mut lease).await;
            }
            let Some(slot) = slot.take() else { break };
            let since = Instant::now();
            let results = self.attempt(&config, slot, &mut lease).await;
            stats.elapsed += since.elapsed();
            let is_settled = |result: &_| matches!(result, Some(Disposition::Settled(_)));
            let has_failed = |result: &_| matches!(result, Some(Disposition::RetryAfter(_)));
            stats.has_settled |= results.iter().any(is_settled);
            stats.has_failed |= results.iter().any(has_failed);
            // Later messages of a group must not overtake an unsettled one.
            let is_blocked = lease.source.is_fifo() && !results.iter().all(is_settled);
            if is_blocked || results.iter().any(Option::is_none) {
                break;
            }
        }
        lease.source.release(&self.host, &lease.handles()).await;
        drop(lease);
        let pause = self.handler.settings(&config).failure_pause;
        if stats.has_failed && !stats.has_settled && !pause.is_zero() {
            self.configs.pause(&config, pause).await;
        }
        stats
    }

    /// Waits for a slot, and updates `config`.
    async fn reserve(&self, config: &mut H::Config, lease: &mut Lease) -> Option<H::Slot> {
        let deadline = Instant::now() + SLOT_WAIT_MAX;
        loop {
            self.check(config, lease.renew(&self.host).await);
            if let Some(current) = self.configs.current() {
                *config = current;
            }
            if lease.entries.is_empty()
                || Instant::now() >= deadline
                || !self.handler.authorize(config)
            {
                return None;
            }
            tokio::select! {
                biased;
                slot = self.handler.reserve(config) => return slot,
                () = lease.interrupted(&self.host) => return None,
                () = sleep_until(lease.renew_at) => {}
            }
        }
    }

    /// Handles the next batch of `lease`.
    async fn attempt(
        &self,
        config: &H::Config,
        slot: H::Slot,
        lease: &mut Lease,
    ) -> Vec<Option<Disposition>> {
        let (host, handles) = (&*self.host, lease.handles());
        let batch = lease.take(self.handler.settings(config).batch);
        let entries = batch.entries.into_iter();
        let messages: Vec<_> = entries.map(|entry| entry.message).collect();
        let spans: Vec<_> = messages.iter().map(|message| message.span).collect();
        let interrupted = Some(Disposition::RetryAfter(Duration::ZERO));
        let mut results = tokio::select! {
            biased;
            results = self.handler.handle(config, slot, messages, &batch.permit) => results,
            never = self.renew(config, lease, &handles) => match never {},
            () = host.broker().shutdown().expired() => vec![interrupted; spans.len()],
        };
        results.resize(spans.len(), interrupted);
        drop(batch.permit);
        let finished = handles
            .into_iter()
            .zip(spans)
            .zip(results.clone())
            .collect();
        let result = finish(host, &batch.source, &self.deletions, finished).await;
        self.check(config, result);
        results
    }
}

type Finished = ((Handle, Option<SpanContext>), Option<Disposition>);

async fn finish(
    host: &Host,
    source: &QueueSource,
    deletions: &mpsc::Sender<Deletion>,
    finished: Vec<Finished>,
) -> Result<(), DeliveryError> {
    let (mut settled, mut spans, mut released) = (Vec::new(), Vec::new(), Vec::new());
    let mut by_delay = BTreeMap::<_, Vec<_>>::new();
    for ((handle, span), result) in finished {
        match result {
            Some(Disposition::Settled(_)) => {
                settled.push(handle);
                spans.extend(span);
            }
            Some(Disposition::RetryAfter(delay)) => by_delay.entry(delay).or_default().push(handle),
            None => released.push(handle),
        }
    }
    let mut result = source.update_remote(host, &settled, None).await;
    if let Some(queue) = source.queue().filter(|_| !settled.is_empty()) {
        let deletion = Deletion {
            queue: Arc::clone(queue),
            receipts: settled.iter().filter_map(Handle::local).collect(),
            spans,
            _work: host.broker().shutdown().track_long_work(),
        };
        // The receiver outlives all senders.
        let _ = deletions.send(deletion).await;
    }
    let retries = by_delay
        .iter()
        .map(|(delay, handles)| source.hide(host, handles, *delay));
    for hidden in join_all(retries.collect::<Vec<_>>()).await {
        result = result.and(hidden.map(drop));
    }
    source.release(host, &released).await;
    result
}
