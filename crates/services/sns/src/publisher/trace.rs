//! Records trace spans for sampled messages in a topic. The core records the span for a copy's arrival in a queue.

use std::collections::{BTreeMap, BTreeSet};

use levada_broker::{Outgoing, Subscribers, Topic};
use levada_engine::proto::Published;
use levada_host::trace::{Rejection, Span, SpanContext, StepKind, subscription_target};
use levada_wire::message::Uuid;

use super::{Message, Publisher};
use crate::queue_policy::SENDER;
use crate::{filters, recipients};

const DUPLICATE_EXPLANATION: &str = "Not delivered: a message with the same MessageDeduplicationId, or the same body, was published in the last 5 minutes. The sender received that message's ID.";

/// Maximum number of filter match spans, and of failure spans, that are recorded for one message.
const STEPS_PER_MESSAGE_MAX: usize = 100;
/// Maximum number of subscriptions that are checked for a higher sampling rate than the topic's.
const SAMPLED_SUBSCRIPTIONS_MAX: usize = 1_024;

/// How one message was routed.
pub(super) struct Routing<'a> {
    pub(super) all: &'a Subscribers,
    pub(super) matched: &'a Subscribers,
    /// See [`recipients::Recipients::errors`].
    pub(super) errors: &'a BTreeMap<usize, bool>,
    pub(super) copies: &'a Outgoing,
}

impl Publisher<'_> {
    /// Returns a span or `None` for each message, or nothing if the topic is not traced. The highest rate among the
    /// topic and its subscribers applies, because a subscribed queue cannot start a trace for its copy.
    pub(super) fn sample(
        &self,
        topic: &Topic,
        subscribers: Option<&Subscribers>,
        messages: &[Message<'_>],
    ) -> Vec<Option<Span>> {
        let tracer = &self.host.tracer;
        let most_traced = || {
            let (arn, settings) = (
                topic.arn(),
                tracer.enabled(topic.account).unwrap_or_default(),
            );
            let subscriptions = subscribers
                .into_iter()
                .flat_map(|subscribers| &subscribers.subscriptions)
                .take(SAMPLED_SUBSCRIPTIONS_MAX);
            let best = subscriptions
                .filter_map(|one| settings.resources.get_key_value(&*one.row.endpoint))
                .max_by_key(|(_, rate)| **rate);
            best.filter(|(_, rate)| **rate > settings.rate_of(&arn))
                .map_or(arn, |(endpoint, _)| endpoint.clone())
        };
        let Some(sampler) = self
            .caller
            .and_then(|caller| tracer.sampler(caller, topic.account, &most_traced))
        else {
            return Vec::new();
        };
        messages
            .iter()
            .map(|message| {
                let attribute = message.outgoing.attributes.get("traceparent");
                sampler
                    .with_headers(
                        attribute.and_then(|attribute| attribute.string_value.as_deref()),
                        None,
                    )
                    .start()
            })
            .collect()
    }

    pub(super) fn trace_published(&self, topic: &Topic, span: Span, published: &Published) {
        let (tracer, arn) = (&self.host.tracer, topic.arn());
        let step = |kind| {
            tracer
                .finish(span, kind, &arn)
                .id(Uuid::from_stored(&published.message_id).text().as_str())
        };
        if published.duplicate {
            step(StepKind::Deduplicated)
                .detail(DUPLICATE_EXPLANATION)
                .record();
            return;
        }
        step(StepKind::Accepted).record();
        let counts = self.broker.topics().subscription_counts(topic.row.topic);
        let detail = match (counts.confirmed, counts.pending) {
            (0, 0) => "The topic has no subscriptions.".to_owned(),
            (_, 0) => return,
            (_, pending) => format!(
                "Subscriptions that are pending confirmation ({pending}) receive no messages."
            ),
        };
        tracer
            .step(span.context, StepKind::Unmatched, &arn)
            .detail(&detail)
            .record();
    }

    pub(super) fn trace_routing(
        &self,
        parent: SpanContext,
        message: &Message<'_>,
        routing: &Routing<'_>,
    ) {
        let Routing {
            all,
            matched,
            errors,
            ..
        } = *routing;
        let (tracer, arn) = (&self.host.tracer, all.topic.arn());
        let matches = matched
            .subscriptions
            .iter()
            .enumerate()
            .filter_map(|(index, one)| {
                let is_foreign = one.row.queue == 0
                    && one.row.endpoint.split(':').nth(4) != Some(&all.topic.row.account);
                if is_foreign && !errors.contains_key(&index) {
                    return Some((StepKind::Delivered, &one.row));
                }
                one.row
                    .attribute("FilterPolicy")
                    .map(|_| (StepKind::Matched, &one.row))
            });
        for (kind, row) in matches.take(STEPS_PER_MESSAGE_MAX) {
            tracer
                .step(parent, kind, &arn)
                .target(subscription_target(row))
                .record();
        }
        self.trace_failures(parent, &arn, routing);

        let count = all.subscriptions.len() - matched.subscriptions.len();
        if count == 0 {
            return;
        }
        let numbers: BTreeSet<_> = matched
            .subscriptions
            .iter()
            .map(|one| one.row.number)
            .collect();
        let rejecting = all
            .subscriptions
            .iter()
            .filter(|one| !numbers.contains(&one.row.number));
        tracer.record_rejections(parent, &arn, count, rejecting, |one, budget| {
            let mismatch = filters::mismatch(
                &one.row,
                message.outgoing.attributes,
                &message.texts,
                budget,
            )?;
            Some(Rejection {
                resource: arn.clone(),
                target: subscription_target(&one.row).to_owned(),
                mismatch,
            })
        });
    }

    fn trace_failures(&self, parent: SpanContext, arn: &str, routing: &Routing<'_>) {
        let tracer = &self.host.tracer;
        for (index, fits) in routing.errors.iter().take(STEPS_PER_MESSAGE_MAX) {
            let row = &routing.matched.subscriptions[*index].row;
            let (span, route) = (
                tracer.child(parent),
                SENDER.route(routing.all.topic.account, arn, &row.endpoint),
            );
            self.host.trace_delivery(
                span,
                &route,
                Some(&recipients::failure(self.host, &route, *fits)),
            );
            match routing
                .copies
                .destinations
                .iter()
                .find(|to| to.subscription == row.number)
            {
                Some(to) => tracer
                    .step(span.context, StepKind::DeadLettered, arn)
                    .target(&to.queue.arn),
                None => tracer
                    .step(span.context, StepKind::Dropped, arn)
                    .detail("The subscription has no usable dead-letter queue."),
            }
            .record();
        }
        if let omitted @ 1.. = routing.errors.len().saturating_sub(STEPS_PER_MESSAGE_MAX) {
            tracer
                .step(parent, StepKind::Omitted, arn)
                .detail(&format!("Further subscriptions also failed ({omitted})."))
                .record();
        }
    }
}
