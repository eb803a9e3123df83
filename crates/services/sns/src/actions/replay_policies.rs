//! Validates subscriptions' replay policies and reports the status of a replay. Times are checked only when the policy
//! is set; messages that expire later are omitted from the replay. The error messages are Levada's, because AWS
//! documents none.

use levada_broker::{Broker, RouteError, Topic, Topics};
use levada_engine::Subscription;
use levada_engine::proto::ReplayStatus;

use crate::codec::SubscriptionAttributes;
use crate::topic::attributes_for_publishing;

const DAY_MS: u64 = 86_400_000;
const SECOND_MS: u64 = 1_000;

/// Checks the replay policy in `attributes`, if any, against the topic. The error is the reason for the rejection.
pub(super) fn check(
    topic: &Topic,
    attributes: &SubscriptionAttributes,
    now_ms: u64,
) -> Result<(), String> {
    let Some(policy) = attributes.replay_policy else {
        return Ok(());
    };
    let topic_attributes = attributes_for_publishing(&topic.row);
    let Some(days) = topic_attributes.archive_retention_days else {
        return Err("ReplayPolicy: the topic has no ArchivePolicy.".to_owned());
    };
    let retained_from_ms = now_ms.saturating_sub(u64::from(days) * DAY_MS);
    // Round the creation time down, because clients often specify the starting point in whole seconds.
    let created_at_ms = topic.row.created_at / SECOND_MS * SECOND_MS;
    let starting_ms = policy.starting_point.as_millis();
    if starting_ms < retained_from_ms.max(created_at_ms) {
        return Err(
            "ReplayPolicy: StartingPoint must not be earlier than BeginningArchiveTime.".to_owned(),
        );
    }
    if starting_ms > now_ms {
        return Err("ReplayPolicy: StartingPoint must not be in the future.".to_owned());
    }
    Ok(())
}

/// Returns the `ReplayStatus` attribute, or `None` if there is no replay policy.
pub(super) async fn status(
    broker: &Broker,
    topic: &Topic,
    row: &Subscription,
) -> Result<Option<&'static str>, RouteError> {
    if row.attribute("ReplayPolicy").is_none() {
        return Ok(None);
    }
    if !Topics::has_archive(topic) {
        return Ok(Some("Failed"));
    }
    if !row.is_confirmed() {
        return Ok(Some("Pending"));
    }
    let progress = broker
        .topics()
        .replay_progress(topic, row.number, row.replay);
    let progress = progress.await?;
    Ok(Some(match progress.status() {
        ReplayStatus::Done => "Completed",
        ReplayStatus::NotStarted => "Pending",
        _ if progress.next == 0 => "Pending",
        ReplayStatus::UnderWay | ReplayStatus::Full => "In progress",
    }))
}
