//! Claimed messages that have not reached the consumer yet. They count as received only when the receive is confirmed
//! (ADR 84).

use levada_engine::proto::{ReceiveOutcome, Record, Resolution};
use levada_router::ClaimGuard;
use levada_types::{PartitionId, Receipt, ResourceId, Timestamp};

use crate::model::{Received, ReceivedMessage};

/// The result of a receive. Dropping it releases the messages.
#[derive(Default)]
#[must_use = "dropping it releases the messages"]
pub struct GuardedReceive {
    /// The claimed messages.
    pub received: Received,
    /// Releases the messages when dropped, unless it is confirmed first.
    pub claims: ClaimGuard,
}

impl GuardedReceive {
    /// Builds the result from one partition's receive outcome. Unreadable messages are omitted, and stay invisible so
    /// that other messages can be received.
    pub(super) fn new(
        partition: PartitionId,
        (outcome, mut claims): (ReceiveOutcome, ClaimGuard),
    ) -> Self {
        let mut has_gap = false;
        let messages = outcome.claimed.into_iter().filter_map(|claimed| {
            let is_of_stream = claimed.log != 0;
            let record = match claimed.record {
                // The response omits this stream record, so the caller reads it from the shard.
                None if is_of_stream => Record::default(),
                None => {
                    has_gap = true;
                    claims.resolve(0, claimed.position, Resolution::Uncount);
                    return None;
                }
                // Release this FIFO message, because it could overtake an unreadable message of its group.
                Some(record) if has_gap && !record.group.is_empty() => {
                    claims.resolve(0, claimed.position, Resolution::Release);
                    return None;
                }
                Some(record) => record,
            };
            let (queue, generation) = if is_of_stream {
                (claimed.log, claimed.generation)
            } else {
                (outcome.queue, claimed.receive_count)
            };
            Some(ReceivedMessage {
                receipt: Receipt {
                    partition,
                    queue: ResourceId(queue),
                    position: claimed.position,
                    generation,
                },
                receive_count: claimed.receive_count.saturating_add(record.received_before),
                // A dead letter retains the time of its first receive from the source queue.
                first_received_at: Timestamp::from_millis(match record.first_received_at {
                    0 => claimed.first_received_at,
                    before => before,
                }),
                record,
            })
        });
        let received = Received {
            messages: messages.collect(),
            over_limit: outcome.over_limit,
        };
        Self { received, claims }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.received.messages.is_empty()
    }

    /// Counts the messages as received, and returns them.
    pub async fn confirm(self) -> Received {
        self.claims.confirm().await;
        self.received
    }
}
