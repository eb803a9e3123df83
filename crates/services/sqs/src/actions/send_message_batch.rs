//! `SendMessageBatch`: each entry is validated by itself, and one command stores all valid ones.

use levada_broker::Counted;
use levada_wire::AwsError;
use levada_wire::sqs::{
    SendMessageBatchRequest, SendMessageBatchRequestEntry, SendMessageBatchResponse,
    SendMessageBatchResultEntry,
};

use super::context::{Context, facts_of};
use super::{encryption, outgoing};
use levada_service::Failure;

pub(super) async fn call(
    cx: &Context<'_>,
    request: SendMessageBatchRequest,
) -> Result<SendMessageBatchResponse, Failure> {
    let queue = cx.queue(&request.queue_url).await?;
    encryption::check_key(cx.host, cx.caller, &queue, encryption::TO_SEND)?;
    let sender_id = cx.caller.user_id();
    let (entries, failed) = request.triage(&facts_of(&queue))?;
    let mut answer = SendMessageBatchResponse {
        successful: Vec::new(),
        failed,
    };
    let mut messages = Vec::with_capacity(entries.len());
    let mut accepted = Vec::with_capacity(entries.len());
    let digests = SendMessageBatchRequestEntry::body_digests(&entries);
    for (entry, body_md5) in entries.into_iter().zip(digests) {
        let (delay_seconds, bytes) = (entry.delay_seconds, entry.message_body.len());
        let system_attributes = entry.outgoing().system_attributes_md5();
        let (id, mut stored) = entry.into_stored(body_md5, &sender_id);
        cx.caller.add_trace(&mut stored);
        let (message, digests) =
            outgoing::new_message(&queue, stored, delay_seconds, system_attributes);
        messages.push(message);
        accepted.push((id, digests, bytes));
    }
    if messages.is_empty() {
        return Ok(answer);
    }
    let bytes = messages.iter().map(|message| message.payload.len()).sum();
    cx.host
        .quotas
        .admit_write("sqs", cx.caller, queue.account, bytes)
        .await?;
    let sent = cx.broker.send(&queue, messages).await?;
    if sent.len() != accepted.len() {
        return Err(AwsError::internal_failure().into());
    }
    let sizes = accepted.iter().map(|(_, _, bytes)| *bytes);
    cx.broker.count_each(Counted::SentBytes, queue.id.0, sizes);
    let entry = |((id, digests, _), sent)| SendMessageBatchResultEntry {
        id,
        sent: outgoing::response(&queue, sent, digests),
    };
    answer.successful = accepted.into_iter().zip(&sent).map(entry).collect();
    Ok(answer)
}
