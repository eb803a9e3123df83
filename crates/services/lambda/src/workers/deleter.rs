//! Deletes processed messages in the background, combining the batches that finish while a delete is in flight.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Broker, WorkGuard};
use levada_host::Host;
use levada_host::ports::Claimed;
use levada_host::trace::{SpanContext, StepKind};
use levada_types::{QueueId, Receipt};
use levada_worker::{RetryPolicy, Settled, delete};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tracing::warn;

const BATCHES_MAX: usize = 64;
const RETRY: RetryPolicy =
    RetryPolicy::new(Duration::from_secs(1), Duration::from_secs(1)).with_retries(Some(4));

/// The guard keeps the node running until the messages are deleted.
type Batch = (Vec<(Receipt, Option<SpanContext>)>, Settled, WorkGuard);

#[derive(Clone)]
pub(crate) struct Deleter(mpsc::Sender<Batch>, Broker);

impl Deleter {
    /// Starts the task. It exits once all handles are dropped and all messages are deleted.
    pub(crate) fn spawn(host: Arc<Host>, queue: QueueId) -> (Self, JoinHandle<()>) {
        let (sender, done) = mpsc::channel(BATCHES_MAX);
        (
            Self(sender, host.broker().clone()),
            tokio::spawn(run(host, queue, done)),
        )
    }

    /// Queues messages for deletion. Waits only while [`BATCHES_MAX`] batches are pending.
    pub(crate) async fn add(&self, messages: Vec<Claimed>, settled: Settled) {
        let receipts: Vec<_> = messages
            .into_iter()
            .map(|message| (message.receipt, message.span))
            .collect();
        if !receipts.is_empty() {
            // The receiver outlives all senders.
            let _ = self
                .0
                .send((receipts, settled, self.1.shutdown().track_long_work()))
                .await;
        }
    }
}

async fn run(host: Arc<Host>, queue: QueueId, mut done: mpsc::Receiver<Batch>) {
    let mut gathered = Vec::new();
    while done.recv_many(&mut gathered, BATCHES_MAX).await > 0
        && let Some(&(_, settled, _)) = gathered.first()
    {
        let (receipts, spans): (Vec<_>, Vec<_>) = gathered
            .iter()
            .flat_map(|(batch, ..)| batch)
            .copied()
            .unzip();
        // The queue may have been deleted.
        if let Some(queue) = host.broker().queue(queue) {
            match RETRY
                .run(
                    || delete(host.broker(), &queue, &receipts, settled),
                    |_| true,
                )
                .await
            {
                Ok(()) => {
                    for parent in spans.into_iter().flatten() {
                        host.tracer
                            .step(parent, StepKind::Deleted, &queue.arn)
                            .record();
                    }
                }
                Err(error) => {
                    warn!(%error, queue = &*queue.arn, "failed to delete processed messages")
                }
            }
        }
        gathered.clear();
    }
}
