//! Functions with their event sources and destinations in the topology.

use futures::future::{BoxFuture, join_all};

use levada_host::Host;
use levada_host::admin::{ViewError, total_counts};
use levada_host::delivery::Route;
use levada_host::topology::{CONCURRENCY, Edge, Graph, Kind, NODES_MAX, Node, Topology};
use levada_types::AccountId;

use super::backlog;
use crate::destination::SENDER;
use crate::dispatch::dispatcher::fetch_status;
use crate::dispatch::pool::{OK, PROBLEM_PREFIX};
use crate::model::function::Function;
use crate::model::mapping::{Mapping, SourceKind};
use crate::model::name::ResourceKey;
use crate::model::rows_under;
use crate::recursion;
use crate::workers::context::mapping_problem;
use crate::workers::destinations::RESULT_KEY;
use crate::workers::event_queue::EventQueue;
use crate::workers::isolation;

pub(crate) struct Functions;

impl Topology for Functions {
    fn list_action(&self) -> &'static str {
        "levada:functions/list"
    }

    fn graph<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
    ) -> BoxFuture<'a, Result<Graph, ViewError>> {
        Box::pin(async move { Ok(graph(host, account).await) })
    }
}

async fn graph(host: &Host, account: AccountId) -> Graph {
    let broker = host.broker();
    let mut functions = broker
        .catalog()
        .documents::<Function>(&format!("{account}/"));
    functions.truncate(NODES_MAX);
    let mappings: Vec<Mapping> = rows_under(broker, &account);
    let mut graph = Graph::default();
    for batch in functions.chunks(CONCURRENCY) {
        let described = join_all(
            batch
                .iter()
                .map(|(name, row)| describe(host, name, row, &mappings)),
        )
        .await;
        for (node, edges) in described.into_iter().flatten() {
            graph.nodes.push(node);
            graph.edges.extend(edges);
        }
    }
    graph
}

async fn describe(
    host: &Host,
    row_name: &str,
    function: &Function,
    mappings: &[Mapping],
) -> Option<(Node, Vec<Edge>)> {
    let key = ResourceKey::parse(row_name)?;
    let mut node = Node::new(Kind::Function, key.arn(), key.region.as_str(), &key.name);
    node.error = recursion::recent_error(host, &key, function)
        .or_else(|| isolation::recent_error(host, &key));
    let broker = host.broker();
    let status = fetch_status(broker, &key).await.ok();
    if let Some(status) = &status {
        node.accepted = Some(status.stats.invocations);
        node.in_flight = Some(status.stats.busy as u64);
        node.is_stopped = status.stats.idle + status.stats.busy == 0;
    }
    if let Some(queue) = EventQueue::Pending.find(broker, &key)
        && let Some(sum) = total_counts(
            queue.id,
            &broker.queues().stats(std::slice::from_ref(&queue)).await,
        )
    {
        node.backlog = Some(sum.counts.ready + sum.counts.in_flight + sum.counts.delayed);
        node.oldest_age_ms = sum.oldest_age_ms;
    }
    let results = status.unwrap_or_default().results;
    let mut edges = destinations(function, &node.id);
    node.lacks_dead_letter = !edges.iter().any(|edge| edge.is_dead_letter);
    if let Some(error) = results.get(RESULT_KEY)
        && let Ok(count @ 1..) = EventQueue::Undelivered.count(broker, &key).await
    {
        node.error = Some(format!(
            "Invocation results cannot be delivered to their destination ({count} pending): {error}"
        ));
    }
    for mapping in mappings {
        if mapping.function != row_name {
            continue;
        }
        let (waiting, lag_ms) = backlog(host, mapping).await.ok().unzip();
        let problem = mapping_problem(host, function, mapping);
        let error = (problem.as_ref().or(results.get(&mapping.uuid)))
            .filter(|result| mapping.is_enabled && !["", OK].contains(&result.as_str()));
        let is_throttled =
            mapping.is_enabled && waiting > Some(0) && function.reserved_concurrency == Some(0);
        edges.push(Edge {
            is_disabled: !mapping.is_enabled,
            lacks_dead_letter: mapping.source != SourceKind::Queue && mapping.on_failure.is_none(),
            mapping: Some(mapping.uuid.clone()),
            backlog: waiting,
            oldest_age_ms: lag_ms.flatten(),
            error: error
                .map(|error| error.trim_start_matches(PROBLEM_PREFIX))
                .or(is_throttled.then_some("the function's reserved concurrency is 0"))
                .map(str::to_owned),
            ..Edge::new(source_arn(mapping), &node.id)
        });
        if let Some(arn) = &mapping.on_failure {
            edges.push(Edge::dead_letter(&node.id, arn));
        }
    }
    for edge in edges.iter_mut().filter(|edge| edge.from == node.id) {
        let route = Route {
            role: function.role(),
            ..SENDER.route(key.account, &node.id, &edge.to)
        };
        edge.note = host.edge(&route).note;
    }
    Some((node, edges))
}

/// The ARN of the queue or stream, even if the mapping reads through a registered consumer.
fn source_arn(mapping: &Mapping) -> &str {
    match mapping.source_arn.rsplit_once("/consumer/") {
        Some((stream, _)) if mapping.source == SourceKind::Consumer => stream,
        _ => &mapping.source_arn,
    }
}

fn destinations(function: &Function, arn: &str) -> Vec<Edge> {
    let mut edges = Vec::from_iter(
        function
            .settings
            .dead_letter_arn()
            .map(|to| Edge::dead_letter(arn, to)),
    );
    for settings in function
        .all_scopes()
        .filter_map(|scope| function.event_settings(scope))
    {
        edges.extend(settings.on_success.iter().map(|to| Edge::new(arn, to)));
        edges.extend(
            settings
                .on_failure
                .iter()
                .map(|to| Edge::dead_letter(arn, to)),
        );
    }
    edges
}
