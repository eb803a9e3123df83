//! The in-memory state of the metadata quota.

pub(crate) mod ledger;

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use levada_types::AccountId;

use self::ledger::QuotaLedger;

/// Returns the quota of an account, or `None` for the built-in one.
pub(crate) type ConfiguredQuota = Box<dyn Fn(AccountId) -> Option<u64> + Send + Sync>;

/// How the metadata quota applies to the changes that are made through a `Broker`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaMode {
    /// Changes are rejected at the quota. This is the default, for clients' requests.
    Enforced,
    /// Changes may exceed the quota by a limited amount. Use this mode for the internal state of existing resources.
    Reserve,
    /// The quota is ignored. Use this mode for changes that must never fail, and whose size another limit bounds.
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
