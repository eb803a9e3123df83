//! Finds resources by name, in all regions, and messages by ID.

use levada_admin_model::topology::Neighborhood;
use maud::html;
use serde_json::json;

use super::trace;
use crate::documents::Refusal;
use crate::layout::{Page, empty};
use crate::topology::links;
use crate::view::View;
use crate::words;

pub(crate) async fn page(view: &View<'_>) -> Result<Page, Refusal> {
    let text = view.query.get("q").unwrap_or_default().trim();
    let found = view
        .ask::<Neighborhood>(
            "topology/search",
            json!({ "focus": text, "allow_stale": true }),
        )
        .await;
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
        (super::parts::freshness(view, found.at_ms, found.is_incomplete))
        @if found.graph.nodes.is_empty() {
            (empty("No matching resources in any region of this account.", &[]))
        } @else {
            div.table { table {
                thead { tr { th { "Name" } th { "Type" } th { "Region" } } }
                tbody { @for node in &found.graph.nodes {
                    tr data-row {
                        td.name { a href=(links::resource(view, node)) { bdi { (node.name) } } }
                        td data-label="Type" { (words::capital(node.kind.noun())) }
                        td data-label="Region" { (node.region) }
                    }
                } }
            } }
        }
        @if found.omitted > 0 { p.soft { (words::count(found.omitted as u64)) " more not shown. Enter more of the name." } }
    };
    Ok(Page {
        title: format!("Search for {text}"),
        section: "search",
        commands: vec![
            view.command_of(&["queues", "list"]),
            view.command_of(&["topics", "list"]),
        ],
        is_live: false,
        body,
    })
}
