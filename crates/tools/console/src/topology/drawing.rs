//! Draws a laid-out graph as SVG. Every resource is a link, and no state is shown by color alone.

use levada_admin_model::topology::{Edge, Kind, Node, Severity};
use maud::{Html, html};

use super::layers::{Layout, Point};
use super::links;
use crate::view::View;
use crate::words;

const WIDTH: usize = 172;
const HEIGHT: usize = 76;
const GAP: usize = 64;
const MARGIN: usize = 16;
/// Up to this many columns, a graph shrinks to the page width instead of scrolling.
const FITTED_COLUMNS_MAX: usize = 6;
const NAME_CHARS_MAX: usize = 19;

/// An edge with its ends.
pub(super) struct Connection<'a> {
    pub(super) edge: &'a Edge,
    pub(super) from: &'a Node,
    pub(super) to: &'a Node,
}

impl Connection<'_> {
    /// Why messages cannot pass.
    pub(super) fn error(&self) -> Option<&str> {
        match &self.edge.error {
            Some(error) => Some(error.as_str()),
            None if self.edge.is_disabled => None,
            None if self.to.is_missing => Some("The destination does not exist"),
            None if self.from.is_missing => Some("The source does not exist"),
            None if self.to.is_stopped && self.edge.backlog.max(self.to.backlog) > Some(0) => {
                Some("The function is not running")
            }
            None => None,
        }
    }
}

const fn left(point: Point) -> usize {
    MARGIN + point.column * (WIDTH + GAP)
}

