//! Records steps. Recording never waits for I/O and never fails.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use levada_admin_model::trace::StepKind;
use levada_broker::Broker;
use levada_engine::Subscription;
use levada_types::{AccountId, SpanContext};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::header;
use super::history::History;
use super::mismatches::WorkAllowance;
use super::polls::Polls;
use super::query::{Found, Query};
use super::settings::{Rate, Settings, SettingsCache};
use super::step::{Location, Span, Step};
use crate::prometheus::Page;

/// Longer text in a step is truncated.
const TEXT_BYTES_MAX: usize = 640;
/// Steps that wait for the exporter. Further ones are not exported.
const EXPORT_QUEUE_MAX: usize = 8_192;

/// The message tracing of one node.
pub struct Tracer {
    broker: Broker,
    settings: SettingsCache,
    history: History,
    pub(super) allowance: WorkAllowance,
    pub(super) polls: Polls,
    started: Instant,
    is_first_run: AtomicBool,
    exporter: OnceLock<mpsc::Sender<Step>>,
    dropped_spans: AtomicU64,
}

impl Tracer {
    pub(crate) fn new(broker: &Broker, default_rate: Rate) -> Self {
        Self {
            broker: broker.clone(),
            settings: SettingsCache::new(default_rate),
            history: History::new(broker.memory().allowance(levada_capacity::Cache::Traces)),
            allowance: WorkAllowance::default(),
            polls: Polls::default(),
            started: Instant::now(),
            is_first_run: AtomicBool::new(false),
            exporter: OnceLock::new(),
            dropped_spans: AtomicU64::new(0),
        }
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.broker.now_ms()
    }

    /// Cluster time is not yet known when the tracer is created.
    pub(super) fn started_ms(&self) -> u64 {
        self.now_ms()
            .saturating_sub(self.started.elapsed().as_millis() as u64)
    }

    /// An account's settings in the local catalog.
    pub fn settings(&self, account: AccountId) -> Settings {
        self.settings.load(&self.broker, account)
    }

    /// The cached settings of an account that has tracing enabled.
    pub fn enabled(&self, account: AccountId) -> Option<Arc<Settings>> {
        self.settings.enabled(&self.broker, account)
    }

    /// Starts a step that has a duration or children.
    pub fn child(&self, parent: SpanContext) -> Span {
        Span {
            context: SpanContext {
                span: header::new_span_id(header::is_exported(parent.span)),
                ..parent
            },
            parent: parent.span,
            at_ms: self.now_ms(),
        }
    }

    /// Describes a step that ends now. It is visible only to callers who may read `resource`.
    pub fn finish(&self, span: Span, kind: StepKind, resource: &str) -> StepBuilder<'_> {
        let mut builder = self.builder(span, kind, resource);
        builder.step.duration_ms = self.now_ms().saturating_sub(span.at_ms);
        builder
    }

    /// Describes a step without a duration.
    pub fn step(&self, parent: SpanContext, kind: StepKind, resource: &str) -> StepBuilder<'_> {
        self.builder(self.child(parent), kind, resource)
    }

    pub(super) fn builder(&self, span: Span, kind: StepKind, resource: &str) -> StepBuilder<'_> {
        let mut step = Step::new(span, kind);
        step.resource = truncated(resource);
        StepBuilder {
            tracer: self,
            step,
            account: resource
                .split(':')
                .nth(4)
                .and_then(|account| account.parse().ok()),
        }
    }

    pub(super) fn search(&self, query: &Query) -> Found {
        let mut found = self.history.search(query);
        if let Some(name) = &query.polled_name {
            found.polls = self.polls.search(query, name);
        }
        Found {
            started_ms: self.started_ms(),
            can_list: true,
            is_first_run: self.is_first_run.load(Ordering::Relaxed),
            ..found
        }
    }

    /// See [`Found::is_first_run`].
    pub fn set_first_run(&self, is_first_run: bool) {
        self.is_first_run.store(is_first_run, Ordering::Relaxed);
    }

    /// Records when an account's settings were removed, which the catalog does not.
    pub fn record_reset(&self, account: AccountId) {
        self.history.record_reset(account.number(), self.now_ms());
    }

    /// Returns the steps that are recorded from now on. Only the first caller receives any.
    pub fn subscribe(&self) -> mpsc::Receiver<Step> {
        let (sender, receiver) = mpsc::channel(EXPORT_QUEUE_MAX);
        let _ = self.exporter.set(sender);
        receiver
    }

    /// Counts steps that were not exported.
    pub fn count_dropped_spans(&self, count: u64) {
        self.dropped_spans.fetch_add(count, Ordering::Relaxed);
    }

    /// Appends the Prometheus metrics.
    pub fn write_metrics(&self, page: &mut Page) {
        const BYTES: &str = "levada_trace_history_bytes";
        const DROPPED: &str = "levada_trace_dropped_spans_total";
        page.family(
            BYTES,
            "gauge",
            "Memory that the history of traced messages uses, in bytes",
        );
        page.line(BYTES, &[], self.history.bytes());
        page.family(
            DROPPED,
            "counter",
            "Spans that were not exported, because the OTLP collector failed or was too slow",
        );
        page.line(DROPPED, &[], self.dropped_spans.load(Ordering::Relaxed));
    }
}

