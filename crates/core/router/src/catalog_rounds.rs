//! Work that is done once for the whole cluster: by the node that leads the catalog, in rounds.
//!
//! Every node runs the loop, so that the next leader continues where one was interrupted.

use std::time::Duration;

use levada_types::boxed;
use tokio::sync::watch;

use crate::Router;

/// When the next round is due.
pub struct CatalogRounds {
    router: Router,
    changes: watch::Receiver<u64>,
    led: watch::Receiver<u64>,
}

impl Router {
    /// Rounds of some work.
    pub fn catalog_rounds(&self) -> CatalogRounds {
        CatalogRounds {
            router: self.clone(),
            changes: self.catalog_changes(),
            led: self.led_changes(),
        }
    }
}

impl CatalogRounds {
    /// Begins a round; what changes from now on begins the next one. Returns whether this node leads the catalog, and so is to do
    /// the work.
    pub fn begin(&mut self) -> bool {
        self.changes.mark_unchanged();
        self.led.mark_unchanged();
        self.router.catalog().group().leader() == Some(self.router.node())
    }

    /// Waits until the catalog or its leader changes, for so long at most.
    #[boxed]
    pub async fn next(&mut self, pause_max: Duration) {
        tokio::select! {
            _ = tokio::time::timeout(pause_max, self.changes.changed()) => {}
            _ = self.led.changed() => {}
        }
    }
}
