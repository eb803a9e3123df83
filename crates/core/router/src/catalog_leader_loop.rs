//! A loop for cluster-wide work that only the catalog's leader performs.
//!
//! Every node runs the loop, so that a new leader continues the work of an interrupted one.

use std::time::Duration;

use levada_types::boxed;
use tokio::sync::watch;

use crate::Router;

/// Schedules the iterations of a loop whose work only the catalog's leader performs.
pub struct CatalogLeaderLoop {
    router: Router,
    changes: watch::Receiver<u64>,
    leadership: watch::Receiver<u64>,
}

impl Router {
    /// Creates a [`CatalogLeaderLoop`] for one background task.
    pub fn catalog_leader_loop(&self) -> CatalogLeaderLoop {
        CatalogLeaderLoop {
            router: self.clone(),
            changes: self.catalog_changes(),
            leadership: self.leadership_changes(),
        }
    }
}

impl CatalogLeaderLoop {
    /// Starts an iteration; any later change triggers the next one. Returns whether this node leads the catalog, and
    /// should therefore do the work.
    pub fn start_iteration(&mut self) -> bool {
        self.changes.mark_unchanged();
        self.leadership.mark_unchanged();
        self.router.catalog().group().leader() == Some(self.router.node())
    }

    /// Waits until the catalog or its leader changes, or until `timeout` expires.
    #[boxed]
    pub async fn next(&mut self, timeout: Duration) {
        tokio::select! {
            _ = tokio::time::timeout(timeout, self.changes.changed()) => {}
            _ = self.leadership.changed() => {}
        }
    }
}
