//! `ReceiveMessage`. A waiting long poll retains only the request fields that the response needs.

use std::sync::Arc;

use futures::future::join_all;
use levada_broker::{
    Broker, ClaimGuard, GuardedReceive, Queue, ReceiveOptions, ReceivedMessage as Claimed,
    RouteError, SampleKind,
};
use levada_engine::proto::Resolution;
use levada_host::{Caller, Failure, Host};
use levada_types::ResourceId;
use levada_wire::message::Uuid;
use levada_wire::message::deduplication::hash;

use super::context::{Context, arn_of};
use super::receipts::ReceiptCodec;
use super::{encryption, trace};
use crate::codec::{
    Action, FunctionRecord, MessageProperties, ReceiveMessageRequest, ReceiveMessageResponse,
    ReceivedMessage, Selection, SqsError, StoredMessage, traced_receipt,
};

pub(super) async fn call(
    cx: &Context<'_>,
    request: ReceiveMessageRequest,
    guard: &mut ClaimGuard,
) -> Result<ReceiveMessageResponse, Failure> {
    let queue = cx.queue(&request.queue_url).await;
    let queue = trace::record_poll(cx, &request.queue_url, queue)?;
    encryption::check_key(
        cx.host,
        cx.caller,
        &queue,
        encryption::RECEIVE_KEY_OPERATIONS,
    )?;
    request.check_against(queue.settings.fifo)?;
    let wait_secs = request
        .wait_time_secs()
        .unwrap_or(queue.settings.wait_time_secs);
    let options = ReceiveOptions {
        messages_max: request.messages_max(),
        visibility_timeout_ms: request
            .visibility_timeout_secs()
            .map(|secs| u64::from(secs) * 1_000),
        attempt: request
            .receive_request_attempt_id
            .as_ref()
            .map(|id| hash(id.as_bytes())),
        wait_ms: u64::from(wait_secs) * 1_000,
    };
    let selection = request.selection();
    drop(request);
    let timeout_ms = options.visibility_timeout_ms;
    let GuardedReceive { received, claims } = receive(cx, &queue, options).await?;
    *guard = claims;
    trace::received(cx, &queue, &received.messages, timeout_ms, || {
        cx.caller.arn()
    });
    count(cx.broker, &queue, received.messages.len());
    // Over the in-flight limit, only a short poll fails. A long poll returns an empty response, even if a draining node
    // cut its wait short.
    if received.over_limit && wait_secs == 0 {
        return Err(SqsError::over_limit_in_flight(queue.name.as_str()).into());
    }
    let handles = ReceiptCodec::new(cx.host);
    let stored = stored_messages(cx, &queue, &received.messages, guard).await?;
    let messages = received.messages.into_iter().zip(stored);
    let messages = messages
        .map(|(claimed, stored)| message(cx, (&queue, &handles), (claimed, stored), &selection));
    Ok(ReceiveMessageResponse {
        messages: messages.collect(),
    })
}

fn count(broker: &Broker, queue: &Queue, messages: usize) {
    let counted = match messages {
        0 => SampleKind::EmptyReceive,
        _ => SampleKind::Received,
    };
    broker.count(counted, queue.id.0, messages.max(1));
}

/// Receives messages with all their attributes, for a Lambda function.
pub(crate) async fn receive_for_function(
    host: &Host,
    queue: &Arc<Queue>,
    options: ReceiveOptions,
) -> Result<Vec<levada_host::ports::Claimed>, RouteError> {
    let caller = Caller::internal(queue.account, queue.region.clone());
    let cx = Context {
        host,
        broker: host.broker(),
        caller: &caller,
        action: Action::ReceiveMessage,
    };
    let GuardedReceive {
        received,
        mut claims,
    } = cx.broker.queues().receive_guarded(queue, options).await?;
    count(cx.broker, queue, received.messages.len());
    trace::received(&cx, queue, &received.messages, None, || {
        "an event source mapping or pipe".to_owned()
    });
    let handles = ReceiptCodec::new(host);
    let stored = stored_messages(&cx, queue, &received.messages, &mut claims).await?;
    let selection = Selection::everything();
    let messages = received.messages.into_iter().zip(stored);
    let records = messages
        .map(|(claimed, stored)| {
            let (receipt, trace) = (
                claimed.receipt,
                String::from_utf8_lossy(&stored.trace_header).into_owned(),
            );
            let span = claimed.record.span_context();
            let credit = levada_host::delivery::Credit::of_message(queue, &claimed.record);
            let message = &message(&cx, (queue, &handles), (claimed, stored), &selection);
            let record = FunctionRecord {
                message,
                queue_arn: &queue.arn,
                region: queue.region.as_str(),
            };
            let record = record
                .encode()
                .map_err(|error| RouteError::Unreadable(error.to_string()))?;
            Ok(levada_host::ports::Claimed {
                receipt,
                id: message.id().to_owned(),
                trace,
                record: record.into(),
                span,
                credit,
            })
        })
        .collect::<Result<_, RouteError>>()?;
    claims.confirm().await;
    Ok(records)
}

