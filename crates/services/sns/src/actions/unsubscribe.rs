//! `Unsubscribe`. Succeeds if the subscription does not exist. An unsigned request, such as one from the link in a
//! message, deletes a subscription unless it was confirmed with `AuthenticateOnUnsubscribe`. Unless the subscription's
//! owner signed the request, an HTTP endpoint receives an `UnsubscribeConfirmation`, with which it can subscribe again.
//!
//! A subscription's delivery queue is deleted with it. The `UnsubscribeConfirmation` is therefore sent through a new
//! pending subscription, which its token confirms. Otherwise that subscription expires like any unconfirmed one.

use levada_broker::Topic;
use levada_engine::Catalog;
use levada_engine::Subscription;
use levada_engine::proto::{CatalogError, Replay, SubscriptionRow};
use levada_host::{Failure, random};
use tracing::debug;

use super::context::Context;
use super::{confirmation, errors};
use crate::codec::{SubscriptionProtocol, UnsubscribeInput};

const ACTION: &str = "Unsubscribe";

pub(super) async fn call(cx: &Context<'_>, request: UnsubscribeInput) -> Result<(), Failure> {
    let arn = request.subscription()?;
    if cx.caller.is_signed {
        cx.check_subscription_policies(&arn, ACTION)?;
    }
    let Some((topic, row)) = cx.find_subscription(&arn).await? else {
        return Ok(());
    };
    let is_allowed = if cx.caller.is_signed {
        cx.owns(&topic, &row)
    } else {
        !row.confirmed_by_owner
    };
    if !is_allowed {
        return Err(cx.not_authorized(ACTION, &arn).into());
    }
    let result = cx
        .broker
        .topics()
        .unsubscribe(row.topic, row.number, 0)
        .await;
    match result.map_err(errors::from_route_error)? {
        Ok(()) => {
            if must_notify(cx, &row)
                && let Err(failure) = notify(cx, &topic, &row, &arn.to_string()).await
            {
                debug!(
                    ?failure,
                    "failed to send UnsubscribeConfirmation to the endpoint"
                );
            }
            if row.replay != 0 {
                let cleanup = Replay {
                    subscription: row.number,
                    replay: row.replay,
                    remove: true,
                    ..Replay::default()
                };
                // If this fails, the topic partition retains a few bytes of replay state until the topic is deleted.
                let _ = cx.broker.topics().replay(&topic, cleanup).await;
            }
            Ok(())
        }
        Err(CatalogError::NoSuchSubscription | CatalogError::NoSuchTopic) => Ok(()),
        Err(other) => Err(errors::from_catalog_error(other, "a subscription")),
    }
}

/// Whether AWS notifies the endpoint: "if the call does not require authentication and the requester is not the
/// subscription owner".
fn must_notify(cx: &Context<'_>, row: &Subscription) -> bool {
    let is_owner = cx.caller.is_signed && *row.account == *cx.caller.account.to_string();
    let protocol = SubscriptionProtocol::from_name(&row.protocol);
    let is_http = matches!(
        protocol,
        Some(SubscriptionProtocol::Http | SubscriptionProtocol::Https)
    );
    is_http && row.is_confirmed() && !row.confirmed_by_owner && !is_owner
}

async fn notify(
    cx: &Context<'_>,
    topic: &Topic,
    ended: &Subscription,
    ended_arn: &str,
) -> Result<(), Failure> {
    let again = SubscriptionRow {
        token: random::uuid().0.to_vec().into(),
        ..ended.to_row()
    };
    let delivery = Some(Catalog::implicit_attributes());
    let subscribed = cx.broker.topics().subscribe(again, delivery).await;
    let subscribed = subscribed
        .map_err(errors::from_route_error)?
        .map_err(|other| errors::from_catalog_error(other, "a subscription"))?;
    if subscribed.existed {
        // Another request has already resubscribed the endpoint.
        return Ok(());
    }
    confirmation::send_unsubscribe_confirmation(cx, topic, &subscribed.row, ended_arn).await
}
