//! Records the changes of a sampled request, and which notification configurations matched them.
//!
//! The changes of one write share a span. Their steps are recorded only after the write has been committed.

use levada_host::trace::{Span, SpanContext, StepBuilder, StepKind};
use levada_host::{Caller, Host};

use crate::model::event::Event;
use crate::model::notification::{Notifications, Rule};
use crate::storage::bucket::Bucket;

/// The matches and mismatches that are recorded for one write.
const STEPS_MAX: usize = 20;

pub(crate) struct ChangeTrace<'a> {
    host: &'a Host,
    bucket: &'a Bucket,
    span: Span,
    /// Each change, and whether a configuration matched it.
    events: Vec<(Event, bool)>,
}

impl<'a> ChangeTrace<'a> {
    /// `None` if the request is not sampled.
    pub(crate) fn start(host: &'a Host, caller: &Caller, bucket: &'a Bucket) -> Option<Self> {
        Some(Self {
            span: host
                .tracer
                .sample(caller, bucket.owner(), &|| bucket.arn())?,
            host,
            bucket,
            events: Vec::new(),
        })
    }

    pub(crate) const fn context(&self) -> SpanContext {
        self.span.context
    }

    pub(crate) fn add(&mut self, event: Event, is_matched: bool) {
        self.events.push((event, is_matched));
    }

    pub(crate) fn record(self, notifications: &Notifications) {
        let Some((first, _)) = self.events.first() else {
            return;
        };
        let others = match self.events.len() - 1 {
            0 => String::new(),
            count => format!(", and of {count} more"),
        };
        let (name, key) = (first.kind.name(), &first.key);
        (self.host.tracer)
            .finish(self.span, StepKind::Accepted, &self.bucket.arn())
            .account(self.bucket.owner())
            .id(&first.request_id)
            .detail(&format!("s3:{name} of {key:?}{others}."))
            .record();
        self.record_rules(notifications);
        if notifications.uses_event_bridge() {
            let step = self.step(StepKind::Matched);
            step.target(&self.bucket.event_bus()).record();
        } else if !self.events.iter().any(|(_, is_matched)| *is_matched) {
            let detail = match notifications.rules().next() {
                Some(_) => "No notification configuration matched, so no notification is sent.",
                None => "The bucket has no notification configuration.",
            };
            self.step(StepKind::Unmatched).detail(detail).record();
        }
    }

    /// Records which notification rules matched each change. Rules cannot overlap, so mismatches are recorded only if
    /// none matches.
    fn record_rules(&self, notifications: &Notifications) {
        let mut remaining = STEPS_MAX;
        for (event, is_matched) in &self.events {
            let mut results = Vec::from_iter(
                (notifications.rules())
                    .filter(|rule| !is_matched || rule.matches(event))
                    .map(|rule| (rule, rule.mismatches(event))),
            );
            // Sort the rules that come closest to matching first.
            results.sort_by_key(|(_, mismatches)| {
                mismatches
                    .iter()
                    .filter(|mismatch| !mismatch.is_close)
                    .count()
            });
            for (rule, mismatches) in results {
                if remaining == 0 {
                    let detail = format!("Only {STEPS_MAX} results of configurations are shown.");
                    self.step(StepKind::Omitted).detail(&detail).record();
                    return;
                }
                remaining -= 1;
                let Rule { id, arn, .. } = rule;
                let Some(first) = mismatches.first() else {
                    let step = self.step(StepKind::Matched).target(arn);
                    step.detail(&format!("Configuration {id:?}.")).record();
                    continue;
                };
                let reasons = Vec::from_iter(mismatches.iter().map(|each| each.reason.as_str()));
                let (reasons, key) = (reasons.join(" "), &event.key);
                self.step(StepKind::FilteredOut)
                    .target(arn)
                    .field(first.field)
                    .detail(&format!("{reasons} Key {key:?}, configuration {id:?}."))
                    .record();
            }
        }
    }

    fn step(&self, kind: StepKind) -> StepBuilder<'a> {
        let step = (self.host.tracer).step(self.span.context, kind, &self.bucket.arn());
        step.account(self.bucket.owner())
    }
}
