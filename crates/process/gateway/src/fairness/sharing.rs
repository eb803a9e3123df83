//! Detects whether several accounts use the cluster. An account that is alone is not limited for the sake of others.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use levada_broker::{Broker, Channel};
use levada_types::AccountId;
use tokio::time::Instant;

/// The cluster counts as shared for this long after any node has served two accounts in turn.
const SHARED_SECS: u64 = 10;
const NO_ACCOUNT: u64 = u64::MAX;

/// Times are in seconds after `created`.
#[derive(Debug)]
pub(crate) struct Sharing {
    last_account: AtomicU64,
    shared_until: AtomicU64,
    /// The `shared_until` that the peers were last told.
    reported: AtomicU64,
    created: Instant,
}

impl Sharing {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            last_account: AtomicU64::new(NO_ACCOUNT),
            shared_until: AtomicU64::new(0),
            reported: AtomicU64::new(0),
            created: Instant::now(),
        })
    }

    /// Follows the reports of the peers, whose clients write to the same partitions.
    pub(crate) fn attach(self: &Arc<Self>, broker: &Broker) {
        let sharing = Arc::clone(self);
        broker
            .peers()
            .on_broadcast(Channel::Sharing, Box::new(move |_, _| _ = sharing.extend()));
    }

    fn extend(&self) -> u64 {
        let until = self.created.elapsed().as_secs() + SHARED_SECS;
        self.shared_until.store(until, Relaxed);
        until
    }

    pub(super) fn is_shared(&self) -> bool {
        self.created.elapsed().as_secs() < self.shared_until.load(Relaxed)
    }

    /// Records a call of `account`. Returns true, at most once a second, if it follows that of another account.
    pub(super) fn observe(&self, account: AccountId) -> bool {
        let number = account.number();
        if self.last_account.load(Relaxed) == number
            || self.last_account.swap(number, Relaxed) == NO_ACCOUNT
        {
            return false;
        }
        let until = self.extend();
        self.reported.swap(until, Relaxed) != until
    }

    /// Tells the peers that the cluster is shared.
    pub(super) fn report(broker: &Broker) {
        broker.peers().broadcast(Channel::Sharing, &Bytes::new());
    }
}
