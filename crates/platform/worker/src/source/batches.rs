//! Passes the messages of a local or remote queue to a handler, in concurrent batches.
//!
//! Messages are leased until their batch has finished. A FIFO queue returns no further message of a group meanwhile, so
//! concurrent batches never share a group.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use levada_broker::{Broker, WorkGuard};
use levada_types::limits::RECEIVE_MESSAGES_MAX;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep};

use crate::lease::LEASE_RENEWAL;
use crate::limits::Batching;
use crate::retry::Disposition;
use crate::worker::{ConfigSource, Worker, run};

/// Concurrent batches of one queue.
const BATCHES_MAX: usize = 16;
/// The size that a receive must expect of each message.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// The pause after a batch that settled nothing. It limits the load that a broken target causes.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

/// A queue with the handler of its messages.
pub trait BatchQueue: ConfigSource<Config: Clone> + Send + 'static {
    /// A received message.
    type Message: Send + Sync;

    /// The memory that a message uses.
    fn size(message: &Self::Message) -> usize;

    /// How messages are collected.
    fn batching(&self, config: &Self::Config) -> Batching;

    /// Waits until the queue may have a message. It can be cancelled.
    fn wait(&self, config: &Self::Config, was_empty: bool) -> impl Future<Output = ()> + Send;

    /// Receives up to `max` messages for one [`LEASE`](crate::LEASE). `None` after an error, which it has reported.
    fn receive(
        &self,
        config: &Self::Config,
        max: usize,
    ) -> impl Future<Output = Option<Vec<Self::Message>>> + Send;

    /// Extends the lease.
    fn renew(
        &self,
        config: &Self::Config,
        messages: &[Self::Message],
    ) -> impl Future<Output = ()> + Send;

    /// Delivers a batch, and returns a result for each message.
    fn handle(
        &self,
        config: &Self::Config,
        messages: &[Self::Message],
    ) -> impl Future<Output = Vec<Disposition>> + Send;

    /// Deletes messages, or hides them until their retry. After an error, they return when their lease expires.
    fn finish(
        &self,
        config: &Self::Config,
        messages: &[Self::Message],
        results: &[Disposition],
    ) -> impl Future<Output = ()> + Send;
}

/// Runs while `queue` has a configuration, and then waits for the batches in flight.
pub async fn drain_batches<Q: BatchQueue>(broker: &Broker, queue: Q) {
    let shared = Arc::new(Shared {
        broker: broker.clone(),
        queue,
        bytes: AtomicUsize::new(0),
    });
    let mut poller = Poller {
        shared: &shared,
        tasks: JoinSet::new(),
        was_empty: false,
    };
    // `report` never returns an error.
    let _ = run(broker.shutdown(), &shared.queue, &mut poller).await;
    poller.tasks.join_all().await;
}

struct Shared<Q> {
    broker: Broker,
    queue: Q,
    /// The size of the batches in flight.
    bytes: AtomicUsize,
}

impl<Q: BatchQueue> Shared<Q> {
    fn is_running(&self, config: &Q::Config) -> bool {
        !self.broker.shutdown().has_begun() && self.queue.current().as_ref() == Some(config)
    }

    fn has_capacity(&self, config: &Q::Config) -> bool {
        self.bytes.load(Relaxed) < self.queue.batching(config).in_flight_bytes_max
    }

