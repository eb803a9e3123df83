//! The rules of an event bus, and the targets of a rule.

use levada_admin_model::topology::Kind;
use maud::{Html, html};
use serde::Deserialize;
use serde_json::json;

use super::header;
use crate::api::EVENTS;
use crate::documents::PageError;
use crate::layout::{Page, copyable_command};
use crate::navigation::qualifiers;
use crate::resources::PAGE_SIZE;
use crate::resources::rule::{self, Rule, bus};
use crate::view::View;
use crate::widgets::{
    arn_link, button, document, filter, item_action, link, pagination, section, table, text,
};
use crate::words;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Rules {
    rules: Vec<Rule>,
    next_token: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Buses {
    event_buses: Vec<Bus>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Bus {
    name: String,
}

fn state(rule: &Rule) -> Html {
    html! { @if rule.state == "DISABLED" { span.badge { "disabled" } } @else { span.badge.good { "enabled" } } }
}

fn test_link(view: &View<'_>) -> Html {
    html! { a.button href=(view.link(&["test-pattern"], &qualifiers(view))) { "Test patterns" } }
}

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let (bus, prefix, after) = (bus(view), view.query.get("q"), view.query.get("after"));
    let input = json!({ "EventBusName": bus, "NamePrefix": prefix, "NextToken": after, "Limit": PAGE_SIZE });
    let rules = match EVENTS.call::<Rules>(view, "ListRules", input).await {
        // No name has an invalid prefix.
        Err(error) if error.status == 400 && prefix.is_some() && after.is_none() => {
            Rules::default()
        }
        rules => rules?,
    };
    let buses: Buses = EVENTS
        .call(view, "ListEventBuses", json!({}))
        .await
        .unwrap_or_default();
    let charts = crate::chart::resource::section(view, Kind::EventBus, bus).await;
    let (region, account) = (&view.scope.region, view.scope.account);
    let bus_arn = format!(
        "arn:{}:events:{region}:{account}:event-bus/{bus}",
        region.partition()
    );
    let controls = html! {
        label for="bus" { "Event bus" }
        select id="bus" name="bus" { option { (bus) } @for other in &buses.event_buses { @if other.name != bus { option { (other.name) } } } }
    };
    let rows = rules.rules.iter().map(|rule| {
        let trigger = rule
            .schedule_expression
            .as_deref()
            .or(rule.event_pattern.as_deref())
            .unwrap_or_default();
        [
            link(
                &view.link(&["rules", &rule.name], &qualifiers(view)),
                &rule.name,
            ),
            state(rule),
            html! { code { (text(&words::truncate_line(trigger, 120))) } },
        ]
    });
    let body = html! {
        div.head {
            h1 { "Rules" }
            div.toolbar { (button(view, &["rules"], "create", "Create rule")) (button(view, &["rules"], "send", "Send event")) (test_link(view)) (super::trace::list_button(view, &bus_arn)) }
        }
        (filter(view, &["rules"], "Filter by name prefix", &controls))
        (table(["Rule", "State", "Trigger"], rows, "No rules found on this event bus."))
        (pagination(view, &["rules"], &[("bus", bus), ("q", prefix.unwrap_or_default())], rules.next_token.as_deref()))
        (charts)
    };
    Ok(Page::new(
        "Rules",
        "rules",
        view.aws(&["events", "list-rules", "--event-bus-name", bus]),
        body,
    ))
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let rule = rule::describe(view, name).await?;
    let charts = crate::chart::resource::section(view, Kind::Rule, name).await;
    let path = ["rules", name];
    let targets = rule::targets(view, name).await.map(|targets| {
        let rows = targets.iter().map(|target| {
            let input = [&target.input, &target.input_path, &target.input_transformer.input_template].into_iter().flatten().next();
            [
                arn_link(view, &target.arn),
                text(&target.id),
                html! { @if let Some(input) = input { code { (text(input)) } } @else { "Matched event" } },
                arn_link(view, &target.dead_letter_config.arn),
                item_action(view, &path, "remove-target", &target.id, "Remove"),
            ]
        });
        table(["Target", "ID", "Input", "Dead-letter queue", ""], rows, "This rule has no targets, so matching events are not delivered.")
    });
    let body = html! {
        (header::resource(view, "rules", name, &html! { "rule " (state(&rule)) }))
        dl.facts.card {
            dt { "ARN" } dd { (copyable_command(&rule.arn)) }
            dt { "Event bus" } dd { (text(bus(view))) }
            @if let Some(description) = &rule.description { dt { "Description" } dd { (text(description)) } }
            @if let Some(schedule) = &rule.schedule_expression { dt { "Schedule" } dd { code { (schedule) } } }
            @if let Some(pattern) = &rule.event_pattern { dt { "Event pattern" } dd { (document(pattern)) (test_link(view)) } }
        }
        (section("Targets", &button(view, &path, "add-target", "Add target"), targets))
        (charts)
    };
    Ok(Page::new(
        name,
        "rules",
        view.aws(&[
            "events",
            "describe-rule",
            "--name",
            name,
            "--event-bus-name",
            bus(view),
        ]),
        body,
    ))
}
