//! Records the steps of traced events that precede their deliveries.

use std::sync::Arc;

use levada_host::Host;
use levada_host::trace::{Rejection, Span, SpanContext, StepKind};

use crate::delivery::error::DeliveryError;
use crate::event::Event;
use crate::model::BusKey;
use crate::rules::compiled::{CompiledBus, CompiledRule};
use crate::rules::target::CompiledTarget;

/// Records that a bus accepted an event, and which rules it matched. `matched` is ordered by name.
pub(super) fn record_accepted(
    host: &Host,
    span: Span,
    key: &BusKey,
    bus: Option<&CompiledBus>,
    matched: &[Arc<CompiledRule>],
    event: &Event,
) {
    let (tracer, arn) = (&host.tracer, key.arn());
    let parent = tracer
        .finish(span, StepKind::Accepted, &arn)
        .id(&event.id)
        .record();
    let Some(bus) = bus else {
        tracer
            .step(parent, StepKind::Dropped, &arn)
            .detail(&format!(
                "{arn} does not exist. As on AWS, PutEvents still succeeds."
            ))
            .record();
        return;
    };
    for rule in matched {
        let step = tracer.step(parent, StepKind::Matched, &rule.arn).record();
        if rule.targets(host).is_empty() {
            tracer
                .step(step, StepKind::Dropped, &rule.arn)
                .detail("The rule has no targets.")
                .record();
        }
    }
    let others = bus.pattern_rules().filter(|rule| {
        matched
            .binary_search_by(|other| other.key.name.cmp(&rule.key.name))
            .is_err()
    });
    tracer.record_rejections(
        parent,
        &arn,
        bus.pattern_count.saturating_sub(matched.len()),
        others,
        |rule, budget| {
            Some(Rejection {
                mismatch: rule.mismatch(&event.json, budget)?,
                resource: rule.arn.to_string(),
                target: String::new(),
            })
        },
    );
    if matched.is_empty() {
        let detail = if bus.pattern_count == 0 {
            "This event bus has no rule with a pattern. Check the EventBusName and the region."
        } else {
            "No rule matched, so the event was discarded."
        };
        tracer
            .step(parent, StepKind::Unmatched, &arn)
            .detail(detail)
            .record();
    }
}

/// Records a failure that `Host::deliver` does not see.
pub(super) fn record_failure(
    host: &Host,
    target: &CompiledTarget,
    event: &Event,
    error: &DeliveryError,
) {
    if let Some(parent) = SpanContext::decode(&event.span) {
        host.tracer
            .step(parent, StepKind::Failed, &target.rule_arn)
            .target(&target.row.settings.arn)
            .detail(&error.message)
            .record();
    }
}

pub(super) fn record_queued(host: &Host, target: &CompiledTarget, event: &Event) {
    if let Some(parent) = SpanContext::decode(&event.span) {
        host.tracer
            .step(parent, StepKind::Queued, &target.rule_arn)
            .target(&target.row.settings.arn)
            .record();
    }
}
