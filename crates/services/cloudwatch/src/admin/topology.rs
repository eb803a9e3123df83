//! Alarms and their actions in the topology.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::topology::{Edge, Graph, Kind, NODES_MAX, Node, Topology};
use levada_types::{AccountId, Region};

use crate::alarms::notify::route;
use crate::alarms::threshold::EVALUATION_FAILED;
use crate::alarms::{Alarms, scopes};
use crate::model::AlarmMetric;
use crate::shapes::{AlarmType, StateValue};

pub(crate) struct AlarmActions;

impl Topology for AlarmActions {
    fn list_action(&self) -> &'static str {
        "levada:alarms/list"
    }

    fn graph<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
    ) -> BoxFuture<'a, Result<Graph, ViewError>> {
        Box::pin(async move { Ok(graph(host, account)) })
    }
}

fn graph(host: &Host, account: AccountId) -> Graph {
    let broker = host.broker();
    let mut graph = Graph::default();
    for alarm_type in [AlarmType::MetricAlarm, AlarmType::CompositeAlarm] {
        for (_, region) in scopes(broker, alarm_type)
            .iter()
            .filter(|(owner, _)| *owner == account)
        {
            let alarms = Alarms::new(broker, account, region);
            for alarm in alarms
                .of_type(alarm_type)
                .take(NODES_MAX - graph.nodes.len())
            {
                let mut node = Node::new(
                    Kind::Alarm,
                    alarms.arn(&alarm.name),
                    region.as_str(),
                    &alarm.name,
                );
                for action in BTreeSet::from_iter(alarm.settings.actions()) {
                    graph.edges.push(Edge {
                        is_disabled: !alarm.settings.actions_enabled,
                        ..host.edge(&route(account, &node.id, action))
                    });
                }
                if alarm.state == StateValue::Alarm {
                    node.oldest_age_ms =
                        Some(broker.now_ms().saturating_sub(alarm.transitioned_ms));
                    node.error = Some(alarm.reason);
                    node.watches = alarm
                        .settings
                        .metric
                        .as_ref()
                        .and_then(|metric| watched_resource(account, region, metric));
                } else if alarm.reason.starts_with(EVALUATION_FAILED) {
                    node.error = Some(alarm.reason);
                }
                graph.nodes.push(node);
            }
        }
    }
    graph
}

/// The ARN of the resource that a built-in metric describes.
fn watched_resource(account: AccountId, region: &Region, metric: &AlarmMetric) -> Option<String> {
    let (service, dimension, prefix) = match metric.namespace.as_str() {
        "AWS/SQS" => ("sqs", "QueueName", ""),
        "AWS/SNS" => ("sns", "TopicName", ""),
        "AWS/Kinesis" => ("kinesis", "StreamName", "stream/"),
        "AWS/Firehose" => ("firehose", "DeliveryStreamName", "deliverystream/"),
        "AWS/Lambda" => ("lambda", "FunctionName", "function:"),
        _ => return None,
    };
    let (_, name) = metric
        .dimensions
        .iter()
        .find(|(name, _)| name == dimension)?;
    Some(format!(
        "arn:{}:{service}:{region}:{account}:{prefix}{name}",
        region.partition()
    ))
}
