//! `ConfirmSubscription`. The token authorizes the request, so its recipient can follow the link without an account.

use levada_host::Failure;
use levada_types::limits::CONFIRMATION_TOKEN_MS;

use super::confirmation::parse_token;
use super::context::Context;
use crate::codec::{ConfirmSubscriptionInput, ConfirmSubscriptionResponse, SnsError};
use crate::subscription_arn;

pub(super) async fn call(
    cx: &Context<'_>,
    request: ConfirmSubscriptionInput,
) -> Result<ConfirmSubscriptionResponse, Failure> {
    let arn = request.topic()?;
    // Only a signed request must match the topic's region, because a confirmation link has no region.
    if cx.caller.is_signed && arn.region != cx.caller.region {
        return Err(SnsError::invalid_parameter("Topic").into());
    }
    if cx.caller.is_signed {
        cx.check_identity_policies(&arn, "ConfirmSubscription")?;
    }
    cx.broker.catch_up_catalog().await?;
    let topic = cx.topic_of(&arn).await?;
    let token = parse_token(&request.token).ok_or_else(SnsError::invalid_token)?;
    let found = cx
        .broker
        .topics()
        .find_subscription_by_token(&token)
        .await?;
    let is_valid = |row: &levada_engine::Subscription| {
        row.topic == topic.row.topic && row.created_at + CONFIRMATION_TOKEN_MS > cx.host.now_ms()
    };
    let row = found.filter(|row| is_valid(row));
    let row = row.ok_or_else(SnsError::invalid_token)?;
    // An unsigned request must not be able to make `Unsubscribe` require a signature.
    let by_owner = cx.caller.is_signed && request.authenticates_on_unsubscribe();
    let confirmed = cx.change_subscription(row.number, |before, row| {
        if before.token() != Some(token) {
            return Err(SnsError::invalid_token());
        }
        row.token = Vec::new().into();
        row.confirmed_by_owner = by_owner;
        Ok(())
    });
    let confirmed = confirmed.await?;
    Ok(ConfirmSubscriptionResponse {
        subscription_arn: subscription_arn::from_number(
            &topic,
            confirmed.subscription,
            confirmed.created_at,
        ),
    })
}
