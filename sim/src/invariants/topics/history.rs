//! Tracks which subscriptions may have existed while a message was published, based on the responses to subscribers.
//!
//! A subscription passes through states: absent, present with a filter, present with another filter, deleted. A state
//! may be in effect from its first request until the next state is acknowledged. A message may meet any state that may
//! be in effect between its first attempt and its acknowledgement, or at any later time if it is never acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use crate::topic_event::{Filter, TopicEvent};
use crate::workload::topic_of;

/// A logical time: an index in the sequence of events.
type Moment = u64;

#[derive(Clone, Copy, Debug)]
struct State {
    /// `None` if the subscription is deleted.
    filter: Option<Filter>,
    started: Moment,
    acknowledged: Option<Moment>,
}

/// The successive states of one subscription.
#[derive(Debug)]
pub(super) struct SubscriptionHistory {
    queue: &'static str,
    /// The first state is the one in which it was created.
    states: Vec<State>,
}

/// When a message was published and acknowledged.
#[derive(Clone, Copy, Debug)]
struct Published {
    topic: &'static str,
    started: Moment,
    acknowledged: Option<Moment>,
}

/// Whether a message must be delivered to a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    Must,
    MustNot,
    /// The subscription changed during the publish, so both outcomes are valid.
    Either,
}

/// The history of all subscribe and publish requests, their responses, and the deliveries.
#[derive(Default)]
pub(super) struct History {
    now: Moment,
    subscriptions: BTreeMap<u64, SubscriptionHistory>,
    published: BTreeMap<u64, Published>,
    /// The subscribe requests without a response, by queue. Each may still create a subscription.
    open: BTreeMap<&'static str, Vec<Moment>>,
    /// The deliveries, as (message number, subscription number).
    pub(super) arrived: BTreeSet<(u64, u64)>,
}

impl History {
    pub(super) fn observe(&mut self, event: &TopicEvent) {
        self.now += 1;
        let now = self.now;
        match event {
            TopicEvent::SubscribeStarted { queue } => {
                self.open.entry(queue).or_default().push(now);
            }
            TopicEvent::Subscribed {
                queue,
                subscription,
                filter,
            } => {
                let open = self.open.entry(queue).or_default();
                // Any of the unacknowledged requests may have created the subscription.
                let started = open.first().copied().unwrap_or(now);
                open.pop();
                self.subscriptions
                    .entry(*subscription)
                    .or_insert_with(|| SubscriptionHistory {
                        queue,
                        states: vec![State {
                            filter: Some(*filter),
                            started,
                            acknowledged: Some(now),
                        }],
                    });
            }
            TopicEvent::SetFilterStarted {
                subscription,
                filter,
            } => self.start_transition(*subscription, Some(*filter)),
            TopicEvent::UnsubscribeStarted { subscription } => {
                self.start_transition(*subscription, None)
            }
            TopicEvent::FilterSet { subscription } | TopicEvent::Unsubscribed { subscription } => {
                let history = self.subscriptions.get_mut(subscription);
                if let Some(state) = history.and_then(|history| history.states.last_mut()) {
                    state.acknowledged = Some(now);
                }
            }
            TopicEvent::PublishStarted { number, topic } => {
                self.published.entry(*number).or_insert(Published {
                    topic,
                    started: now,
                    acknowledged: None,
                });
            }
            TopicEvent::PublishAcknowledged { number, .. } => {
                if let Some(published) = self.published.get_mut(number) {
                    published.acknowledged.get_or_insert(now);
                }
            }
            TopicEvent::Arrived { arrivals, .. } => {
                let arrivals = arrivals.iter();
                self.arrived
                    .extend(arrivals.map(|arrival| (arrival.number, arrival.subscription)));
            }
            TopicEvent::Addressed { .. } => {}
        }
    }

    fn start_transition(&mut self, subscription: u64, filter: Option<Filter>) {
        let started = self.now;
        if let Some(history) = self.subscriptions.get_mut(&subscription) {
            history.states.push(State {
                filter,
                started,
                acknowledged: None,
            });
        }
    }

    /// Whether a message must be delivered to a subscription, and that subscription's history.
    pub(super) fn due(
        &self,
        number: u64,
        subscription: u64,
    ) -> (Due, Option<&SubscriptionHistory>) {
        let history = self.subscriptions.get(&subscription);
        let Some(published) = self.published.get(&number) else {
            return (Due::MustNot, history);
        };
        let due = match history {
            Some(history) => history.due(number, *published),
            // An unacknowledged subscribe may have created a subscription that no client has seen yet.
            None if self.open.values().any(|open| !open.is_empty()) => Due::Either,
            None => Due::MustNot,
        };
        (due, history)
    }

    /// Every pair of an acknowledged message and a subscription that must receive it.
    pub(super) fn required_deliveries(
        &self,
    ) -> impl Iterator<Item = (u64, u64, &SubscriptionHistory)> {
        let acknowledged = self.published.iter();
        let acknowledged = acknowledged.filter(|(_, of)| of.acknowledged.is_some());
        acknowledged.flat_map(|(number, published)| {
            let subscriptions = self.subscriptions.iter();
            let due =
                subscriptions.filter(|(_, history)| history.due(*number, *published) == Due::Must);
            due.map(|(subscription, history)| (*number, *subscription, history))
        })
    }
}

impl SubscriptionHistory {
    fn due(&self, number: u64, published: Published) -> Due {
        if topic_of(self.queue) != Some(published.topic) {
            return Due::MustNot;
        }
        let (from, to) = (
            published.started,
            published.acknowledged.unwrap_or(Moment::MAX),
        );
        let ends = |state: Option<&State>| {
            let next = state.map(|state| state.acknowledged.unwrap_or(Moment::MAX));
            next.unwrap_or(Moment::MAX)
        };
        let may_be_absent = ends(self.states.first()) >= from;
        let mut met = vec![false; usize::from(may_be_absent)];
        for (index, state) in self.states.iter().enumerate() {
            if state.started <= to && ends(self.states.get(index + 1)) >= from {
                met.push(state.filter.is_some_and(|filter| filter.matches(number)));
            }
        }
        match (met.contains(&true), met.contains(&false)) {
            (true, false) => Due::Must,
            (true, true) => Due::Either,
            (false, _) => Due::MustNot,
        }
    }
}
