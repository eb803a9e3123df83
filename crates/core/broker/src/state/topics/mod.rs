//! A node's in-memory state for topics.

pub(crate) mod subscribers;

use super::row_cache::{RowCache, ScopedName};
use crate::model::Topic;

/// The caches of topics, and the notification of new fan-outs.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) by_name: RowCache<ScopedName, Topic>,
    pub(crate) subscribers: subscribers::SubscriberCache,
    pub(crate) fan_out_added: tokio::sync::Notify,
}
