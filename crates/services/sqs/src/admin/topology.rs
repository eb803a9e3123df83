//! Queues and their dead-letter queues in the topology.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use futures::future::{BoxFuture, join_all};
use levada_broker::Broker;
use levada_host::Host;
use levada_host::admin::{ViewError, total_counts};
use levada_host::regions::is_internal;
use levada_host::topology::{CONCURRENCY, Edge, Graph, Kind, NODES_MAX, Node, Topology};
use levada_types::AccountId;

use super::in_flight::blocked_groups;
use super::may_have_blocked_groups;

pub(crate) struct Queues;

impl Topology for Queues {
    fn list_action(&self) -> &'static str {
        "levada:queues/list"
    }

    fn graph<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
    ) -> BoxFuture<'a, Result<Graph, ViewError>> {
        Box::pin(async move { Ok(graph(host.broker(), account).await) })
    }
}

async fn graph(broker: &Broker, account: AccountId) -> Graph {
    let mut queues = broker.all_queues();
    queues.retain(|queue| queue.account == account && !is_internal(&queue.region));
    queues.truncate(NODES_MAX);
    let queue_stats = broker.queues().stats(&queues).await;
    let mut candidates: Vec<_> = queues
        .iter()
        .filter(|queue| may_have_blocked_groups(queue, total_counts(queue.id, &queue_stats)))
        .collect();
    candidates.sort_by_cached_key(|queue| {
        Reverse(total_counts(queue.id, &queue_stats).and_then(|total| total.oldest_age_ms))
    });
    let lookups = candidates
        .into_iter()
        .take(CONCURRENCY)
        .map(|queue| async { (queue.id, blocked_groups(broker, queue, 1).await.pop()) });
    let mut blocked = BTreeMap::from_iter(join_all(lookups).await);
    let mut graph = Graph::default();
    for queue in queues {
        let sum = total_counts(queue.id, &queue_stats);
        let blocked_group = blocked.remove(&queue.id).flatten().map(Box::new);
        graph.nodes.push(Node {
            blocked_group,
            backlog: sum.map(|sum| sum.counts.ready),
            in_flight: sum.map(|sum| sum.counts.in_flight),
            delayed: sum.map(|sum| sum.counts.delayed),
            oldest_age_ms: sum.and_then(|sum| sum.oldest_age_ms),
            accepted: sum.map(|sum| sum.accepted),
            ..Node::new(
                Kind::Queue,
                queue.arn.to_string(),
                queue.region.as_str(),
                queue.name.as_str(),
            )
        });
        if let Some(redrive) = broker.queues().dead_letters_of(&queue) {
            graph.edges.push(Edge::dead_letter(
                &queue.arn,
                &redrive.policy.target.to_string(),
            ));
        }
    }
    graph
}
