//! Reports the stacks whose notifications fail. Other stacks are not part of the message flow.

use futures::future::{BoxFuture, ready};
use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::auth::resource::Arn;
use levada_host::topology::{Edge, Graph, Kind, Node, Topology};
use levada_types::AccountId;

pub(crate) struct FailingStacks;

impl Topology for FailingStacks {
    fn list_action(&self) -> &'static str {
        "cloudformation:ListStacks"
    }

    fn graph<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
    ) -> BoxFuture<'a, Result<Graph, ViewError>> {
        let mut graph = Graph::default();
        for (source, topic) in host.deliveries.failing_routes(account) {
            if let Some(arn) = Arn::parse(&source).filter(|arn| arn.service == "cloudformation") {
                let name = arn.resource.split('/').nth(1).unwrap_or_default();
                graph.nodes.push(Node::new(
                    Kind::Stack,
                    source.clone(),
                    arn.region.as_str(),
                    name,
                ));
                graph.edges.push(Edge::new(&source, &topic));
            }
        }
        graph.nodes.dedup_by(|a, b| a.id == b.id);
        Box::pin(ready(Ok(graph)))
    }
}
