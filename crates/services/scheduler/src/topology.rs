//! Reports schedule groups, and by name the schedules that have a problem.
//!
//! A group can have millions of schedules, so its connections come from a sample, and the failing schedules from their index.

use std::collections::{BTreeMap, BTreeSet};

use levada_admin_model::schedules::State;
use levada_broker::RouteError;
use levada_engine::proto::ListBlobs;
use levada_host::Host;
use levada_host::admin::ViewError;
use levada_host::delivery::{INVOCATION, RECURSION, unqualified};
use levada_host::topology::{Edge, Graph, Kind, Node};
use levada_types::AccountId;
use levada_worker::Timers;
use prost::Message as _;

use crate::failures::{DELETED_PREFIX, IndexEntry, index_key};
use crate::listing::{self, Entry, LoadedSchedule};
use crate::model::{Group, GroupKey, TIMER_KIND};
use crate::target::Invocation;

/// The size of each of a region's two samples: the first schedules by name, with an equal share for each group, and the next that are due.
const SAMPLED_SCHEDULES_MAX: usize = 200;
/// Maximum failing schedules of a region that are shown by name. Each group has an equal share.
const NAMED_FAILURES_MAX: usize = 20;
/// Maximum failing schedules of a region that are counted. Each group has an equal share.
const COUNTED_FAILURES_MAX: usize = 1_000;

pub(crate) async fn graph(host: &Host, account: AccountId) -> Result<Graph, ViewError> {
    let (broker, mut graph) = (host.broker(), Graph::default());
    for region in &Timers::regions(broker, TIMER_KIND, account) {
        let groups = Group::all(broker, account, region);
        let timers = Timers {
            broker,
            kind: TIMER_KIND,
            account,
            region,
        };
        let mut upcoming = next_due(timers).await?;
        let failing = BTreeSet::from_iter(listing::failing_groups(timers).await?);
        let deleted = listing::scan(timers, DELETED_PREFIX, "", "", NAMED_FAILURES_MAX).await?;
        let share = |total: usize| total.div_ceil(failing.len().max(1));
        for group in &groups {
            let key = GroupKey {
                account,
                region,
                name: &group.name,
            };
            let prefix = key.timer_key("");
            let mut builder = GroupGraph::new(host, key, share(NAMED_FAILURES_MAX));
            if failing.contains(&index_key(&prefix)) {
                builder.add_failing(share(COUNTED_FAILURES_MAX)).await?;
            }
            let count = SAMPLED_SCHEDULES_MAX.div_ceil(groups.len());
            let mut sample = listing::scan(timers, &prefix, "", "", count).await?.entries;
            // The first schedules by name may all have completed.
            sample.extend(upcoming.extract_if(.., |(_, blob)| blob.key.starts_with(&prefix)));
            sample.sort_by(|a, b| a.1.key.cmp(&b.1.key));
            sample.dedup_by(|a, b| a.1.key == b.1.key);
            for entry in sample.iter().filter(|(_, blob)| blob.due_at != 0) {
                if let Some(loaded) = listing::load(broker, entry).await? {
                    builder.add(&loaded);
                }
            }
            for (_, blob) in &deleted.entries {
                if let Some(name) = blob
                    .key
                    .trim_start_matches(DELETED_PREFIX)
                    .strip_prefix(&prefix)
                {
                    builder.add_deleted(name, &blob.value);
                }
            }
            if !sample.is_empty() || !builder.named.is_empty() {
                builder.finish(&mut graph);
            }
        }
    }
    Ok(graph)
}

/// Returns the [`SAMPLED_SCHEDULES_MAX`] schedules of all groups that are due next.
async fn next_due(timers: Timers<'_>) -> Result<Vec<Entry>, RouteError> {
    let mut found = Vec::new();
    for store in timers.stores() {
        let request = ListBlobs {
            due_by: u64::MAX,
            count_max: SAMPLED_SCHEDULES_MAX as u64,
            ..ListBlobs::default()
        };
        let page = timers.broker.blobs().list(&store, request).await?;
        found.extend(page.blobs.into_iter().map(|blob| (store.clone(), blob)));
    }
    found.sort_by_key(|(_, blob)| blob.due_at);
    found.truncate(SAMPLED_SCHEDULES_MAX);
    Ok(found)
}

/// Collects the nodes and edges of one group.
struct GroupGraph<'a> {
    host: &'a Host,
    key: GroupKey<'a>,
    node: Node,
    named_max: usize,
    /// The schedules with a problem, by ARN.
    named: BTreeMap<String, Node>,
    named_edges: Vec<Edge>,
    /// The connections of all other schedules, by destination.
    edges: BTreeMap<String, Edge>,
}

impl<'a> GroupGraph<'a> {
    fn new(host: &'a Host, key: GroupKey<'a>, named_max: usize) -> Self {
        Self {
            host,
            key,
            node: Node::new(Kind::Schedule, key.arn(), key.region.as_str(), key.name),
            named_max,
            named: BTreeMap::new(),
            named_edges: Vec::new(),
            edges: BTreeMap::new(),
        }
    }

