//! Finds resources by name, in all regions, and messages by ID.

use futures::future::join3;
use levada_admin_model::endpoints::{Remote, RemoteList, is_same_resource, name_in_arn};
use levada_admin_model::schedules::{ScheduleList, split_name};
use levada_admin_model::topology::{Kind, Neighborhood, Node};
use maud::html;
use serde_json::json;

use super::trace;
use crate::documents::PageError;
use crate::layout::{Page, empty};
use crate::topology::links;
use crate::view::View;
use crate::words;

pub(crate) async fn page(view: &View<'_>) -> Result<Page, PageError> {
    let text = view.query.get("q").unwrap_or_default().trim();
    // The ARN of a table's stream or index finds the table, and a destination's ARN needs no UUID.
    let name = name_in_arn(text);
    let request = json!({ "focus": name.unwrap_or(text), "allow_stale": true });
    let (found, remotes, schedules) = join3(
        view.fetch::<Neighborhood>("topology/search", request),
        view.fetch::<RemoteList>("remotes/list", json!({ "text": text, "allow_stale": true })),
        view.fetch_slow::<ScheduleList>("schedules/search", json!({ "text": text })),
    )
    .await;
    let has_more_schedules = schedules.as_ref().is_ok_and(|list| list.after.is_some());
    let found = found.map(|mut found| {
        let nodes = &mut found.graph.nodes;
        if name.is_some() {
            nodes.retain(|node| is_same_resource(&node.id, text));
        }
        if name.is_none() || Remote::name_in(text).is_some() {
            nodes.extend(remotes.unwrap_or_default().remotes.iter().map(Remote::node));
        }
        found
    });
    let found = found.map(|found| with_schedules(found, schedules, text));
    if trace::is_id(text)
        && !found
            .as_ref()
            .is_ok_and(|found| !found.graph.nodes.is_empty())
    {
        return trace::page(view, Some(text)).await;
    }
    let found = found?;
    let body = html! {
        h1 { "Search results for “" bdi { (text) } "”" }
        (super::components::freshness(view, found.at_ms, found.is_incomplete))
        @if found.graph.nodes.is_empty() {
            (empty("No matching resources in any region of this account.", &[]))
        } @else {
            div.table { table {
                thead { tr { th { "Name" } th { "Type" } th { "Region" } } }
                tbody { @for node in &found.graph.nodes {
                    tr data-row {
                        td.name { a href=(links::resource(view, node)) { bdi { (node.name) } } }
                        td data-label="Type" { @if Remote::name_in(&node.id).is_some() { "Remote" } @else { (words::capital(node.kind.noun())) } }
                        td data-label="Region" { (crate::widgets::text(&node.region)) }
                    }
                } }
            } }
        }
        @if found.omitted > 0 { p.soft { (words::count(found.omitted as u64)) " more not shown. Enter more of the name." } }
        @if has_more_schedules { p.soft { "More schedules may match. " a href=(view.link(&["schedules"], &[("q", text)])) { "Continue in the list of schedules" } "." } }
    };
    Ok(Page {
        title: format!("Search for {text}"),
        section: "search",
        commands: vec![
            view.scoped_command(&["queues", "list"]),
            view.scoped_command(&["topics", "list"]),
        ],
        is_live: false,
        body,
    })
}

/// Adds the matching schedules, because the topology contains only those that have a problem.
fn with_schedules(
    mut found: Neighborhood,
    schedules: Result<ScheduleList, PageError>,
    text: &str,
) -> Neighborhood {
    found.is_incomplete |= schedules.as_ref().is_err_and(PageError::is_unavailable);
    let nodes = &mut found.graph.nodes;
    for schedule in schedules.unwrap_or_default().schedules {
        if nodes.iter().all(|node| node.id != schedule.arn) {
            nodes.push(Node::placeholder(&schedule.arn));
        }
    }
    // The sort is stable, and moves only exact matches to the top.
    nodes.sort_by_key(|node| match node.kind {
        Kind::SingleSchedule => split_name(&node.name).1 != text,
        _ => node.name != text,
    });
    found
}
