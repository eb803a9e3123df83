//! `PublishBatch`. One command publishes all messages atomically.

use levada_host::Failure;

use super::context::Context;
use super::publish_common;
use crate::codec::{PublishBatchRequest, PublishBatchResponse, PublishBatchResultEntry};
use crate::publisher::Message;
use crate::topic::attributes_for_publishing;

pub(super) async fn call(
    cx: &Context<'_>,
    request: PublishBatchRequest,
) -> Result<PublishBatchResponse, Failure> {
    let arn = request.topic()?;
    let topic = cx.topic(&arn, "Publish").await?;
    let properties = attributes_for_publishing(&topic.row).properties();
    request.check_against(&properties)?;
    let mut messages = Vec::with_capacity(request.entries.len());
    for entry in &request.entries {
        messages.push(Message::new(
            entry.outgoing(),
            &properties,
            cx.host.now_ms(),
        )?);
    }
    let published = publish_common::publish(cx, &arn, topic.clone(), &messages).await?;
    let entries = request.entries.iter().zip(&published);
    let successful = entries.map(|(entry, published)| {
        let (message_id, sequence_number) = publish_common::response_ids(&topic, published);
        PublishBatchResultEntry {
            id: entry.id.clone(),
            message_id,
            sequence_number,
        }
    });
    Ok(PublishBatchResponse {
        successful: successful.collect(),
        failed: Vec::new(),
    })
}
