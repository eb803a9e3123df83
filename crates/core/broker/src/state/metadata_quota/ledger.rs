//! Counts the catalog changes in flight against their accounts' metadata quotas. It performs no I/O.

use std::collections::BTreeMap;

use levada_types::AccountId;

/// Maximum number of accounts whose rejections are counted.
const REJECTION_COUNTERS_MAX: usize = 50_000;

#[derive(Default)]
pub(crate) struct QuotaLedger {
    in_flight: BTreeMap<AccountId, u64>,
    rejections: BTreeMap<AccountId, u64>,
}

impl QuotaLedger {
    /// Reserves `bytes` for a change, if they fit the `available` bytes beside the changes in flight.
    pub(crate) fn try_reserve(&mut self, account: AccountId, bytes: u64, available: u64) -> bool {
        let total = self.in_flight.get(&account).unwrap_or(&0) + bytes;
        if total <= available {
            self.in_flight.insert(account, total);
        }
        total <= available
    }

    /// Records that a change is no longer in flight.
    pub(crate) fn release(&mut self, account: AccountId, bytes: u64) {
        let left = self
            .in_flight
            .remove(&account)
            .unwrap_or(0)
            .saturating_sub(bytes);
        self.in_flight.extend((left > 0).then_some((account, left)));
    }

    pub(crate) fn count_rejection(&mut self, account: AccountId) {
        if self.rejections.len() < REJECTION_COUNTERS_MAX || self.rejections.contains_key(&account)
        {
            *self.rejections.entry(account).or_default() += 1;
        }
    }

    pub(crate) fn rejected(&self, account: AccountId) -> u64 {
        self.rejections.get(&account).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_in_flight_count_against_the_quota() {
        let (mut ledger, account) = (QuotaLedger::default(), AccountId::DEFAULT);
        assert!(ledger.try_reserve(account, 60, 60));
        assert!(!ledger.try_reserve(account, 1, 60));
        ledger.release(account, 60);
        assert!(ledger.in_flight.is_empty());
    }
}
