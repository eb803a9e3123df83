//! The list of pipes, and a pipe's backlog, last error and settings.

use levada_admin_model::pipes::{Pipe, PipeDetails, PipeList, State};
use maud::{Html, html};
use serde_json::json;

use super::{header, schedule_pipe_shared};
use crate::documents::PageError;
use crate::layout::{Page, copyable_command, time};
use crate::resources::PAGE_SIZE;
use crate::view::View;
use crate::widgets::{arn_link, document, filter, link, pagination, table, text};
use crate::words;

/// The characters of an error in a list.
const ERROR_CHARS_MAX: usize = 120;

fn badge(state: State) -> Html {
    html! { span.badge.good[state == State::Running].refused[state == State::Failing] { (state.label()) } }
}

fn row(view: &View<'_>, pipe: &Pipe) -> [Html; 6] {
    [
        link(&view.link(&["pipes", &pipe.name], &[]), &pipe.name),
        badge(pipe.state),
        arn_link(view, &pipe.source),
        arn_link(view, &pipe.target),
        html! { @match pipe.backlog { Some(count) => (words::count(count)), None => span.soft { "unknown" } } },
        html! { @match &pipe.last_error {
            Some(error) => bdi.refused { (words::truncate_line(&error.message, ERROR_CHARS_MAX)) },
            None => (text("")),
        } },
    ]
}

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let query = ["q", "state"].map(|key| (key, view.query.get(key).unwrap_or_default()));
    let (search, state) = (view.query.get("q"), view.query.get("state"));
    let request = json!({ "text": search, "state": state, "after": view.query.get("after"), "count": PAGE_SIZE });
    let list: PipeList = view.fetch("pipes/list", request).await?;
    let placeholder = match search.or(state) {
        Some(_) => "No pipes match the filter.",
        None => "There are no pipes in this account and region.",
    };
    let headings = ["Pipe", "State", "Source", "Target", "Backlog", "Last error"];
    let body = html! {
        (header::list(view, "pipes", "Pipes", "Create pipe"))
        (filter(view, &["pipes"], "Filter by name or ARN", &schedule_pipe_shared::failing_filter(view)))
        (table(headings, list.pipes.iter().map(|pipe| row(view, pipe)), placeholder))
        (pagination(view, &["pipes"], &query, list.after.as_deref()))
    };
    let mut command = Vec::from_iter(["pipes", "list"].into_iter().chain(search));
    command.extend(state.map(|_| "--failing"));
    Ok(Page::new("Pipes", "pipes", view.scoped_command(&command), body).live())
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let details: PipeDetails = view.fetch("pipes/show", json!({ "name": name })).await?;
    let pipe = &details.pipe;
    let toggle = if pipe.state == State::Stopped {
        ("resume", "Start")
    } else {
        ("pause", "Stop")
    };
    let body = html! {
        (schedule_pipe_shared::heading(view, ["pipes", name], &html! { "pipe " (badge(pipe.state)) }, toggle))
        @if let Some(error) = &pipe.last_error { (schedule_pipe_shared::error(&error.message, pipe.state == State::Failing)) }
        dl.facts.card {
            dt { "Backlog" } dd { (backlog(&details)) }
            @if let Some(error) = &pipe.last_error {
                dt { "Last failure" } dd { (schedule_pipe_shared::moment(error.at_ms, view.now_ms.max(error.at_ms + 1))) }
            }
            dt { "Source" } dd { (arn_link(view, &pipe.source)) }
            dt { "Filter" }
            dd {
                @for (number, pattern) in details.filters.iter().enumerate() { @if number > 0 { p.soft { "or" } } (document(pattern)) }
                @if details.filters.is_empty() { "None: all records pass" }
            }
            @if let Some(arn) = &details.enrichment { dt { "Enrichment" } dd { (arn_link(view, arn)) } }
            @if let Some(template) = &details.input_template { dt { "Input template" } dd { (document(template)) } }
            dt { "Target" } dd { (arn_link(view, &pipe.target)) }
            @if let Some(arn) = &details.dead_letter_target { dt { "Dead letters" } dd { (arn_link(view, arn)) } }
        }
        p.toolbar { (schedule_pipe_shared::related(view, &pipe.arn, &pipe.arn)) }
        h2 { "Settings" }
        dl.facts.card {
            dt { "ARN" } dd { (copyable_command(&pipe.arn)) }
            @if let Some(description) = &details.description { dt { "Description" } dd { (text(description)) } }
            dt { "Role" } dd { (text(&details.role)) }
            dt { "Last modified" } dd { (time(details.modified_ms)) }
        }
    };
    let command = view.scoped_command(&["pipes", "show", name]);
    Ok(Page::new(name, "pipes", command, body).live())
}

fn backlog(details: &PipeDetails) -> Html {
    html! {
        @match details.pipe.backlog {
            None => "Unknown: the source is remote, missing or unavailable",
            Some(count) => {
                (words::of(count, "record", "records"))
                @if let Some(ms) = details.oldest_age_ms.filter(|_| count > 0) { ", the oldest " (words::age(ms)) " old" }
            }
        }
    }
}
