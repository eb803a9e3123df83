//! The lease under which a node accepts keys from its local catalog.
//!
//! A revocation is acknowledged once every member has applied it or all leases have expired. Only members are asked, so only
//! a member can acquire a lease, and their confirmations are not enough while a removed node may still hold one.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use levada_broker::MembershipView;
use tokio::time::Instant;

/// How long a lease lasts from the start of the request that renewed it. It outlasts an election.
pub(crate) const DURATION: Duration = Duration::from_secs(3);
/// After this long, every lease has expired, even on a node whose clock runs at a different rate.
pub(crate) const EXPIRY: Duration = DURATION.saturating_add(Duration::from_millis(50));

pub(crate) struct Lease {
    epoch: Instant,
    /// In milliseconds since `epoch`.
    expires_ms: AtomicU64,
    /// The latest version of the membership, and when this node first saw it.
    membership: Mutex<Option<(u64, Instant)>>,
}

impl Lease {
    pub(crate) fn new() -> Self {
        Self {
            epoch: Instant::now(),
            expires_ms: AtomicU64::new(0),
            membership: Mutex::default(),
        }
    }

    pub(crate) fn is_held(&self) -> bool {
        self.epoch.elapsed() < Duration::from_millis(self.expires_ms.load(Ordering::Relaxed))
    }

    /// Records that the local catalog has every change that was committed before `requested_at`.
    pub(crate) fn renew(&self, requested_at: Instant, view: MembershipView) {
        self.unchanged_for(view);
        if view.is_member {
            let expires = requested_at.saturating_duration_since(self.epoch) + DURATION;
            let expires_ms = u64::try_from(expires.as_millis()).unwrap_or(0);
            self.expires_ms.fetch_max(expires_ms, Ordering::Relaxed);
        }
    }

    /// Whether the leases of all removed nodes have expired. A node that has just started cannot know that.
    pub(crate) fn is_limited_to_members(&self, view: MembershipView) -> bool {
        self.unchanged_for(view) >= EXPIRY
    }

    fn unchanged_for(&self, view: MembershipView) -> Duration {
        let mut seen = self
            .membership
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        seen.take_if(|(version, _)| *version != view.version);
        let (_, since) = seen.get_or_insert((view.version, Instant::now()));
        since.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn view(version: u64, is_member: bool) -> MembershipView {
        MembershipView { version, is_member }
    }

    #[tokio::test(start_paused = true)]
    async fn a_removed_node_cannot_renew_its_lease() {
        let lease = Lease::new();
        assert!(!lease.is_held());
        lease.renew(Instant::now(), view(1, true));
        advance(DURATION / 2).await;
        lease.renew(Instant::now(), view(2, false));
        assert!(lease.is_held());
        advance(DURATION / 2).await;
        assert!(!lease.is_held());
    }

    #[tokio::test(start_paused = true)]
    async fn other_nodes_may_hold_leases_after_a_start_or_a_membership_change() {
        let lease = Lease::new();
        for version in [1, 2] {
            lease.renew(Instant::now(), view(version, true));
            advance(DURATION).await;
            assert!(!lease.is_limited_to_members(view(version, true)));
            advance(EXPIRY).await;
            assert!(lease.is_limited_to_members(view(version, true)));
        }
        assert!(!lease.is_limited_to_members(view(3, true)));
    }
}
