//! Carries the trace context of messages that move between queues, and reports their arrival (ADR 77).

use bytes::Bytes;
use levada_types::{ResourceId, SpanContext, Timestamp};

use crate::proto::Record;
use crate::transfer::hash_u64;

/// Why a message entered a queue through an outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArrivalCause {
    /// It is a copy of a published message.
    Published,
    /// It reached the receive limit of its source queue.
    DeadLetter,
    /// It was moved from the given queue.
    Moved(ResourceId),
}

/// A traced message has entered a queue through an outbox.
#[derive(Clone, Debug)]
pub struct Arrival {
    /// The destination queue.
    pub queue: ResourceId,
    /// The message's position in the queue partition.
    pub position: u64,
    /// The message's ID in the destination queue.
    pub message_id: Bytes,
    /// The time of arrival.
    pub at: Timestamp,
    /// Why the message arrived.
    pub cause: ArrivalCause,
    /// The span context that is stored with the message in the destination queue.
    pub context: SpanContext,
    /// The message's previous span.
    pub parent: u64,
}

impl Record {
    /// The context of a traced message or stream record.
    #[inline]
    pub fn span_context(&self) -> Option<SpanContext> {
        SpanContext::decode(&self.trace).or_else(|| SpanContext::decode(&self.message_id))
    }

    /// Gives a traced record a new span for its arrival in `queue`. The span ID is the same on every replica.
    pub(crate) fn start_arrival_span(
        &mut self,
        queue: ResourceId,
        position: u64,
        at: Timestamp,
        cause: ArrivalCause,
    ) -> Option<Arrival> {
        let parent = SpanContext::decode(&self.trace)?;
        let span = [queue.0, position, at.as_millis()]
            .into_iter()
            .fold(parent.span, |hash, value| hash_u64(hash ^ value));
        let context = SpanContext {
            span: span.max(1),
            ..parent
        };
        self.trace = context.encode().into();
        // Copy the ID, because a `Bytes` slice would retain the whole Raft log entry in memory.
        let message_id = Bytes::copy_from_slice(&self.message_id);
        Some(Arrival {
            queue,
            position,
            message_id,
            at,
            cause,
            context,
            parent: parent.span,
        })
    }
}
