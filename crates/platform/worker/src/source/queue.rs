//! Reads a queue for a worker. A received message is leased until the worker settles it or schedules its retry.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use levada_broker::{Broker, Queue, ReceiveOptions, ReceivedMessage, RouteError};
use levada_types::limits::RECEIVE_MESSAGES_MAX;
use levada_types::{Receipt, boxed};
use tokio::time::sleep;
use tracing::debug;

use crate::commit::delete;
use crate::lease::{LEASE, with_lease};
use crate::retry::Disposition;
use crate::worker::{ConfigSource, Worker, run};

/// The long-poll timeout.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The pause after a round that settled nothing. It limits the load that a broken target causes.
const IDLE_PAUSE: Duration = Duration::from_millis(50);

/// A worker's position in the cycle of waiting for messages and receiving them.
#[derive(Default)]
pub struct QueueSource {
    /// Whether the last receive found nothing, although the wait before it had ended.
    pub was_empty: bool,
}

impl QueueSource {
    /// Waits until the queue may have a message. It receives none, so it can be cancelled.
    ///
    /// # Errors
    /// The queue is unavailable.
    #[boxed]
    pub async fn wait(&mut self, broker: &Broker, queue: &Arc<Queue>) -> Result<(), RouteError> {
        broker
            .await_claimable(queue, std::mem::take(&mut self.was_empty), WAIT_MAX)
            .await
    }

    /// The options that lease up to `messages_max` messages without waiting.
    pub fn lease(messages_max: usize) -> ReceiveOptions {
        ReceiveOptions {
            messages_max: messages_max.min(RECEIVE_MESSAGES_MAX as usize) as u32,
            visibility_timeout_ms: Some(LEASE.as_millis() as u64),
            attempt: None,
            wait_ms: 0,
        }
    }

    /// Deletes a message, or hides it until its retry.
    ///
    /// # Errors
    /// The queue is unavailable. The message returns when its lease expires.
    #[boxed]
    pub async fn finish(
        broker: &Broker,
        queue: &Arc<Queue>,
        receipt: Receipt,
        disposition: Disposition,
    ) -> Result<(), RouteError> {
        match disposition {
            Disposition::Settled(settled) => delete(broker, queue, &[receipt], settled).await,
            Disposition::RetryAfter(delay) => broker
                .change_visibility(queue, &[(receipt, delay.as_millis() as u64)])
                .await
                .map(drop),
        }
    }
}

/// Delivers the messages of a queue independently of each other. `C` is the configuration.
pub trait QueueHandler<C>: Sync {
    /// Messages in one receive.
    const BATCH_MESSAGES_MAX: usize;
    /// Concurrent batches while every message is settled. A failing target gets one.
    const BATCHES_MAX: usize;

    /// The queue, if it exists.
    fn queue(&self) -> Option<Arc<Queue>>;

    /// Makes one attempt.
    fn handle(
        &self,
        config: &C,
        message: ReceivedMessage,
    ) -> impl Future<Output = Disposition> + Send;
}

/// Passes a queue's messages to `handler` while `configs` has a configuration.
pub async fn drain_queue<S: ConfigSource>(
    broker: &Broker,
    configs: &S,
    handler: &impl QueueHandler<S::Config>,
) {
    let mut drain = Drain {
        broker,
        handler,
        source: QueueSource::default(),
        batches: 1,
    };
    // `report` never returns an error.
    let _ = run(broker.shutdown(), configs, &mut drain).await;
}

struct Drain<'a, H> {
    broker: &'a Broker,
    handler: &'a H,
    source: QueueSource,
    batches: usize,
}

impl<H> Drain<'_, H> {
    /// Returns, for each received message, whether it has left the queue.
    async fn process_batch<C>(
        &self,
        config: &C,
        queue: &Arc<Queue>,
    ) -> Result<Vec<bool>, RouteError>
    where
        H: QueueHandler<C>,
    {
        let received = self
            .broker
            .receive(queue, QueueSource::lease(H::BATCH_MESSAGES_MAX))
            .await?;
        let attempts = received.messages.into_iter().map(|message| async {
            let receipt = message.receipt;
            let Some(disposition) = with_lease(
                self.broker,
                queue,
                &[receipt],
                self.handler.handle(config, message),
            )
            .await
            else {
                return Ok(false);
            };
            QueueSource::finish(self.broker, queue, receipt, disposition).await?;
            Ok(matches!(disposition, Disposition::Settled(_)))
        });
        join_all(attempts).await.into_iter().collect()
    }
}

impl<C: Sync, H: QueueHandler<C>> Worker<C> for Drain<'_, H> {
    type Batch = Arc<Queue>;
    type Error = RouteError;

    async fn read(&mut self, _: &C) -> Result<Arc<Queue>, RouteError> {
        let queue = self.handler.queue().ok_or(RouteError::NoSuchQueue)?;
        self.source.wait(self.broker, &queue).await?;
        Ok(queue)
    }

    async fn deliver(&mut self, config: &C, queue: Arc<Queue>) -> Result<(), RouteError> {
        let mut is_settled = Vec::new();
        for batch in join_all((0..self.batches).map(|_| self.process_batch(config, &queue))).await {
            is_settled.extend(batch?);
        }
        self.source.was_empty = is_settled.is_empty();
        let is_draining = is_settled.len() >= H::BATCH_MESSAGES_MAX && !is_settled.contains(&false);
        self.batches = if is_draining { H::BATCHES_MAX } else { 1 };
        if !is_settled.contains(&true) {
            sleep(IDLE_PAUSE).await;
        }
        Ok(())
    }

    async fn report(&mut self, _: &C, error: RouteError) -> Result<(), RouteError> {
        debug!(%error, queue = self.handler.queue().as_ref().map(|queue| &*queue.arn), "failed to process an internal queue");
        Ok(())
    }
}
