//! Verifies the checkpoints of this node, and replaces damaged pages from the state in memory (ADR 85).

use std::time::Instant;

use levada_replica::{Blocking, Group};
use levada_types::{RateLimiter, boxed};

use super::progress::Verdict;
use crate::Maintenance;

impl Maintenance {
    /// Rereads all checkpoints from the disk. Returns the worst verdict.
    #[boxed]
    pub(super) async fn scrub_checkpoints(&self, bytes_per_sec: u64) -> Verdict {
        let mut worst = Verdict::Intact;
        for group in self.router.replicas().groups() {
            worst = worst.max(self.scrub_checkpoint(&group, bytes_per_sec).await);
        }
        worst
    }

    async fn scrub_checkpoint(&self, group: &Group, bytes_per_sec: u64) -> Verdict {
        let partition = group.id();
        let verified = self.run_blocking(move |Maintenance { router, state }| {
            let limiter = RateLimiter::new(bytes_per_sec, 1, Instant::now());
            state.checkpoints.verify(partition, &|bytes| {
                // When blocking work runs inline, a sleep would stall the whole node.
                if router.records().blocking == Blocking::OnThreads {
                    std::thread::sleep(limiter.reserve(bytes, Instant::now()));
                }
                !router.stop().is_cancelled()
            })
        });
        let damage = match verified.await {
            Ok(Ok(())) => return Verdict::Intact,
            Ok(Err(error)) if error.is_damage() => error,
            Ok(Err(error)) => return Verdict::Unverified(error.to_string()),
            Err(error) => return Verdict::Unverified(error.to_string()),
        };
        if let Err(error) = group.checkpoint().await {
            return Verdict::Damaged(format!(
                "{damage}; failed to write a new checkpoint: {error}"
            ));
        }
        tracing::warn!(%damage, "the scrubber replaced a damaged checkpoint; check the disk");
        Verdict::Repaired
    }
}
