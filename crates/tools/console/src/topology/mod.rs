//! The topology page: resources and their connections as a graph, and the same connections as a table.

mod drawing;
mod layers;
pub(crate) mod links;

use std::cmp::Reverse;

use levada_admin_model::topology::{Graph, Kind, Neighborhood, Node};
use maud::{Html, html};
use serde_json::json;

use self::drawing::Connection;
use crate::chart::resource::add_rates;
use crate::documents::PageError;
use crate::layout::{Page, empty, scope_inputs};
use crate::pages::components::freshness;
use crate::view::View;
use crate::words;

pub(crate) async fn page(view: &View<'_>) -> Result<Page, PageError> {
    let focus = view.query.get("focus").unwrap_or_default();
    let request = view.fetch::<Neighborhood>(
        "topology/graph",
        json!({ "focus": focus, "allow_stale": true }),
    );
    let response = view.or_cached(focus, request).await?;
    let mut graph = response.graph.clone();
    // A fixed order prevents resources from moving between refreshes.
    graph
        .nodes
        .sort_by_cached_key(|node| (node.is_dead_letter_queue, node.kind, node.id.clone()));
    graph
        .edges
        .sort_by_cached_key(|edge| (edge.from.clone(), edge.to.clone()));
    add_rates(view, &mut graph.nodes).await;
    let body = html! {
        h1 { "Topology" }
        form.query action=(view.link(&["topology"], &[])) {
            (scope_inputs(view))
            label.wide { span { "Focus on a resource" } input type="search" name="focus" value=(focus) placeholder="Name or ARN" spellcheck="false"; }
            button { "Show" }
            @if !focus.is_empty() { a.button href=(view.link(&["topology"], &[])) { "Clear" } }
        }
        (freshness(view, response.at_ms, response.is_incomplete))
        div {
            @if response.omitted > 0 {
                p.soft {
                    (words::of(response.omitted as u64, "more resource is", "more resources are"))
                    " not shown. Resources with problems come first; enter a name to see any other resource's neighborhood."
                }
            }
        }
        @if !graph.nodes.is_empty() { (content(view, &graph)) }
        @else if focus.is_empty() { (empty("No resources to show in this region. Queues, topics, streams, buckets, rules and functions appear here with their connections.", &[])) }
        @else { (empty("No resource that you may list matches this name.", &[])) }
    };
    Ok(Page {
        title: "Topology".to_owned(),
        section: "topology",
        commands: vec![view.command(&["doctor"])],
        is_live: true,
        body,
    })
}

fn content(view: &View<'_>, graph: &Graph) -> Html {
    let nodes = &graph.nodes;
    let index = |id: &str| nodes.iter().position(|node| node.id == id);
    let resolved = graph.edges.iter().filter_map(|edge| {
        let (from, to) = (index(&edge.from)?, index(&edge.to)?);
        Some((
            (from, to),
            Connection {
                edge,
                from: &nodes[from],
                to: &nodes[to],
            },
        ))
    });
    let (ends, connections): (Vec<_>, Vec<_>) = resolved.unzip();
    let mut layouts = layers::arrange(nodes.len(), &ends);
    layouts.sort_by_key(|layout| {
        Reverse(
            layout
                .vertices
                .iter()
                .map(|(index, _)| nodes[*index].severity)
                .max(),
        )
    });
    let (singles, flows): (Vec<_>, Vec<_>) =
        layouts.iter().partition(|layout| layout.routes.is_empty());
    let singles = singles
        .iter()
        .flat_map(|layout| &layout.vertices)
        .map(|(index, _)| &nodes[*index]);
    let (unhealthy, singles): (Vec<_>, Vec<_>) = singles.partition(|node| node.severity.is_some());
    html! {
        @if !unhealthy.is_empty() {
            h2 { "Unconnected resources with findings" }
            div.unconnected { @for node in unhealthy { (drawing::single(view, node)) } }
        }
        @if !flows.is_empty() {
            ul.flow-key aria-label="Legend" {
                li { "Delivery, with its backlog" } li.dead-letter { "Dead letters" } li.disabled { "Disabled or unconfirmed" } li.failing { "✕ Failing" }
            }
            div { @for layout in flows { (drawing::component(view, layout, nodes, &connections)) } }
            (table(view, &connections))
        }
        @if !singles.is_empty() {
            h2 { "Unconnected resources" }
            div.unconnected { @for node in singles { (drawing::single(view, node)) } }
        }
    }
}

fn table(view: &View<'_>, connections: &[Connection<'_>]) -> Html {
    let mut rows = Vec::from_iter(connections);
    // The edge from a group to its schedule carries no messages.
    rows.retain(|row| row.to.kind != Kind::SingleSchedule);
    rows.sort_by_key(|row| row.error().is_none());
    let name = |node: &Node| {
        html! {
            span.soft { (node.kind.noun()) } " "
            @if node.is_placeholder { bdi { (node.name) } } @else { a href=(links::neighborhood(view, node)) { bdi { (node.name) } } }
        }
    };
    html! {
        h2 { "Connections" }
        div.table { table {
            thead { tr { th { "From" } th { "To" } th { "Status" } th.number { "Backlog" } } }
            tbody { @for row in rows {
                tr data-row {
                    td.name data-label="From" { (name(row.from)) }
                    td.name data-label="To" { (name(row.to)) }
                    td.wrap data-label="Status" {
                        @if let Some(error) = row.error() { bdi.refused { (words::truncate_line(error, 300)) } }
                        @else if row.edge.is_disabled { "Disabled or unconfirmed" }
                        @else if row.edge.is_dead_letter { "On failure" }
                        @else { span.good { "OK" } @if let Some(note) = &row.edge.note { span.soft { ", but " (note) } } }
                    }
                    td.number data-label="Backlog" { (row.edge.backlog.map_or_else(|| "–".to_owned(), words::count)) }
                }
            } }
        } }
    }
}

/// The topics, rules and other resources that invoke a function without an event source mapping.
pub(crate) async fn callers(view: &View<'_>, function: &str) -> Html {
    let (account, region) = (view.scope.account, &view.scope.region);
    let arn = format!(
        "arn:{}:lambda:{region}:{account}:function:{function}",
        region.partition()
    );
    let response = view
        .fetch::<Neighborhood>(
            "topology/graph",
            json!({ "focus": arn, "allow_stale": true }),
        )
        .await;
    let Graph { mut nodes, edges } = response.unwrap_or_default().graph;
    nodes.retain(|node| {
        !matches!(node.kind, Kind::Queue | Kind::Stream)
            && edges
                .iter()
                .any(|edge| edge.from == node.id && edge.to == arn)
    });
    html! {
        @for node in &nodes { p { "Invoked by " (node.kind.noun()) " " a href=(links::resource(view, node)) { bdi { (node.name) } } "." } }
    }
}

/// Notices for the firing alarms on a resource's metrics.
pub(crate) async fn alarms(view: &View<'_>, arn: &str) -> Html {
    let response = view
        .fetch::<Neighborhood>(
            "topology/graph",
            json!({ "focus": arn, "allow_stale": true }),
        )
        .await;
    let node = response
        .unwrap_or_default()
        .graph
        .nodes
        .into_iter()
        .find(|node| node.id == arn);
    html! {
        @for name in node.unwrap_or_default().alarms {
            p.callout.error { "The alarm " a href=(view.link(&["alarms", &name], &[])) { bdi { (name) } } " is firing." }
        }
    }
}
