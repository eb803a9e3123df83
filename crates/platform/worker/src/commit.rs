//! The condition for removing records from their source.

use std::sync::Arc;

use levada_broker::{Broker, DropReason, Queue, RouteError};
use levada_types::Receipt;

/// Proof that records may be deleted, or that a checkpoint may move past them. Its constructors are the only valid
/// reasons.
#[derive(Clone, Copy, Debug)]
#[must_use = "records that are not committed are delivered again"]
pub struct Settled(());

impl Settled {
    /// The destination, the failure destination or a retry queue has acknowledged the records.
    pub const fn confirmed() -> Self {
        Self(())
    }

    /// The records need no delivery, for example because a filter excludes them.
    pub const fn skipped() -> Self {
        Self(())
    }

    /// Counts records of the resource `arn` as dropped. Counting precedes the commit, because a commit that reports an
    /// error may still take effect. A repeated commit can therefore count a record twice.
    pub fn dropped(
        broker: &Broker,
        service: &'static str,
        arn: &str,
        reason: DropReason,
        count: u64,
    ) -> Self {
        broker.count_dropped(service, arn, reason, count);
        Self(())
    }
}

/// Deletes settled messages from their queue.
///
/// # Errors
/// The queue is unavailable. The messages may be received again.
pub async fn delete(
    broker: &Broker,
    queue: &Arc<Queue>,
    receipts: &[Receipt],
    _: Settled,
) -> Result<(), RouteError> {
    broker
        .queues()
        .delete_messages(queue, receipts)
        .await
        .map(drop)
}
