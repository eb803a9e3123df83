//! Reports log groups and their subscription filters to the topology page and the health checks.

use futures::future::{BoxFuture, join_all};
use levada_broker::{Broker, RouteError};
use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::topology::{Edge, Graph, Kind, NODES_MAX, Node, Topology};
use levada_types::AccountId;

use crate::destination::route;
use crate::model::{Filter, Group};
use crate::store::progress::Progress;

/// Groups whose filters are inspected concurrently.
const CONCURRENT_GROUPS_MAX: usize = 32;

pub(crate) struct LogTopology;

impl Topology for LogTopology {
    fn list_action(&self) -> &'static str {
        "logs:DescribeLogGroups"
    }

    fn graph<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
    ) -> BoxFuture<'a, Result<Graph, ViewError>> {
        Box::pin(async move {
            let owned = Group::all(host.broker(), &|row| row.account.parse() == Ok(account));
            let groups: Vec<_> = owned.flatten().take(NODES_MAX).collect();
            let mut graph = Graph::default();
            for chunk in groups.chunks(CONCURRENT_GROUPS_MAX) {
                let mut edges = Vec::new();
                for group in chunk {
                    graph.nodes.push(Node::new(
                        Kind::LogGroup,
                        group.arn(),
                        group.region.as_str(),
                        &group.name,
                    ));
                    for filter in &group.settings.filters {
                        edges.push(edge(host, group, filter));
                    }
                }
                graph.edges.extend(join_all(edges).await);
            }
            Ok(graph)
        })
    }
}

async fn edge(host: &Host, group: &Group, filter: &Filter) -> Edge {
    let source = format!("{}:*", group.arn());
    let mut edge = host.edge(&route(
        group.account(),
        &source,
        &filter.destination,
        filter.role.as_deref(),
    ));
    if let Err(error) = add_status(host.broker(), group, filter, &mut edge).await {
        edge.error = Some(error.to_string());
    }
    edge
}

async fn add_status(
    broker: &Broker,
    group: &Group,
    filter: &Filter,
    edge: &mut Edge,
) -> Result<(), RouteError> {
    let checkpoint = Progress::start(filter).load(broker, group.event_shard());
    let progress = checkpoint.await?.progress;
    let ends = broker
        .streams()
        .shard_ends(group.event_shard(), None)
        .await?;
    let oldest = broker
        .streams()
        .read_shard(group.event_shard(), progress.next, 1, 1)
        .await?;
    // Counts batches, because the number of matching events is unknown until they are read.
    edge.backlog = Some(ends.next.saturating_sub(progress.next.max(ends.horizon)));
    edge.oldest_age_ms = oldest
        .records
        .first()
        .map(|record| broker.now_ms().saturating_sub(record.sent_at));
    edge.error = progress.error;
    Ok(())
}
