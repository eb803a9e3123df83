//! The document of `topology/queues`: one page of a region's queues, filtered and sorted by the server. Only the console reads it.

use std::sync::Arc;

use levada_admin_model::topology::Node;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::documents::PageError;
use crate::view::View;

/// One page of queues.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QueuePage {
    /// When the counts were read.
    pub at_ms: u64,
    /// The queues on this page.
    pub rows: Vec<QueueRow>,
    /// The number of queues that match the filter.
    pub matched: usize,
    /// The number of queues in the region.
    pub total: usize,
    /// The page number, from 1, and the number of pages.
    pub position: (usize, usize),
    /// Whether queues or counts may be missing.
    pub is_incomplete: bool,
}

/// A queue and its dead-letter connections.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueRow {
    /// The queue.
    pub queue: Node,
    /// Its dead-letter queue.
    pub dead_letters: Option<Node>,
    /// The first few resources that send dead letters to it.
    pub sources: Vec<Node>,
    /// The number of such resources.
    pub source_count: usize,
}

/// Loads the page that the URL selects.
pub(crate) async fn load(
    view: &View<'_>,
    sort: &str,
    only_dead_letter_queues: bool,
) -> Result<Arc<QueuePage>, PageError> {
    let request = json!({
        "focus": view.query.get("q"), "page": view.query.number("page"), "sort": sort,
        "only_dead_letter_queues": only_dead_letter_queues, "allow_stale": true,
    });
    let key = request.to_string();
    view.or_cached(&key, view.fetch::<QueuePage>("topology/queues", request))
        .await
}

/// Updates the server's cache, so that the next page shows the user's change.
pub(crate) async fn refresh(view: &View<'_>) {
    // After a failure, the cache expires on its own.
    let _ = view
        .fetch::<serde_json::Value>("topology/checks", json!({}))
        .await;
}
