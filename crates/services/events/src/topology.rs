//! Reports buses, rules and the backlogs of their targets to the topology page and the health checks.

use levada_host::Host;
use levada_host::admin::total_counts;
use levada_host::delivery::Route;
use levada_host::topology::{Edge, Graph, Kind, NODES_MAX, Node};
use levada_types::AccountId;

use crate::api_destinations::model::Destination;
use crate::delivery::retry_queue;
use crate::model::{BusKey, BusRow, RuleRow};
use crate::rules::target::SENDER;

pub(crate) async fn graph(host: &Host, account: AccountId) -> Graph {
    let broker = host.broker();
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
    let parts = broker.queues().stats(&queues).await;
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
            let route = Route {
                role: target
                    .settings
                    .role_arn
                    .as_deref()
                    .or(rule.role_arn.as_deref()),
                ..SENDER.route(account, &arn, &target.settings.arn)
            };
            let mut edge = Edge {
                is_disabled,
                lacks_dead_letter: target.settings.dead_letter_arn().is_none(),
                ..host.edge(&route)
            };
            if let Some(queue) = retry_queue::find(broker, account, &target.uuid)
                && let Some(total) = total_counts(queue.id, &parts)
            {
                edge.backlog = Some(total.counts.ready + total.counts.in_flight);
                edge.oldest_age_ms = total.oldest_age_ms;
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
        tokio::task::coop::consume_budget().await;
    }
    for (_, row) in broker
        .catalog()
        .documents::<Destination>(&prefix)
        .into_iter()
        .take(NODES_MAX)
    {
        graph.nodes.push(Node {
            name: row.settings.name,
            is_placeholder: false,
            ..Node::placeholder(&row.arn)
        });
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
