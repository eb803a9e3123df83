//! Selects the part of a topology that fits on a page: all of a small one, or the neighborhoods of a few resources.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use levada_admin_model::topology::{Graph, Kind, Neighborhood, Node, Severity};

use super::checks::{findings, is_dead_letter_queue};
use super::snapshot::Visible;

/// The largest graph in a response.
pub(super) const SELECTED_MAX: usize = 60;
const EDGES_MAX: usize = 240;
/// In a larger topology, the limit on starting points and on the neighbors that each resource adds.
const BRANCHES_MAX: usize = 12;

/// `focus` is an ARN or a substring of a name, in any region. If it is empty, the selection starts with the region's
/// unhealthy resources.
pub(super) fn select(visible: &Visible<'_>, region: &str, focus: &str) -> Neighborhood {
    let mut starts = starting_points(visible, region, focus);
    let matched = starts.len();
    starts.sort_by_cached_key(|index| priority(visible, *index));
    let mut selected = expand(visible, &starts, usize::MAX);
    if selected.len() > SELECTED_MAX {
        starts.truncate(BRANCHES_MAX);
        selected = expand(visible, &starts, BRANCHES_MAX);
        selected.truncate(SELECTED_MAX);
    }
    let mut graph = Graph::default();
    let selected = BTreeSet::from_iter(selected);
    for &index in &selected {
        let node = visible.node(index).into_owned();
        graph.nodes.push(Node {
            severity: severity(visible, index, &node),
            alarms: visible.alarms(index),
            is_dead_letter_queue: is_dead_letter_queue(visible, index, &node),
            hidden_neighbors: neighbors(visible, index)
                .keys()
                .filter(|other| !selected.contains(other))
                .count(),
            ..node
        });
        let links = visible
            .links(index)
            .filter(|link| link.from == index && selected.contains(&link.to));
        graph.edges.extend(links.map(|link| link.edge.clone()));
    }
    // Of parallel edges, the least healthy one remains.
    graph.edges.sort_by_key(|edge| {
        (
            edge.error.is_none(),
            edge.is_disabled,
            Reverse(edge.backlog),
        )
    });
    let mut seen = BTreeSet::new();
    graph
        .edges
        .retain(|edge| seen.insert((edge.from.clone(), edge.to.clone(), edge.is_dead_letter)));
    graph.edges.truncate(EDGES_MAX);
    Neighborhood {
        at_ms: visible.snapshot.at_ms,
        graph,
        omitted: matched
            - starts
                .iter()
                .filter(|index| selected.contains(index))
                .count(),
        is_incomplete: visible.snapshot.is_incomplete,
    }
}

/// The resources whose name contains `text` or whose ARN equals it, without edges. Exact matches come first.
pub(super) fn search(visible: &Visible<'_>, text: &str) -> Neighborhood {
    let lowercase = text.to_lowercase();
    let mut found = Vec::from_iter(visible.nodes().map(|(_, node)| node));
    found.retain(|node| node.id == text || node.name.to_lowercase().contains(&lowercase));
    found.sort_by_key(|&node| (node.name != text, &node.name));
    Neighborhood {
        at_ms: visible.snapshot.at_ms,
        omitted: found.len().saturating_sub(SELECTED_MAX),
        graph: Graph {
            nodes: found.into_iter().take(SELECTED_MAX).cloned().collect(),
            edges: Vec::new(),
        },
        is_incomplete: visible.snapshot.is_incomplete,
    }
}

fn starting_points(visible: &Visible<'_>, region: &str, focus: &str) -> Vec<usize> {
    let find = |accept: &dyn Fn(usize, &Node) -> bool| -> Vec<usize> {
        visible
            .nodes()
            .filter(|(index, node)| accept(*index, node))
            .map(|(index, _)| index)
            .collect()
    };
    if focus.is_empty() {
        return find(&|index, node| {
            let is_auxiliary = matches!(node.kind, Kind::Alarm | Kind::LogGroup | Kind::EventBus);
            node.region == region && (!is_auxiliary || visible.links(index).next().is_some())
        });
    }
    let exact = find(&|_, node| node.id == focus || node.name == focus);
    if !exact.is_empty() {
        return exact;
    }
    let text = focus.to_lowercase();
    find(&|_, node| node.name.to_lowercase().contains(&text))
}

/// Searches breadth-first from each start in turn, and stops once the result exceeds [`SELECTED_MAX`].
fn expand(visible: &Visible<'_>, starts: &[usize], branches_max: usize) -> Vec<usize> {
    let mut selected = Vec::new();
    for start in starts {
        let mut pending = VecDeque::from([*start]);
        while let Some(index) = pending.pop_front() {
            if selected.contains(&index) {
                continue;
            }
            selected.push(index);
            if selected.len() > SELECTED_MAX {
                return selected;
            }
            let mut next = Vec::from_iter(neighbors(visible, index));
            next.sort_by_cached_key(|(other, rank)| (Reverse(*rank), priority(visible, *other)));
            pending.extend(next.into_iter().map(|(other, _)| other).take(branches_max));
        }
    }
    selected
}

/// Each neighbor, with whether its edge is failing and whether it is upstream.
fn neighbors(visible: &Visible<'_>, index: usize) -> BTreeMap<usize, (bool, bool)> {
    let mut neighbors = BTreeMap::<usize, (bool, bool)>::new();
    for link in visible.links(index) {
        let is_upstream = link.to == index;
        let rank = neighbors
            .entry(if is_upstream { link.from } else { link.to })
            .or_default();
        *rank = (*rank).max((link.edge.error.is_some(), is_upstream));
    }
    neighbors
}

fn severity(visible: &Visible<'_>, index: usize, node: &Node) -> Option<Severity> {
    findings(visible, index, node)
        .iter()
        .map(|finding| finding.severity)
        .chain((!visible.alarms(index).is_empty()).then_some(Severity::Problem))
        .max()
}

fn priority(visible: &Visible<'_>, index: usize) -> Reverse<(Option<Severity>, bool, u64)> {
    let node = visible.node(index);
    Reverse((
        severity(visible, index, &node),
        visible.links(index).next().is_some(),
        node.stored(),
    ))
}
