//! Converts validated messages to their stored form, and publishes them to a topic partition. Used by the SNS actions
//! and by workers of other services.

pub(crate) mod stored;
mod trace;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use levada_broker::{
    Broker, DropReason, Outgoing, PublishError, RouteError, SampleKind, Subscribers, Topic,
};
use levada_engine::proto::Published;
use levada_host::{Caller, Host};
use levada_types::boxed;
use levada_wire::AwsError;
use levada_wire::message::deduplication::{hash, sha256_hex};
use levada_wire::message::{StoredNotification, Uuid};

use self::trace::Routing;
use crate::admission::admit;
use crate::codec::{self, MessageTexts, SnsError, TopicAttributes, TopicProperties};
use crate::limits::PUBLISH_ATTEMPTS_MAX;
use crate::topic::attributes_for_publishing;
use crate::variants::{Variant, Variants};
use crate::{filters, recipients};

/// The `SenderId` of messages that topics send to queues. AWS uses one of its own IAM users per region; this is one of
/// their IDs.
pub(crate) const SENDER_ID: &str = "AIDAIT2UOQQY3AUEKVGXU";

/// A validated message, whose ID is the same in every attempt.
#[derive(Debug)]
pub(crate) struct Message<'a> {
    outgoing: codec::Outgoing<'a>,
    texts: MessageTexts<'a>,
    id: Uuid,
    /// Whether the message is deduplicated by its ID, because another node may also publish it after a failover.
    is_once: bool,
    deduplication_id: Option<Cow<'a, str>>,
    time_ms: u64,
}

impl<'a> Message<'a> {
    /// Creates a message. `outgoing` must have been validated against its topic.
    pub(crate) fn new(
        outgoing: codec::Outgoing<'a>,
        topic: &TopicProperties,
        time_ms: u64,
    ) -> Result<Self, SnsError> {
        let deduplication_id = topic.fifo.then(|| match outgoing.deduplication_id {
            Some(id) => Cow::Borrowed(id),
            None => Cow::Owned(sha256_hex(outgoing.message.as_bytes())),
        });
        Ok(Self {
            texts: outgoing.messages()?,
            outgoing,
            id: Uuid::from_random_bytes(rand::random()),
            is_once: false,
            deduplication_id,
            time_ms,
        })
    }

    /// Derives the message ID from the topic and the text, so that the message is delivered once even if another node
    /// publishes it again after a failover ([`levada_broker::Topics::publish_once`]).
    #[must_use]
    pub(crate) fn once(self, topic: u64) -> Self {
        let named = format!("{topic} {}", self.outgoing.message);
        Self {
            id: Uuid::from_random_bytes(hash(named.as_bytes())),
            is_once: true,
            ..self
        }
    }
}

/// The number of copies per outcome.
#[derive(Default)]
struct DeliveryCounts {
    delivered: usize,
    failed: usize,
    redriven: usize,
    filtered_out: usize,
}

/// Publishes to topics.
#[derive(Clone, Copy)]
pub(crate) struct Publisher<'a> {
    /// The broker that looks up queues and topics, and stores the messages.
    pub(crate) broker: &'a Broker,
    pub(crate) host: &'a Host,
    /// The base of all links in messages.
    pub(crate) base_url: &'a str,
    /// The trace header of messages that have none themselves; empty if there is none.
    pub(crate) trace: &'a [u8],
    /// The publisher. `None` while a stored message is fanned out.
    pub(crate) caller: Option<&'a Caller>,
    /// Counts the copies that queue policies denied.
    pub(crate) denied: &'a AtomicU64,
}

