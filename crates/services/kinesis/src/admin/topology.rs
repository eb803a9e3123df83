//! Reports streams to the topology graph. The edges are reported by their consumers.

use futures::future::{BoxFuture, join_all};
use levada_broker::{Broker, Stream};
use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::regions::is_internal;
use levada_host::topology::{CONCURRENCY, Graph, Kind, NODES_MAX, Node, Topology};
use levada_types::AccountId;

pub(crate) struct Streams;

impl Topology for Streams {
    fn list_action(&self) -> &'static str {
        "levada:streams/list"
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
    let owned = broker.streams_where(&|row| row.account.parse() == Ok(account));
    let streams: Vec<_> = owned
        .filter(|stream| !is_internal(&stream.region))
        .take(NODES_MAX)
        .collect();
    let mut graph = Graph::default();
    for batch in streams.chunks(CONCURRENCY) {
        graph
            .nodes
            .extend(join_all(batch.iter().map(|stream| node(broker, stream))).await);
    }
    graph
}

async fn node(broker: &Broker, stream: &Stream) -> Node {
    let (region, account, name) = (&stream.region, stream.account, &stream.row.name);
    let arn = format!(
        "arn:{}:kinesis:{region}:{account}:stream/{name}",
        region.partition()
    );
    let shards = join_all(
        stream
            .shards()
            .map(|shard| broker.streams().shard_ends(shard, None)),
    )
    .await;
    Node {
        accepted: shards
            .into_iter()
            .map(|ends| Some(ends.ok()?.next.saturating_sub(1)))
            .sum(),
        ..Node::new(Kind::Stream, arn, region.as_str(), name)
    }
}
