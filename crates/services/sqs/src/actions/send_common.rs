//! Turns a validated message into the command that stores it. Shared by `SendMessage` and `SendMessageBatch`.

use bytes::Bytes;
use levada_broker::Queue;
use levada_engine::proto::{NewMessage, Sent};
use levada_host::random;
use levada_host::trace::{Span, SpanContext};
use levada_wire::message::Uuid;
use levada_wire::message::deduplication::{hash, sha256_hex};

use crate::codec::paging::sequence_number;
use crate::codec::{Md5, SendMessageResponse, StoredMessage};

/// The digests in the response for a sent message.
#[derive(Debug)]
pub(super) struct Digests {
    pub(super) body: Md5,
    pub(super) attributes: Option<Md5>,
    pub(super) system_attributes: Option<Md5>,
}

/// Builds the command for one message. On a FIFO queue, a missing deduplication ID is derived from the body. The engine
/// applies the queue's `DeduplicationScope`.
pub(super) fn new_message(
    queue: &Queue,
    mut stored: StoredMessage,
    delay_seconds: Option<i64>,
    system_attributes: Option<Md5>,
    span: Option<Span>,
) -> (NewMessage, Digests) {
    let mut deduplication = Bytes::new();
    let mut delay_ms = None;
    if queue.settings.fifo {
        if stored.deduplication_id.is_empty() {
            stored.deduplication_id = sha256_hex(&stored.body).into();
        }
        deduplication = Bytes::copy_from_slice(&hash(&stored.deduplication_id));
    } else {
        delay_ms = delay_seconds
            .and_then(|secs| u64::try_from(secs).ok())
            .map(|secs| secs * 1_000);
    }
    let digests = Digests {
        body: stored.body_digest(),
        attributes: Md5::from_slice(&stored.attributes_md5),
        system_attributes,
    };
    let group = std::str::from_utf8(&stored.group_id)
        .unwrap_or_default()
        .to_owned();
    let message_id = Bytes::copy_from_slice(&random::uuid().0);
    let message = NewMessage {
        message_id,
        payload: stored.to_payload(),
        group,
        deduplication,
        delay_ms,
        trace: SpanContext::field(span.map(|span| span.context)),
    };
    (message, digests)
}

/// The response for one message.
pub(super) fn response(queue: &Queue, sent: &Sent, digests: Digests) -> SendMessageResponse {
    SendMessageResponse {
        md5_of_message_body: digests.body,
        md5_of_message_attributes: digests.attributes,
        md5_of_message_system_attributes: digests.system_attributes,
        message_id: Uuid::from_stored(&sent.message_id)
            .text()
            .as_str()
            .to_owned(),
        sequence_number: queue.settings.fifo.then(|| sequence_number(sent.position)),
    }
}