    /// Names the first failing schedules, and reports the others as one error of the group.
    async fn add_failing(&mut self, counted_max: usize) -> Result<(), RouteError> {
        let (broker, prefix) = (self.host.broker(), index_key(&self.key.timer_key("")));
        let page = listing::scan(self.key.timers(broker), &prefix, "", "", counted_max).await?;
        for entry in page.entries.iter().take(self.named_max) {
            if let Some(loaded) = listing::load(broker, entry).await?
                && self.error_of(&loaded).is_some()
            {
                self.add(&loaded);
            }
        }
        let Some(others @ 1..) = page.entries.len().checked_sub(self.named_max) else {
            return Ok(());
        };
        self.node.error = Some(format!(
            "Failing schedules that are not named here: {}{others}. List all with `levada schedules list --failing --group {} --region {}`.",
            page.after.map_or("", |_| "more than "),
            self.key.name,
            self.key.region,
        ));
        // Take the failing targets of the schedules that are not shown by name from the node's delivery status.
        let (arn, status) = (&self.node.id, &self.host.deliveries);
        for (source, target) in status.failing_routes(self.key.account) {
            if source == *arn && target != RECURSION {
                let edge = Edge {
                    error: status.failure(arn, &target).map(|failure| failure.message),
                    ..Edge::new(arn, &target)
                };
                self.edges.insert(target, edge);
            }
        }
        Ok(())
    }

    fn error_of(&self, loaded: &LoadedSchedule) -> Option<String> {
        let (progress, now_ms) = (&loaded.progress, self.host.now_ms());
        (progress.state(&loaded.schedule, loaded.due_at, now_ms) == State::Failing).then(|| {
            let last = progress.last_attempt.as_ref();
            // A node of an older version stores no error.
            let shared = || {
                let target = &loaded.schedule.settings.target.arn;
                Some(self.host.deliveries.failure(&self.node.id, target)?.message)
            };
            last.and_then(|last| last.document().error)
                .or_else(shared)
                .unwrap_or_else(|| "The last attempt failed.".to_owned())
        })
    }

    /// Adds a schedule's connections: under its own name if it has a problem, and otherwise to those of the group.
    fn add(&mut self, loaded: &LoadedSchedule) {
        let (host, name) = (self.host, &loaded.schedule.settings.name);
        let invocation = Invocation::new(self.key, &loaded.schedule, 0, 1);
        if self.named.contains_key(&invocation.schedule_arn) {
            return;
        }
        let mut error = self.error_of(loaded);
        let (mut is_suspect, mut edges) = (error.is_some(), Vec::new());
        let dead_letter = invocation.dead_letter_arn();
        let mut targets = invocation
            .destinations(host)
            .unwrap_or_else(|_| vec![invocation.target.arn.clone()]);
        // The entries of a batch request that were delivered did not fail.
        let failed = targets.get(loaded.progress.delivered as usize).cloned();
        targets.dedup();
        for target in targets.iter().map(String::as_str).chain(dead_letter) {
            let route = invocation.route(target);
            let mut edge = host.edge(&route);
            edge.is_dead_letter = dead_letter == Some(target);
            edge.lacks_dead_letter = dead_letter.is_none();
            edge.note = edge.note.map(|note| format!("{note} (schedule {name})"));
            edge.error = if edge.is_dead_letter && loaded.progress.failures > 0 {
                let failure = host.deliveries.failure(&self.node.id, target);
                failure.map(|failure| failure.message)
            } else {
                error.take_if(|_| failed.as_deref().is_none_or(|arn| arn == target))
            };
            let is_missing = host
                .resolve_target(&route)
                .is_some_and(|target| !target.exists && !target.is_external);
            let function_error = host.deliveries.failure(unqualified(target), INVOCATION);
            // One schedule represents all those that will fail for the same reason.
            is_suspect |= (is_missing || function_error.is_some()) && !self.is_named(&edge.to);
            edges.push(edge);
        }
        if is_suspect && self.named.len() < self.named_max {
            return self.add_named(&invocation.schedule_arn, false, edges);
        }
        for mut edge in edges {
            // Schedules with different roles can share a destination.
            if let Some(other) = self.edges.remove(&edge.to) {
                (edge.note, edge.error) = (other.note.or(edge.note), other.error.or(edge.error));
                edge.lacks_dead_letter |= other.lacks_dead_letter;
            }
            self.edges.insert(edge.to.clone(), edge);
        }
    }

    fn add_deleted(&mut self, name: &str, value: &[u8]) {
        let arn = self.key.schedule_arn(name);
        if let Ok(IndexEntry { target, error, .. }) = IndexEntry::decode(value)
            && !self.named.contains_key(&arn)
        {
            let edge = Edge {
                error: Some(format!(
                    "The schedule gave up, and its ActionAfterCompletion deleted it. {error}"
                )),
                ..Edge::new(&arn, &target)
            };
            self.add_named(&arn, true, vec![edge]);
        }
    }

    fn add_named(&mut self, arn: &str, is_missing: bool, edges: Vec<Edge>) {
        self.named_edges.push(Edge {
            is_disabled: is_missing,
            ..Edge::new(&self.node.id, arn)
        });
        self.named_edges.extend(edges.into_iter().map(|edge| Edge {
            from: arn.to_owned(),
            ..edge
        }));
        let node = Node {
            is_placeholder: false,
            is_missing,
            ..Node::placeholder(arn)
        };
        self.named.insert(arn.to_owned(), node);
    }

    /// Whether a named schedule sends to this destination.
    fn is_named(&self, target: &str) -> bool {
        self.named_edges.iter().any(|edge| edge.to == target)
    }

    fn finish(mut self, graph: &mut Graph) {
        // The group must not repeat a finding about a named schedule.
        for edge in &self.named_edges {
            self.edges.remove(&edge.to);
        }
        graph.edges.extend(self.edges.into_values());
        graph.edges.extend(self.named_edges);
        graph.nodes.push(self.node);
        graph.nodes.extend(self.named.into_values());
    }
}
