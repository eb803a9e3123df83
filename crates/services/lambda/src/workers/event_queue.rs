//! The internal queues that store a function's asynchronous events. They are in regions that hold no user's queues.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{
    Broker, DropReason, PENDING_EVENTS_SUFFIX, Queue, RouteError, UNDELIVERED_EVENTS_SUFFIX,
};
use levada_host::delivery::{Credit, DeliveryError};
use levada_host::trace::{SpanContext, StepKind};
use levada_host::{Caller, Host};
use levada_types::{AccountId, QueueName, Region};
use levada_worker::{InternalQueue, QueueSource, Settled};
use prost::Message;

use crate::format::new_id;
use crate::model::name::{FunctionRef, ResourceKey};
use crate::workers::context::SERVICE;

/// An asynchronous event and its progress. Nodes of other versions read it: never reuse a field number.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct StoredEvent {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) payload: Bytes,
    #[prost(string, optional, tag = "3")]
    pub(crate) client_context: Option<String>,
    #[prost(uint64, tag = "4")]
    pub(crate) at_ms: u64,
    /// The version or alias that was invoked.
    #[prost(string, optional, tag = "5")]
    pub(crate) qualifier: Option<String>,
    /// Completed invocations. The receive count is higher, because events are also received to check their age.
    #[prost(uint32, tag = "6")]
    pub(crate) attempts: u32,
    // Field 7 is reserved.
    /// The version that the qualifier last resolved to.
    #[prost(string, tag = "8")]
    pub(crate) version: String,
    /// The last response, unless it is too large for any destination.
    #[prost(bytes = "bytes", optional, tag = "9")]
    pub(crate) response: Option<Bytes>,
    #[prost(string, tag = "10")]
    pub(crate) error_message: String,
    /// How processing ended, as `requestContext.condition` names it.
    #[prost(string, tag = "11")]
    pub(crate) condition: String,
    #[prost(bool, tag = "12")]
    pub(crate) is_record_sent: bool,
    #[prost(bool, tag = "13")]
    pub(crate) is_dead_letter_sent: bool,
    /// The destination or the dead-letter queue has received the payload.
    #[prost(bool, tag = "14")]
    pub(crate) is_payload_sent: bool,
    /// The trace header of the request. Once the event has finished, it includes this function.
    #[prost(string, tag = "15")]
    pub(crate) trace: String,
    /// The span context of a traced event.
    #[prost(bytes = "vec", tag = "16")]
    pub(crate) span: Vec<u8>,
    /// The number of times that the event's worker was lost since the last completed invocation.
    #[prost(uint32, tag = "17")]
    pub(crate) losses: u32,
}

impl StoredEvent {
    pub(crate) fn new(payload: Bytes, target: &FunctionRef, caller: &Caller, now_ms: u64) -> Self {
        Self {
            id: new_id(),
            payload,
            at_ms: now_ms,
            trace: String::from_utf8_lossy(caller.trace()).into_owned(),
            qualifier: target.scope().map(str::to_owned),
            ..Self::default()
        }
    }

    /// Stores the event for an asynchronous invocation.
    pub(crate) async fn enqueue(
        mut self,
        host: &Host,
        caller: &Caller,
        key: &ResourceKey,
    ) -> Result<(), RouteError> {
        let span = host.tracer.sample(caller, key.account, &|| key.arn());
        self.span = SpanContext::field(span.map(|span| span.context));
        let _ = EventQueue::Pending
            .send(host.broker(), key, &self, None)
            .await?;
        if let Some(span) = span {
            host.tracer
                .finish(span, StepKind::Accepted, &key.arn())
                .id(&self.id)
                .record();
        }
        Ok(())
    }

    /// The storage quota that deleting the event frees. Only its last delivery can use it, because the event is deleted
    /// after that.
    pub(crate) fn credit(&self, key: &ResourceKey) -> Credit {
        let credit = Credit::of_payload(key.account, &self.payload);
        if self.is_payload_sent {
            credit.partial()
        } else {
            credit
        }
    }

