//! Reports buses, rules and the backlogs of their targets to the topology page and the health checks.

use levada_broker::{Broker, Queue};
use levada_host::admin::{Holds, whole};
use levada_host::topology::{Edge, Graph, Kind, NODES_MAX, Node};
use levada_types::AccountId;

use crate::delivery::retry_queue;
use crate::model::{BusKey, BusRow, RuleRow};

/// How long an error is reported after the retry queue has been emptied by dropping or dead-lettering its events.
const ERROR_VISIBLE_MS: u64 = 60_000;

pub(crate) async fn graph(broker: &Broker, account: AccountId) -> Graph {
    let prefix = format!("{account}:");
    let mut rules = Vec::new();
    for (key, mut rule) in RuleRow::all(broker, &prefix, None).take(NODES_MAX) {
        // The inputs can be large, and the graph does not show them.
        for target in rule.targets.values_mut() {
            (target.settings.input, target.settings.input_transformer) = (None, None);
        }
        rules.push((key, rule));
        tokio::task::coop::consume_budget().await;
    }
    let queues: Vec<_> = rules
        .iter()
        .flat_map(|(_, rule)| rule.targets.values())
        .filter_map(|target| retry_queue::find(broker, account, &target.uuid))
        .collect();
    let parts = broker.look_at_queues(&queues).await;
    let mut buses: Vec<_> = BusRow::all(broker, &prefix)
        .into_iter()
        .map(|(key, _)| key)
        .collect();
    let mut graph = Graph::default();
    for (key, rule) in rules {
        let (arn, is_disabled) = (key.arn(), !rule.is_enabled());
        graph.nodes.push(Node::new(
            Kind::Rule,
            arn.clone(),
            key.bus.region.as_str(),
            &key.name,
        ));
        graph.edges.push(Edge {
            is_disabled,
            ..Edge::new(&key.bus.arn(), &arn)
        });
        for target in rule.targets.values() {
            let mut edge = Edge {
                is_disabled,
                ..Edge::new(&arn, target.settings.arn.trim_end_matches(":*"))
            };
            if let Some(queue) = retry_queue::find(broker, account, &target.uuid) {
                add_backlog(&mut edge, &queue, &parts, broker.now_ms());
            }
            graph.edges.push(edge);
            graph.edges.extend(
                target
                    .settings
                    .dead_letter_arn()
                    .map(|queue| Edge::dead_letter(&arn, queue)),
            );
        }
        buses.push(key.bus);
    }
    buses.sort_by_cached_key(BusKey::row_name);
    buses.dedup();
    graph.nodes.extend(
        buses
            .iter()
            .map(|bus| Node::new(Kind::EventBus, bus.arn(), bus.region.as_str(), &bus.name)),
    );
    graph
}

fn add_backlog(edge: &mut Edge, queue: &Queue, parts: &Holds, now_ms: u64) {
    let Some(total) = whole(queue.id, parts) else {
        return;
    };
    let backlog = total.counts.ready + total.counts.in_flight;
    let failure = parts
        .get(&queue.id)
        .into_iter()
        .flatten()
        .find_map(|part| part.failure.as_ref());
    edge.backlog = Some(backlog);
    edge.oldest_age_ms = total.oldest_age_ms;
    edge.error = failure
        .filter(|failure| {
            failure.delivered_at.is_none()
                && (backlog > 0 || now_ms < failure.at.as_millis() + ERROR_VISIBLE_MS)
        })
        .map(|failure| failure.detail.clone());
}
