//! Decides which writes a node rejects as its memory or its disk fills.

use std::collections::BTreeMap;

use levada_types::AccountId;

/// How full a node's memory or disk is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Everything is accepted.
    #[default]
    Normal,
    /// Everything is accepted, and the operator is warned.
    Warning,
    /// The [`heaviest_accounts`] cannot add data.
    Limited,
    /// No account can add data.
    Full,
    /// Deliveries and consumers' checkpoints pause too.
    Exhausted,
}

/// On whose behalf a write would enlarge a node's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// New data of an account, or data that all accounts share.
    New(Option<AccountId>),
    /// A write that consumers, administrators or data that was already accepted depend on.
    Essential,
}

impl Level {
    /// Every level, from the lowest to the highest.
    pub const ALL: [Self; 5] = [
        Self::Normal,
        Self::Warning,
        Self::Limited,
        Self::Full,
        Self::Exhausted,
    ];

    /// The level with this index in [`Self::ALL`], or the highest.
    pub fn from_number(number: u32) -> Self {
        *Self::ALL.get(number as usize).unwrap_or(&Self::Exhausted)
    }

    /// The name in reports.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Normal => "normal",
            Self::Warning => "warning",
            Self::Limited => "limited",
            Self::Full => "full",
            Self::Exhausted => "exhausted",
        }
    }

    /// Whether a node rejects a write. `heaviest` has the numbers of its [`heaviest_accounts`].
    pub fn rejects(self, demand: Demand, heaviest: &[u64]) -> bool {
        match (self, demand) {
            (Self::Exhausted, _) | (Self::Full, Demand::New(_)) => true,
            (Self::Limited, Demand::New(Some(account))) => heaviest.contains(&account.number()),
            _ => false,
        }
    }
}

/// The numbers of the accounts that are rejected first: the one that uses the most, and those that use more than the
/// `left` bytes that remain until all are rejected.
pub fn heaviest_accounts(usage: &BTreeMap<AccountId, u64>, left: u64) -> Vec<u64> {
    let largest = usage
        .iter()
        .max_by_key(|(_, bytes)| **bytes)
        .map(|(account, _)| account);
    let heavy = usage
        .iter()
        .filter(|(account, bytes)| Some(*account) == largest || **bytes > left);
    heavy.map(|(account, _)| account.number()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejections_start_with_the_heaviest_accounts() {
        let account = |number| AccountId::from_number(number).unwrap();
        let usage = [(1, 10), (2, 500), (3, 200)]
            .map(|(number, bytes)| (account(number), bytes))
            .into();
        assert_eq!(heaviest_accounts(&usage, 1_000), [2]);
        assert_eq!(heaviest_accounts(&usage, 100), [2, 3]);
        let demands = [
            Demand::New(Some(account(2))),
            Demand::New(Some(account(1))),
            Demand::Essential,
        ];
        let first_rejected = demands.map(|demand| {
            Level::ALL
                .into_iter()
                .find(|level| level.rejects(demand, &[2]))
        });
        assert_eq!(
            first_rejected,
            [Level::Limited, Level::Full, Level::Exhausted].map(Some)
        );
    }
}
