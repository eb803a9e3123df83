//! A message as it is stored for a fan-out, and the step that sends it to one page of subscriptions.

use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use levada_broker::{FanOutPage, Outgoing, PendingFanOut, PublishError, RouteError, Topic};
use levada_engine::proto::{Published, Record};
use levada_host::Host;
use levada_host::trace::StepKind;
use levada_types::boxed;
use levada_wire::AwsError;
use levada_wire::message::{StoredAttribute, StoredMessage, Uuid};
use prost::Message as _;

use super::trace::Routing;
use super::{DeliveryCounts, Message, Publisher};
use crate::admission::admit;
use crate::topic::attributes_for_publishing;
use crate::{codec, filters};

/// The fields of a publish request that are stored for a later fan-out, because they affect subscribers' copies.
#[derive(prost::Message)]
struct StoredRequest {
    #[prost(string, tag = "1")]
    message: String,
    #[prost(string, optional, tag = "2")]
    subject: Option<String>,
    #[prost(string, optional, tag = "3")]
    structure: Option<String>,
    #[prost(message, repeated, tag = "4")]
    attributes: Vec<StoredAttribute>,
    #[prost(string, optional, tag = "5")]
    group_id: Option<String>,
    #[prost(uint64, tag = "6")]
    time_ms: u64,
    #[prost(string, tag = "7")]
    base_url: String,
    #[prost(bytes = "bytes", tag = "8")]
    trace: Bytes,
}

impl Publisher<'_> {
    /// Stores messages in one write, whatever the number of subscriptions.
    #[boxed]
    pub(super) async fn store(
        &self,
        topic: &Topic,
        messages: &[Message<'_>],
    ) -> Result<Result<Vec<Published>, AwsError>, PublishError> {
        let mut stored: Vec<_> = messages
            .iter()
            .map(|message| self.stored_request(message))
            .collect();
        if let Err(error) = admit(self.host, topic, &mut stored, self.caller).await {
            return Ok(Err(error));
        }
        let spans = self.sample(topic, None, messages);
        for (message, span) in stored.iter_mut().zip(&spans) {
            message.span = span.map(|span| span.context);
        }
        let is_once = messages.iter().all(|message| message.is_once);
        let published = self
            .broker
            .topics()
            .start_fan_out(topic, &stored, is_once)
            .await?;
        self.count(topic, messages, &DeliveryCounts::default());
        for (span, published) in spans.into_iter().zip(&published) {
            if let Some(span) = span {
                self.trace_published(topic, span, published);
            }
        }
        Ok(Ok(published))
    }

    fn stored_request(&self, message: &Message<'_>) -> Outgoing {
        let sent = &message.outgoing;
        let request = StoredRequest {
            message: sent.message.to_owned(),
            subject: sent.subject.map(str::to_owned),
            structure: sent.structure.map(str::to_owned),
            attributes: sent
                .attributes
                .clone()
                .into_iter()
                .map(StoredAttribute::from_sent)
                .collect(),
            group_id: sent.group_id.map(str::to_owned),
            time_ms: message.time_ms,
            base_url: self.base_url.to_owned(),
            trace: Bytes::copy_from_slice(self.trace),
        };
        Outgoing {
            message_id: message.id.0,
            group: String::new(),
            deduplication: None,
            variants: vec![request.encode_to_vec().into()],
            destinations: Vec::new(),
            span: None,
        }
    }
}

/// Sends a stored message to a page of subscriptions. Returns whether the cursor advanced.
pub(crate) async fn send_page(
    host: &Host,
    denied: &AtomicU64,
    pending: &PendingFanOut,
    page: &FanOutPage,
    record: &Record,
) -> Result<Result<bool, AwsError>, RouteError> {
    let unreadable = || RouteError::Unreadable("failed to decode a published message".to_owned());
    let request = StoredRequest::decode(record.payload.clone()).map_err(|_| unreadable())?;
    let attributes = StoredMessage {
        attributes: request.attributes,
        ..StoredMessage::default()
    }
    .attribute_map();
    let outgoing = codec::Outgoing {
        message: &request.message,
        subject: request.subject.as_deref(),
        structure: request.structure.as_deref(),
        attributes: &attributes,
        deduplication_id: None,
        group_id: request.group_id.as_deref(),
        needs_default: false,
    };
    let message = Message {
        texts: outgoing.messages().map_err(|_| unreadable())?,
        outgoing,
        id: Uuid(record.message_id[..].try_into().map_err(|_| unreadable())?),
        is_once: false,
        deduplication_id: None,
        time_ms: request.time_ms,
    };
    let publisher = Publisher {
        broker: host.broker(),
        host,
        base_url: &request.base_url,
        trace: &request.trace,
        caller: None,
        denied,
    };
    let topic = &page.subscribers.topic;
    let selected = filters::matching_page(
        &host.expressions,
        &page.subscribers,
        &attributes,
        &message.texts,
    )
    .await;
    let mut tally = DeliveryCounts {
        filtered_out: page.subscribers.subscriptions.len() - selected.subscriptions.len(),
        ..DeliveryCounts::default()
    };
    let (copies, errors) = publisher
        .build_outgoing(
            &selected,
            &attributes_for_publishing(&topic.row),
            &message,
            &mut tally,
        )
        .await?;
    // Trace only the first page, because tracing every page would evict the account's whole trace history.
    let span = record.span_context().filter(|_| pending.is_at_first_page());
    let mut copies = [Outgoing { span, ..copies }];
    let admitted = match admit(host, topic, &mut copies, None).await {
        Ok(admitted) => admitted,
        Err(error) => return Ok(Err(error)),
    };
    tally.delivered = tally.delivered.saturating_sub(admitted.held);
    let has_advanced = host
        .broker()
        .topics()
        .continue_fan_out(pending, page, &copies[0])
        .await?;
    if has_advanced {
        publisher.count(topic, &[], &tally);
    }
    if let Some(parent) = span.filter(|_| has_advanced) {
        publisher.trace_routing(
            parent,
            &message,
            &Routing {
                all: &page.subscribers,
                matched: &selected,
                errors: &errors,
                copies: &copies[0],
            },
        );
        if !pending.ends_with(page) {
            let detail = format!(
                "Only the first {} subscriptions of a large topic are traced.",
                page.subscribers.subscriptions.len()
            );
            host.tracer
                .step(parent, StepKind::Omitted, &topic.arn())
                .detail(&detail)
                .record();
        }
    }
    Ok(Ok(has_advanced))
}
