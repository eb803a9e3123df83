//! The lists of recent and failed traces, and the timeline of a traced message.

use levada_admin_model::topology::{Kind, Node};
pub(crate) use levada_admin_model::trace::is_id;
use levada_admin_model::trace::{
    Level, Note, Sampling, StepKind, Trace, TraceList, TraceStep, TraceSummary, duration,
    is_address,
};
use maud::{Html, html};
use serde_json::json;

use crate::documents::PageError;
use crate::layout::{Page, scope_inputs, time};
use crate::resources::PAGE_SIZE;
use crate::topology::links;
use crate::view::View;
use crate::widgets::{arn_link, button, section, table, text};
use crate::words;

/// Deeper steps are indented no further.
const INDENT_MAX: usize = 10;

/// The characters of an error in a list.
const DETAIL_CHARS_MAX: usize = 160;

pub(crate) fn link(view: &View<'_>, id: &str) -> String {
    view.link(&["traces"], &[("id", id)])
}

/// The list of a resource's recent traces.
pub(crate) fn list_link(view: &View<'_>, arn: &str) -> String {
    view.link(&["traces"], &[("resource", arn)])
}

/// A button that opens [`list_link`].
pub(crate) fn list_button(view: &View<'_>, arn: &str) -> Html {
    html! { a.button href=(list_link(view, arn)) { "Recent traces" } }
}

/// The last handler error of a message, if it was traced.
pub(crate) async fn last_error(view: &View<'_>, id: &str) -> Option<String> {
    let trace: Trace = view.fetch("trace/show", json!({ "id": id })).await.ok()?;
    let start = trace.steps.iter().position(|step| step.id == id)?;
    let depth = trace.steps[start].depth;
    let branch = trace
        .steps
        .into_iter()
        .skip(start + 1)
        .take_while(|step| step.depth > depth);
    // Deeper errors belong to messages that the handler sent.
    branch
        .filter(|step| step.kind == StepKind::HandlerError && step.depth == depth + 2)
        .max_by_key(TraceStep::latest_ms)
        .map(|step| step.detail)
}

/// `input` is an ID, or the name or ARN of a resource.
pub(crate) async fn page(view: &View<'_>, input: Option<&str>) -> Result<Page, PageError> {
    let input = input.or_else(|| view.query.get("resource"));
    let failed_only = view.query.get("failed").is_some();
    let id = input.filter(|text| !is_address(text) && view.query.get("resource").is_none());
    let mut trace = match id {
        Some(id) => Some(
            view.fetch_slow::<Trace>("trace/show", json!({ "id": id }))
                .await?,
        ),
        None => None,
    };
    let mut content = None;
    if trace.as_ref().is_none_or(|trace| trace.steps.is_empty()) {
        let request = json!({ "resource": input, "failed_only": failed_only, "count": PAGE_SIZE });
        let found = view.fetch_slow::<TraceList>("trace/recent", request).await;
        trace.take_if(|_| found.as_ref().is_ok_and(|found| !found.traces.is_empty()));
        content = Some(html! {
            @if trace.is_none() { (list(view, input, failed_only, found)) }
            (sampling(view).await)
        });
    }
    let body = html! {
        h1 { "Traces" }
        form.query action=(view.link(&["traces"], &[])) {
            (scope_inputs(view))
            label.wide { span { "Message ID, request ID, trace ID, resource name or ARN" } input type="search" name="id" value=[input] spellcheck="false"; }
            button { "Trace" }
        }
        @if let Some(trace) = &trace {
            @if trace.steps.is_empty() { h2 { "No steps found" } }
            (notes(&trace.notes))
            @if !trace.steps.is_empty() { (timeline(view, trace)) }
        }
        @if let Some(content) = content { (content) }
    };
    let words = [Some("trace"), input, failed_only.then_some("--failed")];
    let command = view.scoped_command(&Vec::from_iter(words.into_iter().flatten()));
    Ok(Page::new("Traces", "traces", command, body))
}

fn notes(notes: &[Note]) -> Html {
    html! { @for note in notes { p.callout { (note.message) } } }
}

fn list(
    view: &View<'_>,
    input: Option<&str>,
    failed_only: bool,
    found: Result<TraceList, PageError>,
) -> Html {
    let input = input.unwrap_or_default();
    let tabs = html! {
        nav.segments aria-label="Traces to list" {
            @for (label, failed) in [("All", ""), ("Failed", "1")] {
                a href=(view.link(&["traces"], &[("resource", input), ("failed", failed)])) aria-current=[(failed.is_empty() != failed_only).then_some("page")] { (label) }
            }
        }
    };
    let (heading, placeholder) = if failed_only {
        ("Failed traces", "No failed traces.")
    } else {
        ("Recent traces", "No traces.")
    };
    let content = found.map(|found| {
        let rows = found.traces.iter().map(|trace| {
            let age = words::age(found.at_ms.saturating_sub(trace.last.at_ms));
            [
                html! { a.trace-id href=(link(view, &trace.id)) title=(trace.id) { (abbreviated(&trace.id)) } },
                html! { time.trace-age datetime=(words::iso(trace.last.at_ms)) title=(words::time(trace.last.at_ms)) { (age) " ago" } },
                html! { div.trace-summary { (resource(view, &Node::placeholder(&trace.first.resource))) } },
                summary(view, &trace.last),
                failure(view, trace),
            ]
        });
        html! {
            @if !input.is_empty() {
                p.soft {
                    "Messages that passed through "
                    @if input.starts_with("arn:") { (resource(view, &Node::placeholder(input))) } @else { "a resource named " bdi { (input) } }
                    ". " a href=(view.link(&["traces"], &[("failed", if failed_only { "1" } else { "" })])) { "Show all resources" }
                }
            }
            (table(["ID", "Last activity", "Sent to", "Last step", "Error"], rows, placeholder))
            @if found.has_more { p.soft { "Only the latest " (found.traces.len()) " are shown. Enter a resource to narrow the list." } }
            (notes(&found.notes))
        }
    });
    section(heading, &tabs, content)
}