pub(super) fn component(
    view: &View<'_>,
    layout: &Layout,
    nodes: &[Node],
    connections: &[Connection<'_>],
) -> Html {
    let (width, height) = (
        layout.columns * (WIDTH + GAP) - GAP + 2 * MARGIN,
        layout.height + MARGIN,
    );
    let mut vertices = layout.vertices.clone();
    // The tab order follows the messages.
    vertices.sort_by_key(|(_, point)| (point.column, point.y));
    html! {
        div.flow {
            svg.fit[layout.columns <= FITTED_COLUMNS_MAX] width=(width) height=(height) viewBox={ "0 -6 " (width) " " (height) } {
                @for (index, route) in &layout.routes { (edge(&connections[*index], route)) }
                @for (index, point) in vertices { (vertex(view, &nodes[index], left(point), point.y - HEIGHT / 2)) }
            }
        }
    }
}

/// A resource without connections.
pub(super) fn single(view: &View<'_>, node: &Node) -> Html {
    let below = if node.hidden_neighbors > 0 { MARGIN } else { 0 };
    html! { svg width=(WIDTH + 6) height=(HEIGHT + 6 + below) { (vertex(view, node, 3, 3)) } }
}

fn edge(connection: &Connection<'_>, route: &[Point]) -> Html {
    let &[first, .., last] = route else {
        return html! {};
    };
    let (start, end) = (left(first) + WIDTH, left(last));
    let mut path = format!("M{start},{}", first.y);
    if first.column < last.column {
        for pair in route.windows(2) {
            let (x, from, to) = (left(pair[0]) + WIDTH, pair[0].y, pair[1].y);
            path += &format!(
                " H{x} C{},{from} {},{to} {},{to}",
                x + GAP / 2,
                x + GAP / 4,
                x + GAP - 8
            );
        }
    } else {
        // A cycle returns through the space below both ends.
        path += &format!(
            " h10 V{} H{} V{} h6",
            first.y.max(last.y) + HEIGHT / 2 + 18,
            end - 14,
            last.y
        );
    }
    let (edge, error) = (connection.edge, connection.error());
    html! {
        g.edge.failing[error.is_some()].dead-letter[edge.is_dead_letter].disabled[edge.is_disabled] {
            title { (connection.from.name) " → " (connection.to.name) @if let Some(error) = error { ": " (error) } }
            path.line d=(path) {}
            path.arrow d={ "M" (end) "," (last.y) " l-9,-4.5 v9 z" } {}
            // Labels of edges that share an end must not overlap, so each is at the middle of its first segment.
            text x=(start + GAP / 2 - 4) y=(first.y.midpoint(route[1].y) - 7) text-anchor="middle" {
                @if error.is_some() { "✕ " }
                @if let Some(count @ 1..) = edge.backlog { (words::count(count)) }
            }
        }
    }
}

fn vertex(view: &View<'_>, node: &Node, x: usize, y: usize) -> Html {
    let is_focus = view
        .query
        .get("focus")
        .is_some_and(|focus| focus == node.id || focus == node.name);
    let (is_warning, is_problem) = (
        node.severity == Some(Severity::Warning),
        node.severity == Some(Severity::Problem) || node.is_missing,
    );
    let kind = if node.is_dead_letter_queue {
        "Dead-letter queue"
    } else {
        node.kind.noun()
    };
    html! {
        g.vertex.focus[is_focus].warning[is_warning].problem[is_problem].placeholder[node.is_placeholder] transform={ "translate(" (x) " " (y) ")" } {
            a href=[links::has_page(node).then(|| links::resource(view, node))] {
                title { (words::capital(kind)) " " (node.name) }
                rect.box width=(WIDTH) height=(HEIGHT) rx="8" {}
                text x="10" y="17" { (words::capital(kind)) }
                @if is_warning || is_problem { text.flag x=(WIDTH - 16) y="18" { "!" } }
                text.title x="10" y="35" { (shorten(&node.name)) }
                @for (line, y) in details(view, node).iter().zip([52, 67]) { text x="10" y=(y) { (line) } }
            }
            @if node.hidden_neighbors > 0 {
                a href=[(!node.is_placeholder).then(|| if is_focus { links::resource(view, node) } else { links::neighborhood(view, node) })] {
                    text.more x="10" y=(HEIGHT + 13) { (words::count(node.hidden_neighbors as u64)) " more connected" }
                }
            }
        }
    }
}

/// Up to two lines: the backlog, and the activity.
fn details(view: &View<'_>, node: &Node) -> Vec<String> {
    let backlog = node
        .backlog
        .map(|count| match node.oldest_age_ms.filter(|_| count > 0) {
            Some(ms) => format!("{} waiting · {}", words::count(count), words::age(ms)),
            None => format!("{} waiting", words::count(count)),
        });
    let activity = match (node.rate, node.growth) {
        _ if node.is_missing => Some("does not exist".to_owned()),
        _ if !node.alarms.is_empty() => Some("alarm firing".to_owned()),
        _ if node.is_stopped => Some("not running".to_owned()),
        _ if node.kind == Kind::Alarm => node.oldest_age_ms.map(|_| "ALARM".to_owned()),
        (Some(rate), Some(growth)) if node.kind == Kind::Queue => Some(format!(
            "in {} · out {}",
            words::rate(rate),
            words::rate(rate - growth)
        )),
        (rate, _) => rate.map(|rate| format!("in {}", words::rate(rate))),
    };
    let in_flight = node
        .in_flight
        .filter(|count| *count > 0 && node.backlog == Some(0));
    let backlog = in_flight
        .map(|count| format!("{} in flight", words::count(count)))
        .or(backlog);
    let region = Some(node.region.clone())
        .filter(|region| !["", view.scope.region.as_str()].contains(&region.as_str()));
    [backlog, region, activity]
        .into_iter()
        .flatten()
        .take(2)
        .collect()
}

/// Removes the middle of a long name, because related names often differ only at the end.
fn shorten(name: &str) -> String {
    let characters = Vec::from_iter(
        name.split_once("://")
            .map_or(name, |(_, rest)| rest)
            .chars(),
    );
    if characters.len() <= NAME_CHARS_MAX {
        return String::from_iter(characters);
    }
    let half = NAME_CHARS_MAX / 2;
    format!(
        "{}…{}",
        String::from_iter(&characters[..half]),
        String::from_iter(&characters[characters.len() - half + 1..])
    )
}
