//! The list of functions, and a function's workers, event sources, errors and logs.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_admin_model::functions::{EventSource, Function, FunctionDetails, FunctionList, Logs};
use levada_admin_model::topology::Kind;
use maud::{Html, html};
use serde_json::json;

use super::components::{count_or_unknown, section_error, tile};
use super::header;
use super::topics::next_page_link;
use crate::documents::PageError;
use crate::layout::{Page, copyable_command, empty, token};
use crate::request::Parameters;
use crate::view::View;
use crate::{chart, words};

/// Logs that are shown, the newest first.
const LOGS: usize = 10;

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let functions = view
        .fetch::<FunctionList>(
            "functions/list",
            json!({ "after": view.query.get("after") }),
        )
        .await?;
    let body = html! {
        h1 { "Functions" }
        @if functions.functions.is_empty() {
            (empty("There are no functions in this account and region.", &[view.command(&["functions", "run", "--region", view.scope.region.as_str(), "hello"]) + " -- python3 hello.py"]))
        } @else {
            div.table { table {
                thead { tr { th { "Function" } th.number { "Processes" } th.number { "Backlog" } th.number { "Invocations" } th.number { "Errors" } th { "State" } } }
                tbody { @for function in &functions.functions {
                    @let name = &function.name;
                    @let waiting = function.waiting();
                    @let errors = function.errors;
                    tr data-row {
                        td.name { a href=(view.link(&["functions", name], &[])) { (name) } }
                        td.number data-label="Processes" { (count_or_unknown(function.processes())) }
                        td.number data-label="Backlog" { (count_or_unknown(waiting)) }
                        td.number data-label="Invocations" { (count_or_unknown(function.invocations)) }
                        td.number data-label="Errors" { span class=[(errors > Some(0)).then_some("dead")] { (count_or_unknown(errors)) } }
                        td data-label="State" { (state(function)) }
                    }
                } }
            } }
            (next_page_link(view, &["functions"], functions.after.as_deref()))
        }
    };
    Ok(Page {
        title: "Functions".to_owned(),
        section: "functions",
        commands: vec![view.scoped_command(&["functions", "list"])],
        is_live: true,
        body,
    })
}

fn state(function: &Function) -> Html {
    let sources = || function.sources.iter();
    html! {
        @if sources().any(|source| source.error().is_some()) { span.refused { "event source error" } }
        @else if sources().any(|source| !source.is_enabled) { "paused" }
        @else if function.workers() == Some(0) { span.soft { "not running" } }
        @else { "running" }
    }
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let show = view.or_cached(
        name,
        view.fetch::<FunctionDetails>("functions/show", json!({ "name": name })),
    );
    let (function, logs) = futures::join!(
        show,
        view.fetch::<Logs>("functions/logs", json!({ "name": name }))
    );
    let function = &function?.function;
    let average = function.average_ms;
    let (charts, callers) = futures::join!(
        chart::resource::section(view, Kind::Function, name),
        crate::topology::callers(view, name)
    );
    let body = html! {
        (header::resource(view, "functions", name, &html! { "function, timeout " (function.timeout_secs) " s, memory " (function.memory_mb) " MB" }))
        dl.tiles {
            (tile("Processes", &count_or_unknown(function.processes()), &html! { (count_or_unknown(function.busy)) " busy" }))
            (tile("Invocations", &count_or_unknown(function.invocations), &html! { @if let Some(ms) = average { (words::count(ms)) " ms average duration" } }))
            (tile("Asynchronous events", &count_or_unknown(function.pending_events), &html! { "waiting or in flight" }))
            (tile("Errors", &count_or_unknown(function.errors), &html! { "since this node started" }))
        }
        @if function.workers() == Some(0) {
            p { "No process is running this function. To start one, run:" } (copyable_command(&(view.command(&["functions", "run", "--region", view.scope.region.as_str(), name]) + " -- COMMAND")))
        }
        (charts)
        section aria-labelledby="sources" {
            div.head { h2 id="sources" { "Event sources" } a.button href=(view.link(&["test-pattern"], &[("function", name)])) { "Test filters" } }
            (callers)
            @if function.sources.is_empty() { p.soft { "This function has no event source mappings." } }
            @for source in &function.sources { (event_source_row(view, source)) }
        }
        section aria-labelledby="logs" {
            h2 id="logs" { "Latest logs " small { a href=(view.link(&["logs"], &[("q", &format!("/aws/lambda/{name}"))])) { "View log groups" } } }
            @match &logs {
                Ok(logs) => {
                    @if logs.logs.is_empty() { p.soft { "No logs yet." } }
                    @for log in logs.logs.iter().rev().take(LOGS) {
                        @let log = BASE64_STANDARD.decode(log).unwrap_or_default();
                        pre dir="auto" tabindex="0" aria-label="Invocation log" { (String::from_utf8_lossy(&log)) }
                    }
                }
                Err(error) => { (section_error("Logs", error)) }
            }
        }
    };
    Ok(Page {
        title: name.to_owned(),
        section: "functions",
        commands: vec![
            view.scoped_command(&["functions", "show", name]),
            view.scoped_command(&["functions", "logs", name]),
        ],
        is_live: true,
        body,
    })
}

fn event_source_row(view: &View<'_>, source: &EventSource) -> Html {
    let arn = &source.arn;
    let name = arn.rsplit([':', '/']).next().unwrap_or_default();
    let section = if arn.contains(":sqs:") {
        "queues"
    } else {
        "streams"
    };
    let is_enabled = source.is_enabled;
    let behind = source.lag_ms.filter(|ms| *ms > 0);
    html! {
        div.actions {
            p {
                a href=(view.link(&[section, name], &[])) { b { (name) } } ": " (count_or_unknown(source.waiting)) " in backlog"
                @if let Some(ms) = behind { ", " (words::age(ms)) " behind" }
                @if !is_enabled { ", " b { "paused" } }
            }
            @for filter in &source.filters { p { "Filter: " code { bdi { (filter) } } } }
            @if let Some(result) = source.error() { p.refused { bdi { (result) } } }
            @if view.may_change {
                form method="post" {
                    (token(view))
                    input type="hidden" name="source" value=(arn);
                    @if is_enabled { button name="do" value="pause" { "Pause" } } @else { button.main name="do" value="resume" { "Resume" } }
                }
                span.soft { @if is_enabled { "Pausing stops events from this source. The function's processes keep running." } }
            }
        }
    }
}

pub(crate) async fn change(
    view: &View<'_>,
    name: &str,
    form: &Parameters,
) -> Result<String, PageError> {
    let operation = match form.get("do") {
        Some("pause") => "functions/pause",
        Some("resume") => "functions/resume",
        _ => return Ok(view.link(&["functions", name], &[])),
    };
    view.fetch::<FunctionDetails>(
        operation,
        json!({ "name": name, "source": form.get("source") }),
    )
    .await?;
    Ok(view.link(&["functions", name], &[]))
}
