//! Polls the queue of an event source mapping.
//!
//! Workers are reserved before messages are received, so a function without workers adds no receive counts. Failed
//! messages return when their visibility timeout expires.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use levada_broker::{Queue, RouteError};
use levada_types::QueueId;
use levada_types::limits::RECEIVE_MESSAGES_MAX;
use levada_worker::{LEASE, QueueSource, Worker};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::debug;

use crate::dispatch::pool::Reservation;
use crate::limits::BATCH_EVENT_BYTES_MAX;
use crate::workers::context::{
    AUTHORIZE_INTERVAL, ConfigWatch, MappingConfig, Updates, WorkerContext, updated,
};
use crate::workers::deleter::Deleter;
use crate::workers::limiter::{BatchStats, Limiter};
use crate::workers::queue_batch::{Held, Message, bytes, take_batch};

/// Concurrent receives of one mapping.
const RECEIVES_MAX: usize = 16;
/// Bytes of messages at which one round of receives ends.
const ROUND_BYTES_MAX: usize = 32 << 20;

/// Runs until the mapping stops and its batches in flight have finished.
pub(crate) async fn run(cx: WorkerContext, mut updates: Updates) {
    let Some(config) = updates.borrow().clone() else {
        return;
    };
    let (deleter, deleting) =
        Deleter::spawn(Arc::clone(&cx.host), QueueId(config.mapping.source_id));
    let watch = ConfigWatch(cx, updates.clone());
    let mut poller = Poller {
        watch: &watch,
        deleter,
        running: JoinSet::new(),
        bytes_in_flight: 0,
        limiter: Limiter::default(),
        source: QueueSource::default(),
    };
    // A mapping can be disabled and enabled again before the reconciler notices.
    while updates.borrow_and_update().is_some() {
        let _ = levada_worker::run(watch.0.broker.shutdown(), &watch, &mut poller).await;
        updated(&mut updates).await;
    }
    while poller.running.join_next().await.is_some() {}
    drop(poller);
    let _ = deleting.await;
}

struct Poller<'a> {
    watch: &'a ConfigWatch,
    deleter: Deleter,
    running: JoinSet<BatchStats>,
    bytes_in_flight: usize,
    limiter: Limiter,
    source: QueueSource,
}

impl Poller<'_> {
    /// Collects finished batches, and waits until another one may start.
    async fn wait_for_capacity(&mut self, config: &MappingConfig) {
        loop {
            let is_full = self.limiter.capacity(&config.mapping, self.running.len()) == 0
                || self.bytes_in_flight >= self.watch.0.read_ahead_bytes_max();
            let stats = if is_full {
                self.running.join_next().await
            } else {
                self.running.try_join_next()
            };
            let Some(stats) = stats else { return };
            if let Ok(stats) = stats {
                self.bytes_in_flight -= stats.bytes;
                self.limiter.observe(stats);
            }
            if self.running.is_empty() {
                self.bytes_in_flight = 0;
            }
        }
    }
}

impl Worker<Arc<MappingConfig>> for Poller<'_> {
    /// The queue, and the version and alias to invoke.
    type Batch = (Arc<Queue>, Vec<String>);
    type Error = String;

    async fn read(&mut self, config: &Arc<MappingConfig>) -> Result<Self::Batch, String> {
        let (cx, mapping, groups) = (&self.watch.0, &config.mapping, config.worker_groups());
        self.wait_for_capacity(config).await;
        // Released at once, because the queue may stay empty.
        drop(cx.pool.reserve(&groups).await);
        let queue = cx.broker.queue(QueueId(mapping.source_id));
        let queue = queue.ok_or_else(|| format!("the queue {} was deleted", mapping.source_arn))?;
        let ready = self.source.wait(&cx.broker, &queue);
        ready.await.map_err(|error| error.to_string())?;

        // Batches that failed meanwhile lower the limit.
        self.wait_for_capacity(config).await;
        Ok((queue, groups))
    }

    async fn deliver(
        &mut self,
        config: &Arc<MappingConfig>,
        (queue, groups): Self::Batch,
    ) -> Result<(), String> {
        let ConfigWatch(cx, updates) = self.watch;
        if cx.authorize(config).is_err() {
            tokio::time::sleep(AUTHORIZE_INTERVAL).await;
            return Ok(());
        }
        let capacity = self.limiter.capacity(&config.mapping, self.running.len());
        let batches = claim(
            cx,
            (config, updates),
            &queue,
            (capacity, &self.limiter, &groups),
        )
        .await;
        let batches = batches.map_err(|error| error.to_string())?;
        self.source.was_empty = batches.is_empty();
        for (reservation, held) in batches {
            self.bytes_in_flight += bytes(&held.messages);
            let context = (cx.clone(), updates.clone(), Arc::clone(config));
            let worker = reservation.map(|reservation| (reservation, groups.clone()));
            self.running
                .spawn(held.process(context, worker, self.deleter.clone()));
        }
        Ok(())
    }

    async fn report(&mut self, config: &Arc<MappingConfig>, error: String) -> Result<(), String> {
        let mapping = &config.mapping.uuid;
        debug!(mapping, error, "failed to receive messages");
        self.watch.0.pool.record_result(mapping, Some(error));
        Ok(())
    }
}

/// Batches with their reserved workers. A batch without one waits for the next idle worker.
type Batches = Vec<(Option<Reservation>, Held)>;

