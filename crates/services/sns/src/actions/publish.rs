//! `Publish`.

use levada_host::Failure;
use levada_host::delivery::Write;
use levada_wire::AwsError;

use super::context::Context;
use super::{publish_common, publish_direct};
use crate::codec::{PublishRequest, PublishResponse, PublishTarget, Request, TopicArn};
use crate::publisher::Message;
use crate::state::State;
use crate::topic::attributes_for_publishing;

pub(super) async fn call(
    cx: &Context<'_>,
    request: PublishRequest,
) -> Result<PublishResponse, Failure> {
    let arn = match request.target()? {
        PublishTarget::Topic(arn) => arn,
        PublishTarget::Endpoint(arn) => {
            return publish_direct::publish_to_platform_endpoint(cx, &request, &arn).await;
        }
        PublishTarget::PhoneNumber(to) => {
            return publish_direct::publish_to_phone_number(cx, &request, to).await;
        }
    };
    publish_to_topic(cx, &arn, &request, false).await
}

/// Publishes a message on behalf of another service's worker. With `is_once`, the message is deduplicated by its text,
/// so a retry from another node is delivered only once.
pub(crate) async fn publish_delivery(
    state: &State,
    write: Write<'_>,
    request: PublishRequest,
    is_once: bool,
) -> Result<PublishResponse, Failure> {
    Request::Publish(request.clone()).validate()?;
    let cx = Context {
        state,
        host: write.host,
        broker: write.host.broker(),
        caller: write.caller,
    };
    publish_to_topic(
        &cx,
        &TopicArn::parse(&write.target.arn, "TopicArn")?,
        &request,
        is_once,
    )
    .await
}

async fn publish_to_topic(
    cx: &Context<'_>,
    arn: &TopicArn,
    request: &PublishRequest,
    is_once: bool,
) -> Result<PublishResponse, Failure> {
    let topic = cx.topic(arn, "Publish").await?;
    let properties = attributes_for_publishing(&topic.row).properties();
    request.check_against(&properties)?;
    let mut message = Message::new(request.outgoing(), &properties, cx.host.now_ms())?;
    if is_once {
        message = message.once(topic.row.topic);
    }
    let published = publish_common::publish(cx, arn, topic.clone(), &[message]).await?;
    let published = published.first().ok_or_else(AwsError::internal_failure)?;
    let (message_id, sequence_number) = publish_common::response_ids(&topic, published);
    Ok(PublishResponse {
        message_id,
        sequence_number,
    })
}
