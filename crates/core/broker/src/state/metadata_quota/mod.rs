//! The in-memory state of the metadata quota.

pub(crate) mod ledger;

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use levada_types::AccountId;

use self::ledger::QuotaLedger;

/// Returns the quota of an account, or `None` for the built-in one.
pub(crate) type ConfiguredQuota = Box<dyn Fn(AccountId) -> Option<u64> + Send + Sync>;

/// How the metadata quota and the memory limit apply to the changes that are made through a `Broker`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaMode {
    /// Changes are rejected at the quota. This is the default, for clients' requests.
    Enforced,
    /// The quota is ignored, and a nearly full node rejects the changes last. Use this mode for the internal state of
    /// existing resources, whose size another limit bounds.
    Exempt,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) configured: OnceLock<ConfiguredQuota>,
    ledger: Mutex<QuotaLedger>,
}

impl State {
    pub(crate) fn ledger(&self) -> MutexGuard<'_, QuotaLedger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
