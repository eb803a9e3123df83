//! Reports schedule groups. A group can have millions of schedules, so its connections come from a sample and from failures.

use std::collections::BTreeMap;

use levada_broker::{BlobStore, RouteError};
use levada_engine::proto::{Blob, ListBlobs};
use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::delivery::RECURSION;
use levada_host::topology::{Edge, Graph, Kind, Node};
use levada_types::AccountId;
use levada_worker::Timers;

use crate::model::{Group, GroupKey, Schedule, TIMER_KIND};
use crate::target::Invocation;

/// The size of each of a region's two samples: the first schedules by name, with an equal share for each group, and the next that are due.
const SAMPLE_MAX: usize = 200;

pub(crate) async fn graph(host: &Host, account: AccountId) -> Result<Graph, ViewError> {
    let (broker, failing, mut graph) = (
        host.broker(),
        host.deliveries.failing_routes(account),
        Graph::default(),
    );
    for region in &Timers::regions(broker, TIMER_KIND, account) {
        let groups = Group::all(broker, account, region);
        let mut upcoming = next_due(Timers {
            broker,
            kind: TIMER_KIND,
            account,
            region,
        })
        .await?;
        for group in &groups {
            let key = GroupKey {
                account,
                region,
                name: &group.name,
            };
            let (arn, prefix) = (key.arn(), key.timer_key(""));
            let mut sample = key
                .list(broker, "", "", SAMPLE_MAX.div_ceil(groups.len()))
                .await?;
            // The first schedules by name may all have completed.
            sample.extend(upcoming.extract_if(.., |(_, blob)| blob.key.starts_with(&prefix)));
            sample.sort_by(|a, b| a.1.key.cmp(&b.1.key));
            sample.dedup_by(|a, b| a.1.key == b.1.key);
            if sample.is_empty() {
                continue;
            }
            let mut edges = pending_edges(host, key, &sample).await?;
            for (_, target) in failing
                .iter()
                .filter(|(source, target)| *source == arn && target != RECURSION)
            {
                edges
                    .entry(target.clone())
                    .or_insert_with(|| Edge::new(&arn, target));
            }
            graph.edges.extend(edges.into_values());
            graph
                .nodes
                .push(Node::new(Kind::Schedule, arn, region.as_str(), &group.name));
        }
    }
    Ok(graph)
}

/// Returns the [`SAMPLE_MAX`] schedules of all groups that are due next.
async fn next_due(timers: Timers<'_>) -> Result<Vec<(BlobStore, Blob)>, RouteError> {
    let mut found = Vec::new();
    for store in timers.stores() {
        let request = ListBlobs {
            due_by: u64::MAX,
            count_max: SAMPLE_MAX as u64,
            ..ListBlobs::default()
        };
        let page = timers.broker.list_blobs(&store, request).await?;
        found.extend(page.blobs.into_iter().map(|blob| (store.clone(), blob)));
    }
    found.sort_by_key(|(_, blob)| blob.due_at);
    found.truncate(SAMPLE_MAX);
    Ok(found)
}

/// The connections of the sample's pending schedules, by destination.
async fn pending_edges(
    host: &Host,
    group: GroupKey<'_>,
    sample: &[(BlobStore, Blob)],
) -> Result<BTreeMap<String, Edge>, RouteError> {
    let mut edges = BTreeMap::<String, Edge>::new();
    for (store, blob) in sample {
        if blob.due_at != 0
            && let Some(schedule) = Schedule::read(host.broker(), store, blob).await?
        {
            let invocation = Invocation::new(group, &schedule, 0, 1);
            let dead_letter = invocation.dead_letter_arn();
            let targets = invocation.destinations(host).into_iter().flatten();
            for target in targets.chain(dead_letter.map(str::to_owned)) {
                let mut edge = host.edge(&invocation.route(&target));
                edge.is_dead_letter = dead_letter == Some(&target);
                // Schedules with different roles can share a destination.
                edge.note = edge.note.or_else(|| edges.remove(&target)?.note);
                edges.insert(target, edge);
            }
        }
    }
    Ok(edges)
}