impl Publisher<'_> {
    /// Publishes messages to a topic, and returns one result per message. They go to the subscriptions that exist when
    /// the topic partition accepts them: if this node's version of the topic was stale, the destinations are resolved
    /// again. Beyond `direct_copies_max` copies, a standard topic stores the messages for a fan-out.
    ///
    /// # Errors
    /// [`PublishError::Stale`] if the topic changed during every attempt.
    #[boxed]
    pub(crate) async fn publish(
        &self,
        topic: u64,
        messages: &[Message<'_>],
        direct_copies_max: usize,
    ) -> Result<Result<Vec<Published>, AwsError>, PublishError> {
        for _ in 0..PUBLISH_ATTEMPTS_MAX {
            // Checked first, because loading the subscribers of a large topic is slow.
            if self.broker.topics().unfiltered_subscription_count(topic) * messages.len()
                > direct_copies_max
                && let Some(topic) = self.broker.topics().get(topic)
                && topic.can_defer_delivery()
            {
                return self.store(&topic, messages).await;
            }
            let subscribers = self
                .broker
                .topics()
                .subscribers(topic)
                .ok_or(RouteError::NoSuchTopic)?;
            let topic_attributes = attributes_for_publishing(&subscribers.topic.row);
            let (mut matches, mut copies) = (Vec::with_capacity(messages.len()), 0);
            let mut tally = DeliveryCounts::default();
            for message in messages {
                let attributes = message.outgoing.attributes;
                let selected = match filters::matching_subscribers(
                    &self.host.expressions,
                    &subscribers,
                    attributes,
                    &message.texts,
                )
                .await?
                {
                    Ok(selected) => selected,
                    Err(exceeded) => {
                        return Ok(Err(
                            SnsError::invalid_because("FilterPolicy", exceeded).into()
                        ));
                    }
                };
                tally.filtered_out +=
                    subscribers.subscriptions.len() - selected.subscriptions.len();
                copies += selected.subscriptions.len();
                if copies > direct_copies_max && subscribers.topic.can_defer_delivery() {
                    return self.store(&subscribers.topic, messages).await;
                }
                matches.push(selected);
            }
            let mut outgoing = Vec::with_capacity(messages.len());
            let (spans, mut traced) = (
                self.sample(&subscribers.topic, Some(&subscribers), messages),
                Vec::new(),
            );
            for (index, (message, selected)) in messages.iter().zip(matches).enumerate() {
                let (mut copies, errors) = self
                    .build_outgoing(&selected, &topic_attributes, message, &mut tally)
                    .await?;
                if let Some(&Some(span)) = spans.get(index) {
                    copies.span = Some(span.context);
                    traced.push((index, span, selected, errors));
                }
                outgoing.push(copies);
            }
            let admitted =
                match admit(self.host, &subscribers.topic, &mut outgoing, self.caller).await {
                    Ok(admitted) => admitted,
                    Err(error) => return Ok(Err(error)),
                };
            tally.delivered = tally.delivered.saturating_sub(admitted.held);
            let published = match (messages, &outgoing[..]) {
                ([message], [one]) if message.is_once => {
                    self.broker
                        .topics()
                        .publish_once(&subscribers.topic, one)
                        .await
                }
                _ => {
                    self.broker
                        .topics()
                        .publish(&subscribers.topic, &outgoing)
                        .await
                }
            };
            match published {
                Ok(published) if published.len() == messages.len() => {
                    self.count(&subscribers.topic, messages, &tally);
                    let duplicates = published.iter().filter(|one| one.duplicate);
                    self.broker.count_samples(
                        SampleKind::DeduplicatedByTopic,
                        topic,
                        duplicates.map(|_| 1),
                    );
                    for (index, span, matched, errors) in traced {
                        self.trace_published(&subscribers.topic, span, &published[index]);
                        if !published[index].duplicate {
                            self.trace_routing(
                                span.context,
                                &messages[index],
                                &Routing {
                                    all: &subscribers,
                                    matched: &matched,
                                    errors: &errors,
                                    copies: &outgoing[index],
                                },
                            );
                        }
                    }
                    return Ok(Ok(published));
                }
                Ok(_) => {
                    let what =
                        "the topic partition's response does not match the published messages"
                            .to_owned();
                    return Err(RouteError::Unreadable(what).into());
                }
                Err(PublishError::Stale) => {}
                Err(error) => return Err(error),
            }
        }
        Err(PublishError::Stale)
    }

    /// Updates the metrics for published messages and their queue deliveries. Pushed messages are counted on delivery.
    fn count(&self, topic: &Topic, messages: &[Message<'_>], tally: &DeliveryCounts) {
        self.host
            .deliveries
            .count("sns", "sqs", None, tally.delivered);
        let dropped = (tally.failed - tally.redriven) as u64;
        if dropped > 0 {
            self.broker
                .count_dropped("sns", &topic.arn(), DropReason::Rejected, dropped);
        }
        let topic = topic.row.topic;
        for message in messages {
            let bytes = message.outgoing.message.len();
            self.broker.count(SampleKind::PublishedBytes, topic, bytes);
        }
        for (counted, messages) in [
            (SampleKind::Notified, tally.delivered),
            (SampleKind::NotNotified, tally.failed),
            (SampleKind::Redriven, tally.redriven),
            (SampleKind::FilteredOut, tally.filtered_out),
        ] {
            if messages > 0 {
                self.broker.count(counted, topic, messages);
            }
        }
    }

    /// Resolves a message's destinations and builds its per-protocol payloads. Also returns the subscriptions that get
    /// no copy.
    async fn build_outgoing(
        &self,
        subscribers: &Subscribers,
        topic_attributes: &TopicAttributes,
        message: &Message<'_>,
        tally: &mut DeliveryCounts,
    ) -> Result<(Outgoing, BTreeMap<usize, bool>), RouteError> {
        let topic = &subscribers.topic;
        let archives = topic_attributes.archive_retention_days.is_some();
        let mut variants = Variants::new(&message.texts, archives);
        let attributes = message.outgoing.attributes.len();
        let found = recipients::resolve(self.host, subscribers, attributes, &mut variants).await?;
        self.denied.fetch_add(found.denied, Ordering::Relaxed);
        tally.delivered += found.delivered;
        tally.redriven += found.redriven;
        tally.failed += found.failed;
        let version = topic_attributes.signature_version();
        let variants = variants.all.iter();
        let copies = Outgoing {
            message_id: message.id.0,
            group: message.outgoing.group_id.unwrap_or_default().to_owned(),
            deduplication: message
                .deduplication_id
                .as_ref()
                .map(|id| hash(id.as_bytes())),
            variants: variants
                .map(|variant| self.encode_variant(topic, message, variant, version))
                .collect(),
            destinations: found.destinations,
            span: None,
        };
        Ok((copies, found.errors))
    }

    /// Encodes one per-protocol text of a message for storage, with the envelope fields if any subscription needs them.
    fn encode_variant(
        &self,
        topic: &Topic,
        message: &Message<'_>,
        variant: &Variant<'_>,
        version: u8,
    ) -> Bytes {
        let notification = variant
            .has_notification
            .then(|| self.notification(topic, message, variant, version));
        let mut stored = crate::codec::published(
            &message.outgoing,
            variant.text,
            SENDER_ID,
            message.deduplication_id.as_deref(),
            notification,
        );
        if stored.trace_header.is_empty() {
            stored.trace_header = Bytes::copy_from_slice(self.trace);
        }
        stored.to_payload()
    }

    fn notification(
        &self,
        topic: &Topic,
        message: &Message<'_>,
        variant: &Variant<'_>,
        version: u8,
    ) -> StoredNotification {
        StoredNotification {
            message_id: message.id.text().to_string(),
            topic_arn: topic.arn(),
            subject: message.outgoing.subject.map(str::to_owned),
            time_ms: message.time_ms,
            base_url: self.base_url.to_owned(),
            is_platform_payload: variant.is_platform_payload,
            // AWS does not sign the messages of FIFO topics. The others are signed on delivery.
            signature_version: if topic.is_fifo() { 0 } else { version.into() },
            ..StoredNotification::default()
        }
    }
}
