//! Changes objects and stores their notifications in one atomic write.

use std::time::Duration;

use levada_broker::OwnerKind;
use levada_engine::proto::{BlobCondition, BlobWrite};
use levada_host::{Caller, Host};
use tokio::time::timeout;

use super::bucket::Bucket;
use crate::error::{Code, Error, Result, no_such_bucket};
use crate::limits::{INDEX_BYTES_MAX, INDEX_BYTES_MAX_FOR_DELETES};
use crate::model::event::Event;
use crate::model::notification::Notifications;
use crate::model::object::Metadata;
use crate::model::{keys, to_json};
use crate::trace::ChangeTrace;

/// The timeout for waking the notifier. It also scans periodically, so a lost wake-up only delays a notification.
const WAKE_TIMEOUT: Duration = Duration::from_millis(200);

pub(crate) struct Transaction<'a> {
    bucket: &'a Bucket,
    notifications: Notifications,
    conditions: Vec<BlobCondition>,
    /// The error for each condition.
    errors: Vec<Error>,
    writes: Vec<BlobWrite>,
    adds_data: bool,
    has_events: bool,
    trace: Option<ChangeTrace<'a>>,
}

impl<'a> Transaction<'a> {
    pub(crate) fn new(bucket: &'a Bucket) -> Result<Self> {
        Ok(Self {
            bucket,
            notifications: bucket.notifications()?,
            conditions: vec![BlobCondition::version(keys::CLOSED, 0)],
            errors: vec![no_such_bucket(bucket.name())],
            writes: Vec::new(),
            adds_data: false,
            has_events: false,
            trace: None,
        })
    }

    /// A transaction whose changes of objects are traced, if the request is sampled.
    pub(crate) fn with_tracing(
        bucket: &'a Bucket,
        host: &'a Host,
        caller: &Caller,
    ) -> Result<Self> {
        Ok(Self {
            trace: ChangeTrace::start(host, caller, bucket),
            ..Self::new(bucket)?
        })
    }

    pub(crate) fn require(&mut self, condition: BlobCondition, otherwise: Error) {
        self.conditions.push(condition);
        self.errors.push(otherwise);
    }

    pub(crate) fn write(&mut self, write: BlobWrite) {
        self.adds_data |= write.value.is_some();
        self.writes.push(write);
    }

    /// Creates or replaces the object that `event` names, and adds its notifications. `content` supplies the data.
    pub(crate) fn put_object(
        &mut self,
        mut event: Event,
        metadata: &Metadata,
        size: u64,
        content: BlobWrite,
    ) {
        self.write(BlobWrite {
            key: keys::object(&event.key),
            value: Some(to_json(metadata).into()),
            retire: true,
            ..content
        });
        event.created = Some((size, metadata.etag.clone()));
        self.notify(event);
    }

    pub(crate) fn delete_object(&mut self, event: Event) {
        self.write(BlobWrite {
            retire: true,
            ..BlobWrite::delete(keys::object(&event.key))
        });
        self.notify(event);
    }

    fn notify(&mut self, mut event: Event) {
        let rule = self.notifications.rules().find(|rule| rule.matches(&event));
        event.configuration_id = rule.map(|rule| rule.id.clone()).unwrap_or_default();
        event.set_span(self.trace.as_ref().map(ChangeTrace::context));
        let bus = self
            .notifications
            .uses_event_bridge()
            .then(|| self.bucket.event_bus());
        for destination in rule.map(|rule| &rule.arn).into_iter().chain(&bus) {
            let key = keys::events(destination) + &keys::new_id(self.bucket.broker.now_ms());
            self.writes.push(BlobWrite::put(key, to_json(&event)));
            self.has_events = true;
        }
        if let Some(trace) = &mut self.trace {
            trace.add(event, rule.is_some());
        }
    }

    /// Commits the transaction, and returns the time of the write.
    pub(crate) async fn commit(self) -> Result<u64> {
        let Bucket { broker, store } = self.bucket;
        if self.writes.is_empty() {
            return Ok(broker.now_ms());
        }
        let limit = if self.adds_data {
            Some(INDEX_BYTES_MAX)
        } else {
            self.has_events.then_some(INDEX_BYTES_MAX_FOR_DELETES)
        };
        let outcome = broker
            .blobs()
            .write(store, self.conditions, self.writes, limit)
            .await;
        let outcome = outcome.map_err(|error| self.bucket.route_error(error))?;
        if let Some(error) = outcome
            .failed_condition
            .and_then(|index| self.errors.into_iter().nth(index as usize))
        {
            return Err(error);
        }
        if outcome.is_full {
            return Err(Code::StorageFull.error("The bucket's partition holds too many objects and pending notifications. Delete objects, or fix or remove failing notification destinations."));
        }
        if let Some(trace) = self.trace {
            trace.record(&self.notifications);
        }
        if self.has_events {
            let wake = broker.peers().call_owner(
                OwnerKind::Buckets,
                store.partition(),
                self.bucket.name().to_owned().into(),
                WAKE_TIMEOUT,
            );
            let _ = timeout(WAKE_TIMEOUT, wake).await;
        }
        Ok(outcome.at)
    }
}
