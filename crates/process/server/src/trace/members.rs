//! Sends a query to the history of every member, and records the gaps that each reports.

use bytes::Bytes;
use futures::future::join_all;
use levada_admin_model::node_names::NodeNames;
use levada_broker::Broker;
use levada_host::trace::{Found, Query, search_member};
use levada_types::{AccountId, NodeId};
use prost::Message as _;

/// The history of one member. [`Found`] describes the fields of the same name.
pub(super) struct Member {
    node: NodeId,
    pub(super) name: String,
    pub(super) has_failed: bool,
    pub(super) started_ms: u64,
    pub(super) evicted_ms: u64,
    pub(super) reset_ms: u64,
    pub(super) is_first_run: bool,
}

pub(super) struct Members<'a> {
    broker: &'a Broker,
    pub(super) account: AccountId,
    pub(super) all: Vec<Member>,
}

impl<'a> Members<'a> {
    pub(super) fn new(broker: &'a Broker, account: AccountId) -> Self {
        let mut addresses = broker.peer_addresses();
        let names = NodeNames::new(addresses.clone());
        addresses.entry(broker.node()).or_default();
        let all = addresses.into_keys().map(|node| {
            let id = node.to_string();
            Member {
                node,
                name: names.get(&id).unwrap_or(&id).to_owned(),
                has_failed: false,
                started_ms: 0,
                evicted_ms: 0,
                reset_ms: 0,
                is_first_run: false,
            }
        });
        Self {
            broker,
            account,
            all: all.collect(),
        }
    }

    /// Returns each response with the name of its node. A member that fails is not queried again.
    pub(super) async fn query(&mut self, mut query: Query) -> Vec<(Found, String)> {
        query.account = self.account.number();
        let (broker, query) = (self.broker, &Bytes::from(query.encode_to_vec()));
        let mut requests = Vec::new();
        for member in self.all.iter_mut().filter(|member| !member.has_failed) {
            let node = member.node;
            requests
                .push(async move { (member, search_member(broker, node, query.clone()).await) });
        }
        let mut responses = Vec::new();
        for (member, response) in join_all(requests).await {
            let Some(found) = response.and_then(|response| Found::decode(response).ok()) else {
                member.has_failed = true;
                continue;
            };
            (member.started_ms, member.evicted_ms) = (found.started_ms, found.evicted_ms);
            member.is_first_run = found.is_first_run;
            member.reset_ms = found.reset_ms;
            responses.push((found, member.name.clone()));
        }
        tokio::task::yield_now().await;
        responses
    }
}
