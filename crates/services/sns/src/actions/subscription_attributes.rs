//! `GetSubscriptionAttributes` and `SetSubscriptionAttributes`.

use levada_broker::Topic;
use levada_engine::Subscription;
use levada_host::Failure;

use super::context::Context;
use super::redaction::redact_password;
use super::{delegated_access, replay_policies};
use crate::codec::{
    GetSubscriptionAttributesInput, GetSubscriptionAttributesResponse,
    SetSubscriptionAttributesInput, SnsError, SubscriptionAttributeName, SubscriptionAttributes,
    SubscriptionProperties, SubscriptionProtocol,
};
use crate::filters;
use crate::topic::attributes_of;

pub(super) async fn get(
    cx: &Context<'_>,
    request: GetSubscriptionAttributesInput,
) -> Result<GetSubscriptionAttributesResponse, Failure> {
    let arn = request.subscription()?;
    let (topic, row) = cx.subscription(&arn, "GetSubscriptionAttributes").await?;
    let confirmed = row.is_confirmed().then_some(row.confirmed_by_owner);
    let policy = attributes_of(&topic.row).delivery_policy;
    let account = row.account.parse().unwrap_or(topic.account);
    let replay_status = replay_policies::status(cx.broker, &topic, &row).await?;
    Ok(GetSubscriptionAttributesResponse {
        attributes: stored_attributes(&row).describe(
            &arn,
            &SubscriptionProperties {
                endpoint: &redact_password(&row.endpoint),
                ..properties(&topic, &row)?
            },
            confirmed,
            account,
            &policy.unwrap_or_default(),
            replay_status,
        ),
    })
}

pub(super) async fn set(
    cx: &Context<'_>,
    request: SetSubscriptionAttributesInput,
) -> Result<(), Failure> {
    let arn = request.subscription()?;
    cx.broker.catch_up_catalog().await?;
    let (topic, row) = cx.subscription(&arn, "SetSubscriptionAttributes").await?;
    let changes = request.changes(&properties(&topic, &row)?)?;
    replay_policies::check(&topic, &changes, cx.host.now_ms())
        .map_err(SnsError::invalid_parameter)?;
    delegated_access::check_dead_letter_queue(cx, &topic, &changes).await?;
    let replay_policy = SubscriptionAttributeName::ReplayPolicy.as_str();
    let is_about_replays = changes.verbatim.contains_key(replay_policy);
    // The filter policy must be valid for its scope, whichever of the two is being set.
    let checked = stored_attributes(&row).with(&changes);
    let is_about_filters = changes
        .verbatim
        .keys()
        .any(|name| name.starts_with("FilterPolicy"));
    if is_about_filters {
        filters::check(&cx.host.expressions, cx.caller.account, &checked)
            .await
            .map_err(SnsError::invalid_parameter)?;
    }
    cx.change_subscription(row.number, |before, row| {
        let attributes = stored_attributes(before).with(&changes);
        if is_about_filters
            && (attributes.filter_policy != checked.filter_policy
                || attributes.filter_policy_scope != checked.filter_policy_scope)
        {
            // A concurrent request changed the policy or the scope, so the client must retry.
            return Err(SnsError::throttled());
        }
        let had_policy = row.attributes.contains_key(replay_policy);
        if is_about_replays && (had_policy || attributes.replay_policy.is_some()) {
            // Incrementing the replay counter starts a new archive replay, or ends the current one.
            row.replay += 1;
        }
        row.attributes = attributes.verbatim;
        Ok(())
    })
    .await?;
    Ok(())
}

fn stored_attributes(row: &Subscription) -> SubscriptionAttributes {
    SubscriptionAttributes::from_stored(&row.to_row().attributes)
}

fn properties<'a>(
    topic: &Topic,
    row: &'a Subscription,
) -> Result<SubscriptionProperties<'a>, SnsError> {
    // The protocol was validated at creation, but possibly by a newer version that supports more protocols.
    let protocol = SubscriptionProtocol::from_name(&row.protocol);
    Ok(SubscriptionProperties {
        protocol: protocol.ok_or_else(|| SnsError::invalid_parameter("Protocol"))?,
        endpoint: &row.endpoint,
        fifo_topic: topic.is_fifo(),
    })
}