/// Reserves idle workers and receives messages for them.
async fn claim(
    cx: &WorkerContext,
    (config, updates): (&MappingConfig, &Updates),
    queue: &Arc<Queue>,
    (capacity, limiter, groups): (usize, &Limiter, &[String]),
) -> Result<Batches, RouteError> {
    let mapping = &config.mapping;
    let batch = mapping.batch_size.max(1) as usize;
    // A weighted alias chooses a version for each batch.
    let is_weighted = config.function.is_weighted(mapping.qualifier.as_deref());
    let capacity = if is_weighted {
        capacity.min(1)
    } else {
        capacity
    };
    let has_window = mapping.window_secs > 0;
    let receiver = Receiver { cx, queue };
    let held = |messages| Held::new(&cx.broker, queue, messages);
    if queue.settings.fifo {
        // Each receive returns distinct message groups, in order.
        let reservations = cx.pool.try_reserve_many(groups, capacity.min(RECEIVES_MAX));
        let receives = reservations.into_iter().map(|reservation| async {
            // An error must not discard the messages of other receives.
            let received = receiver.receive(batch).await.unwrap_or_default();
            (Some(reservation), held(received))
        });
        let mut batches = join_all(receives).await;
        batches.retain(|(_, held)| !held.messages.is_empty());
        return Ok(batches);
    }
    let reservations = cx.pool.try_reserve_many(groups, capacity);
    if reservations.is_empty() {
        return Ok(Vec::new());
    }
    let free = reservations.len();
    let tasks = free + limiter.prefetch(free).min(capacity - free);
    let bytes_max = BATCH_EVENT_BYTES_MAX
        .saturating_mul(tasks)
        .min(ROUND_BYTES_MAX)
        .min(cx.read_ahead_bytes_max());
    let mut messages = receiver
        .receive_many(batch.saturating_mul(tasks), bytes_max)
        .await?;
    if has_window
        && (1..batch).contains(&messages.len())
        && bytes(&messages) < BATCH_EVENT_BYTES_MAX
    {
        // Releases the workers for the duration of the batching window.
        drop(reservations);
        return Ok(vec![(
            None,
            receiver.gather(held(messages), updates.clone()).await,
        )]);
    }
    // Batches without a worker wait for one. The last task takes all that is left, to stay within the concurrency limit.
    let (mut reservations, mut batches) = (reservations.into_iter(), Vec::new());
    while !messages.is_empty() {
        let share = if batches.len() + 1 < tasks {
            take_batch(&mut messages, mapping.batch_size)
        } else {
            std::mem::take(&mut messages)
        };
        batches.push((reservations.next(), held(share)));
    }
    Ok(batches)
}

/// Receives messages for one mapping.
struct Receiver<'a> {
    cx: &'a WorkerContext,
    queue: &'a Arc<Queue>,
}

impl Receiver<'_> {
    async fn receive(&self, max: usize) -> Result<Vec<Message>, RouteError> {
        let options = QueueSource::lease(max);
        let host = &self.cx.host;
        host.ports
            .queues()?
            .receive(host, self.queue, options)
            .await
    }

    /// Receives up to `max` available messages, and stops once they have `bytes_max` bytes.
    async fn receive_many(&self, max: usize, bytes_max: usize) -> Result<Vec<Message>, RouteError> {
        // The first messages must not become visible while more are received.
        let deadline = Instant::now() + LEASE / 4;
        let mut messages = self.receive(max).await?;
        let whole = RECEIVE_MESSAGES_MAX as usize;
        while (1..max).contains(&messages.len())
            && messages.len().is_multiple_of(whole)
            && Instant::now() < deadline
        {
            let (before, bytes) = (messages.len(), bytes(&messages));
            // Assumes that the next messages are as large as those so far.
            let fitting = bytes_max.saturating_sub(bytes).div_ceil(bytes / before);
            let left = (max - before).min(fitting);
            let more = left.div_ceil(whole).min(RECEIVES_MAX);
            let receives = (0..more).map(|index| self.receive(left - index * whole));
            for received in join_all(receives).await {
                // An error must not discard the messages already received.
                messages.extend(received.unwrap_or_default());
            }
            if messages.len() == before {
                break;
            }
        }
        Ok(messages)
    }

    /// Receives more messages until the batch is full, the window ends or the mapping stops.
    async fn gather(&self, mut held: Held, mut updates: Updates) -> Held {
        let (cx, start) = (self.cx, Instant::now());
        let mut was_empty = false;
        while let Some(config) = cx.current(&mut updates)
            && cx.authorize(&config).is_ok()
        {
            let end = start + Duration::from_secs(config.mapping.window_secs.into());
            let count = (config.mapping.batch_size as usize).saturating_sub(held.messages.len());
            let capacity = BATCH_EVENT_BYTES_MAX.saturating_sub(bytes(&held.messages));
            let now = Instant::now();
            if count == 0 || capacity == 0 || now >= end {
                break;
            }
            if now >= held.renew_at {
                held.renew(&cx.broker).await;
            } else if was_empty {
                was_empty = false;
                let wait = end.min(held.renew_at) - now;
                tokio::select! {
                    waited = cx.broker.await_claimable(self.queue, true, wait) => if waited.is_err() { break },
                    () = updated(&mut updates) => {}
                }
            } else {
                let Ok(more) = self.receive_many(count, capacity).await else {
                    break;
                };
                was_empty = more.is_empty();
                held.messages.extend(more);
            }
        }
        held
    }
}
