//! Reports pipes with their sources and destinations to the topology page and the health checks.

use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::topology::{Edge, Graph, NODES_MAX, Node};
use levada_types::AccountId;
use levada_worker::stream_backlog;

use crate::model::PipeRow;

pub(crate) async fn graph(host: &Host, account: AccountId) -> Result<Graph, ViewError> {
    let mut graph = Graph::default();
    for (_, row) in host
        .broker()
        .documents::<PipeRow>(&format!("{account}:"))
        .into_iter()
        .take(NODES_MAX)
    {
        let (is_disabled, error) = (!row.is_running(), row.source_error(host));
        let backlog = match row.stream {
            Some(stream) if error.is_none() => {
                stream_backlog(host.broker(), stream, |shard| row.start(shard))
                    .await
                    .ok()
            }
            _ => None,
        };
        graph.nodes.push(Node {
            is_placeholder: false,
            ..Node::placeholder(&row.arn)
        });
        graph.edges.push(Edge {
            is_disabled,
            backlog,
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
