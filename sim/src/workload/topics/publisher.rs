//! Publishes batches of messages sequentially. The serving node's view of the topic determines the recipients; if that
//! view is stale, the node chooses them again with the same message IDs. On a FIFO topic, an unacknowledged batch is
//! retried with new message IDs and the same deduplication IDs.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Broker, Destination, Outgoing, PublishError, Queue, Subscribers};
use levada_engine::proto::Published;
use levada_types::{AccountId, QueueName, Region};

use super::message::{Message, suffix};
use super::{FILTER, Plan, find, form_of};
use crate::event::Event;
use crate::random::Random;
use crate::topic_event::{Address, Filter, TopicEvent};
use crate::workload::Shared;

/// The maximum number of messages per call.
const MESSAGES_MAX: u64 = 3;
/// The number of FIFO message groups per publisher.
const GROUPS: u64 = 2;
/// The maximum delay between calls, in milliseconds.
const DELAY_MS_MAX: u64 = 700;
/// The share of large messages, per thousand. They make queues spill from memory to blocks.
const LARGE_PER_MILLE: u64 = 50;
/// The maximum number of attempts of a FIFO batch.
const ATTEMPTS_MAX: u32 = 8;
/// The share of acknowledged FIFO batches that are repeated anyway, per thousand.
const DUPLICATE_PER_MILLE: u64 = 100;
/// How often a node chooses the recipients again because the topic has changed. Matches the SNS API.
const ADDRESSING_ATTEMPTS_MAX: u32 = 16;

/// A message, and its ID in this attempt.
type Attempt = (Message, [u8; 16]);

/// Runs until the send phase ends.
pub(super) async fn run(shared: Arc<Shared>, plan: Plan, mut random: Random, client_id: u64) {
    while shared.is_sending() {
        let count = random.within(1..=MESSAGES_MAX);
        let mut message = || {
            let group = client_id * GROUPS + random.within(0..=GROUPS - 1);
            Message {
                number: shared.take_number(),
                group: plan.fifo.then_some(group),
                is_large: random.per_mille(LARGE_PER_MILLE),
            }
        };
        let messages: Vec<Message> = (0..count).map(|_| message()).collect();
        let attempts = if plan.fifo { ATTEMPTS_MAX } else { 1 };
        let mut published_again = false;
        for _ in 0..attempts {
            if publish(&shared, plan, &mut random, &messages).await {
                // Sometimes repeat the publish, as if the response had been lost.
                if published_again || !random.per_mille(DUPLICATE_PER_MILLE) {
                    break;
                }
                published_again = true;
            }
        }
        let pause = random.within(1..=DELAY_MS_MAX);
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
    shared.topics.mark_client_finished();
}

/// Publishes a batch once. Returns whether it was acknowledged.
async fn publish(
    shared: &Arc<Shared>,
    plan: Plan,
    random: &mut Random,
    messages: &[Message],
) -> bool {
    let mut tried: Vec<Attempt> = Vec::new();
    for message in messages {
        let mut id = [0; 16];
        id[..8].copy_from_slice(&random.within(0..=u64::MAX).to_be_bytes());
        id[8..].copy_from_slice(&message.number.to_be_bytes());
        tried.push((*message, id));
        shared.record(Event::Topic(TopicEvent::PublishStarted {
            number: message.number,
            topic: plan.name,
        }));
    }
    let machine = random.index(shared.access.machines());
    let at_node = shared.clone();
    let published = shared.access.call(machine, move |broker| async move {
        publish_at(&broker, &at_node, plan, &tried).await
    });
    let Some(Some(published)) = published.await else {
        return false;
    };
    for (message, published) in messages.iter().zip(published) {
        shared.record(Event::Topic(TopicEvent::PublishAcknowledged {
            number: message.number,
            group: message.group,
            id: head_of(&published.message_id),
            position: published.position,
        }));
    }
    true
}

fn head_of(id: &[u8]) -> u64 {
    id.first_chunk::<8>()
        .map_or(0, |head| u64::from_be_bytes(*head))
}

/// The part of a publish that runs on the node.
async fn publish_at(
    broker: &Broker,
    shared: &Shared,
    plan: Plan,
    messages: &[Attempt],
) -> Option<Vec<Published>> {
    let topic = find(broker, plan.name).await?;
    for _ in 0..ADDRESSING_ATTEMPTS_MAX {
        let subscribers = broker.topics().subscribers(topic.row.topic)?;
        let mut outgoing = Vec::with_capacity(messages.len());
        for (message, id) in messages {
            let to = addressed(broker, &subscribers, plan, message.number).await?;
            shared.record(Event::Topic(TopicEvent::Addressed {
                number: message.number,
                id: head_of(id),
                to: to.iter().map(|(address, _)| *address).collect(),
            }));
            outgoing.push(Outgoing {
                span: None,
                message_id: *id,
                group: message
                    .group
                    .map_or_else(String::new, |group| group.to_string()),
                deduplication: message.group.map(|_| deduplication_of(message.number)),
                variants: vec![message.form(0), message.form(1)],
                destinations: to.into_iter().map(destination).collect(),
            });
        }
        match broker.topics().publish(&subscribers.topic, &outgoing).await {
            Ok(published) => return Some(published),
            Err(PublishError::Stale) => {}
            Err(_) => return None,
        }
    }
    None
}

fn deduplication_of(number: u64) -> [u8; 16] {
    let mut id = [0; 16];
    id[8..].copy_from_slice(&number.to_be_bytes());
    id
}

fn destination((address, queue): (Address, Arc<Queue>)) -> Destination {
    Destination {
        subscription: address.subscription,
        queue,
        variant: u32::from(address.form),
        suffix: suffix(address.subscription),
        numbered: true,
        replay: 0,
    }
}

/// The subscribers whose filters match a message.
async fn addressed(
    broker: &Broker,
    subscribers: &Subscribers,
    plan: Plan,
    number: u64,
) -> Option<Vec<(Address, Arc<Queue>)>> {
    let mut to = Vec::new();
    for subscription in &subscribers.subscriptions {
        // Computed once per version of the row, as in the SNS API.
        let filter = subscription.derived(|row| row.attribute(FILTER).and_then(|f| f.parse().ok()));
        let filter = Filter((*filter?)?);
        if !filter.matches(number) {
            continue;
        }
        let endpoint = &*subscription.row.endpoint;
        let queue = *plan.queues.iter().find(|queue| **queue == endpoint)?;
        let address = Address {
            queue,
            subscription: subscription.row.number,
            form: form_of(queue),
        };
        to.push((address, queue_of(broker, queue).await?));
    }
    Some(to)
}

async fn queue_of(broker: &Broker, name: &str) -> Option<Arc<Queue>> {
    let name: QueueName = name.parse().ok()?;
    let region = Region::us_east_1();
    let found = broker
        .queues()
        .find(AccountId::DEFAULT, &region, &name)
        .await;
    found.ok().flatten()
}
