//! The publish path shared by `Publish`, `PublishBatch` and platform application events.

use std::sync::Arc;

use levada_broker::{PublishError, RouteError, SampleKind, Topic};
use levada_engine::proto::Published;
use levada_host::Failure;
use levada_host::limits::PUBLISH_ATTEMPTS_MAX;
use levada_wire::message::Uuid;

use super::context::Context;
use super::{encryption, errors};
use crate::codec::{SnsError, TopicArn, sequence_number};
use crate::publisher::{Message, Publisher};

/// Returns the message ID and, for a FIFO topic, the sequence number of a published message.
pub(super) fn response_ids(topic: &Topic, published: &Published) -> (String, Option<String>) {
    (
        Uuid::from_stored(&published.message_id).text().to_string(),
        topic.is_fifo().then(|| sequence_number(published.position)),
    )
}

/// Publishes messages to a topic for which the caller is already authorized. Returns one result per message.
pub(super) async fn publish(
    cx: &Context<'_>,
    arn: &TopicArn,
    mut topic: Arc<Topic>,
    messages: &[Message<'_>],
) -> Result<Vec<Published>, Failure> {
    let publisher = Publisher {
        broker: cx.broker,
        host: cx.host,
        base_url: &cx.caller.link_url(&cx.host.options),
        trace: cx.caller.trace(),
        caller: Some(cx.caller),
        denied: &cx.state.denied_by_queues,
    };
    for _ in 0..PUBLISH_ATTEMPTS_MAX {
        encryption::check_key(cx, &topic)?;
        match publisher
            .publish(
                topic.row.topic,
                messages,
                cx.state.fan_out.direct_copies_max,
            )
            .await
        {
            Ok(Err(rejection)) => return Err(rejection.into()),
            Ok(Ok(published)) => {
                let number = topic.row.topic;
                cx.broker
                    .count(SampleKind::Published, number, messages.len());
                return Ok(published);
            }
            Err(PublishError::Stale | PublishError::Full) => break,
            Err(error @ PublishError::TooLarge) => {
                return Err(SnsError::invalid_because("TopicArn", error).into());
            }
            Err(PublishError::Route(RouteError::NoSuchTopic)) => {
                // The topic was deleted, but may have been recreated with the same name.
                cx.broker.catch_up_catalog().await?;
                let now = cx.topic(arn, "Publish").await?;
                if now.row.topic == topic.row.topic {
                    return Err(SnsError::topic_does_not_exist().into());
                }
                topic = now;
            }
            Err(PublishError::Route(other)) => return Err(errors::from_route_error(other)),
        }
    }
    Err(SnsError::throttled().into())
}
