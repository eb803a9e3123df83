//! Decides whether a change fits an account's metadata quota or one of its reserves. It performs no I/O.

use std::collections::BTreeMap;

use levada_types::AccountId;

/// The size of each [`Reserve`]: the bytes that a node lets an account add after it has reached its quota. Only growth
/// after that point counts, so an account that is far above its quota can still use its reserves.
const OVER_QUOTA_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Maximum number of accounts whose rejections are counted.
const REJECTION_COUNTERS_MAX: usize = 50_000;

/// An allowance beyond the quota for one kind of change. The reserves are separate, so that exhausting one cannot block
/// other kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reserve {
    SmallUpdates,
    Workers,
    NewIdentities,
    IdentityUpdates,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct QuotaCharge {
    pub(crate) account: AccountId,
    /// The bytes that the change adds; negative if it frees memory.
    pub(crate) bytes: i64,
    /// The allowance beyond the quota that the change may use or refill. It is cleared if the change fits the quota.
    pub(crate) reserve: Option<Reserve>,
}

impl QuotaCharge {
    fn added_bytes(self) -> u64 {
        self.bytes.max(0).unsigned_abs()
    }
}

#[derive(Default, PartialEq)]
struct AccountBalance {
    in_flight: u64,
    used_reserves: BTreeMap<Reserve, u64>,
}

#[derive(Default)]
pub(crate) struct QuotaLedger {
    balances: BTreeMap<AccountId, AccountBalance>,
    rejections: BTreeMap<AccountId, u64>,
}

impl QuotaLedger {
    /// Reserves quota for a change. Returns the charge to pass to [`Self::settle`], or `None` if it does not fit.
    pub(crate) fn try_reserve(
        &mut self,
        mut charge: QuotaCharge,
        usage: u64,
        quota: u64,
    ) -> Option<QuotaCharge> {
        let added = charge.added_bytes();
        self.update(charge.account, |balance| {
            if usage + balance.in_flight + added <= quota {
                balance.used_reserves.clear();
                charge.reserve = None;
            } else if added > 0 {
                let used = balance.used_reserves.entry(charge.reserve?).or_default();
                *used = Some(*used + added).filter(|used| *used <= OVER_QUOTA_BYTES_MAX)?;
            }
            balance.in_flight += added;
            Some(charge)
        })
    }

    /// Records that a change is no longer in flight. Its bytes are returned to the reserve if a change that adds bytes
    /// was rejected or one that frees bytes was applied, but not if the result is unknown.
    pub(crate) fn settle(&mut self, charge: QuotaCharge, is_applied: Option<bool>) {
        let is_refunded = is_applied == Some(charge.bytes < 0);
        self.update(charge.account, |balance| {
            balance.in_flight -= charge.added_bytes();
            if is_refunded
                && let Some(used) = charge
                    .reserve
                    .and_then(|reserve| balance.used_reserves.get_mut(&reserve))
            {
                *used = used.saturating_sub(charge.bytes.unsigned_abs());
            }
        });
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

    fn update<T>(
        &mut self,
        account: AccountId,
        apply_change: impl FnOnce(&mut AccountBalance) -> T,
    ) -> T {
        let mut balance = self.balances.remove(&account).unwrap_or_default();
        let result = apply_change(&mut balance);
        if balance != AccountBalance::default() {
            self.balances.insert(account, balance);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE_RESERVE: i64 = OVER_QUOTA_BYTES_MAX.cast_signed();

    fn charge(bytes: i64, reserve: Option<Reserve>) -> QuotaCharge {
        QuotaCharge {
            account: AccountId::DEFAULT,
            bytes,
            reserve,
        }
    }

    /// Makes a change in an account that is far above its quota. Returns whether it was allowed.
    fn apply_change(
        ledger: &mut QuotaLedger,
        bytes: i64,
        reserve: Reserve,
        is_applied: Option<bool>,
    ) -> bool {
        let admitted = ledger.try_reserve(charge(bytes, Some(reserve)), 1 << 40, 100);
        admitted
            .map(|charge| ledger.settle(charge, is_applied))
            .is_some()
    }

    #[test]
    fn changes_in_flight_count_against_the_quota() {
        let mut ledger = QuotaLedger::default();
        let first = ledger.try_reserve(charge(60, None), 40, 100).unwrap();
        assert!(ledger.try_reserve(charge(1, None), 40, 100).is_none());
        ledger.settle(first, Some(false));
        assert!(ledger.balances.is_empty());
    }

    #[test]
    fn exhausted_reserve_still_allows_changes_that_use_another_reserve_or_free_bytes() {
        let ledger = &mut QuotaLedger::default();
        assert!(apply_change(
            ledger,
            WHOLE_RESERVE,
            Reserve::NewIdentities,
            Some(true)
        ));
        assert!(!apply_change(ledger, 1, Reserve::NewIdentities, Some(true)));
        assert!(apply_change(
            ledger,
            1,
            Reserve::IdentityUpdates,
            Some(true)
        ));
        assert!(ledger.try_reserve(charge(-1, None), 1 << 40, 100).is_some());
    }

    #[test]
    fn quota_reserve_is_refunded_only_when_an_increase_is_rejected_or_a_decrease_is_applied() {
        let ledger = &mut QuotaLedger::default();
        assert!(apply_change(
            ledger,
            WHOLE_RESERVE,
            Reserve::Workers,
            Some(false)
        ));
        assert!(apply_change(ledger, WHOLE_RESERVE, Reserve::Workers, None));
        for is_applied in [None, Some(false), Some(true)] {
            assert!(apply_change(ledger, -10, Reserve::Workers, is_applied));
            assert_eq!(
                apply_change(ledger, 10, Reserve::Workers, Some(true)),
                is_applied == Some(true)
            );
        }
    }
}