/// How a step names a subscription. An endpoint that is not an ARN can be personal or contain credentials.
pub fn subscription_target(row: &Subscription) -> &str {
    if row.endpoint.starts_with("arn:") {
        &row.endpoint
    } else {
        &row.protocol
    }
}

/// Reduces a URL to its scheme and host, because the other parts of a webhook's URL often contain a token.
/// Unlike `url`, this also handles an invalid URL.
fn without_secrets(target: &str) -> Cow<'_, str> {
    let Some((scheme, rest)) = target.split_once("://") else {
        return target.into();
    };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    format!(
        "{scheme}://{}",
        authority.rsplit('@').next().unwrap_or_default()
    )
    .into()
}

fn truncated(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

/// A step that has not been recorded yet. It must contain no payload.
#[must_use = "call `record`"]
pub struct StepBuilder<'a> {
    tracer: &'a Tracer,
    step: Step,
    account: Option<AccountId>,
}

impl StepBuilder<'_> {
    /// The ID by which users can look the step up.
    pub fn id(mut self, id: &str) -> Self {
        self.step.id = truncated(id);
        self
    }

    /// The destination's ARN, or its address without credentials.
    pub fn target(mut self, target: &str) -> Self {
        self.step.target = truncated(&without_secrets(target));
        self
    }

    /// An explanation, in sentences.
    pub fn detail(mut self, detail: &str) -> Self {
        self.step.detail = truncated(detail);
        self
    }

    /// The field that a filter rejected.
    pub fn field(mut self, field: &str) -> Self {
        self.step.field = truncated(field);
        self
    }

    /// The log group of an invocation.
    pub fn log_group(mut self, name: &str) -> Self {
        self.step.log_group = truncated(name);
        self
    }

    /// The time for which the message is hidden, from the start of the step.
    pub fn hidden_for(mut self, ms: Option<u64>) -> Self {
        self.step.visible_at_ms = ms.map(|ms| self.step.at_ms + ms);
        self
    }

    /// Where a queue has stored the message.
    pub const fn location(mut self, location: Location) -> Self {
        self.step.location = Some(location);
        self
    }

    /// See [`Step::link`].
    pub fn link(mut self, link: Option<SpanContext>) -> Self {
        self.step.link = SpanContext::field(link);
        self
    }

    /// The owner of a resource whose ARN has no account.
    pub const fn account(mut self, account: AccountId) -> Self {
        self.account = Some(account);
        self
    }

    /// Returns the step's context.
    pub fn record(self) -> SpanContext {
        let Self {
            tracer,
            step,
            account,
        } = self;
        let context = SpanContext {
            trace: step.trace(),
            span: step.span,
        };
        if let Some(account) = account {
            tracer.history.push(account.number(), &step);
        }
        if tracer
            .exporter
            .get()
            .filter(|_| header::is_exported(step.span))
            .is_some_and(|exporter| exporter.try_send(step).is_err())
        {
            tracer.count_dropped_spans(1);
        }
        context
    }
}
