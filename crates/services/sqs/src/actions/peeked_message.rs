//! Describes a stored message for `queues/peek`, as a consumer would receive it but without a receipt handle.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_admin_model::queues::{Attribute, Message, State};
use levada_broker::{MessageState, PeekedMessage, Queue};
use levada_host::Host;
use levada_types::ResourceId;
use levada_wire::message::Uuid;

use super::context::arn_of;
use crate::codec::paging::sequence_number;
use crate::codec::{StoredAttribute, StoredMessage};

/// The `error` of a message whose payload is lost.
const LOST_MESSAGE_ERROR: &str = "the message data is corrupt or missing on this node and on every replica that was tried; see the node logs for details";

/// Describes one message. If it cannot be read, the result has an `error` instead of a body.
pub(crate) async fn describe_message(
    host: &Host,
    queue: &Queue,
    message: PeekedMessage,
) -> Message {
    let (state, visible_at) = match message.state {
        MessageState::Available => (None, None),
        MessageState::BlockedBy(_) => (Some(State::Blocked), None),
        MessageState::Delayed(until) => (Some(State::Delayed), Some(until)),
        MessageState::InFlight { until, .. } => (Some(State::InFlight), Some(until)),
    };
    let mut view = Message {
        state,
        visible_at_ms: visible_at.map(|at| at.as_millis()),
        partition: message.partition.0,
        position: message.position,
        receive_count: message.receive_count.into(),
        first_received_at_ms: message.first_received_at.map(|at| at.as_millis()),
        ..Message::default()
    };
    let Some(record) = message.record else {
        view.error = Some(LOST_MESSAGE_ERROR.to_owned());
        return view;
    };
    view.message_id = Some(
        Uuid::from_stored(&record.message_id)
            .text()
            .as_str()
            .to_owned(),
    );
    view.sent_at_ms = Some(record.sent_at);
    if queue.settings.fifo {
        let sequence = queue.sequence(message.partition, message.position);
        view.sequence_number = Some(sequence_number(sequence));
    }
    if record.dead_letter_source != 0 {
        let source = host
            .broker()
            .queues()
            .get(ResourceId(record.dead_letter_source));
        view.dead_letter_source = Some(source.map_or_else(
            || "a queue that was deleted".to_owned(),
            |source| arn_of(&source).to_string(),
        ));
    }
    match StoredMessage::from_payload(record.payload) {
        Ok(mut stored) => {
            if let Some(signer) = &host.ports.topics {
                signer.sign(&mut stored).await;
            }
            add_payload_fields(&mut view, &stored.into_delivered());
        }
        Err(error) => view.error = Some(error.to_string()),
    }
    view
}

fn add_payload_fields(view: &mut Message, stored: &StoredMessage) {
    let non_empty = |bytes: &[u8]| (!bytes.is_empty()).then(|| text(bytes));
    view.group = non_empty(&stored.group_id);
    view.deduplication_id = non_empty(&stored.deduplication_id);
    view.sender_id = non_empty(&stored.sender_id);
    view.trace_header = non_empty(&stored.trace_header);
    if !stored.attributes.is_empty() {
        view.attributes = Some(stored.attributes.iter().map(attribute).collect());
    }
    view.body = Some(text(&stored.body));
}

fn attribute(stored: &StoredAttribute) -> (String, Attribute) {
    let attribute = Attribute {
        data_type: text(&stored.data_type),
        value: (!stored.is_binary).then(|| text(&stored.value)),
        base64: stored
            .is_binary
            .then(|| BASE64_STANDARD.encode(&stored.value)),
    };
    (text(&stored.name), attribute)
}

/// Converts stored bytes to text. This is lossless, because text is validated as UTF-8 when it is sent.
fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use serde_json::json;

    use super::*;

    #[test]
    fn description_includes_all_stored_fields() {
        let sent = |name: &'static str, is_binary, value: &'static [u8]| StoredAttribute {
            name: Bytes::from_static(name.as_bytes()),
            data_type: Bytes::from_static(if is_binary { b"Binary" } else { b"String.x" }),
            is_binary,
            value: Bytes::from_static(value),
        };
        let stored = StoredMessage {
            body: Bytes::from_static("grüezi".as_bytes()),
            attributes: vec![sent("a", false, b"1"), sent("b", true, b"\xff\x00")],
            group_id: Bytes::from_static(b"g"),
            sender_id: Bytes::from_static(b"000000000000"),
            ..StoredMessage::default()
        };
        let mut view = Message::default();
        add_payload_fields(&mut view, &stored);
        let expected = json!({
            "partition": 0, "position": 0, "receive_count": 0, "first_received_at_ms": null,
            "body": "grüezi",
            "group": "g",
            "sender_id": "000000000000",
            "attributes": { "a": { "type": "String.x", "value": "1" }, "b": { "type": "Binary", "base64": "/wA=" } },
        });
        assert_eq!(json!(view), expected);
    }
}
