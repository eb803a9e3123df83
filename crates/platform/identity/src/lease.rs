//! The lease under which a node accepts keys from its local catalog.
//!
//! A revocation is acknowledged once every member has applied it or all leases have expired. Only members confirm it,
//! so only a member can acquire a lease, and their confirmations are not enough while a removed node may still hold
//! one.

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
    /// When the local catalog was last known to be current, in milliseconds since `epoch`.
    confirmed_ms: AtomicU64,
    /// In milliseconds since `epoch`.
    expires_ms: AtomicU64,
    /// The latest version of the membership, and when this node first saw it.
    membership: Mutex<Option<(u64, Instant)>>,
}

impl Lease {
    pub(crate) fn new() -> Self {
        Self {
            epoch: Instant::now(),
            confirmed_ms: AtomicU64::new(0),
            expires_ms: AtomicU64::new(0),
            membership: Mutex::default(),
        }
    }

    pub(crate) fn is_held(&self) -> bool {
        self.epoch.elapsed() < Duration::from_millis(self.expires_ms.load(Ordering::Relaxed))
    }

    /// The time since the last renewal, even one that granted no lease, or else since the start.
    pub(crate) fn catalog_age(&self) -> Duration {
        let confirmed = Duration::from_millis(self.confirmed_ms.load(Ordering::Relaxed));
        self.epoch.elapsed().saturating_sub(confirmed)
    }

    /// Records that the local catalog has every change that was committed before `requested_at`.
    pub(crate) fn renew(&self, requested_at: Instant, view: MembershipView) {
        self.observe_membership(view);
        let confirmed = requested_at.saturating_duration_since(self.epoch);
        advance_to(&self.confirmed_ms, confirmed);
        if view.is_member {
            advance_to(&self.expires_ms, confirmed + DURATION);
        }
    }

    /// Whether the leases of all removed nodes have expired. A node that has just started cannot know that.
    pub(crate) fn is_limited_to_members(&self, view: MembershipView) -> bool {
        self.observe_membership(view).elapsed() >= EXPIRY
    }

    /// Records the membership's version, and returns when this node first saw it.
    fn observe_membership(&self, view: MembershipView) -> Instant {
        let mut seen = self
            .membership
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        seen.take_if(|(version, _)| *version != view.version);
        let (_, since) = seen.get_or_insert((view.version, Instant::now()));
        *since
    }
}

/// Concurrent renewals can finish in any order, so a timestamp never decreases.
fn advance_to(timestamp_ms: &AtomicU64, since_epoch: Duration) {
    let ms = u64::try_from(since_epoch.as_millis()).unwrap_or(0);
    timestamp_ms.fetch_max(ms, Ordering::Relaxed);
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
        assert_eq!(lease.catalog_age(), DURATION / 2);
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
