//! Reports pipes with their sources and destinations to the topology page and the health checks.

use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::consumers::Lag;
use levada_host::topology::{Edge, Graph, NODES_MAX, Node};
use levada_types::AccountId;
use levada_worker::LagMeter;

use crate::consumers;
use crate::model::PipeRow;

pub(crate) async fn graph(host: &Host, account: AccountId) -> Result<Graph, ViewError> {
    let (mut graph, meter) = (Graph::default(), LagMeter::new(host.broker()));
    for (_, row) in host
        .broker()
        .catalog()
        .documents::<PipeRow>(&format!("{account}:"))
        .into_iter()
        .take(NODES_MAX)
    {
        let (is_disabled, error) = (!row.is_running(), row.source_error(host));
        let lag = match error {
            None => consumers::lag(&meter, &row).await.unwrap_or_default(),
            Some(_) => Lag::default(),
        };
        graph.nodes.push(Node {
            is_placeholder: false,
            ..Node::placeholder(&row.arn)
        });
        graph.edges.push(Edge {
            is_disabled,
            // A pipe that reads a queue relies on that queue's redrive policy.
            lacks_dead_letter: row.dead_letter_arn().is_none()
                && row.settings.source.split(':').nth(2) != Some("sqs"),
            backlog: lag.records,
            oldest_age_ms: lag.age_ms,
            error: error.filter(|_| !is_disabled),
            ..Edge::new(&row.settings.source, &row.arn)
        });
        for arn in row.destinations() {
            let mut edge = host.edge(&row.route(arn));
            if edge.note.is_none() && arn == row.settings.target {
                edge.note = host.source_note(&row.route(&row.settings.source));
            }
            graph.edges.push(Edge {
                is_disabled,
                is_dead_letter: row.dead_letter_arn() == Some(arn),
                ..edge
            });
        }
    }
    Ok(graph)
}
