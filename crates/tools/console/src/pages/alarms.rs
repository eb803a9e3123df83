//! The list of alarms, firing ones first, and an alarm's state, reason and history.

use levada_admin_model::alarms::{Alarm, AlarmDetails, AlarmList};
use maud::{Html, html};
use serde_json::json;

use super::topics::next_page_link;
use crate::documents::PageError;
use crate::layout::{Page, empty, time};
use crate::view::View;
use crate::words;

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let alarms = view
        .fetch::<AlarmList>("alarms/list", json!({ "after": view.query.get("after") }))
        .await?;
    let mut found: Vec<&Alarm> = alarms.alarms.iter().collect();
    found.sort_by_key(|alarm| order(alarm));
    let body = html! {
        h1 { "Alarms" }
        @if found.is_empty() {
            (empty("There are no alarms in this account and region. To see how to create the recommended queue alarms, run:", &[view.scoped_command(&["alarms", "--help"])]))
        } @else {
            div.table { table {
                thead { tr { th { "Alarm" } th { "State" } th.number { "Time in state" } th { "Metric" } } }
                tbody { @for alarm in found {
                    @let name = &alarm.name;
                    tr data-row {
                        td.name { a href=(view.link(&["alarms", name], &[])) { (name) } }
                        td data-label="State" { (state(alarm)) }
                        td.number data-label="Time in state" { (words::age(view.now_ms.saturating_sub(alarm.since_ms))) }
                        td data-label="Metric" { bdi { (alarm.metric) } }
                    }
                } }
            } }
            (next_page_link(view, &["alarms"], alarms.after.as_deref()))
        }
    };
    Ok(Page {
        title: "Alarms".to_owned(),
        section: "alarms",
        commands: vec![view.scoped_command(&["alarms", "list"])],
        is_live: true,
        body,
    })
}

fn order(alarm: &Alarm) -> u8 {
    match alarm.state.as_str() {
        "ALARM" => 0,
        "OK" => 2,
        _ => 1,
    }
}

fn state(alarm: &Alarm) -> Html {
    html! {
        @match alarm.state.as_str() {
            "ALARM" => span.dead { "ALARM" },
            "OK" => span.good { "OK" },
            _ => "INSUFFICIENT_DATA",
        }
    }
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let details = view
        .or_cached(
            name,
            view.fetch::<AlarmDetails>("alarms/show", json!({ "name": name })),
        )
        .await?;
    let alarm = &details.alarm;
    let chart = crate::chart::alarm::section(view, name).await;
    let alarm_actions = &alarm.actions;
    let body = html! {
        (crate::navigation::breadcrumbs(view, "alarms", None))
        h1 { bdi { (name) } " " small { "alarm, state " (state(alarm)) } }
        p { bdi { (alarm.reason) } }
        dl.facts {
            dt { "Metric" } dd { bdi { (alarm.metric) } @if let Some(condition) = alarm.condition() { ", " (condition) } }
            dt { "Actions" } dd {
                @if alarm_actions.is_empty() { span.refused { "No actions" } }
                @for arn in alarm_actions { @let topic = arn.rsplit(':').next().unwrap_or_default(); a href=(view.link(&["topics", topic], &[])) { (topic) } " " }
                @if !alarm.actions_enabled { "(disabled)" }
            }
        }
        @match chart {
            Ok(chart) => { (chart) }
            Err(error) => { p.soft { "The chart and description are unavailable: " (error.why) } }
        }
        h2 { "History" }
        ul { @for item in &details.history {
            li { (time(item.at_ms)) ": " bdi { (item.summary) } }
        } }
    };
    Ok(Page {
        title: name.to_owned(),
        section: "alarms",
        commands: vec![view.scoped_command(&["alarms", "show", name])],
        is_live: true,
        body,
    })
}
