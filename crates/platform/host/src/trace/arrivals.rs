//! Records the steps that the core reports.

use levada_admin_model::trace::StepKind;
use levada_broker::ArrivalObserver;
use levada_engine::{Arrival, ArrivalCause};
use levada_types::PartitionId;
use levada_wire::message::Uuid;

use super::step::{Location, Span};
use super::tracer::subscription_target;
use crate::host::Host;

impl ArrivalObserver for Host {
    fn arrived(&self, partition: PartitionId, arrivals: &[Arrival]) {
        // A restarted node applies old log entries again.
        let started_ms = self.tracer.started_ms();
        for arrival in arrivals
            .iter()
            .filter(|arrival| arrival.at.as_millis() >= started_ms)
        {
            self.record_arrival(partition, arrival);
        }
    }
}

impl Host {
    /// `None` if the local catalog lacks the queue.
    fn record_arrival(&self, partition: PartitionId, arrival: &Arrival) -> Option<()> {
        let broker = self.broker();
        let queue = broker.queues().get(arrival.queue)?;
        let span = Span {
            context: arrival.context,
            parent: arrival.parent,
            at_ms: arrival.at.as_millis(),
        };
        let step = if let Some(number) = queue.subscription {
            let row = broker.topics().subscription(number)?;
            let detail = if row.queue == 0 {
                "The copy is held, because the queue is unavailable or its account is over its quota."
            } else {
                ""
            };
            self.tracer
                .builder(
                    span,
                    StepKind::Queued,
                    &broker.topics().get(row.topic)?.arn(),
                )
                .target(subscription_target(&row))
                .detail(detail)
        } else {
            let (kind, detail) = match arrival.cause {
                ArrivalCause::Published => (StepKind::Delivered, ""),
                ArrivalCause::DeadLetter => (
                    StepKind::DeadLettered,
                    "It reached the maxReceiveCount of its queue without being deleted.",
                ),
                ArrivalCause::Moved(source) => match broker
                    .queues()
                    .get(source)
                    .and_then(|source| broker.topics().subscription(source.subscription?))
                {
                    Some(row) if row.queue != 0 => (
                        StepKind::DeadLettered,
                        "The subscription could not deliver it.",
                    ),
                    Some(_) => (StepKind::Delivered, ""),
                    None => (StepKind::Redriven, ""),
                },
            };
            self.tracer
                .builder(span, kind, &queue.arn)
                .id(Uuid::from_stored(&arrival.message_id).text().as_str())
                .detail(detail)
        };
        step.location(Location {
            queue: queue.id.0,
            partition: Some(partition.0),
            position: arrival.position,
        })
        .record();
        Some(())
    }
}
