//! What the crates above have every node do for them: answer requests of other nodes, run tasks for each copy, and
//! react to what a copy has applied.
//!
//! Each crate registers its own when a node is put together, so that the router depends on none of them. Nothing in
//! here may hold a [`Router`], which owns it: neither would ever be dropped.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_engine::Arrival;
use levada_replica::Group;
use levada_rpc::RemoteError;
use levada_types::{NodeId, PartitionId, QueueId};

use crate::Router;

/// A request of another node, or of this one where it leads the partition itself.
#[derive(Clone, Debug)]
pub struct Question {
    /// Who asks.
    pub from: NodeId,
    /// The kind of request, by its number in [`crate::method`].
    pub method: u32,
    /// The partition that it is about.
    pub partition: PartitionId,
    /// The encoded request.
    pub body: Bytes,
}

/// Answers one kind of request.
pub type Answer =
    Box<dyn Fn(Router, Question) -> BoxFuture<'static, Result<Bytes, RemoteError>> + Send + Sync>;

/// Runs as long as the node has its copy of a partition.
pub type CopyTask = Box<dyn Fn(Router, Arc<Group>) -> BoxFuture<'static, ()> + Send + Sync>;

/// Notified of what this node's copies have applied. Called between two entries: it must be quick.
pub trait Watcher: Send + Sync {
    /// Messages of a queue became claimable in a partition that this node leads.
    fn claimable(&self, _router: &Router, _queue: QueueId, _partition: PartitionId) {}

    /// Messages of a queue reached the end of their retention period in a partition that this node leads.
    fn expired(&self, _router: &Router, _queue: QueueId, _count: u64) {}

    /// Traced messages entered queues in a partition that this node leads.
    fn arrived(&self, _partition: PartitionId, _arrivals: &[Arrival]) {}

    /// This node has begun to lead a partition.
    fn taken_over(&self, _router: &Router, _group: &Group) {}

    /// The catalog has changed.
    fn catalog_changed(&self, _router: &Router, _change: CatalogChange) {}
}

/// Which rows of the catalog have changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CatalogChange {
    /// The members, or possibly everything.
    pub members: bool,
    /// The placement of copies.
    pub placement: bool,
}

/// All duties of one crate, or of a node.
#[derive(Default)]
pub struct Duties {
    /// Answers by method.
    pub answers: BTreeMap<u32, Answer>,
    /// Run beside each copy that this node has.
    pub beside_copies: Vec<CopyTask>,
    /// Notified in this order.
    pub watchers: Vec<Arc<dyn Watcher>>,
}

impl Duties {
    /// Registers how a method is answered; `answer` gets the `state` of the crate that registers it.
    pub fn answer<S, F>(
        &mut self,
        method: u32,
        state: &Arc<S>,
        answer: impl Fn(Router, Arc<S>, Question) -> F + Send + Sync + 'static,
    ) where
        S: Send + Sync + 'static,
        F: Future<Output = Result<Bytes, RemoteError>> + Send + 'static,
    {
        let state = state.clone();
        let answer: Answer =
            Box::new(move |router, question| Box::pin(answer(router, state.clone(), question)));
        self.answers.insert(method, answer);
    }

    /// Adds the duties of another crate.
    pub fn extend(&mut self, other: Self) {
        self.answers.extend(other.answers);
        self.beside_copies.extend(other.beside_copies);
        self.watchers.extend(other.watchers);
    }
}
