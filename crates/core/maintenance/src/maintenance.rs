//! The handle that starts a node's maintenance tasks, and the state that they share.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use levada_router::{Hooks, Router, method};
use levada_storage::{CheckpointStore, LogStore};

use crate::failed_reads::FailedReads;
use crate::scrub::{self, ScrubSchedule, ScrubberHandle};
use crate::{checkpoints, compaction, log_space, paused_replicas, repair, tails};

/// The stores of one node, and the state of their maintenance. The router owns it, so it cannot hold a router.
pub struct State {
    pub(crate) log: Arc<LogStore>,
    pub(crate) checkpoints: Arc<CheckpointStore>,
    /// The blocks that no replica could read.
    pub(crate) failed_reads: FailedReads,
    /// Whether the Raft log must be purged because a block was repaired: the damaged file may also be a log file.
    pub(crate) must_purge_log: AtomicBool,
    pub(crate) disk_scrubber: ScrubberHandle,
    pub(crate) tiered_scrubber: ScrubberHandle,
    /// Whether the node verifies tiered objects while it leads the catalog.
    pub(crate) is_tiered_scrub_enabled: AtomicBool,
}

impl State {
    /// Creates the state for a node's stores.
    pub fn new(log: Arc<LogStore>, checkpoints: Arc<CheckpointStore>) -> Self {
        Self {
            log,
            checkpoints,
            failed_reads: FailedReads::default(),
            must_purge_log: AtomicBool::new(false),
            disk_scrubber: ScrubberHandle::default(),
            tiered_scrubber: ScrubberHandle::default(),
            is_tiered_scrub_enabled: AtomicBool::new(false),
        }
    }

    /// The handlers of peer requests.
    pub fn hooks(self: &Arc<Self>) -> Hooks {
        let mut hooks = Hooks::default();
        hooks.register_handler(method::FETCH_BLOCK, self, |router, _, request| {
            repair::handle_fetch_block(router, request)
        });
        hooks.register_handler(method::BLOCK_COUNTS, self, |router, _, request| {
            paused_replicas::handle_block_counts(router, request)
        });
        hooks.register_handler(method::SCRUB, self, |router, state, request| {
            std::future::ready(Maintenance::new(router, state).handle_scrub_request(&request.body))
        });
        hooks
    }
}

/// A node's access to the maintenance of its stored data; cheap to clone.
#[derive(Clone)]
pub struct Maintenance {
    pub(crate) router: Router,
    pub(crate) state: Arc<State>,
}

impl Maintenance {
    /// Creates a handle. `router` must have been created with the hooks of `state`.
    pub fn new(router: Router, state: Arc<State>) -> Self {
        Self { router, state }
    }

    /// Starts the tasks, which run until the node stops.
    pub fn start(&self, schedule: ScrubSchedule) {
        let router = &self.router;
        router.supervise("checkpoints", self, checkpoints::write_checkpoints);
        router.supervise("page-reclamation", self, checkpoints::reclaim_pages);
        router.supervise("compaction", router, compaction::compact_blocks);
        router.supervise("tails", router, tails::seal_tails);
        router.supervise("space-reclamation", self, log_space::shrink_log);
        router.supervise(
            "paused-replicas",
            router,
            paused_replicas::recover_paused_replicas,
        );
        router.supervise("scrub", self, move |maintenance| {
            scrub::scrub_disk(maintenance, schedule)
        });
    }

    /// Cluster time in milliseconds since the epoch.
    pub(crate) fn now_ms(&self) -> u64 {
        self.router.replicas().clock().now_or_wall().as_millis()
    }

    /// Runs `work` on a thread that may block.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> io::Result<T> {
        let maintenance = self.clone();
        self.router
            .records()
            .blocking
            .run(move || work(&maintenance))
            .await
    }
}
