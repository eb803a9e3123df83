//! Connects a node's message history to the broker, which reports arrivals and carries the searches of peers (ADR 77).

use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, QueryKind};
use levada_types::{NodeId, boxed};
use prost::Message as _;

use super::query::Query;
use crate::host::Host;

const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);

impl Host {
    /// Starts to record arrivals and to serve searches.
    pub(crate) fn register_trace_history(&self) {
        self.broker().set_arrival_observer(self.handle());
        let host = self.handle();
        let search = move |query: Bytes| {
            let found = host.upgrade()?.tracer.search(&Query::decode(query).ok()?);
            Some(found.encode_to_vec().into())
        };
        self.broker()
            .peers()
            .set_query_handler(QueryKind::Traces, Box::new(search));
    }
}

/// Runs an encoded [`Query`] on the history of a member. Returns `None` if it does not respond.
#[boxed]
pub async fn search_member(broker: &Broker, node: NodeId, query: Bytes) -> Option<Bytes> {
    broker
        .peers()
        .query_member(QueryKind::Traces, node, query, SEARCH_TIMEOUT)
        .await
}
