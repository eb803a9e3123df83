//! `SendMessage`.

use levada_broker::SampleKind;
use levada_host::Failure;
use levada_wire::AwsError;

use super::context::{Context, properties_of};
use super::{encryption, send_common, trace};
use crate::codec::{SendMessageRequest, SendMessageResponse};

pub(super) async fn call(
    cx: &Context<'_>,
    request: SendMessageRequest,
) -> Result<SendMessageResponse, Failure> {
    let queue = cx.queue(&request.queue_url).await?;
    encryption::check_key(cx.host, cx.caller, &queue, encryption::SEND_KEY_OPERATIONS)?;
    request.check_against(&properties_of(&queue))?;
    let (delay_seconds, bytes) = (request.delay_seconds, request.message_body.len());
    let system_attributes = request.outgoing().system_attributes_md5();
    let mut stored = request.into_stored(&cx.caller.user_id());
    let span = trace::start(trace::sampler(cx, &queue), &stored);
    cx.caller.add_trace(&mut stored);
    let (message, digests) =
        send_common::new_message(&queue, stored, delay_seconds, system_attributes, span);
    cx.host
        .quotas
        .admit_write("sqs", cx.caller, queue.account, message.payload.len())
        .await?;
    let sent = cx.broker.queues().send(&queue, vec![message]).await?;
    let sent = sent.first().ok_or_else(AwsError::internal_failure)?;
    trace::sent(cx, &queue, span, sent);
    if sent.duplicate {
        cx.broker.count(SampleKind::Deduplicated, queue.id.0, 1);
    } else {
        cx.broker.count(SampleKind::SentBytes, queue.id.0, bytes);
    }
    Ok(send_common::response(&queue, sent, digests))
}
