//! The internal queue that stores a target's undelivered events. The first failure creates it.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_broker::{
    Admission, Broker, DropReason, EVENT_RETRIES_REGION, Queue, RULE_ARN_ATTRIBUTE, RouteError,
};
use levada_engine::proto::{CreateQueue, NewMessage};
use levada_host::random;
use levada_types::AccountId;
use levada_types::limits::MESSAGE_RETENTION_SECS_MAX;
use prost::Message;

use crate::delivery::error::DeliveryError;
use crate::event::Event;
use crate::model::{RuleKey, SERVICE};
use crate::rules::target::CompiledTarget;

/// A message of a retry queue.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct FailedDelivery {
    #[prost(message, required, tag = "1")]
    pub(crate) event: Event,
    /// The result of the first attempt.
    #[prost(message, required, tag = "2")]
    pub(crate) error: DeliveryError,
}

/// The target's queue in the local catalog.
pub(crate) fn find(broker: &Broker, account: AccountId, target_uuid: &str) -> Option<Arc<Queue>> {
    broker.known_queue(&(
        account,
        EVENT_RETRIES_REGION.parse().ok()?,
        target_uuid.parse().ok()?,
    ))
}

async fn open(broker: &Broker, target: &CompiledTarget) -> Result<Arc<Queue>, RouteError> {
    let account = target.rule.bus.account;
    if let Some(queue) = find(broker, account, &target.row.uuid) {
        return Ok(queue);
    }
    let broker = &broker.with_admission(Admission::Reserve);
    let created = broker.create_queue(CreateQueue {
        account: account.to_string(),
        region: EVENT_RETRIES_REGION.to_owned(),
        name: target.row.uuid.clone(),
        attributes: BTreeMap::from([
            // Events stay beyond their maximum age while the dead-letter queue is unavailable.
            (
                "MessageRetentionPeriod".to_owned(),
                MESSAGE_RETENTION_SECS_MAX.to_string(),
            ),
            (RULE_ARN_ATTRIBUTE.to_owned(), target.rule.arn()),
        ]),
        reuse_after_ms: Some(0),
        ..CreateQueue::default()
    });
    if let Ok(queue) = created.await? {
        return Ok(queue);
    }
    // Another request created the queue first.
    broker.catch_up_catalog().await?;
    find(broker, account, &target.row.uuid).ok_or(RouteError::Unavailable)
}

/// Stores an event durably.
pub(super) async fn store(
    broker: &Broker,
    target: &CompiledTarget,
    event: &Event,
    error: DeliveryError,
) -> Result<(), RouteError> {
    let queue = open(broker, target).await?;
    let failed = FailedDelivery {
        event: event.clone(),
        error,
    };
    let message = NewMessage {
        message_id: random::uuid().0.to_vec().into(),
        payload: failed.encode_to_vec().into(),
        ..NewMessage::default()
    };
    broker.send(&queue, vec![message]).await.map(drop)
}

/// Deletes a queue if it is the retry queue of a removed target, and counts its events as dropped.
///
/// A queue is created after its target, so a catalog that has only the queue has also applied the removal.
pub(crate) async fn delete_if_orphaned(
    broker: &Broker,
    queue: &Arc<Queue>,
) -> Result<(), RouteError> {
    let Some(arn) = queue.attributes.get(RULE_ARN_ATTRIBUTE) else {
        return Ok(());
    };
    let rule = RuleKey::from_arn(arn).and_then(|key| key.find(broker));
    if rule.is_some_and(|rule| {
        rule.targets
            .values()
            .any(|target| target.uuid == queue.name.as_str())
    }) {
        return Ok(());
    }
    let counts = broker.counts(queue).await?;
    broker.count_dropped(
        SERVICE,
        arn,
        DropReason::Rejected,
        counts.ready + counts.in_flight + counts.delayed,
    );
    broker.delete_queue(queue).await.map(drop)
}
