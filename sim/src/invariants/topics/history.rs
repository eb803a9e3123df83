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
    answered: Option<Moment>,
}

/// The successive states of one subscription.
#[derive(Debug)]
pub(super) struct Life {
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
    lives: BTreeMap<u64, Life>,
    published: BTreeMap<u64, Published>,
    /// The subscribe requests without a response, by queue. Each may still create a subscription.
    open: BTreeMap<&'static str, Vec<Moment>>,
    /// The deliveries, as (message number, subscription number).
    pub(super) arrived: BTreeSet<(u64, u64)>,
}

impl History {
    pub(super) fn see(&mut self, event: &TopicEvent) {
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
                self.lives.entry(*subscription).or_insert_with(|| Life {
                    queue,
                    states: vec![State {
                        filter: Some(*filter),
                        started,
                        answered: Some(now),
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
                let life = self.lives.get_mut(subscription);
                if let Some(state) = life.and_then(|life| life.states.last_mut()) {
                    state.answered = Some(now);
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
        if let Some(life) = self.lives.get_mut(&subscription) {
            life.states.push(State {
                filter,
                started,
                answered: None,
            });
        }
    }

    /// Whether a message must be delivered to a subscription, and that subscription's history.
    pub(super) fn due(&self, number: u64, subscription: u64) -> (Due, Option<&Life>) {
        let life = self.lives.get(&subscription);
        let Some(published) = self.published.get(&number) else {
            return (Due::MustNot, life);
        };
        let due = match life {
            Some(life) => life.due(number, *published),
            // An unacknowledged subscribe may have created a subscription that no client has seen yet.
            None if self.open.values().any(|open| !open.is_empty()) => Due::Either,
            None => Due::MustNot,
        };
        (due, life)
    }

    /// Every pair of an acknowledged message and a subscription that must receive it.
    pub(super) fn promised(&self) -> impl Iterator<Item = (u64, u64, &Life)> {
        let acknowledged = self.published.iter();
        let acknowledged = acknowledged.filter(|(_, of)| of.acknowledged.is_some());
        acknowledged.flat_map(|(number, published)| {
            let lives = self.lives.iter();
            let due = lives.filter(|(_, life)| life.due(*number, *published) == Due::Must);
            due.map(|(subscription, life)| (*number, *subscription, life))
        })
    }
}

impl Life {
    fn due(&self, number: u64, published: Published) -> Due {
        if topic_of(self.queue) != Some(published.topic) {
            return Due::MustNot;
        }
        let (from, to) = (
            published.started,
            published.acknowledged.unwrap_or(Moment::MAX),
        );
        let ends = |state: Option<&State>| {
            let next = state.map(|state| state.answered.unwrap_or(Moment::MAX));
            next.unwrap_or(Moment::MAX)
        };
        let may_be_absent = ends(self.states.first()) >= from;
        let mut met = vec![false; usize::from(may_be_absent)];
        for (index, state) in self.states.iter().enumerate() {
            if state.started <= to && ends(self.states.get(index + 1)) >= from {
                met.push(
                    state
                        .filter
                        .is_some_and(|filter| filter.lets_through(number)),
                );
            }
        }
        match (met.contains(&true), met.contains(&false)) {
            (true, false) => Due::Must,
            (true, true) => Due::Either,
            (false, _) => Due::MustNot,
        }
    }
}
