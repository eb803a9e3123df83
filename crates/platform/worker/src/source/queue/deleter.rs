//! Deletes settled messages in the background, combining the batches that finish while a delete is in flight.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Queue, RouteError, WorkGuard};
use levada_host::Host;
use levada_host::trace::StepKind;
use levada_types::{Receipt, SpanContext, boxed};
use tokio::sync::mpsc;
use tracing::warn;

use crate::retry::RetryPolicy;

/// Batches that wait for their deletion.
pub(super) const DELETIONS_MAX: usize = 64;
const RETRY: RetryPolicy =
    RetryPolicy::new(Duration::from_secs(1), Duration::from_secs(1)).with_retries(Some(4));

/// The settled messages of a batch.
pub(super) struct Deletion {
    pub(super) queue: Arc<Queue>,
    pub(super) receipts: Vec<Receipt>,
    pub(super) spans: Vec<SpanContext>,
    /// Keeps the node running until the messages are deleted.
    pub(super) _work: WorkGuard,
}

/// Runs until all senders are dropped and all messages are deleted.
#[boxed]
pub(super) async fn run(host: &Host, mut deletions: mpsc::Receiver<Deletion>) {
    let mut pending = Vec::new();
    while deletions.recv_many(&mut pending, DELETIONS_MAX).await > 0 {
        // The queue may have been recreated.
        for batches in pending.chunk_by(|a, b| a.queue.id == b.queue.id) {
            delete(host, batches).await;
        }
        pending.clear();
    }
}

async fn delete(host: &Host, batches: &[Deletion]) {
    let (queue, mut receipts) = (&batches[0].queue, Vec::new());
    for batch in batches {
        receipts.extend_from_slice(&batch.receipts);
    }
    let is_retryable = |error: &RouteError| !matches!(error, RouteError::NoSuchQueue);
    let delete = || host.broker().queues().delete_messages(queue, &receipts);
    match RETRY.run(delete, is_retryable).await {
        Ok(_) => {
            for parent in batches.iter().flat_map(|batch| &batch.spans) {
                let step = host.tracer.step(*parent, StepKind::Deleted, &queue.arn);
                step.record();
            }
        }
        Err(RouteError::NoSuchQueue) => {}
        Err(error) => warn!(%error, queue = &*queue.arn, "failed to delete processed messages"),
    }
}
