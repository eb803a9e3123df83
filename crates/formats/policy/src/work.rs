//! Limits the work of evaluating a user's expression. A unit is roughly a nanosecond of CPU time.

use std::cell::Cell;

use thiserror::Error;

/// The work of one evaluation.
pub const WORK_MAX: u64 = 500_000_000;
/// The work of compiling one byte of a filter policy or pattern.
const PARSED_BYTE_COST: usize = 32;

/// An evaluation was abandoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("The evaluation exceeds the work limit of {} million steps. Simplify the patterns, or use a smaller input.", WORK_MAX / 1_000_000)]
pub struct WorkLimitExceeded;

/// The work that an evaluation may still do.
///
/// Once it is exhausted, a function that takes it returns promptly with an arbitrary result, which [`Budget::run`] discards.
#[derive(Debug)]
pub struct Budget {
    limit: u64,
    spent: Cell<u64>,
}

impl Budget {
    /// Runs an evaluation on the calling thread. Services use `Host::expressions` instead.
    ///
    /// # Errors
    /// The evaluation needs more than `limit`.
    pub fn run<T>(limit: u64, evaluate: impl FnOnce(&Self) -> T) -> Result<T, WorkLimitExceeded> {
        let budget = Self {
            limit,
            spent: Cell::new(0),
        };
        let result = evaluate(&budget);
        if budget.is_exhausted() {
            Err(WorkLimitExceeded)
        } else {
            Ok(result)
        }
    }

    /// A budget without a limit, for tests.
    pub const fn unlimited() -> Self {
        Self {
            limit: u64::MAX,
            spent: Cell::new(0),
        }
    }

    /// Charges for work that is about to be done. Returns false if it must be skipped.
    #[inline]
    pub fn spend(&self, units: usize) -> bool {
        self.spent.set(self.spent().saturating_add(units as u64));
        !self.is_exhausted()
    }

    /// Like [`Self::spend`], for compiling a filter policy or pattern.
    pub fn spend_on_parsing(&self, text: &str) -> bool {
        self.spend(text.len() * PARSED_BYTE_COST)
    }

    /// The units that have been charged.
    #[inline]
    pub const fn spent(&self) -> u64 {
        self.spent.get()
    }

    /// The units that are left.
    pub const fn remaining(&self) -> u64 {
        self.limit.saturating_sub(self.spent())
    }

    /// Whether the evaluation must stop.
    #[inline]
    pub const fn is_exhausted(&self) -> bool {
        self.spent() > self.limit
    }
}
