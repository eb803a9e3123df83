//! Decides whether a change fits an account's metadata quota or one of its reserves. It performs no I/O.

use std::collections::BTreeMap;

use levada_types::AccountId;

/// The size of each [`Reserve`]: the bytes that a node lets an account add after it has reached its quota. Only growth
/// after that point counts, so an account that is far above its quota can still use its reserves.
const RESERVE_BYTES: u64 = 4 * 1024 * 1024;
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
pub(crate) struct Charge {
    pub(crate) account: AccountId,
    /// The bytes that the change adds; negative if it frees memory.
    pub(crate) bytes: i64,
    /// The allowance beyond the quota that the change may use or refill. It is cleared if the change fits the quota.
    pub(crate) reserve: Option<Reserve>,
}

impl Charge {
    fn added_bytes(self) -> u64 {
        self.bytes.max(0).unsigned_abs()
    }
}

#[derive(Default, PartialEq)]
struct Balance {
    in_flight: u64,
    used_reserves: BTreeMap<Reserve, u64>,
}

#[derive(Default)]
pub(crate) struct Ledger {
    balances: BTreeMap<AccountId, Balance>,
    rejections: BTreeMap<AccountId, u64>,
}

impl Ledger {
    /// Reserves quota for a change. Returns the charge to pass to [`Self::settle`], or `None` if it does not fit.
    pub(crate) fn admit(&mut self, mut charge: Charge, usage: u64, quota: u64) -> Option<Charge> {
        let added = charge.added_bytes();
        self.update(charge.account, |balance| {
            if usage + balance.in_flight + added <= quota {
                balance.used_reserves.clear();
                charge.reserve = None;
            } else if added > 0 {
                let used = balance.used_reserves.entry(charge.reserve?).or_default();
                *used = Some(*used + added).filter(|used| *used <= RESERVE_BYTES)?;
            }
            balance.in_flight += added;
            Some(charge)
        })
    }

    /// Records that a change is no longer in flight. Its bytes are returned to the reserve if a change that adds bytes
    /// was rejected or one that frees bytes was applied, but not if the result is unknown.
    pub(crate) fn settle(&mut self, charge: Charge, is_applied: Option<bool>) {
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

    fn update<T>(&mut self, account: AccountId, change: impl FnOnce(&mut Balance) -> T) -> T {
        let mut balance = self.balances.remove(&account).unwrap_or_default();
        let result = change(&mut balance);
        if balance != Balance::default() {
            self.balances.insert(account, balance);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE_RESERVE: i64 = RESERVE_BYTES.cast_signed();

    fn charge(bytes: i64, reserve: Option<Reserve>) -> Charge {
        Charge {
            account: AccountId::DEFAULT,
            bytes,
            reserve,
        }
    }

    /// Makes a change in an account that is far above its quota. Returns whether it was allowed.
    fn change(ledger: &mut Ledger, bytes: i64, reserve: Reserve, is_applied: Option<bool>) -> bool {
        let admitted = ledger.admit(charge(bytes, Some(reserve)), 1 << 40, 100);
        admitted
            .map(|charge| ledger.settle(charge, is_applied))
            .is_some()
    }

    #[test]
    fn changes_in_flight_count_against_the_quota() {
        let mut ledger = Ledger::default();
        let first = ledger.admit(charge(60, None), 40, 100).unwrap();
        assert!(ledger.admit(charge(1, None), 40, 100).is_none());
        ledger.settle(first, Some(false));
        assert!(ledger.balances.is_empty());
    }

    #[test]
    fn exhausted_reserve_still_allows_changes_that_use_another_reserve_or_free_bytes() {
        let ledger = &mut Ledger::default();
        assert!(change(
            ledger,
            WHOLE_RESERVE,
            Reserve::NewIdentities,
            Some(true)
        ));
        assert!(!change(ledger, 1, Reserve::NewIdentities, Some(true)));
        assert!(change(ledger, 1, Reserve::IdentityUpdates, Some(true)));
        assert!(ledger.admit(charge(-1, None), 1 << 40, 100).is_some());
    }

    #[test]
    fn quota_reserve_is_refunded_only_when_an_increase_is_rejected_or_a_decrease_is_applied() {
        let ledger = &mut Ledger::default();
        assert!(change(ledger, WHOLE_RESERVE, Reserve::Workers, Some(false)));
        assert!(change(ledger, WHOLE_RESERVE, Reserve::Workers, None));
        for is_applied in [None, Some(false), Some(true)] {
            assert!(change(ledger, -10, Reserve::Workers, is_applied));
            assert_eq!(
                change(ledger, 10, Reserve::Workers, Some(true)),
                is_applied == Some(true)
            );
        }
    }
}
