//! Decides when to receive, and divides the messages into batches.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use levada_host::Host;
use levada_host::delivery::{DeliveryError, Permit};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::batch::Shared;
use super::deleter::{self, DELETIONS_MAX};
use super::lease::Lease;
use super::limiter::{BatchStats, Limiter};
use super::receiver::Receiver;
use super::{QueueHandler, QueueSettings, QueueSource};
use crate::limits::{BatchLimit, route_bytes_max};
use crate::retry::RetryPolicy;
use crate::supervisor::resume_panic;
use crate::worker::{ConfigSource, Worker, run};

/// Bytes of messages that are received before the first of them is handled.
const RECEIVED_BYTES_MAX: usize = 32 << 20;
/// The pause after a batch was released without an attempt. It leaves the memory to routes that can make progress.
const RELEASE_BACKOFF: RetryPolicy =
    RetryPolicy::new(Duration::from_millis(100), Duration::from_secs(20));

/// Runs while `configs` has a configuration, and then waits for the batches in flight.
pub async fn drain_queue<H: QueueHandler, S: ConfigSource<Config = H::Config> + Send + 'static>(
    host: &Arc<Host>,
    configs: S,
    handler: H,
) {
    let (deletions, pending) = mpsc::channel(DELETIONS_MAX);
    let poll = async move {
        let shared = Arc::new(Shared {
            host: Arc::clone(host),
            handler,
            configs,
            deletions,
        });
        let mut poller = Poller {
            shared: &shared,
            receiver: Receiver::new(Arc::clone(host)),
            tasks: JoinSet::new(),
            bytes: 0,
            limiter: Limiter::default(),
            backoff: None,
        };
        // `report` never returns an error.
        let _ = run(host.broker().shutdown(), &shared.configs, &mut poller).await;
        poller.tasks.join_all().await;
    };
    join(poll, deleter::run(host, pending)).await;
}

struct Poller<'a, H: QueueHandler, S> {
    shared: &'a Arc<Shared<H, S>>,
    receiver: Receiver,
    tasks: JoinSet<BatchStats>,
    /// The memory of the tasks.
    bytes: usize,
    limiter: Limiter,
    backoff: Option<Backoff<H::Config>>,
}

/// Consecutive releases under one configuration.
struct Backoff<C> {
    config: C,
    count: u32,
    until: Instant,
}

impl<H: QueueHandler, S: ConfigSource<Config = H::Config> + Send + 'static> Poller<'_, H, S> {
    /// Collects finished batches, and waits until another one may start.
    async fn wait_for_capacity(&mut self, config: &H::Config) {
        self.backoff.take_if(|backoff| backoff.config != *config);
        loop {
            let settings = self.shared.handler.settings(config);
            let is_full = self
                .limiter
                .capacity(&settings.concurrency, self.tasks.len())
                == 0
                || self.bytes >= route_bytes_max(&self.shared.host);
            let until = self.backoff.as_ref().map(|backoff| backoff.until);
            let finished = match until.filter(|until| Instant::now() < *until) {
                _ if is_full => self.tasks.join_next().await,
                Some(until) => tokio::select! {
                    biased;
                    Some(finished) = self.tasks.join_next() => Some(finished),
                    () = sleep_until(until) => None,
                },
                None => self.tasks.try_join_next(),
            };
            let Some(stats) = finished.and_then(resume_panic) else {
                return;
            };
            self.observe(config, &settings, stats);
        }
    }

    fn observe(&mut self, config: &H::Config, settings: &QueueSettings, stats: BatchStats) {
        self.bytes -= stats.bytes;
        if stats.has_settled || stats.has_failed {
            self.backoff = None;
            return self.limiter.observe(&settings.concurrency, stats);
        }
        let count = match &self.backoff {
            Some(backoff) if Instant::now() < backoff.until => return,
            Some(backoff) => backoff.count.saturating_add(1),
            None => 1,
        };
        self.backoff = Some(Backoff {
            config: config.clone(),
            count,
            until: Instant::now() + RELEASE_BACKOFF.delay(count),
        });
    }

    fn spawn(&mut self, config: &H::Config, lease: Lease, slot: Option<H::Slot>) {
        self.bytes += lease.permit.bytes();
        let shared = Arc::clone(self.shared);
        self.tasks
            .spawn(shared.process(config.clone(), lease, slot));
    }

