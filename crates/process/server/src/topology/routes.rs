//! `topology/routes`: finds the routes that use tables, API destinations and remotes.

use std::collections::HashMap;

use levada_admin_model::common::LastError;
use levada_admin_model::endpoints::Remote;
use levada_admin_model::routes::{RouteSummary, Usage};
use levada_admin_model::topology::Kind;
use levada_host::Host;
use levada_host::admin::PAGE;
use serde::Deserialize;

use super::snapshot::{Link, Visible};

/// The largest number of routes that a response lists for one resource.
const ROUTES_MAX: usize = 5_000;

/// The members of a `UsageRequest` that other operations lack.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Selection {
    resources: Vec<String>,
    with_routes: bool,
}

/// One entry for each selected resource.
pub(super) fn usage(host: &Host, visible: &Visible<'_>, selection: &Selection) -> Vec<Usage> {
    let snapshot = visible.snapshot;
    let resources = &selection.resources[..selection.resources.len().min(PAGE)];
    let positions: HashMap<&str, usize> = resources.iter().map(String::as_str).zip(0..).collect();
    let mut usages = vec![Usage::default(); resources.len()];
    // Routes that the caller may not list are only counted.
    let everything = Visible::new(snapshot, &|_| true);
    for index in 0..snapshot.vertices.len() {
        let node = everything.node(index);
        let key = match node.kind {
            Kind::Table | Kind::ApiDestination => Some(node.id.as_str()),
            Kind::External => Remote::name_in(&node.id),
            _ => None,
        };
        let Some(&position) = key.and_then(|key| positions.get(key)) else {
            continue;
        };
        let usage = &mut usages[position];
        usage.unlisted += everything.links(index).count() - visible.links(index).count();
        let links = visible.links(index);
        usage
            .routes
            .extend(links.map(|link| route(host, visible, index, link)));
    }
    for usage in &mut usages {
        usage.is_incomplete = snapshot.is_incomplete;
        add_totals(usage);
        if !selection.with_routes {
            usage.routes.clear();
        }
    }
    usages
}

fn add_totals(usage: &mut Usage) {
    let routes = &mut usage.routes;
    routes.sort_by(|a, b| (!a.is_failing, &a.name).cmp(&(!b.is_failing, &b.name)));
    usage.unlisted += routes.len().saturating_sub(ROUTES_MAX);
    routes.truncate(ROUTES_MAX);
    usage.total = routes.len();
    usage.paused = routes.iter().filter(|route| route.is_paused).count();
    usage.failing = routes.iter().filter(|route| route.is_failing).count();
    // A pipe can use a remote for both its target and its dead letters.
    let backlogs: HashMap<_, u64> = routes
        .iter()
        .filter_map(|route| Some(((&route.arn, &route.mapping), route.backlog?)))
        .collect();
    usage.backlog = backlogs.into_values().reduce(u64::saturating_add);
    let errors = routes.iter().filter_map(|route| route.last_error.as_ref());
    usage.last_error = errors.max_by_key(|error| error.at_ms).cloned();
}

fn route(host: &Host, visible: &Visible<'_>, resource: usize, link: &Link) -> RouteSummary {
    let (edge, is_consumer) = (&link.edge, link.from == resource);
    let index = if is_consumer { link.to } else { link.from };
    let node = visible.node(index);
    let is_pipe = node.kind == Kind::Pipe;
    // A consuming pipe stalls while it cannot deliver.
    let downstream = visible
        .links(index)
        .filter(|next| is_pipe && is_consumer && next.from == index);
    let edges = Vec::from_iter(std::iter::once(edge).chain(downstream.map(|next| &next.edge)));
    // The delivery status has the time of an error, and retains it while the route is paused.
    let last_error = edges.iter().find_map(|edge| {
        let status = &host.deliveries;
        let failure = status
            .failure(&edge.from, &edge.to)
            .or_else(|| status.failure(&edge.to, &edge.from));
        let at_ms = failure.as_ref().map(|failure| failure.at_ms);
        Some(LastError {
            at_ms: at_ms.unwrap_or(visible.snapshot.at_ms),
            message: (edge.error.clone()).or(failure.map(|failure| failure.message))?,
        })
    });
    RouteSummary {
        kind: node.kind,
        name: node.name.clone(),
        arn: node.id.clone(),
        region: node.region.clone(),
        resource: visible.node(resource).id.clone(),
        is_consumer,
        mapping: edge.mapping.clone(),
        is_paused: edge.is_disabled,
        is_failing: !edge.is_disabled && last_error.is_some(),
        backlog: if is_pipe && !is_consumer {
            source_backlog(visible, index)
        } else {
            edge.backlog
        },
        last_error,
    }
}

/// The records that wait in a pipe's source.
fn source_backlog(visible: &Visible<'_>, pipe: usize) -> Option<u64> {
    let link = visible
        .links(pipe)
        .find(|link| link.to == pipe && link.owner == pipe)?;
    let source = visible.node(link.from);
    let is_counted = source.kind == Kind::Queue && source.backlog.is_some();
    is_counted.then(|| source.stored()).or(link.edge.backlog)
}
