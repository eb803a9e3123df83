//! Joins the graphs of all services, and filters the result by a caller's permissions.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use levada_host::topology::{Edge, Graph, Kind, NODES_MAX, Node};
use levada_types::AccountId;

use crate::lag::LagFinding;

/// Rates are averaged over an interval between these limits.
const RATE_MS_MIN: u64 = 3_000;
const RATE_MS_MAX: u64 = 90_000;
/// The minimum interval between the samples that rates are calculated from.
const SAMPLE_MS: u64 = 30_000;
/// The alarms that a resource lists.
const ALARMS_MAX: usize = 10;

/// The permission to list one service's resources in one region.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Permission {
    pub(super) action: &'static str,
    pub(super) region: String,
}

pub(super) struct Vertex {
    node: Node,
    /// An index into the permissions. None if the node is known only as the end of an edge.
    permission: Option<usize>,
    links: Vec<usize>,
    /// The vertices of the firing alarms on its metrics.
    alarms: Vec<usize>,
}

/// An edge with the indexes of its vertices.
pub(super) struct Link {
    pub(super) edge: Edge,
    pub(super) from: usize,
    pub(super) to: usize,
    /// The end on which the edge is configured. The edge is visible if that end is.
    pub(super) owner: usize,
}

struct Sample {
    at_ms: u64,
    /// Accepted and stored messages by ARN, without idle resources.
    counts: HashMap<String, (Option<u64>, u64)>,
}

/// All resources of an account at one time.
#[derive(Default)]
pub(super) struct Snapshot {
    pub(super) at_ms: u64,
    pub(super) vertices: Vec<Vertex>,
    /// Whether a service was unavailable, or has more resources than it reports.
    pub(super) is_incomplete: bool,
    /// The consumers that are about to lose records, by the ID of their node.
    pub(super) lagging: HashMap<String, Vec<LagFinding>>,
    links: Vec<Link>,
    by_id: HashMap<String, usize>,
    permissions: Vec<Permission>,
    samples: Vec<Arc<Sample>>,
}

impl Snapshot {
    /// Each graph comes with its service's list action, and is None if the service was unavailable.
    pub(super) fn new(
        account: AccountId,
        at_ms: u64,
        graphs: Vec<(&'static str, Option<Graph>)>,
    ) -> Self {
        let mut snapshot = Self {
            at_ms,
            ..Self::default()
        };
        let (mut permissions, mut edges) = (HashMap::new(), Vec::new());
        for (action, graph) in graphs {
            snapshot.is_incomplete |= graph
                .as_ref()
                .is_none_or(|graph| graph.nodes.len().max(graph.edges.len()) >= NODES_MAX);
            let (graph, first) = (graph.unwrap_or_default(), snapshot.vertices.len());
            for node in graph.nodes {
                snapshot.is_incomplete |= node.kind == Kind::Queue && node.backlog.is_none();
                let key = Permission {
                    action,
                    region: node.region.clone(),
                };
                let permission = *permissions
                    .entry(key)
                    .or_insert_with_key(|key: &Permission| {
                        snapshot.permissions.push(key.clone());
                        snapshot.permissions.len() - 1
                    });
                snapshot.insert(node, Some(permission));
            }
            edges.push((first..snapshot.vertices.len(), graph.edges));
        }
        for alarm in 0..snapshot.vertices.len() {
            if let Some(&watched) = snapshot.vertices[alarm]
                .node
                .watches
                .as_ref()
                .and_then(|arn| snapshot.by_id.get(arn))
            {
                snapshot.vertices[watched].alarms.push(alarm);
            }
        }
        let account = account.to_string();
        for (own, edges) in edges {
            for mut edge in edges {
                let (from, to) = (
                    snapshot.resolve(&account, &mut edge.from),
                    snapshot.resolve(&account, &mut edge.to),
                );
                let owner = if own.contains(&from) { from } else { to };
                if own.contains(&owner) {
                    for end in [from, to] {
                        snapshot.vertices[end].links.push(snapshot.links.len());
                    }
                    snapshot.links.push(Link {
                        edge,
                        from,
                        to,
                        owner,
                    });
                }
            }
        }
        snapshot
    }

    /// `findings` is None if the measurement timed out.
    pub(super) fn add_lag(&mut self, findings: Option<Vec<LagFinding>>) {
        self.is_incomplete |= findings.is_none();
        for finding in findings.into_iter().flatten() {
            let id = if self.by_id.contains_key(&finding.arn) {
                finding.arn.clone()
            } else {
                finding.source_arn.clone()
            };
            self.lagging.entry(id).or_default().push(finding);
        }
    }

    fn insert(&mut self, node: Node, permission: Option<usize>) -> usize {
        self.by_id.insert(node.id.clone(), self.vertices.len());
        self.vertices.push(Vertex {
            node,
            permission,
            links: Vec::new(),
            alarms: Vec::new(),
        });
        self.vertices.len() - 1
    }

    /// Normalizes the end of an edge and returns its vertex, which is created if no service reported it.
    fn resolve(&mut self, account: &str, id: &mut String) -> usize {
        // Removes a function's qualifier and a log group's `:*`.
        if let ["arn", _, "lambda" | "logs", _, _, _, _, suffix] =
            id.splitn(8, ':').collect::<Vec<_>>()[..]
        {
            let length = id.len() - suffix.len() - 1;
            id.truncate(length);
        }
        // The query of a URL often contains a token.
        if id.contains("://")
            && let Some(length) = id.find('?')
        {
            id.replace_range(length.., "?****");
        }
        // A table stands for its stream.
        if id.contains(":dynamodb:")
            && let Some(length) = id.rfind("/stream/")
        {
            id.truncate(length);
        }
        if let Some(index) = self.by_id.get(id.as_str()) {
            return *index;
        }
        let mut node = Node::placeholder(id);
        // Functions and buckets can be hosted outside the cluster. A default bus without rules is not reported.
        node.is_missing = !self.is_incomplete
            && id.split(':').nth(4) == Some(account)
            && !matches!(
                node.kind,
                Kind::Function | Kind::Bucket | Kind::EventBus | Kind::External
            );
        self.insert(node, None)
    }

    /// Derives rates from the counters of earlier snapshots.
    pub(super) fn measure_rates(&mut self, previous: Option<&Self>) {
        let at_ms = self.at_ms;
        let age_ms = |sample: &Sample| at_ms.saturating_sub(sample.at_ms);
        self.samples = previous
            .map(|previous| previous.samples.clone())
            .unwrap_or_default();
        self.samples.retain(|sample| age_ms(sample) <= RATE_MS_MAX);
        if let Some(base) = self
            .samples
            .first()
            .filter(|sample| age_ms(sample) >= RATE_MS_MIN)
        {
            let seconds = age_ms(base) as f64 / 1_000.0;
            for Vertex { node, .. } in &mut self.vertices {
                let (accepted, stored) = base.counts.get(&node.id).copied().unwrap_or((Some(0), 0));
                // A counter restarts when its resource is recreated.
                if let Some(added) = node.accepted.and_then(|now| now.checked_sub(accepted?)) {
                    node.rate = Some(added as f64 / seconds);
                    node.growth = Some((node.stored() as f64 - stored as f64) / seconds);
                }
            }
        }
        if !self.is_incomplete
            && self
                .samples
                .last()
                .is_none_or(|sample| age_ms(sample) >= SAMPLE_MS)
        {
            let counts = self.vertices.iter().filter_map(|Vertex { node, .. }| {
                let counts = (node.accepted, node.stored());
                (counts != (Some(0), 0)).then(|| (node.id.clone(), counts))
            });
            self.samples.push(Arc::new(Sample {
                at_ms,
                counts: counts.collect(),
            }));
        }
    }
}

/// The part of a snapshot that one caller may see. It is the only access to nodes and edges.
pub(super) struct Visible<'a> {
    pub(super) snapshot: &'a Snapshot,
    granted: Vec<bool>,
    /// The vertices and links that the caller is explicitly denied.
    denied: Vec<bool>,
    denied_links: Vec<bool>,
}