    /// Receives until the batch is full, or the queue is empty and the window has ended.
    async fn collect(&self, config: &Q::Config) -> Option<Vec<Q::Message>> {
        let Batching {
            limit,
            window,
            in_flight_bytes_max,
        } = self.queue.batching(config);
        let receive_max =
            (in_flight_bytes_max / MESSAGE_BYTES_MAX).clamp(1, RECEIVE_MESSAGES_MAX as usize);
        let (mut batch, mut bytes, start) = (Vec::new(), 0, Instant::now());
        let mut renew_at = start + LEASE_RENEWAL;
        while batch.len() < limit.records
            && bytes < limit.bytes.min(in_flight_bytes_max)
            && self.is_running(config)
        {
            let max = receive_max.min(limit.records - batch.len());
            let messages = match self.queue.receive(config, max).await {
                None if batch.is_empty() => return None,
                None => break,
                Some(messages) => messages,
            };
            let count = messages.len();
            bytes += messages.iter().map(Q::size).sum::<usize>();
            batch.extend(messages);
            if batch.is_empty() || (count < max && start.elapsed() >= window) {
                break;
            }
            if count == 0 {
                tokio::select! {
                    () = self.queue.wait(config, true) => {}
                    () = self.queue.pause(config, renew_at.min(start + window) - Instant::now()) => {}
                    () = self.broker.shutdown().begun() => {}
                }
            }
            if Instant::now() >= renew_at {
                renew_at = Instant::now() + LEASE_RENEWAL;
                self.queue.renew(config, &batch).await;
            }
        }
        self.bytes.fetch_add(bytes, Relaxed);
        Some(batch)
    }

    /// Returns whether any message was settled.
    async fn process(&self, config: &Q::Config, batch: Vec<Q::Message>) -> bool {
        let renew = async {
            loop {
                sleep(LEASE_RENEWAL).await;
                self.queue.renew(config, &batch).await;
            }
        };
        let results = tokio::select! {
            biased;
            results = self.queue.handle(config, &batch) => results,
            never = renew => never,
            () = self.broker.shutdown().expired() => vec![Disposition::RetryAfter(Duration::ZERO); batch.len()],
        };
        self.queue.finish(config, &batch, &results).await;
        self.bytes
            .fetch_sub(batch.iter().map(Q::size).sum(), Relaxed);
        results
            .iter()
            .any(|result| matches!(result, Disposition::Settled(_)))
    }

    /// Processes a batch, and further ones while there is a backlog.
    async fn drain(
        self: Arc<Self>,
        config: Q::Config,
        mut batch: Vec<Q::Message>,
        work: WorkGuard,
    ) {
        while !batch.is_empty() {
            let Batching { limit, window, .. } = self.queue.batching(&config);
            // Concurrent windows would divide the messages among partial batches.
            let has_backlog = batch.len() == limit.records && window.is_zero();
            if !self.process(&config, batch).await {
                drop(work);
                return self.queue.pause(&config, FAILURE_PAUSE).await;
            }
            if !has_backlog || !self.has_capacity(&config) {
                return;
            }
            batch = self.collect(&config).await.unwrap_or_default();
        }
    }
}

struct Poller<'a, Q> {
    shared: &'a Arc<Shared<Q>>,
    tasks: JoinSet<()>,
    was_empty: bool,
}

impl<Q: BatchQueue> Worker<Q::Config> for Poller<'_, Q> {
    type Batch = ();
    type Error = ();

    async fn read(&mut self, config: &Q::Config) -> Result<(), ()> {
        while (self.tasks.len() >= BATCHES_MAX || !self.shared.has_capacity(config))
            && let Some(result) = self.tasks.join_next().await
        {
            // The supervisor reports the panic and restarts the worker.
            if let Err(Ok(panic)) = result.map_err(JoinError::try_into_panic) {
                std::panic::resume_unwind(panic);
            }
        }
        self.shared
            .queue
            .wait(config, std::mem::take(&mut self.was_empty))
            .await;
        Ok(())
    }

    async fn deliver(&mut self, config: &Q::Config, (): ()) -> Result<(), ()> {
        let batch = self.shared.collect(config).await.ok_or(())?;
        self.was_empty = batch.is_empty();
        if !self.was_empty {
            let work = self.shared.broker.shutdown().track_long_work();
            self.tasks
                .spawn(Arc::clone(self.shared).drain(config.clone(), batch, work));
        }
        Ok(())
    }

    async fn report(&mut self, _: &Q::Config, (): ()) -> Result<(), ()> {
        Ok(())
    }
}
