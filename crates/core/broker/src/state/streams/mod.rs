//! A node's in-memory state for streams.

pub(crate) mod read_budgets;
pub(crate) mod subscriptions;
pub(crate) mod watches;

use super::row_cache::{RowCache, ScopedName};
use crate::model::Stream;

/// The caches, rate limits and subscriptions of streams.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) by_name: RowCache<ScopedName, Stream>,
    /// The usage of AWS's per-shard read limits.
    pub(crate) read_budgets: read_budgets::ReadBudgets,
    /// The shard subscriptions that this node serves.
    pub(crate) subscriptions: subscriptions::Subscriptions,
    pub(crate) watches: watches::Watches,
}