impl<'a> Visible<'a> {
    pub(super) fn new(snapshot: &'a Snapshot, is_granted: &dyn Fn(&Permission) -> bool) -> Self {
        Self {
            snapshot,
            granted: snapshot.permissions.iter().map(is_granted).collect(),
            denied: vec![false; snapshot.vertices.len()],
            denied_links: vec![false; snapshot.links.len()],
        }
    }

    /// Hides the other nodes and edges. A hidden node does not remain as the end of an edge.
    pub(super) fn retain(
        self,
        nodes: &dyn Fn(&Node) -> bool,
        edges: &dyn Fn(&Edge) -> bool,
    ) -> Self {
        let (vertices, links) = (self.snapshot.vertices.iter(), self.snapshot.links.iter());
        let denied = Vec::from_iter(vertices.map(|vertex| !nodes(&vertex.node)));
        let is_denied = |link: &Link| denied[link.from] || denied[link.to] || !edges(&link.edge);
        Self {
            denied_links: links.map(is_denied).collect(),
            denied,
            ..self
        }
    }

    fn is_listed(&self, index: usize) -> bool {
        self.snapshot.vertices[index]
            .permission
            .is_some_and(|permission| self.granted[permission] && !self.denied[index])
    }

    /// Whether the account has resources that the caller may not list.
    pub(super) fn is_restricted(&self) -> bool {
        self.granted.contains(&false) || self.denied.contains(&true)
    }

    pub(super) fn regions(&self) -> impl Iterator<Item = &str> {
        self.nodes().map(|(_, node)| node.region.as_str())
    }

    /// The resources that the caller may list, with their indexes.
    pub(super) fn nodes(&self) -> impl Iterator<Item = (usize, &Node)> {
        let nodes = self
            .snapshot
            .vertices
            .iter()
            .map(|vertex| &vertex.node)
            .enumerate();
        nodes.filter(|(index, _)| self.is_listed(*index))
    }

    /// The end of a visible edge. It is a placeholder if the caller may not list it.
    pub(super) fn node(&self, index: usize) -> Cow<'a, Node> {
        let vertex = &self.snapshot.vertices[index];
        if vertex.permission.is_none() || self.is_listed(index) {
            Cow::Borrowed(&vertex.node)
        } else {
            Cow::Owned(Node::placeholder(&vertex.node.id))
        }
    }

    /// The names of the visible firing alarms on a resource.
    pub(super) fn alarms(&self, index: usize) -> Vec<String> {
        let alarms = self.snapshot.vertices[index]
            .alarms
            .iter()
            .filter(|alarm| self.is_listed(**alarm));
        alarms
            .take(ALARMS_MAX)
            .map(|alarm| self.snapshot.vertices[*alarm].node.name.clone())
            .collect()
    }

    /// The visible edges from and to a vertex.
    pub(super) fn links(&self, index: usize) -> impl Iterator<Item = &Link> {
        let links = self.snapshot.vertices[index]
            .links
            .iter()
            .filter(|link| !self.denied_links[**link])
            .map(|link| &self.snapshot.links[*link]);
        links.filter(|link| self.is_listed(link.owner))
    }
}
