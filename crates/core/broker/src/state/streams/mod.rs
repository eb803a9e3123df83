//! A node's in-memory state for streams.

pub(crate) mod read_budgets;
pub(crate) mod subscriptions;
pub(crate) mod watches;

use super::row_cache::{Cached, OwnedName};
use crate::model::Stream;

/// What this node keeps of streams.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) by_name: Cached<OwnedName, Stream>,
    /// Counts the reads that keep to AWS's limits.
    pub(crate) read_budgets: read_budgets::ReadBudgets,
    /// The subscriptions to shards at this node.
    pub(crate) subscriptions: subscriptions::Subscriptions,
    pub(crate) watches: watches::Watches,
}
