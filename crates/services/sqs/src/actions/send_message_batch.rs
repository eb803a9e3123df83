//! `SendMessageBatch`. Each entry is validated separately, and one command per partition stores the valid ones.

use levada_broker::SampleKind;
use levada_host::Failure;
use levada_wire::AwsError;

use super::context::{Context, properties_of};
use super::{encryption, send_common, trace};
use crate::codec::{
    BatchResultErrorEntry, SendMessageBatchRequest, SendMessageBatchRequestEntry,
    SendMessageBatchResponse, SendMessageBatchResultEntry,
};

pub(super) async fn call(
    cx: &Context<'_>,
    request: SendMessageBatchRequest,
) -> Result<SendMessageBatchResponse, Failure> {
    let queue = cx.queue(&request.queue_url).await?;
    encryption::check_key(cx.host, cx.caller, &queue, encryption::SEND_KEY_OPERATIONS)?;
    let sender_id = cx.caller.user_id();
    let (entries, failed) = request.split_valid_entries(&properties_of(&queue))?;
    let mut response = SendMessageBatchResponse {
        successful: Vec::new(),
        failed,
    };
    let mut messages = Vec::with_capacity(entries.len());
    let mut accepted = Vec::with_capacity(entries.len());
    let digests = SendMessageBatchRequestEntry::body_digests(&entries);
    let sampler = trace::sampler(cx, &queue);
    for (entry, body_md5) in entries.into_iter().zip(digests) {
        let (delay_seconds, bytes) = (entry.delay_seconds, entry.message_body.len());
        let system_attributes = entry.outgoing().system_attributes_md5();
        let (id, mut stored) = entry.into_stored(body_md5, &sender_id);
        let span = trace::start(sampler, &stored);
        cx.caller.add_trace(&mut stored);
        let (message, digests) =
            send_common::new_message(&queue, stored, delay_seconds, system_attributes, span);
        messages.push(message);
        accepted.push((id, digests, bytes, span));
    }
    if messages.is_empty() {
        return Ok(response);
    }
    let bytes = messages.iter().map(|message| message.payload.len()).sum();
    cx.host
        .quotas
        .admit_write("sqs", cx.caller, queue.account, bytes)
        .await?;
    let results = if queue.is_partitioned_fifo() {
        cx.broker.queues().send_by_group(&queue, messages).await
    } else {
        let sent = cx.broker.queues().send(&queue, messages).await?;
        sent.into_iter().map(Ok).collect()
    };
    if results.len() != accepted.len() {
        return Err(AwsError::internal_failure().into());
    }
    // If every entry failed, fail the whole request, because SDKs retry failed requests but not failed entries.
    if let Some(Err(error)) = results.first()
        && results.iter().all(Result::is_err)
    {
        return Err(error.clone().into());
    }
    let stored = accepted
        .iter()
        .zip(&results)
        .filter(|(_, sent)| sent.as_ref().is_ok_and(|sent| !sent.duplicate));
    let sizes = stored.map(|((_, _, bytes, _), _)| *bytes);
    cx.broker
        .count_samples(SampleKind::SentBytes, queue.id.0, sizes);
    let duplicates = results.iter().flatten().filter(|sent| sent.duplicate);
    cx.broker
        .count_samples(SampleKind::Deduplicated, queue.id.0, duplicates.map(|_| 1));
    response.successful.reserve(results.len());
    for ((id, digests, _, span), result) in accepted.into_iter().zip(results) {
        if let Ok(sent) = &result {
            trace::sent(cx, &queue, span, sent);
        }
        match result {
            Ok(sent) => response.successful.push(SendMessageBatchResultEntry {
                id,
                sent: send_common::response(&queue, &sent, digests),
            }),
            Err(error) => response.failed.push(BatchResultErrorEntry {
                message: format!(
                    "Failed to send the message: {error}. Retry it with the same deduplication ID."
                ),
                ..BatchResultErrorEntry::internal(id)
            }),
        }
    }
    Ok(response)
}
