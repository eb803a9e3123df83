//! Subscribes a topic's queues, changes their filters and unsubscribes them, one operation at a time. Each operation is
//! retried until it is acknowledged.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::Broker;
use levada_engine::proto::{CatalogError, SubscriptionRow};
use levada_types::AccountId;

use super::{FILTER, Plan, RETRY_DELAY, find};
use crate::event::Event;
use crate::random::Random;
use crate::topic_event::{Filter, TopicEvent};
use crate::workload::Shared;

/// The maximum delay between two changes, in milliseconds.
const DELAY_MS_MAX: u64 = 2_500;
/// The share of changes that unsubscribe, per thousand. The others change the filter.
const UNSUBSCRIBE_PER_MILLE: u64 = 500;
const PROTOCOL: &str = "sqs";

/// Runs until the send phase ends.
pub(super) async fn run(shared: Arc<Shared>, plan: Plan, random: Random) {
    let mut subscriber = Subscriber {
        shared: shared.clone(),
        plan,
        random,
        subscribed: BTreeMap::new(),
    };
    for queue in plan.queues {
        subscriber.subscribe(queue).await;
    }
    while shared.is_sending() {
        let pause = subscriber.random.within(1..=DELAY_MS_MAX);
        tokio::time::sleep(Duration::from_millis(pause)).await;
        subscriber.change().await;
    }
    shared.topics.mark_client_finished();
}

struct Subscriber {
    shared: Arc<Shared>,
    plan: Plan,
    random: Random,
    /// The subscription number of each queue that is known to be subscribed.
    subscribed: BTreeMap<&'static str, u64>,
}

impl Subscriber {
    async fn change(&mut self) {
        let queue = self.plan.queues[self.random.index(self.plan.queues.len())];
        match self.subscribed.get(queue) {
            None => self.subscribe(queue).await,
            Some(_) if self.random.per_mille(UNSUBSCRIBE_PER_MILLE) => {
                self.unsubscribe(queue).await
            }
            Some(subscription) => self.filter(*subscription).await,
        }
    }

    fn draw(&mut self) -> Filter {
        Filter(self.random.within(0..=Filter::COUNT - 1))
    }

    fn record(&self, event: TopicEvent) {
        self.shared.record(Event::Topic(event));
    }

    async fn subscribe(&mut self, queue: &'static str) {
        let (filter, plan) = (self.draw(), self.plan);
        loop {
            self.record(TopicEvent::SubscribeStarted { queue });
            let machine = self.random.index(self.shared.access.machines());
            let pending = self.shared.access.call(machine, move |broker| async move {
                subscribe(&broker, plan, queue, filter).await
            });
            if let Some(Some((subscription, filter))) = pending.await {
                self.record(TopicEvent::Subscribed {
                    queue,
                    subscription,
                    filter,
                });
                self.subscribed.insert(queue, subscription);
                return;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn filter(&mut self, subscription: u64) {
        let filter = self.draw();
        self.record(TopicEvent::SetFilterStarted {
            subscription,
            filter,
        });
        loop {
            let machine = self.random.index(self.shared.access.machines());
            let pending = self.shared.access.call(machine, move |broker| async move {
                set_filter(&broker, subscription, filter).await
            });
            if pending.await == Some(true) {
                self.record(TopicEvent::FilterSet { subscription });
                return;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn unsubscribe(&mut self, queue: &'static str) {
        let Some(subscription) = self.subscribed.remove(queue) else {
            return;
        };
        let plan = self.plan;
        self.record(TopicEvent::UnsubscribeStarted { subscription });
        loop {
            let machine = self.random.index(self.shared.access.machines());
            let pending = self.shared.access.call(machine, move |broker| async move {
                unsubscribe(&broker, plan, subscription).await
            });
            if pending.await == Some(true) {
                self.record(TopicEvent::Unsubscribed { subscription });
                return;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

/// Returns the subscription's number and filter. An existing subscription retains its filter.
async fn subscribe(
    broker: &Broker,
    plan: Plan,
    queue: &str,
    filter: Filter,
) -> Option<(u64, Filter)> {
    let topic = find(broker, plan.name).await?;
    let row = SubscriptionRow {
        topic: topic.row.topic,
        account: AccountId::DEFAULT.to_string(),
        protocol: PROTOCOL.to_owned(),
        endpoint: queue.to_owned(),
        attributes: [(FILTER.to_owned(), filter.0.to_string())].into(),
        confirmed_by_owner: true,
        ..SubscriptionRow::default()
    };
    let subscribed = broker.topics().subscribe(row, None).await.ok()?.ok()?;
    let filter = subscribed.row.attributes.get(FILTER)?.parse().ok()?;
    Some((subscribed.row.subscription, Filter(filter)))
}

/// Returns whether the change succeeded.
async fn set_filter(broker: &Broker, subscription: u64, filter: Filter) -> bool {
    if broker.catch_up_catalog().await.is_err() {
        return false;
    }
    let Ok(Some(before)) = broker.topics().find_subscription(subscription).await else {
        return false;
    };
    let mut row = before.to_row();
    row.attributes
        .insert(FILTER.to_owned(), filter.0.to_string());
    matches!(broker.topics().set_subscription(row, None).await, Ok(Ok(_)))
}

/// Returns whether it succeeded. A missing subscription counts as success, as in the SNS API.
async fn unsubscribe(broker: &Broker, plan: Plan, subscription: u64) -> bool {
    let Some(topic) = find(broker, plan.name).await else {
        return false;
    };
    let result = broker
        .topics()
        .unsubscribe(topic.row.topic, subscription, 0)
        .await;
    matches!(result, Ok(Ok(()) | Err(CatalogError::NoSuchSubscription)))
}