/// Waits until there are messages, the wait time is over, the node drains, or the caller loses its access.
async fn receive(
    cx: &Context<'_>,
    queue: &Arc<Queue>,
    mut options: ReceiveOptions,
) -> Result<GuardedReceive, Failure> {
    if options.wait_ms == 0 || cx.host.process.is_draining() {
        options.wait_ms = 0;
        return Ok(cx.broker.queues().receive_guarded(queue, options).await?);
    }
    let authorize = |caller: &Caller| {
        if let Some(queue) = cx.broker.queues().get(queue.id) {
            Context { caller, ..*cx }.permit(&queue)?;
            encryption::check_key(cx.host, caller, &queue, encryption::RECEIVE_KEY_OPERATIONS)?;
        }
        Ok(())
    };
    tokio::select! {
        biased;
        received = cx.broker.queues().receive_guarded(queue, options) => Ok(received?),
        () = cx.host.process.drained() => Ok(GuardedReceive::default()),
        failure = cx.host.until_poll_revoked(cx.caller, authorize) => Err(failure),
    }
}

/// Decodes the payloads of claimed messages, and signs SNS envelopes.
async fn stored_messages(
    cx: &Context<'_>,
    queue: &Queue,
    claimed: &[Claimed],
    claims: &mut ClaimGuard,
) -> Result<Vec<StoredMessage>, RouteError> {
    let decoded = claimed.iter().map(|claimed| {
        StoredMessage::from_payload(claimed.record.payload.clone()).map_err(|e| {
            let position = claimed.receipt.position;
            // Count the receive of only the undecodable message, so that a redrive policy can dead-letter it. The other
            // messages are released.
            claims.resolve(0, position, Resolution::Confirm);
            let what = format!("queue {}, position {position}: {e}", queue.id);
            RouteError::Unreadable(what)
        })
    });
    let mut stored = decoded.collect::<Result<Vec<_>, _>>()?;
    if let Some(signer) = &cx.host.ports.topics
        && stored.iter().any(StoredMessage::lacks_signature)
    {
        join_all(stored.iter_mut().map(|message| signer.sign(message))).await;
    }
    Ok(stored)
}

fn message(
    cx: &Context<'_>,
    (queue, handles): (&Queue, &ReceiptCodec),
    (claimed, mut stored): (Claimed, StoredMessage),
    selection: &Selection,
) -> ReceivedMessage {
    let record = claimed.record;
    if !queue.settings.fifo && !stored.deduplication_id.is_empty() {
        // The message came from a FIFO topic. On a standard queue, AWS returns neither its deduplication ID nor its
        // group.
        (stored.group_id, stored.deduplication_id) = Default::default();
    }
    let message_id = Uuid::from_stored(&record.message_id).text().to_string();
    let dead_letter_source = match record.dead_letter_source {
        0 => None,
        source => {
            // A client that resends a dead letter reuses the deduplication ID that it reads here. With the original ID,
            // the message would be dropped as a duplicate for five minutes.
            if !stored.deduplication_id.is_empty() {
                stored.deduplication_id = message_id.clone().into();
            }
            let source = cx.broker.queues().get(ResourceId(source));
            source.map(|source| arn_of(&source).to_string())
        }
    };
    let properties = MessageProperties {
        message_id,
        receipt_handle: traced_receipt::join(
            handles.encode(&claimed.receipt),
            record.span_context(),
        ),
        sent_at: levada_types::Timestamp::from_millis(record.sent_at),
        receive_count: claimed.receive_count,
        first_received_at: claimed.first_received_at,
        sequence: queue
            .settings
            .fifo
            .then(|| queue.sequence(claimed.receipt.partition, claimed.receipt.position)),
        dead_letter_source,
    };
    ReceivedMessage::new(stored.into_delivered(), properties, selection)
}
