//! Reports schedule groups. A group can have millions of schedules, so its connections come from a sample and from failures.

use std::collections::BTreeMap;

use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::topology::{Edge, Graph, Kind, Node};
use levada_types::AccountId;
use levada_worker::Timers;

use crate::model::{Group, GroupKey, Schedule, TIMER_KIND};
use crate::target::Invocation;

/// The schedules that are read in a region. Each group gets an equal share.
const SAMPLE_MAX: usize = 200;

pub(crate) async fn graph(host: &Host, account: AccountId) -> Result<Graph, ViewError> {
    let (broker, failing, mut graph) = (
        host.broker(),
        host.deliveries.failing_routes(account),
        Graph::default(),
    );
    for region in &Timers::regions(broker, TIMER_KIND, account) {
        let groups = Group::all(broker, account, region);
        for group in &groups {
            let key = GroupKey {
                account,
                region,
                name: &group.name,
            };
            let (arn, sample) = (
                key.arn(),
                key.list(broker, "", "", SAMPLE_MAX.div_ceil(groups.len()))
                    .await?,
            );
            // Whether each destination is a dead-letter queue.
            let mut destinations = BTreeMap::new();
            for (store, blob) in &sample {
                if blob.due_at != 0
                    && let Some(schedule) = Schedule::read(broker, store, blob).await?
                {
                    let invocation = Invocation::new(key, &schedule, 0, 1);
                    destinations.extend(
                        invocation
                            .destinations()
                            .into_iter()
                            .flatten()
                            .map(|target| (target, false)),
                    );
                    destinations.extend(
                        invocation
                            .dead_letter_arn()
                            .map(|queue| (queue.to_owned(), true)),
                    );
                }
            }
            if sample.is_empty() {
                continue;
            }
            for (_, target) in failing.iter().filter(|(source, _)| *source == arn) {
                destinations.entry(target.clone()).or_default();
            }
            graph.edges.extend(
                destinations
                    .into_iter()
                    .map(|(target, is_dead_letter)| Edge {
                        is_dead_letter,
                        ..Edge::new(&arn, &target)
                    }),
            );
            graph
                .nodes
                .push(Node::new(Kind::Schedule, arn, region.as_str(), &group.name));
        }
    }
    Ok(graph)
}
