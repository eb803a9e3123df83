//! Resolves the queues that receive a published message. Each version of a subscription is parsed only once.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use levada_broker::{Destination, Queue, RouteError, Subscribers, Topic};
use levada_engine::Subscription;
use levada_host::Host;
use levada_host::delivery::{DeliveryError, ErrorKind, Route};
use levada_types::limits::MESSAGE_ATTRIBUTES_MAX;
use levada_types::{AccountId, QueueArn, QueueName, Region, ResourceId};
use levada_wire::message::StoredMessage;

use crate::codec::{PlatformEndpointArn, SubscriptionAttributes, SubscriptionProtocol};
use crate::queue_policy::{SENDER, VerdictCache};
use crate::subscription_arn;
use crate::variants::{TextSelector, Variants};

/// Subscriptions resolved between yields, so that a large topic does not block a runtime thread.
const SUBSCRIPTIONS_PER_YIELD: usize = 1_024;

/// The key of a queue.
type QueueKey = (AccountId, Region, QueueName);

/// The queue that a subscription's messages go to.
#[derive(Debug)]
enum Target {
    /// A user's queue.
    Queue(QueueKey),
    /// The subscription's delivery queue, from which messages are pushed.
    Pushed(ResourceId),
}

/// The parsed subscription data that publishing needs.
#[derive(Debug)]
struct Recipient {
    /// None if its protocol is not supported.
    target: Option<Target>,
    protocol: SubscriptionProtocol,
    /// The platform, for a platform endpoint.
    platform: Option<Box<str>>,
    dead_letter_queue: Option<QueueKey>,
    /// The cached verdicts of the queues' policies.
    queue_policy: VerdictCache,
    dead_letter_policy: VerdictCache,
    /// The suffix that turns the stored message into this subscription's envelope; empty for raw delivery.
    suffix: Bytes,
}

impl Recipient {
    fn new(topic: &Topic, row: &Subscription) -> Self {
        let attributes = SubscriptionAttributes::from_stored(&row.to_row().attributes);
        // None for a protocol that only a newer version knows.
        let protocol = SubscriptionProtocol::from_name(&row.protocol);
        let queue = || row.endpoint.parse().ok().map(key_of).map(Target::Queue);
        let target = match protocol {
            Some(SubscriptionProtocol::Sqs) => queue(),
            Some(_) if row.queue != 0 => Some(Target::Pushed(ResourceId(row.queue))),
            _ => None,
        };
        let is_application = protocol == Some(SubscriptionProtocol::Application);
        let platform =
            is_application.then(|| PlatformEndpointArn::parse(&row.endpoint, "Endpoint"));
        let dead_letter_queue = attributes.redrive_policy.as_ref();
        let suffix = if attributes.is_raw() {
            Bytes::new()
        } else {
            StoredMessage::document_suffix(&subscription_arn::from_row(topic, row), topic.is_fifo())
        };
        Self {
            target,
            protocol: protocol.unwrap_or(SubscriptionProtocol::Sqs),
            platform: platform
                .and_then(Result::ok)
                .map(|arn| arn.application.platform),
            dead_letter_queue: dead_letter_queue
                .map(|policy| key_of(policy.dead_letter_target.clone())),
            queue_policy: VerdictCache::default(),
            dead_letter_policy: VerdictCache::default(),
            suffix,
        }
    }

    const fn is_raw(&self) -> bool {
        self.suffix.is_empty()
    }

    /// Whether a message with this many attributes can be delivered. As AWS documents, a raw message must not exceed
    /// the SQS attribute limit.
    const fn fits(&self, attributes: usize) -> bool {
        !self.is_raw() || attributes <= MESSAGE_ATTRIBUTES_MAX
    }

    fn text_selector(&self) -> TextSelector<'_> {
        match &self.platform {
            Some(platform) => TextSelector::Platform(platform),
            None => TextSelector::Protocol(self.protocol),
        }
    }
}

fn key_of(arn: QueueArn) -> QueueKey {
    (arn.account, arn.region, arn.name)
}

/// Resolves the destinations of a message that has `attributes` attributes, and adds their variants to `variants`. If a
/// subscribed queue was deleted or its policy denies the topic, the subscription's dead-letter queue gets the message.
pub(crate) async fn resolve(
    host: &Host,
    subscribers: &Subscribers,
    attributes: usize,
    variants: &mut Variants<'_>,
) -> Result<Recipients, RouteError> {
    let mut found = find(host, subscribers, attributes, variants).await;
    if found.missing + found.denied > 0 {
        // The local catalog must be current before a queue counts as missing or denied.
        host.broker().catch_up_catalog().await?;
        found = find(host, subscribers, attributes, variants).await;
    }
    record_status(host, subscribers, &found).await;
    Ok(found)
}

/// Updates the delivery status of subscriptions whose queues cannot receive the message, and of those that have
/// recovered.
async fn record_status(host: &Host, subscribers: &Subscribers, found: &Recipients) {
    let source = subscribers.topic.arn();
    if found.errors.is_empty() && !host.deliveries.has_failures(&source) {
        return;
    }
    for (index, subscription) in subscribers.subscriptions.iter().enumerate() {
        tokio::task::coop::consume_budget().await;
        if subscription.row.queue == 0 {
            let route = SENDER.route(
                subscribers.topic.account,
                &source,
                &subscription.row.endpoint,
            );
            let error = found
                .errors
                .get(&index)
                .map(|fits| failure(host, &route, *fits));
            // Successes are counted once they are stored.
            host.deliveries
                .record(&route, "sqs", error.as_ref(), error.is_some().into());
        }
    }
}

