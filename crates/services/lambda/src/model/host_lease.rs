//! The row that records that an account has a function host. It only determines how long an invocation waits for a
//! worker.

use levada_broker::{Broker, Document};
use levada_types::AccountId;
use serde::{Deserialize, Serialize};

/// The lease that all function hosts of an account renew. Its row name is the account ID.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct HostLease {
    pub(crate) expires_ms: u64,
}

impl Document for HostLease {
    const KIND: &'static str = "function-host";
}

impl HostLease {
    /// The time until the account's lease expires; 0 if the account has no host.
    pub(crate) fn remaining_ms(broker: &Broker, account: AccountId) -> u64 {
        let lease: Self = broker
            .catalog()
            .document(&account.to_string())
            .unwrap_or_default();
        lease.expires_ms.saturating_sub(broker.now_ms())
    }
}
