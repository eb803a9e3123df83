//! The internal queue that stores a target's undelivered events. The first failure creates it.

use std::sync::Arc;

use levada_broker::{
    Broker, DropReason, EVENT_RETRIES_REGION, Queue, RULE_ARN_ATTRIBUTE, RouteError,
};
use levada_types::{AccountId, QueueName, Region};
use levada_worker::InternalQueue;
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
    broker.queues().find_local(&key(account, target_uuid)?)
}

fn key(account: AccountId, target_uuid: &str) -> Option<(AccountId, Region, QueueName)> {
    Some((
        account,
        EVENT_RETRIES_REGION.parse().ok()?,
        target_uuid.parse().ok()?,
    ))
}

/// Stores an event durably.
pub(super) async fn store(
    broker: &Broker,
    target: &CompiledTarget,
    event: &Event,
    error: DeliveryError,
) -> Result<(), RouteError> {
    let queue = InternalQueue {
        key: key(target.rule.bus.account, &target.row.uuid).ok_or(RouteError::Unavailable)?,
        attribute: Some((RULE_ARN_ATTRIBUTE, &target.rule_arn)),
    };
    let failed = FailedDelivery {
        event: event.clone(),
        error,
    };
    queue
        .send(broker, failed.encode_to_vec(), None)
        .await
        .map(drop)
}

/// Deletes a queue if it is the retry queue of a removed target, and counts its events as dropped.
///
/// A queue is created after its target. If the local catalog has the queue but not the target, the target was therefore
/// removed.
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
    let counts = broker.queues().counts(queue).await?;
    broker.count_dropped(
        SERVICE,
        arn,
        DropReason::Rejected,
        counts.ready + counts.in_flight + counts.delayed,
    );
    broker.queues().delete(queue).await.map(drop)
}
