//! Hooks that higher-level crates install on every node: handlers for peer requests, tasks that run for each replica,
//! and watchers of applied entries.
//!
//! Each crate registers its hooks at startup, so that the router depends on none of these crates. A hook must not hold
//! a [`Router`]: the router owns the hooks, so that would be a reference cycle.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_engine::Arrival;
use levada_replica::Group;
use levada_rpc::RemoteError;
use levada_types::{NodeId, PartitionId, ResourceId};

use crate::Router;

/// A request from another node, or from this node if it leads the partition itself.
#[derive(Clone, Debug)]
pub struct PeerRequest {
    /// The calling node.
    pub from: NodeId,
    /// The RPC method: one of the constants in [`crate::method`].
    pub method: u32,
    /// The target partition.
    pub partition: PartitionId,
    /// The encoded request.
    pub body: Bytes,
}

/// Handles the requests of one RPC method.
pub type RequestHandler = Box<
    dyn Fn(Router, PeerRequest) -> BoxFuture<'static, Result<Bytes, RemoteError>> + Send + Sync,
>;

/// A task that runs as long as the node has a replica of a partition.
pub type ReplicaTask = Box<dyn Fn(Router, Arc<Group>) -> BoxFuture<'static, ()> + Send + Sync>;

/// Receives events from this node's replicas. Its methods are called between log entries, so they must return quickly.
pub trait Watcher: Send + Sync {
    /// Called when messages of a queue become available to receive in a partition that this node leads.
    fn claimable(&self, _router: &Router, _queue: ResourceId, _partition: PartitionId) {}

    /// Called when messages of a queue reach the end of their retention period in a partition that this node leads.
    fn expired(&self, _router: &Router, _queue: ResourceId, _count: u64) {}

    /// Called when traced messages enter queues in a partition that this node leads.
    fn arrived(&self, _partition: PartitionId, _arrivals: &[Arrival]) {}

    /// Called when this node becomes the leader of a partition.
    fn became_leader(&self, _router: &Router, _group: &Group) {}

    /// Called when the local catalog changes.
    fn catalog_changed(&self, _router: &Router, _change: CatalogChange) {}
}

/// Which rows of the catalog have changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CatalogChange {
    /// The members have changed, or possibly the whole catalog.
    pub members: bool,
    /// The replica placement has changed.
    pub placement: bool,
}

/// All hooks of one crate, or of a node.
#[derive(Default)]
pub struct Hooks {
    /// Request handlers by RPC method.
    pub handlers: BTreeMap<u32, RequestHandler>,
    /// Tasks that run for each local replica.
    pub replica_tasks: Vec<ReplicaTask>,
    /// Watchers, in the order in which they are notified.
    pub watchers: Vec<Arc<dyn Watcher>>,
}

impl Hooks {
    /// Registers the handler of an RPC method. `handler` receives the `state` of the registering crate.
    pub fn register_handler<S, F>(
        &mut self,
        method: u32,
        state: &Arc<S>,
        handler: impl Fn(Router, Arc<S>, PeerRequest) -> F + Send + Sync + 'static,
    ) where
        S: Send + Sync + 'static,
        F: Future<Output = Result<Bytes, RemoteError>> + Send + 'static,
    {
        let state = state.clone();
        let handler: RequestHandler = Box::new(move |router, peer_request| {
            Box::pin(handler(router, state.clone(), peer_request))
        });
        self.handlers.insert(method, handler);
    }

    /// Adds the hooks of another crate.
    pub fn extend(&mut self, other: Self) {
        self.handlers.extend(other.handlers);
        self.replica_tasks.extend(other.replica_tasks);
        self.watchers.extend(other.watchers);
    }
}
