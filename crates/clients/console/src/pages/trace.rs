//! The timeline of a traced message.

use levada_admin_model::topology::{Kind, Node};
use levada_admin_model::trace::{Level, Sampling, StepKind, Trace, TraceStep, duration};
use maud::{Markup, html};
use serde_json::json;

use crate::documents::Refusal;
use crate::layout::{Page, scope_members, time};
use crate::topology::links;
use crate::view::View;
use crate::widgets::{arn_link, button, section, table, text};

/// Deeper steps are indented no further.
const INDENT_MAX: usize = 10;

/// Whether a search text can be a message, record or trace ID.
pub(crate) fn is_id(text: &str) -> bool {
    text.chars().filter(char::is_ascii_hexdigit).count() >= 32 && !text.starts_with("arn:")
}

pub(crate) fn link(view: &View<'_>, id: &str) -> String {
    view.link(&["traces"], &[("id", id)])
}

/// The last handler error of a message, if it was traced.
pub(crate) async fn last_error(view: &View<'_>, id: &str) -> Option<String> {
    let trace: Trace = view.ask("trace/show", json!({ "id": id })).await.ok()?;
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
        .last()
        .map(|step| step.detail)
}

pub(crate) async fn page(view: &View<'_>, id: Option<&str>) -> Result<Page, Refusal> {
    let trace = match id {
        Some(id) => Some(
            view.ask_slow::<Trace>("trace/show", json!({ "id": id }))
                .await?,
        ),
        None => None,
    };
    let content = match &trace {
        Some(trace) if !trace.steps.is_empty() => timeline(view, trace),
        _ => sampling(view).await,
    };
    let body = html! {
        h1 { "Trace a message" }
        form.query action=(view.link(&["traces"], &[])) {
            (scope_members(view))
            label.wide { span { "Message ID, event ID or trace ID" } input type="search" name="id" value=[id] spellcheck="false" required; }
            button { "Trace" }
        }
        @if let Some(trace) = &trace {
            @if trace.steps.is_empty() { h2 { "No steps found" } }
            @for note in &trace.notes { p.callout { (note.message) } }
        }
        (content)
    };
    Ok(Page::new(
        "Trace a message",
        "traces",
        view.command_of(&["trace", id.unwrap_or("status")]),
        body,
    ))
}

async fn sampling(view: &View<'_>) -> Markup {
    let rate = |percent: f64| {
        text(&if percent > 0.0 {
            format!("{percent} %")
        } else {
            "Off".to_owned()
        })
    };
    let content = view
        .ask::<Sampling>("trace/list", json!({}))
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

fn timeline(view: &View<'_>, trace: &Trace) -> Markup {
    let start_ms = trace.start_ms().unwrap_or(0);
    let events = trace.steps.iter().filter(|step| !step.is_current());
    let total_ms = events
        .map(|step| step.at_ms + step.duration_ms - start_ms)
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
                    (description(view, step))
                    svg aria-hidden="true" { rect x=(x) y="3" width=(percent(step.duration_ms)) height="8" rx="2" {} circle cx=(x) cy="7" r="4" {} }
                }
            }
        }
    }
}

fn description(view: &View<'_>, step: &TraceStep) -> Markup {
    let node = Node::placeholder(&step.resource);
    html! {
        div {
            p {
                b { (step.kind.label()) } " " (resource(view, &node))
                @if !step.target.is_empty() { " → " (resource(view, &Node::placeholder(&step.target))) }
                @if step.introduces_id() { " " small { (step.id) } }
                @if !step.log_group.is_empty() {
                    " " small { "after " (duration(step.duration_ms)) } " "
                    a href=(view.link_in(&node.region, &["logs", &step.log_group], &[("from", &step.at_ms.to_string()), ("to", &(step.at_ms + step.duration_ms).to_string())])) { "View log" }
                }
            }
            @if !step.detail.is_empty() { p { bdi { (step.detail) } } }
            @if !step.blocked_group.is_empty() {
                p { a href=(view.link_in(&node.region, &["queues", &node.name], &[("do", "release-group"), ("item", &step.blocked_group)])) { "Release the blocking message" } }
            }
        }
    }
}

fn resource(view: &View<'_>, node: &Node) -> Markup {
    let is_own = node.kind != Kind::External
        && node.id.split(':').nth(4) == Some(&view.scope.account.to_string());
    html! {
        span.soft { (node.kind.noun()) } " "
        @if is_own { a href=(links::resource(view, node)) title=(node.id) { bdi { (node.name) } } } @else { bdi { (node.id) } }
    }
}
