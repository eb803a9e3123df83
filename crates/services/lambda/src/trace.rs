//! Records the invocations of traced messages.
//!
//! A function receives one trace header for a whole batch. The header names the span of the first traced message, and
//! the spans of the other messages link to that span, so every message's trace includes what the invocation sends.

use levada_host::Host;
use levada_host::trace::{Span, SpanContext, StepKind, header};

use crate::dispatch::outcome::Outcome;
use crate::model::function::Function;
use crate::model::name::ResourceKey;
use crate::recursion;

/// The traced messages of a running invocation. It is empty if there are none.
#[derive(Default)]
pub(crate) struct InvocationTrace {
    arn: String,
    request_id: String,
    log_group: String,
    context: Option<SpanContext>,
    /// Each message's index in the batch, and the span of its result.
    results: Vec<(usize, Span)>,
}

impl InvocationTrace {
    /// Starts the trace of an invocation. `messages` has the span context of each message in the batch.
    pub(crate) fn start(
        host: &Host,
        key: &ResourceKey,
        function: &Function,
        request_id: &str,
        messages: &[Option<SpanContext>],
    ) -> Self {
        if messages.iter().all(Option::is_none) {
            return Self::default();
        }
        let mut trace = Self {
            arn: key.arn(),
            request_id: request_id.to_owned(),
            log_group: function.log_group(),
            ..Self::default()
        };
        let detail = match messages.len() {
            1 => String::new(),
            count => format!(
                "In a batch of {count}. What the function sends can result from any of them."
            ),
        };
        for (index, parent) in messages
            .iter()
            .enumerate()
            .filter_map(|(index, parent)| Some((index, (*parent)?)))
        {
            let step = host
                .tracer
                .step(parent, StepKind::Invoked, &trace.arn)
                .id(request_id)
                .detail(&detail)
                .link(trace.context)
                .record();
            trace.context.get_or_insert(step);
            trace.results.push((index, host.tracer.child(step)));
        }
        trace
    }

    /// Derives the function's trace header from the header of the incoming message or request.
    pub(crate) fn header(&self, incoming: &str, key: &ResourceKey, now_ms: u64) -> String {
        let Some(context) = self.context else {
            return recursion::enter(incoming, key, now_ms);
        };
        // The header is updated twice: first to add a missing `Root`, then to restore the span context if an invalid
        // header was replaced.
        header::with_invocation(
            &recursion::enter(&header::with_invocation(incoming, context), key, now_ms),
            context,
        )
    }

    /// Records the result of each traced message. `error_of` returns the error of the message at an index.
    pub(crate) fn finish<'a>(self, host: &Host, error_of: impl Fn(usize) -> Option<&'a str>) {
        for (index, span) in self.results {
            let error = error_of(index);
            let kind = if error.is_some() {
                StepKind::HandlerError
            } else {
                StepKind::Handled
            };
            host.tracer
                .finish(span, kind, &self.arn)
                .id(&self.request_id)
                .log_group(&self.log_group)
                .detail(error.unwrap_or_default())
                .record();
        }
    }

    pub(crate) fn finish_with(self, host: &Host, outcome: &Outcome) {
        let error = (outcome.is_error && self.context.is_some()).then(|| outcome.error_summary());
        self.finish(host, |_| error.as_deref());
    }

    /// Records that the invocation has no result.
    pub(crate) fn fail(self, host: &Host, reason: &str) {
        for (_, span) in self.results {
            host.tracer
                .finish(span, StepKind::Failed, &self.arn)
                .id(&self.request_id)
                .log_group(&self.log_group)
                .detail(reason)
                .record();
        }
    }
}

pub(crate) const FAILURES_IGNORED_MESSAGE: &str = "The function returned batchItemFailures, but the whole batch is deleted. Add ReportBatchItemFailures to the mapping's FunctionResponseTypes.";
pub(crate) const WORKER_LOST: &str = "The function's worker was lost. The invocation is retried.";

/// Records one span of the same kind for each traced message.
pub(crate) fn record(
    host: &Host,
    key: &ResourceKey,
    messages: impl IntoIterator<Item = SpanContext>,
    kind: StepKind,
    detail: &str,
) {
    let mut arn = None;
    for parent in messages {
        host.tracer
            .step(parent, kind, arn.get_or_insert_with(|| key.arn()))
            .detail(detail)
            .record();
    }
}