/// Returns the reason why a subscribed queue does not receive a message. `fits` is whether the message is within the
/// SQS attribute limit.
pub(crate) fn failure(host: &Host, route: &Route<'_>, fits: bool) -> DeliveryError {
    let endpoint = route.target;
    match host.check_delivery(route, None) {
Err(error) => error,
Ok(_) if fits => ErrorKind::NotFound.error(format!("{endpoint} does not exist. Create it, or delete the subscription.")),
Ok(_) => ErrorKind::Invalid.error(format!("A raw message can have at most {MESSAGE_ATTRIBUTES_MAX} attributes. Remove some, or disable RawMessageDelivery.")), }
}

/// The destinations that were resolved from the local catalog.
#[derive(Default)]
pub(crate) struct Recipients {
    pub(crate) destinations: Vec<Destination>,
    /// Number of subscriptions whose queues do not exist.
    missing: u64,
    /// Number of subscriptions whose queue policies deny the topic.
    pub(crate) denied: u64,
    /// Number of subscriptions whose queues get the message immediately.
    pub(crate) delivered: usize,
    /// Number of subscriptions whose queues do not get the message.
    pub(crate) failed: usize,
    /// Number of failed subscriptions whose dead-letter queues get the message.
    pub(crate) redriven: usize,
    /// The indexes of the subscriptions whose queues do not receive the message, each with whether the message is
    /// within the SQS attribute limit.
    pub(crate) errors: BTreeMap<usize, bool>,
}

async fn find(
    host: &Host,
    subscribers: &Subscribers,
    attributes: usize,
    variants: &mut Variants<'_>,
) -> Recipients {
    let mut found = Recipients::default();
    let (broker, topic, now_ms) = (host.broker(), &subscribers.topic, host.now_ms());
    for (index, subscription) in subscribers.subscriptions.iter().enumerate() {
        if (index + 1).is_multiple_of(SUBSCRIPTIONS_PER_YIELD) {
            tokio::task::yield_now().await;
        }
        let recipient = subscription.derived(|row| Recipient::new(topic, row));
        let Some((recipient, target)) = recipient.and_then(|of| Some((of, of.target.as_ref()?)))
        else {
            continue;
        };
        let (queue, is_pushed) = match target {
            Target::Queue(key) => (broker.queues().find_local(key), false),
            Target::Pushed(queue) => (broker.queues().get(*queue), true),
        };
        found.missing += u64::from(queue.is_none());
        let is_open = |queue: &Arc<Queue>| {
            is_pushed
                || recipient
                    .queue_policy
                    .may_send(&host.access, topic, queue, now_ms)
        };
        let is_closed = queue.as_ref().is_some_and(|queue| !is_open(queue));
        found.denied += u64::from(is_closed);
        let fits = is_pushed || recipient.fits(attributes);
        if !is_pushed && (is_closed || !fits || queue.is_none()) {
            found.errors.insert(index, fits);
        }
        let queue = queue.filter(|_| fits && !is_closed);
        let has_failed = queue.is_none();
        let queue = queue.or_else(|| dead_letter_queue(host, topic, recipient));
        found.delivered += usize::from(!has_failed && !is_pushed);
        found.failed += usize::from(has_failed);
        found.redriven += usize::from(has_failed && queue.is_some());
        let Some(queue) = queue else {
            continue;
        };
        let variant = variants.index_of(recipient.text_selector());
        variants.require_envelope(variant, is_pushed || !recipient.is_raw());
        found.destinations.push(Destination {
            subscription: subscription.row.number,
            replay: subscription.row.replay,
            queue,
            variant,
            suffix: recipient.suffix.clone(),
            numbered: !recipient.is_raw() && topic.is_fifo(),
        });
    }
    found
}

/// Returns the queue for an SQS subscription's copy of a message that has `attributes` attributes: the subscribed
/// queue, or the dead-letter queue.
pub(crate) fn queue_of(
    host: &Host,
    topic: &Topic,
    row: &Subscription,
    attributes: usize,
) -> Option<Arc<Queue>> {
    let recipient = Recipient::new(topic, row);
    let subscribed = match &recipient.target {
        Some(Target::Queue(key)) if recipient.fits(attributes) => {
            host.broker().queues().find_local(key)
        }
        _ => None,
    };
    subscribed
        .filter(|queue| {
            recipient
                .queue_policy
                .may_send(&host.access, topic, queue, host.now_ms())
        })
        .or_else(|| dead_letter_queue(host, topic, &recipient))
}

/// Returns the subscription's dead-letter queue, if it accepts the message. A FIFO queue accepts only messages of FIFO
/// topics, because it requires a group.
fn dead_letter_queue(host: &Host, topic: &Topic, recipient: &Recipient) -> Option<Arc<Queue>> {
    let queue = host
        .broker()
        .queues()
        .find_local(recipient.dead_letter_queue.as_ref()?)?;
    let is_fit = !queue.settings.fifo || topic.is_fifo();
    (is_fit
        && recipient
            .dead_letter_policy
            .may_send(&host.access, topic, &queue, host.now_ms()))
    .then_some(queue)
}
