//! Collects the steps of a message from all members. Each round follows one level of parents and children.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use futures::future::join_all;
use levada_admin_model::node_names::NodeNames;
use levada_broker::Broker;
use levada_host::trace::{Found, Query, STEPS_MAX, Step, StepKind, header};
use levada_types::{AccountId, NodeId};
use prost::Message as _;

/// Enough for a recursive loop, which ends after 16 invocations.
const ROUNDS_MAX: usize = 160;

/// The history of one member.
#[derive(Default)]
pub(super) struct Member {
    pub(super) name: String,
    pub(super) has_failed: bool,
    pub(super) started_ms: u64,
    pub(super) evicted_ms: u64,
}

pub(super) struct Search<'a> {
    broker: &'a Broker,
    account: AccountId,
    rounds: usize,
    seen: BTreeSet<u64>,
    pub(super) members: BTreeMap<NodeId, Member>,
    /// Each step with the name of its node.
    pub(super) steps: Vec<(Step, String)>,
    /// The number of leading steps that have the requested ID.
    pub(super) matches: usize,
    pub(super) is_truncated: bool,
}

impl<'a> Search<'a> {
    pub(super) async fn run(broker: &'a Broker, account: AccountId, id: &str) -> Self {
        let addresses = broker.peer_addresses();
        let names = NodeNames::new(addresses.clone());
        let members = addresses.into_keys().chain([broker.node()]).map(|node| {
            let id = node.to_string();
            (
                node,
                Member {
                    name: names.get(&id).unwrap_or(&id).to_owned(),
                    ..Member::default()
                },
            )
        });
        let mut search = Self {
            broker,
            account,
            rounds: 0,
            seen: BTreeSet::new(),
            members: members.collect(),
            steps: Vec::new(),
            matches: 0,
            is_truncated: false,
        };
        let matches = search
            .round(Query {
                id: Some(id.to_ascii_lowercase()),
                trace: header::trace_id(id).map(Vec::from),
                ..Query::default()
            })
            .await;
        search.matches = matches.end;
        let ancestors = search.ascend(matches.clone()).await;
        // The message's own branch has priority if the tree is too large.
        search.descend(matches).await;
        search.descend(ancestors).await;
        search
    }

    fn spans(&self, steps: Range<usize>, of: impl Fn(&Step) -> [u64; 2]) -> Vec<u64> {
        let spans: BTreeSet<_> = self.steps[steps]
            .iter()
            .flat_map(|(step, _)| of(step))
            .filter(|span| *span != 0)
            .collect();
        spans.into_iter().collect()
    }

    /// Returns the indexes of the ancestors.
    async fn ascend(&mut self, mut level: Range<usize>) -> Range<usize> {
        let first = self.steps.len();
        loop {
            let spans = self.spans(level, |step| [step.parent, 0]);
            if spans.is_empty() {
                return first..self.steps.len();
            }
            level = self
                .round(Query {
                    spans,
                    ..Query::default()
                })
                .await;
        }
    }

    async fn descend(&mut self, mut level: Range<usize>) {
        while !level.is_empty() {
            // The siblings of a receive are found even if their parent is lost.
            let parents = self.spans(level, |step| {
                [
                    step.span,
                    step.link()
                        .map(|link| link.span)
                        .or((step.kind() == StepKind::Received).then_some(step.parent))
                        .unwrap_or(0),
                ]
            });
            level = self
                .round(Query {
                    parents,
                    ..Query::default()
                })
                .await;
        }
    }

    /// Returns the indexes of the new steps.
    async fn round(&mut self, query: Query) -> Range<usize> {
        let first = self.steps.len();
        self.rounds += 1;
        if self.rounds > ROUNDS_MAX || first >= STEPS_MAX {
            self.is_truncated = true;
            return first..first;
        }
        let (broker, query) = (
            self.broker,
            &Bytes::from(
                Query {
                    account: self.account.number(),
                    ..query
                }
                .encode_to_vec(),
            ),
        );
        let mut requests = Vec::new();
        for (node, member) in self
            .members
            .iter_mut()
            .filter(|(_, member)| !member.has_failed)
        {
            requests
                .push(async move { (member, broker.search_traces(*node, query.clone()).await) });
        }
        for (member, response) in join_all(requests).await {
            let Some(found) = response.and_then(|response| Found::decode(response).ok()) else {
                member.has_failed = true;
                continue;
            };
            (member.started_ms, member.evicted_ms) = (found.started_ms, found.evicted_ms);
            self.is_truncated |= found.is_truncated;
            self.steps.extend(
                found
                    .steps
                    .into_iter()
                    .filter(|step| self.seen.insert(step.span))
                    .map(|step| (step, member.name.clone())),
            );
        }
        tokio::task::yield_now().await;
        first..self.steps.len()
    }
}