    /// Receives more messages until the batch is full, its window ends, memory is short or the worker stops.
    async fn gather(&mut self, lease: &mut Lease) {
        let (shared, start) = (self.shared, Instant::now());
        let (host, handler) = (&*shared.host, &shared.handler);
        let id = |source: &QueueSource| source.queue().map(|queue| queue.id);
        while let Some(config) = shared.configs.current() {
            shared.check(&config, lease.renew(host).await);
            let settings = handler.settings(&config);
            let end = start + settings.window;
            let space = lease.space(settings.batch);
            let Some(space) = space.filter(|_| Instant::now() < end && !self.receiver.was_short)
            else {
                return;
            };
            tokio::select! {
                biased;
                () = lease.interrupted(host) => return,
                () = shared.configs.changed(&config) => continue,
                () = sleep_until(end.min(lease.renew_at)) => continue,
                waited = self.receiver.wait(&lease.source, space.records) => if waited.is_err() { return },
            }
            // The queue may have been recreated.
            let source = handler.source(&config).ok();
            let source = source.filter(|source| id(source) == id(&lease.source));
            let Some(source) = source.filter(|_| handler.authorize(&config)) else {
                return;
            };
            let (permit, handles) = (lease.permit.split(0), lease.handles());
            let received = tokio::select! {
                biased;
                received = self.receiver.receive(&source, &settings, space, permit) => received,
                never = shared.renew(&config, lease, &handles) => match never {},
            };
            match received {
                Ok(more) => more.into_iter().for_each(|more| lease.append(more)),
                Err(error) => return shared.check::<()>(&config, Err(error)),
            }
        }
    }
}

impl<H: QueueHandler, S: ConfigSource<Config = H::Config> + Send + 'static> Worker<H::Config>
    for Poller<'_, H, S>
{
    type Batch = Permit;
    /// `None` if the handler has reported it.
    type Error = Option<DeliveryError>;

    async fn read(&mut self, config: &H::Config) -> Result<Permit, Self::Error> {
        let handler = &self.shared.handler;
        self.receiver.slot = None;
        self.wait_for_capacity(config).await;
        handler.ready(config).await;
        let (source, settings) = (handler.source(config)?, handler.settings(config));
        if source.queue().is_none() || !handler.has_error(config) {
            self.receiver.wait(&source, settings.batch.records).await?;
        }
        // Batches that failed meanwhile lower the limit.
        self.wait_for_capacity(config).await;
        Ok(self.receiver.acquire(&source, &settings).await)
    }

    async fn deliver(&mut self, config: &H::Config, permit: Permit) -> Result<(), Self::Error> {
        let handler = &self.shared.handler;
        let (source, settings) = (handler.source(config)?, handler.settings(config));
        if !handler.authorize(config) {
            return Err(None);
        }
        let capacity = self
            .limiter
            .capacity(&settings.concurrency, self.tasks.len());
        let slots = handler.try_reserve(config, capacity);
        let mut tasks = slots.len();
        if tasks == 0 {
            return Ok(());
        }
        if settings.prefetches && !source.is_fifo() {
            tasks = capacity.min(tasks + self.limiter.prefetch(tasks));
        }
        let limit = BatchLimit {
            records: settings.batch.records.saturating_mul(tasks),
            bytes: RECEIVED_BYTES_MAX.min(settings.batch.bytes.saturating_mul(tasks)),
        };
        let received = self.receiver.receive(&source, &settings, limit, permit);
        let mut leases = received.await?;
        handler.report(config, None);
        let mut slots = slots.into_iter();
        let last = leases.pop();
        for lease in leases {
            self.spawn(config, lease, slots.next());
        }
        let Some(mut last) = last else { return Ok(()) };
        // The last task takes all that is left, to stay within the concurrency limit.
        while tasks > 1 && !source.is_fifo() && !last.fits(settings.batch) {
            self.spawn(config, last.take(settings.batch), slots.next());
            tasks -= 1;
        }
        let has_window = !settings.window.is_zero() && last.space(settings.batch).is_some();
        let slot = slots.next().filter(|_| !has_window);
        drop(slots);
        if has_window {
            self.gather(&mut last).await;
        }
        self.spawn(config, last, slot);
        Ok(())
    }

    async fn report(&mut self, config: &H::Config, error: Self::Error) -> Result<(), Self::Error> {
        self.shared.check(config, error.map_or(Ok(()), Err));
        Ok(())
    }
}