    pub(crate) fn span_context(&self) -> Option<SpanContext> {
        SpanContext::decode(&self.span)
    }
}

/// One of a function's internal queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EventQueue {
    /// Events that wait for an invocation.
    Pending,
    /// Finished events that their destination or dead-letter queue has not accepted yet.
    Undelivered,
}

impl EventQueue {
    /// Stores an event that a worker has received, for another attempt after `delay`.
    pub(crate) async fn requeue(
        self,
        host: &Host,
        key: &ResourceKey,
        event: &StoredEvent,
        delay: Duration,
    ) -> Result<Settled, RouteError> {
        let send = self.send(host.broker(), key, event, Some(delay));
        host.writes
            .run(key.account, event.encoded_len(), send)
            .await
    }

    pub(crate) const ALL: [Self; 2] = [Self::Pending, Self::Undelivered];

    fn key(self, key: &ResourceKey) -> Option<(AccountId, Region, QueueName)> {
        let region = |suffix| format!("{}-{suffix}", key.region).parse().ok();
        let region = match self {
            Self::Pending => region(PENDING_EVENTS_SUFFIX).unwrap_or_else(|| key.region.clone()),
            Self::Undelivered => region(UNDELIVERED_EVENTS_SUFFIX)?,
        };
        Some((key.account, region, key.name.parse().ok()?))
    }

    /// Looks the queue up in the local catalog. It exists once an event was stored in it.
    pub(crate) fn find(self, broker: &Broker, key: &ResourceKey) -> Option<Arc<Queue>> {
        broker.queues().find_local(&self.key(key)?)
    }

    pub(crate) fn source(
        self,
        broker: &Broker,
        key: &ResourceKey,
    ) -> Result<QueueSource, DeliveryError> {
        let queue = self.find(broker, key).ok_or(RouteError::NoSuchQueue)?;
        Ok(QueueSource::Internal(queue))
    }

    /// Raises the retention of a queue that an older version created.
    pub(crate) async fn upgrade(
        self,
        broker: &Broker,
        key: &ResourceKey,
    ) -> Result<(), RouteError> {
        let queue = self.find(broker, key).ok_or(RouteError::NoSuchQueue)?;
        let desired = InternalQueue::attributes();
        if desired
            .iter()
            .all(|(name, value)| queue.attributes.get(name) == Some(value))
        {
            return Ok(());
        }
        let changed = broker
            .queues()
            .set_attributes(&queue, desired, None)
            .await?;
        changed.map(drop).map_err(|_| RouteError::NoSuchQueue)
    }

    /// Stores an event durably.
    async fn send(
        self,
        broker: &Broker,
        key: &ResourceKey,
        event: &StoredEvent,
        delay: Option<Duration>,
    ) -> Result<Settled, RouteError> {
        let queue = InternalQueue {
            key: self.key(key).ok_or(RouteError::Unavailable)?,
            attribute: None,
        };
        queue.send(broker, event.encode_to_vec(), delay).await
    }

    /// Deletes the queues of a deleted function, and counts their events as dropped.
    pub(crate) async fn delete_all(broker: &Broker, key: &ResourceKey) -> Result<(), RouteError> {
        for kind in Self::ALL {
            let Some(queue) = kind.find(broker, key) else {
                continue;
            };
            let count = kind.count(broker, key).await.unwrap_or(0);
            // Of concurrent requests, only one succeeds.
            if broker.queues().delete(&queue).await?.is_ok() {
                broker.count_dropped(SERVICE, &key.arn(), DropReason::Rejected, count);
            }
        }
        Ok(())
    }

    /// The number of stored events, including those in flight or delayed.
    pub(crate) async fn count(self, broker: &Broker, key: &ResourceKey) -> Result<u64, RouteError> {
        let Some(queue) = self.find(broker, key) else {
            return Ok(0);
        };
        let counts = broker.queues().counts(&queue).await?;
        Ok(counts.ready + counts.in_flight + counts.delayed)
    }
}