/// The end of a sequence number or record ID differs from that of its neighbors, and the start of a UUID.
fn abbreviated(id: &str) -> String {
    match id.split_once('-') {
        Some((start, _)) => format!("{start}…"),
        None => format!("…{}", id.get(id.len().saturating_sub(16)..).unwrap_or(id)),
    }
}

fn summary(view: &View<'_>, step: &TraceStep) -> Html {
    let level = step.kind.level();
    html! {
        div.trace-summary {
            span.badge.refused[level == Level::Error].trace-warning[level == Level::Warning] { (step.kind.label()) } " "
            (resource(view, &Node::placeholder(&step.resource)))
            @if !step.target.is_empty() { " → " (resource(view, &Node::placeholder(&step.target))) }
        }
    }
}

/// Does not repeat the last step, which has its own column.
fn failure(view: &View<'_>, trace: &TraceSummary) -> Html {
    let Some(step) = &trace.failure else {
        return text("");
    };
    html! {
        @if step.span_id != trace.last.span_id { (summary(view, step)) }
        div.trace-summary { (text(&words::truncate_line(&step.detail, DETAIL_CHARS_MAX))) }
    }
}

async fn sampling(view: &View<'_>) -> Html {
    let rate = |percent: f64| {
        text(&if percent > 0.0 {
            format!("{percent} %")
        } else {
            "Off".to_owned()
        })
    };
    let content = view
        .fetch::<Sampling>("trace/list", json!({}))
        .await
        .map(|sampling| {
            let account = [
                text(&format!("Account {}", sampling.account)),
                rate(sampling.percent),
            ];
            let resources = sampling
                .resources
                .iter()
                .map(|(arn, percent)| [arn_link(view, arn), rate(*percent)]);
            table(
                ["Scope", "Traced messages"],
                [account].into_iter().chain(resources),
                "",
            )
        });
    section(
        "Sampling",
        &button(view, &["traces"], "sample", "Set sampling rate"),
        content,
    )
}

fn timeline(view: &View<'_>, trace: &Trace) -> Html {
    let start_ms = trace.start_ms().unwrap_or(0);
    let events = trace.steps.iter().filter(|step| !step.is_current());
    let total_ms = events
        .map(|step| step.latest_ms() + step.duration_ms - start_ms)
        .max()
        .unwrap_or(0)
        .max(1);
    let percent = |ms: u64| format!("{:.1}%", ms.min(total_ms) as f64 * 100.0 / total_ms as f64);
    html! {
        p.soft {
            "Started " (time(start_ms)) ". The steps span " (duration(total_ms)) "."
            @if let Some(first) = trace.steps.first() { " Trace ID " a href=(link(view, &first.trace_id)) { (first.trace_id) } "." }
        }
        ol.trace {
            @for step in &trace.steps {
                @let (level, x) = (step.kind.level(), percent(step.at_ms - start_ms));
                li.step-error[level == Level::Error].step-warning[level == Level::Warning] aria-level=(step.depth + 1) {
                    span.offset title=[(!step.node.is_empty()).then(|| format!("Recorded by {}", step.node))] { (step.offset(start_ms)) }
                    @for _ in 0..step.depth.min(INDENT_MAX) { span.guide {} }
                    (description(view, step, start_ms))
                    svg aria-hidden="true" { rect x=(x) y="3" width=(percent(step.latest_ms() - step.at_ms + step.duration_ms)) height="8" rx="2" {} circle cx=(x) cy="7" r="4" {} }
                }
            }
        }
    }
}

fn description(view: &View<'_>, step: &TraceStep, start_ms: u64) -> Html {
    let node = Node::placeholder(&step.resource);
    html! {
        div {
            p {
                b { (step.kind.label()) } " " (resource(view, &node))
                @if !step.target.is_empty() { " → " (resource(view, &Node::placeholder(&step.target))) }
                @if step.introduces_id() { " " small { (step.id) } }
                @if !step.log_group.is_empty() {
                    " " small { "after " (duration(step.duration_ms)) } " "
                    a href=(view.link_in(&node.region, &["logs", &step.log_group], &[("from", &step.at_ms.to_string()), ("to", &(step.latest_ms() + step.duration_ms).to_string())])) { "View log" }
                }
            }
            @if let Some(repetitions) = step.repetitions(start_ms) { p { span.badge { (repetitions) } } }
            @if !step.detail.is_empty() { p { bdi { (step.detail) } } }
            @if !step.blocked_group.is_empty() {
                p { a href=(view.link_in(&node.region, &["queues", &node.name], &[("do", "release-group"), ("item", &step.blocked_group)])) { "Release the blocking message" } }
            }
        }
    }
}

fn resource(view: &View<'_>, node: &Node) -> Html {
    // The ARN of a bucket has neither an account nor a region.
    if node.kind == Kind::Bucket {
        return html! { span.soft { "bucket" } " " a href=(view.link(&["buckets", &node.name], &[])) { bdi { (node.name) } } };
    }
    let is_own = node.kind != Kind::External
        && node.id.split(':').nth(4) == Some(&view.scope.account.to_string());
    html! {
        span.soft { (node.kind.noun()) } " "
        @if is_own { a href=(links::resource(view, node)) title=(node.id) { bdi { (node.name) } } } @else { bdi { (node.id) } }
    }
}
