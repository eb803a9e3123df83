//! Filters, sorts and paginates a region's queues for the console.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use levada_admin_model::topology::{Kind, Node};
use levada_console::{QueuePage, QueueRow};
use serde::Deserialize;

use super::checks::is_dead_letter_queue;
use super::snapshot::Visible;

const PAGE: usize = 100;
/// The dead-letter sources that a row lists by name.
const SOURCES_MAX: usize = 4;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Listing {
    pub(super) sort: String,
    pub(super) page: usize,
    pub(super) only_dead_letter_queues: bool,
}

pub(super) fn page(
    visible: &Visible<'_>,
    region: &str,
    filter: &str,
    listing: &Listing,
) -> QueuePage {
    let mut queues = Vec::from_iter(
        visible
            .nodes()
            .filter(|(_, node)| node.kind == Kind::Queue && node.region == region),
    );
    let (total, filter) = (queues.len(), filter.to_lowercase());
    queues.retain(|&(index, node)| {
        (!listing.only_dead_letter_queues || is_dead_letter_queue(visible, index, node))
            && (filter.is_empty() || node.name.to_lowercase().contains(&filter))
    });
    queues.sort_by_key(|&(_, node)| &node.name);
    match listing.sort.as_str() {
        "name" => {}
        "waiting" => queues.sort_by_key(|(_, node)| Reverse(node.backlog)),
        "flight" => queues.sort_by_key(|(_, node)| Reverse(node.in_flight)),
        "growth" => queues
            .sort_by(|(_, a), (_, b)| b.growth.unwrap_or(0.0).total_cmp(&a.growth.unwrap_or(0.0))),
        "dead" => queues.sort_by_cached_key(|(index, _)| {
            Reverse(dead_letters(visible, *index).map(|node| node.stored()))
        }),
        // Queues with an unavailable partition come first.
        _ => queues.sort_by_key(|(_, node)| (node.backlog.is_some(), Reverse(node.oldest_age_ms))),
    }
    let pages = queues.len().div_ceil(PAGE).max(1);
    let page = listing.page.clamp(1, pages);
    QueuePage {
        at_ms: visible.snapshot.at_ms,
        rows: queues
            .iter()
            .skip((page - 1) * PAGE)
            .take(PAGE)
            .map(|&(index, node)| row(visible, index, node))
            .collect(),
        matched: queues.len(),
        total,
        position: (page, pages),
        is_incomplete: visible.snapshot.is_incomplete,
    }
}

fn dead_letters<'a>(visible: &Visible<'a>, index: usize) -> Option<Cow<'a, Node>> {
    let target = visible
        .links(index)
        .find(|link| link.from == index && link.edge.is_dead_letter)?
        .to;
    Some(visible.node(target))
}

fn row(visible: &Visible<'_>, index: usize, node: &Node) -> QueueRow {
    let links = visible
        .links(index)
        .filter(|link| link.to == index && link.edge.is_dead_letter);
    let sources: BTreeSet<usize> = links.map(|link| link.from).collect();
    QueueRow {
        queue: node.clone(),
        dead_letters: dead_letters(visible, index).map(Cow::into_owned),
        sources: sources
            .iter()
            .take(SOURCES_MAX)
            .map(|source| visible.node(*source).into_owned())
            .collect(),
        source_count: sources.len(),
    }
}
