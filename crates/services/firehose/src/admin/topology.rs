//! Delivery streams with their sources and destinations in the topology.

use futures::future::{BoxFuture, join_all};
use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::delivery::Route;
use levada_host::regions::is_internal;
use levada_host::topology::{CONCURRENCY, Edge, Graph, Kind, NODES_MAX, Node, Topology};
use levada_types::AccountId;

use super::status;
use crate::destination::Destination;
use crate::model::{DeliveryStream, StreamHeader, StreamKey};
use crate::workers::context::SENDER;

pub(crate) struct DeliveryStreams;

impl Topology for DeliveryStreams {
    fn list_action(&self) -> &'static str {
        "levada:firehose/list"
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
    let mut keys = Vec::from_iter(StreamHeader::all(host.broker()).into_keys());
    keys.retain(|key| key.account == account && !is_internal(&key.region));
    keys.truncate(NODES_MAX);
    let mut graph = Graph::default();
    for batch in keys.chunks(CONCURRENCY) {
        let described = join_all(batch.iter().map(|key| describe(host, key))).await;
        for (node, edges) in described.into_iter().flatten() {
            graph.nodes.push(node);
            graph.edges.extend(edges);
        }
    }
    graph
}

async fn describe(host: &Host, key: &StreamKey) -> Option<(Node, Vec<Edge>)> {
    let broker = host.broker();
    let (row, arn) = (DeliveryStream::find(broker, key)?, key.arn());
    let mut node = Node::new(
        Kind::DeliveryStream,
        arn.clone(),
        key.region.as_str(),
        &key.name,
    );
    let destination = match Destination::new(&row.destination, &host.options.time_zones.current()) {
        Ok(destination) => destination,
        Err(error) => {
            node.error = Some(error);
            return Some((node, Vec::new()));
        }
    };
    let status = status(broker, key, &row, &destination).await;
    let target = match status.destination.strip_prefix("s3://") {
        Some(bucket) => format!("arn:{}:s3:::{bucket}", key.region.partition()),
        None => status.destination.clone(),
    };
    let route = Route {
        role: row
            .destination
            .settings()
            .and_then(|settings| settings.role_arn.as_deref()),
        ..SENDER.route(key.account, &arn, &target)
    };
    let mut edges = vec![Edge {
        backlog: status.waiting,
        // Buffering delays records on purpose, so their age is reported only beyond twice the buffer interval.
        oldest_age_ms: status
            .oldest_age_ms
            .filter(|age| *age > 2 * status.buffer_interval_ms),
        error: status.last_error.map(|error| error.message),
        ..host.edge(&route)
    }];
    edges.extend(status.source.map(|source| Edge::new(&source, &arn)));
    if let Some(function) = &destination.processors.function {
        edges.push(Edge::new(&arn, function.arn()));
    }
    Some((node, edges))
}
