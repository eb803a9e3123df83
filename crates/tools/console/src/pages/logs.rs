//! Log groups, their events, their streams and their settings.

use maud::html;
use serde::Deserialize;
use serde_json::json;

use super::header;
use crate::api::LOGS;
use crate::documents::PageError;
use crate::layout::{Page, copyable_command, time};
use crate::resources::logs::{self, Group};
use crate::resources::{LOG_GROUP, PAGE_SIZE};
use crate::view::View;
use crate::widgets::{arn_link, filter, link, pagination, section, table, text};
use crate::words;

/// The time ranges, in minutes.
const RANGES: [(&str, &str); 5] = [
    ("", "All time"),
    ("5", "Last 5 minutes"),
    ("60", "Last hour"),
    ("1440", "Last day"),
    ("10080", "Last week"),
];
/// The number of characters of a log event that a page shows.
const MESSAGE_CHARS_MAX: usize = 8_000;
/// Widens the time range of an invocation, because its host has another clock.
const INVOCATION_MARGIN_MS: u64 = 1_000;

fn retention(group: &Group) -> String {
    group.retention_in_days.map_or_else(
        || "Never expire".to_owned(),
        |days| words::of(days, "day", "days"),
    )
}

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let (prefix, after) = (view.query.get("q"), view.query.get("after"));
    let groups = match logs::list(view, prefix, after).await {
        // No name has an invalid prefix.
        Err(error) if error.status == 400 && prefix.is_some() && after.is_none() => {
            logs::Groups::default()
        }
        groups => groups?,
    };
    let rows = groups.log_groups.iter().map(|group| {
        let name = &group.log_group_name;
        [
            link(&view.link(&["logs", name], &[]), name),
            text(&retention(group)),
            time(group.creation_time),
        ]
    });
    let body = html! {
        (header::list(view, "logs", "Log groups", "Create log group"))
        (filter(view, &["logs"], "Filter by name prefix", &html! {}))
        (table(["Log group", "Retention", "Created"], rows, "No log groups found in this account and region."))
        (pagination(view, &["logs"], &[("q", prefix.unwrap_or_default())], groups.next_token.as_deref()))
    };
    Ok(Page::new(
        "Log groups",
        "logs",
        view.aws(&["logs", "describe-log-groups"]),
        body,
    ))
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Events {
    events: Vec<Event>,
    next_token: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Event {
    timestamp: u64,
    message: String,
    log_stream_name: String,
}

pub(crate) async fn events(view: &View<'_>, group: &str) -> Result<Page, PageError> {
    let [pattern, stream, minutes, token] =
        ["q", "stream", "minutes", "after"].map(|name| view.query.get(name));
    let range_ms = view
        .query
        .number("minutes")
        .map(|minutes| minutes.saturating_mul(60_000));
    let input = json!({
        "logGroupName": group,
        "logStreamNames": stream.map(|stream| [stream]),
        "filterPattern": pattern,
        "startTime": range_ms.map(|range_ms| view.now_ms.saturating_sub(range_ms)).or(view.query.number("from").map(|ms| ms.saturating_sub(INVOCATION_MARGIN_MS))),
        "endTime": view.query.number("to").map(|ms| ms.saturating_add(INVOCATION_MARGIN_MS)),
        "startFromHead": false,
        "nextToken": token,
        "limit": PAGE_SIZE,
    });
    let (found, error) = match LOGS.call::<Events>(view, "FilterLogEvents", input).await {
        Err(failure) if failure.status == 400 => (Events::default(), Some(failure.why)),
        found => (found?, None),
    };
    let path = ["logs", group];
    let query = [
        ("q", pattern),
        ("minutes", minutes),
        ("stream", stream),
        ("from", view.query.get("from")),
        ("to", view.query.get("to")),
    ]
    .map(|(name, value)| (name, value.unwrap_or_default()));
    let controls = html! {
        @if let Some(stream) = stream { input type="hidden" name="stream" value=(stream); }
        select name="minutes" aria-label="Time range" { @for (value, label) in RANGES { option value=(value) selected[minutes == Some(value)] { (label) } } }
    };
    let rows = found.events.iter().map(|event| [
        time(event.timestamp),
        html! { code.log-event dir="auto" { (crate::widgets::payload::verbatim(event.message.trim_end(), MESSAGE_CHARS_MAX)) } },
        link(&view.link(&path, &[("stream", &event.log_stream_name)]), &words::truncate_line(&event.log_stream_name, 28)),
    ]);
    let placeholder = if found.next_token.is_some() {
        "No matches so far. Choose Next to search older events."
    } else {
        "No log events found."
    };
    let body = html! {
        (header::resource(view, "logs", group, &html! { "log group" }))
        (filter(view, &path, "Filter pattern", &controls))
        @if let Some(error) = &error { p.field-error role="alert" { bdi { (error) } } }
        @if let Some(ms) = view.query.number("from") { p.folders { "Events around the invocation at " (time(ms)) " · " (link(&view.link(&path, &[]), "Show all events")) } }
        p.hint { "Newest first. Example patterns: " code { "ERROR" } ", " code { "\"timed out\"" } ", " code { "{ $.status >= 500 }" } }
        @if let Some(stream) = stream { p.folders { "Log stream " b { bdi { (stream) } } " · " (link(&view.link(&path, &query[..2]), "Show all streams")) } }
        @if error.is_none() { (table(["Time", "Message", "Log stream"], rows, placeholder)) }
        (pagination(view, &path, &query, found.next_token.as_deref()))
    };
    let page = Page::new(
        group,
        "logs",
        view.aws(&["logs", "filter-log-events", "--log-group-name", group]),
        body,
    );
    Ok(if token.is_none() && pattern.is_none() {
        page.live()
    } else {
        page
    })
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Streams {
    log_streams: Vec<Stream>,
    next_token: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Stream {
    log_stream_name: String,
    creation_time: u64,
    last_event_timestamp: Option<u64>,
}

pub(crate) async fn streams(view: &View<'_>, group: &str) -> Result<Page, PageError> {
    let input = json!({ "logGroupName": group, "orderBy": "LastEventTime", "descending": true, "nextToken": view.query.get("after"), "limit": PAGE_SIZE });
    let streams: Streams = LOGS.call(view, "DescribeLogStreams", input).await?;
    let rows = streams.log_streams.iter().map(|stream| {
        let name = &stream.log_stream_name;
        [
            link(&view.link(&["logs", group], &[("stream", name)]), name),
            stream.last_event_timestamp.map_or_else(|| text(""), time),
            time(stream.creation_time),
        ]
    });
    let body = html! {
        (header::resource(view, "logs", group, &html! { "log group" }))
        (table(["Log stream", "Last event", "Created"], rows, "This log group has no streams."))
        (pagination(view, &["logs", group, "streams"], &[], streams.next_token.as_deref()))
    };
    Ok(Page::new(
        group,
        "logs",
        view.aws(&["logs", "describe-log-streams", "--log-group-name", group]),
        body,
    ))
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Filters {
    subscription_filters: Vec<Filter>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Filter {
    filter_name: String,
    filter_pattern: String,
    destination_arn: String,
}

pub(crate) async fn settings(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let group = logs::describe(view, name).await?;
    let filters = LOGS
        .call::<Filters>(
            view,
            "DescribeSubscriptionFilters",
            json!({ "logGroupName": name }),
        )
        .await;
    let filters = filters.map(|filters| {
        let rows = filters.subscription_filters.iter().map(|one| {
            [
                text(&one.filter_name),
                text(&one.filter_pattern),
                arn_link(view, &one.destination_arn),
            ]
        });
        table(
            ["Filter", "Pattern", "Destination"],
            rows,
            "This log group has no subscription filters.",
        )
    });
    let body = html! {
        (header::resource(view, "logs", name, &html! { "log group" }))
        dl.facts.card {
            dt { "ARN" } dd { (copyable_command(&LOG_GROUP.arn(view, name))) }
            dt { "Retention period" } dd { (retention(&group)) }
            dt { "Created" } dd { (time(group.creation_time)) }
        }
        (section("Subscription filters", &html! {}, filters))
    };
    Ok(Page::new(
        name,
        "logs",
        view.aws(&[
            "logs",
            "describe-log-groups",
            "--log-group-name-prefix",
            name,
        ]),
        body,
    ))
}
