//! The list of schedules, and a schedule's times, last result and settings.

use levada_admin_model::schedules::{
    Attempt, DEFAULT_GROUP, Outcome, Schedule, ScheduleDetails, ScheduleList, State,
};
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

/// The group that the URL selects for a schedule.
pub(crate) fn group<'v>(view: &'v View<'_>) -> &'v str {
    view.query.get("group").map_or(DEFAULT_GROUP, str::trim)
}

fn badge(state: State) -> Html {
    html! { span.badge.good[state == State::Enabled].refused[state == State::Failing] { (state.label()) } }
}

fn row(view: &View<'_>, schedule: &Schedule) -> [Html; 5] {
    let group = Some(schedule.group.as_str()).filter(|group| *group != DEFAULT_GROUP);
    let url = view.link(
        &["schedules", &schedule.name],
        &[("group", group.unwrap_or_default())],
    );
    let (next, now_ms) = (schedule.next_at_ms, view.now_ms);
    [
        html! { (link(&url, &schedule.name)) @if let Some(group) = group { div.soft { "in " bdi { (group) } } } },
        badge(schedule.state),
        html! {
            code { (text(schedule.expression.as_deref().unwrap_or_default())) }
            @if let Some(at_ms) = next { div.soft { "due " (schedule_pipe_shared::relative(at_ms, now_ms)) } }
        },
        arn_link(view, &schedule.target),
        html! { @match &schedule.last_attempt {
            None => (text("")),
            Some(last) => {
                (words::capital(last.outcome.label())) " " (schedule_pipe_shared::relative(last.at_ms.min(now_ms), now_ms + 1))
                @if let Some(error) = &last.error { div.refused { bdi { (words::truncate_line(error, ERROR_CHARS_MAX)) } } }
            }
        } },
    ]
}

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let query = ["q", "group", "state"].map(|key| (key, view.query.get(key).unwrap_or_default()));
    let [search, group, state] =
        query.map(|(_, value)| Some(value.trim()).filter(|value| !value.is_empty()));
    let request = json!({ "text": search, "group": group, "state": state, "after": view.query.get("after"), "count": PAGE_SIZE });
    let list: ScheduleList = view.fetch_slow("schedules/list", request).await?;
    let controls = html! {
        input name="group" value=[group] placeholder="Any group" aria-label="Group" autocomplete="off" spellcheck="false";
        (schedule_pipe_shared::failing_filter(view))
    };
    let placeholder = match (&list.after, search.or(group).or(state)) {
        (Some(_), _) => "No matches so far. Choose Next to continue the search.",
        (None, Some(_)) => "No schedules match the filter.",
        (None, None) => "There are no schedules in this account and region.",
    };
    let headings = ["Schedule", "State", "Timing", "Target", "Last result"];
    let rows = list.schedules.iter().map(|schedule| row(view, schedule));
    let body = html! {
        (header::list(view, "schedules", "Schedules", "Create schedule"))
        (filter(view, &["schedules"], "Filter by name or ARN", &controls))
        (table(headings, rows, placeholder))
        (pagination(view, &["schedules"], &query, list.after.as_deref()))
    };
    let mut command = Vec::from_iter(["schedules", "list"].into_iter().chain(search));
    command.extend(group.into_iter().flat_map(|group| ["--group", group]));
    command.extend(state.map(|_| "--failing"));
    Ok(Page {
        // A search can scan all names, which a refresh must not repeat.
        is_live: search.is_none(),
        ..Page::new(
            "Schedules",
            "schedules",
            view.scoped_command(&command),
            body,
        )
    })
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let request = json!({ "name": name, "group": group(view) });
    let details: ScheduleDetails = view.fetch("schedules/show", request).await?;
    let (schedule, now_ms) = (&details.schedule, view.now_ms);
    let toggle = if schedule.state == State::Disabled {
        ("resume", "Enable")
    } else {
        ("pause", "Disable")
    };
    let summary = html! { "schedule " (badge(schedule.state)) };
    let body = html! {
        (schedule_pipe_shared::heading(view, ["schedules", name], &summary, toggle))
        @if let Some(error) = schedule.last_attempt.as_ref().and_then(|last| last.error.as_ref()) {
            (schedule_pipe_shared::error(error, schedule.state == State::Failing))
        }
        dl.facts.card {
            dt { "Last result" } dd { (last_result(&details, now_ms)) }
            @if let Some(at_ms) = schedule.next_at_ms.filter(|_| details.failed_attempts > 0) {
                dt { "Next retry" } dd { (schedule_pipe_shared::moment(at_ms, now_ms)) }
            }
            dt { "Next times" }
            dd {
                @for at_ms in &details.next_times_ms { div { (schedule_pipe_shared::moment(*at_ms, now_ms)) } }
                @if details.next_times_ms.is_empty() { "None" }
            }
            dt { "Expression" }
            dd { code { (text(schedule.expression.as_deref().unwrap_or_default())) } @if let Some(zone) = &schedule.timezone { " in " (zone) } }
            dt { "Target" } dd { (arn_link(view, &schedule.target)) }
        }
        p.toolbar { (schedule_pipe_shared::related(view, &schedule.arn, &group_arn(schedule))) }
        h2 { "Settings" }
        (settings(view, &details))
    };
    let command = view.scoped_command(&["schedules", "show", name, "--group", &schedule.group]);
    Ok(Page::new(name, "schedules", command, body).live())
}

fn group_arn(schedule: &Schedule) -> String {
    let (scope, _) = schedule.arn.split_once(":schedule/").unwrap_or_default();
    format!("{scope}:schedule-group/{}", schedule.group)
}

fn last_result(details: &ScheduleDetails, now_ms: u64) -> Html {
    let Some(Attempt { at_ms, outcome, .. }) = details.schedule.last_attempt else {
        return html! { "No attempt has been recorded." };
    };
    html! {
        span.good[outcome == Outcome::Delivered].refused[outcome != Outcome::Delivered] { (words::capital(outcome.label())) }
        " at " (schedule_pipe_shared::moment(at_ms, now_ms.max(at_ms + 1)))
        @if details.failed_attempts > 1 { ", " (words::count(details.failed_attempts.into())) " attempts so far" }
    }
}

fn settings(view: &View<'_>, details: &ScheduleDetails) -> Html {
    let schedule = &details.schedule;
    html! {
        dl.facts.card {
            dt { "ARN" } dd { (copyable_command(&schedule.arn)) }
            dt { "Group" } dd { (link(&view.link(&["schedules"], &[("group", &schedule.group)]), &schedule.group)) }
            @if let Some(description) = &details.description { dt { "Description" } dd { (text(description)) } }
            @if let Some(at_ms) = details.start_ms { dt { "Start" } dd { (time(at_ms)) } }
            @if let Some(at_ms) = details.end_ms { dt { "End" } dd { (time(at_ms)) } }
            @if let Some(minutes) = details.window_minutes { dt { "Flexible window" } dd { (words::of(minutes.into(), "minute", "minutes")) } }
            dt { "Input" } dd { @if let Some(input) = &details.input { (document(input)) } @else { "The default event" } }
            dt { "Role" } dd { (text(&details.role)) }
            dt { "Retries" }
            dd { "Up to " (details.retries_max) ", for up to " (words::age(u64::from(details.event_age_secs_max) * 1_000)) }
            dt { "Dead-letter queue" } dd { (arn_link(view, details.dead_letter_queue.as_deref().unwrap_or_default())) }
            dt { "After completion" } dd { @if details.is_deleted_after_completion { "Deleted" } @else { "Retained" } }
            dt { "Last modified" } dd { (time(details.modified_ms)) }
        }
    }
}
