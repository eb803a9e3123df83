//! Topics and their subscriptions in the topology.

use futures::future::BoxFuture;
use levada_engine::Subscription;
use levada_host::Host;
use levada_host::admin::{CountsByQueue, ViewError};
use levada_host::delivery::Route;
use levada_host::regions::is_internal;
use levada_host::topology::{Edge, Graph, Kind, NODES_MAX, Node, Topology};
use levada_types::AccountId;
use serde::Deserialize;

use super::topics::subscription;
use crate::queue_policy::SENDER;

pub(crate) struct Topics;

impl Topology for Topics {
    fn list_action(&self) -> &'static str {
        "levada:topics/list"
    }

    fn graph<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
    ) -> BoxFuture<'a, Result<Graph, ViewError>> {
        Box::pin(async move { Ok(graph(host, account).await) })
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RedrivePolicy {
    dead_letter_target_arn: String,
}

async fn graph(host: &Host, account: AccountId) -> Graph {
    let broker = host.broker();
    let mut topics = broker.topics_of_account(account);
    topics.retain(|topic| !is_internal(&topic.region));
    topics.truncate(NODES_MAX);
    let (mut graph, mut rows) = (Graph::default(), Vec::new());
    for topic in topics {
        graph.nodes.push(Node::new(
            Kind::Topic,
            topic.arn(),
            topic.region.as_str(),
            &topic.row.name,
        ));
        for row in
            broker
                .topics()
                .subscriptions_of_topic(topic.row.topic, 0, NODES_MAX - rows.len())
        {
            rows.push((topic.arn(), row));
        }
    }
    let queues: Vec<_> = rows
        .iter()
        .filter_map(|(_, row)| broker.queues().get(row.backlog_queue()))
        .collect();
    let queue_stats = broker.queues().stats(&queues).await;
    for (topic, row) in rows {
        tokio::task::coop::consume_budget().await;
        graph
            .edges
            .push(edge(host, account, &topic, &row, &queue_stats));
        let policy = row.attribute("RedrivePolicy");
        if let Some(Ok(policy)) = policy.map(serde_json::from_str::<RedrivePolicy>) {
            graph
                .edges
                .push(Edge::dead_letter(&topic, &policy.dead_letter_target_arn));
        }
    }
    graph
}

fn edge(
    host: &Host,
    account: AccountId,
    topic: &str,
    row: &Subscription,
    queue_stats: &CountsByQueue,
) -> Edge {
    let status = subscription(host, topic, row, queue_stats);
    let route = Route {
        role: row.attribute("SubscriptionRoleArn"),
        ..SENDER.route(account, topic, &status.endpoint)
    };
    // A partition of a delivery queue retains its last error even if the next message succeeds in another partition, so
    // check the node's delivery status too.
    let has_recovered = status.backlog == Some(0)
        && matches!(&*row.protocol, "http" | "https" | "lambda" | "firehose")
        && host.deliveries.failure(topic, &status.endpoint).is_none();
    let error = status
        .last_error
        .filter(|error| !error.delivered_since && !has_recovered);
    Edge {
        is_disabled: !status.confirmed,
        lacks_dead_letter: row.attribute("RedrivePolicy").is_none_or(str::is_empty),
        backlog: status.backlog,
        oldest_age_ms: status.oldest_age_ms,
        error: error.map(|error| match error.status {
            Some(code) => format!("HTTP {code}: {}", error.detail),
            None => error.detail,
        }),
        ..host.edge(&route)
    }
}
