//! `SubscriptionConfirmation` and `UnsubscribeConfirmation`: messages that let the owner of an endpoint, or of a queue
//! in another account, confirm a subscription. They are sent through queues like other messages, so they survive a node
//! failure and are retried according to the delivery policy.

use std::sync::Arc;

use levada_broker::{Queue, RouteError, Topic};
use levada_engine::proto::{NewMessage, SubscriptionRow};
use levada_host::{Failure, random};
use levada_types::{QueueArn, ResourceId, Timestamp};
use levada_wire::message::deduplication::hash;

use super::context::Context;
use crate::codec::{
    Confirmation, ConfirmationKind, MessageAttributeMap, Outgoing, StoredNotification,
};
use crate::publisher::SENDER_ID;
use crate::queue_policy::topic_may_send;
use crate::topic::attributes_of;
use crate::{signer, subscription_arn};

/// Formats a token as hexadecimal digits.
pub(super) fn token_text(token: &[u8]) -> String {
    levada_types::hex(token)
}

/// Parses the text form of a token.
pub(super) fn parse_token(text: &str) -> Option<[u8; 16]> {
    let is_valid = text.len() == 32 && text.bytes().all(|b| b.is_ascii_hexdigit());
    let token = u128::from_str_radix(text, 16).ok().filter(|_| is_valid)?;
    Some(token.to_be_bytes())
}

/// Sends a subscription's endpoint a `SubscriptionConfirmation`.
pub(super) async fn send_subscription_confirmation(
    cx: &Context<'_>,
    topic: &Topic,
    row: &SubscriptionRow,
) -> Result<(), Failure> {
    send(cx, topic, row, None).await
}

/// Sends an `UnsubscribeConfirmation` for the deleted subscription `ended_arn`. Confirming `row` subscribes the
/// endpoint again.
pub(super) async fn send_unsubscribe_confirmation(
    cx: &Context<'_>,
    topic: &Topic,
    row: &SubscriptionRow,
    ended_arn: &str,
) -> Result<(), Failure> {
    send(cx, topic, row, Some(ended_arn)).await
}

async fn send(
    cx: &Context<'_>,
    topic: &Topic,
    row: &SubscriptionRow,
    ended_arn: Option<&str>,
) -> Result<(), Failure> {
    let Some(queue) = queue_of(cx, topic, row).await? else {
        return Ok(());
    };
    let id = random::uuid().text();
    let own_arn = subscription_arn::from_number(topic, row.subscription, row.created_at);
    let confirmation = Confirmation {
        kind: if ended_arn.is_some() {
            ConfirmationKind::Unsubscribe
        } else {
            ConfirmationKind::Subscription
        },
        message_id: id.as_str(),
        token: &token_text(&row.token),
        topic_arn: &topic.arn(),
        subscription_arn: ended_arn.unwrap_or(&own_arn),
        time: Timestamp::from_millis(cx.host.now_ms()),
    };
    let base_url = cx.caller.link_url(&cx.host.options);
    let text = confirmation.string_to_sign(&base_url);
    let version = attributes_of(&topic.row).signature_version();
    let signed = signer::sign(&*cx.state.signer, &base_url, &text, version);
    let body = confirmation.body(
        &base_url,
        signed.as_ref().map(signer::Signed::signature).as_ref(),
    );
    let pushed = queue.subscription.map(|_| StoredNotification {
        message_id: id.to_string(),
        topic_arn: confirmation.topic_arn.to_owned(),
        time_ms: confirmation.time.as_millis(),
        subscribe_url: confirmation.subscribe_url(&base_url),
        base_url,
        ended_subscription_arn: ended_arn.unwrap_or_default().to_owned(),
        ..StoredNotification::default()
    });
    let text = String::from_utf8(body).unwrap_or_default();
    let message = message(&queue, &text, &token_text(&row.token), id.as_str(), pushed);
    cx.broker.queues().send(&queue, vec![message]).await?;
    Ok(())
}

/// Returns the queue for the confirmation: the subscribed queue, or the subscription's delivery queue. Returns `None`
/// if the subscribed queue does not exist or its policy denies the topic; the subscription then stays unconfirmed. The
/// caller must have just caught up with the catalog.
async fn queue_of(
    cx: &Context<'_>,
    topic: &Topic,
    row: &SubscriptionRow,
) -> Result<Option<Arc<Queue>>, RouteError> {
    if row.queue == 0 {
        let Ok(arn) = row.endpoint.parse::<QueueArn>() else {
            return Ok(None);
        };
        let found = cx
            .broker
            .queues()
            .find(arn.account, &arn.region, &arn.name)
            .await?;
        let is_closed = found
            .as_ref()
            .is_some_and(|queue| !topic_may_send(&cx.host.access, topic, queue));
        cx.state
            .denied_by_queues
            .fetch_add(u64::from(is_closed), std::sync::atomic::Ordering::Relaxed);
        return Ok(found.filter(|_| !is_closed));
    }
    if let Some(queue) = cx.broker.queues().get(ResourceId(row.queue)) {
        return Ok(Some(queue));
    }
    cx.broker.catch_up_catalog().await?;
    Ok(cx.broker.queues().get(ResourceId(row.queue)))
}

fn message(
    queue: &Queue,
    text: &str,
    group: &str,
    id: &str,
    pushed: Option<StoredNotification>,
) -> NewMessage {
    let none = MessageAttributeMap::new();
    let fifo = queue.settings.fifo;
    let outgoing = Outgoing {
        message: text,
        subject: None,
        structure: None,
        attributes: &none,
        deduplication_id: None,
        group_id: fifo.then_some(group),
        needs_default: false,
    };
    let deduplication = fifo.then_some(id);
    let stored = crate::codec::published(&outgoing, text, SENDER_ID, deduplication, pushed);
    NewMessage {
        message_id: random::uuid().0.to_vec().into(),
        payload: stored.to_payload(),
        group: outgoing.group_id.unwrap_or_default().to_owned(),
        deduplication: deduplication
            .map_or_else(Default::default, |id| hash(id.as_bytes()).to_vec().into()),
        delay_ms: None,
        trace: Default::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_round_trips_through_text() {
        let token = std::array::from_fn(|n| n as u8);
        assert_eq!(parse_token(&token_text(&token)), Some(token));
        for other in [
            "",
            "00",
            "+0000000000000000000000000000001",
            "0001020304050607 8090a0b0c0d0e0f",
        ] {
            assert_eq!(parse_token(other), None, "{other}");
        }
    }
}
