//! Runs users' expressions: regular expressions, patterns, templates and queries (ADR 74).
//!
//! Matching needs a [`Budget`], which a service gets only from [`Expressions`]; Clippy bans other ways. Cheap work runs on the
//! calling thread. Costly work runs on a thread with a low priority, in one of a few slots that accounts share fairly.
//!
//! A job may borrow from its caller. In return, the other futures of the calling task pause while it runs.
#![allow(
    clippy::disallowed_methods,
    reason = "this module is the permitted caller"
)]

mod background;
mod json_path;
mod regex;
mod regex_source;
mod schedule;

use std::sync::Arc;

use levada_broker::RouteError;
use levada_policy::work::WORK_MAX;

pub use levada_policy::work::{Budget, WorkLimitExceeded};
use levada_types::AccountId;
use tokio::task::yield_now;

pub use self::json_path::JsonPath;
pub use self::regex::{Regex, RegexError};
pub use self::schedule::Schedule;
use crate::fair::JobSlots;

/// Concurrent jobs on a node. One job can need about 100 MiB.
const SLOTS: usize = 4;
/// Work on an async thread. Starting a job costs about as much.
const INLINE_WORK_MAX: u64 = 200_000;
/// Input that is processed on an async thread in linear time.
const INLINE_BYTES_MAX: usize = 16 * 1024;
/// The same for input that is only converted to or from JSON, which takes far less time for each byte.
const INLINE_ENCODING_BYTES_MAX: usize = 256 * 1024;
/// After this much work, a batch releases its slot.
const SLICE_WORK_MAX: u64 = 50_000_000;

/// The evaluator of a node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Expressions(Arc<JobSlots>);

impl Expressions {
    pub(crate) fn new() -> Self {
        Self(Arc::new(JobSlots::new(SLOTS)))
    }

    /// Runs a job whose work is bounded in another way than by a [`Budget`].
    pub async fn run<T: Send>(&self, account: AccountId, job: impl FnOnce() -> T + Send) -> T {
        let _permit = self.0.acquire(account).await;
        background::run(job)
    }

    /// Runs a job whose work is linear in `bytes`.
    pub async fn run_sized<T: Send>(
        &self,
        account: AccountId,
        bytes: usize,
        job: impl FnOnce() -> T + Send,
    ) -> T {
        if bytes <= INLINE_BYTES_MAX {
            job()
        } else {
            self.run(account, job).await
        }
    }

    /// Runs a job that encodes or decodes `bytes`, without evaluating an expression.
    pub async fn run_encoding<T: Send>(
        &self,
        account: AccountId,
        bytes: usize,
        job: impl FnOnce() -> T + Send,
    ) -> T {
        if bytes <= INLINE_ENCODING_BYTES_MAX {
            job()
        } else {
            self.run(account, job).await
        }
    }

    /// Runs a request's job once, with a full budget.
    ///
    /// # Errors
    /// The account has too many jobs in progress.
    pub async fn run_metered<T: Send>(
        &self,
        account: AccountId,
        job: impl FnOnce(&Budget) -> T + Send,
    ) -> Result<Result<T, WorkLimitExceeded>, RouteError> {
        let _permit = self.0.admit(account).await?;
        Ok(background::run(|| Budget::run(WORK_MAX, job)))
    }

    /// Like [`Self::run_metered`], for a job that is usually cheap. The job is first tried on the calling thread, so it must
    /// charge all its work to the budget and have no side effects.
    ///
    /// # Errors
    /// The account has too many jobs in progress.
    pub async fn evaluate<T: Send>(
        &self,
        account: AccountId,
        job: impl Fn(&Budget) -> T + Send,
    ) -> Result<Result<T, WorkLimitExceeded>, RouteError> {
        match Budget::run(INLINE_WORK_MAX, &job) {
            Ok(result) => Ok(Ok(result)),
            Err(WorkLimitExceeded) => self.run_metered(account, job).await,
        }
    }

    /// Applies a worker's filter to acknowledged records, and returns whether each passes. A record that exceeds the work
    /// limit might match, so it passes.
    pub async fn filter<R: Sync>(
        &self,
        account: AccountId,
        records: &[R],
        passes: impl Fn(&R, &Budget) -> bool + Sync,
    ) -> Vec<bool> {
        let inline = Budget::run(INLINE_WORK_MAX, |budget| {
            let affordable = records.iter().take_while(|_| !budget.is_exhausted());
            (
                affordable.map(|record| passes(record, budget)).collect(),
                budget.spent(),
            )
        });
        if let Ok((results, work)) = inline {
            // A worker may call this in a loop that never waits.
            if work > INLINE_WORK_MAX / 10 {
                yield_now().await;
            }
            return results;
        }
        let mut results = Vec::with_capacity(records.len());
        while results.len() < records.len() {
            let rest = &records[results.len()..];
            results.extend(
                self.run(account, || filter_slice(account, rest, &passes))
                    .await,
            );
            yield_now().await;
        }
        results
    }
}

/// Filters at least one record.
fn filter_slice<R>(
    account: AccountId,
    records: &[R],
    passes: &dyn Fn(&R, &Budget) -> bool,
) -> Vec<bool> {
    let (mut results, mut total) = (Vec::new(), 0);
    for record in records {
        let result = Budget::run(WORK_MAX, |budget| (passes(record, budget), budget.spent()));
        let (is_match, work) = result.unwrap_or_else(|_| {
            tracing::warn!(%account, "a filter exceeded the work limit; the record is delivered");
            (true, WORK_MAX)
        });
        results.push(is_match);
        total += work;
        if total > SLICE_WORK_MAX {
            break;
        }
    }
    results
}

/// Evaluates on the calling thread, for optional work that has its own small limit.
pub(crate) fn evaluate_within<T>(
    limit: u64,
    job: impl FnOnce(&Budget) -> T,
) -> Result<T, WorkLimitExceeded> {
    Budget::run(limit, job)
}

/// Evaluates on the calling thread, for a command that runs without a node.
///
/// # Errors
/// The job exceeds the work limit.
pub fn evaluate_offline<T>(job: impl FnOnce(&Budget) -> T) -> Result<T, WorkLimitExceeded> {
    Budget::run(WORK_MAX, job)
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn only_cheap_work_runs_on_the_calling_thread() {
        let (expressions, caller) = (Expressions::new(), thread::current().id());
        for (work, is_inline) in [
            (INLINE_WORK_MAX, Ok(true)),
            (WORK_MAX, Ok(false)),
            (WORK_MAX + 1, Err(WorkLimitExceeded)),
        ] {
            let job =
                |budget: &Budget| budget.spend(work as usize) && thread::current().id() == caller;
            assert_eq!(
                expressions.evaluate(AccountId::DEFAULT, job).await,
                Ok(is_inline)
            );
        }
    }

    #[tokio::test]
    async fn a_record_over_the_limit_passes_and_does_not_affect_the_others() {
        let records = [
            (1, true),
            (WORK_MAX + 1, false),
            (WORK_MAX, false),
            (1, false),
        ];
        let passes = |&(work, is_match): &(u64, bool), budget: &Budget| {
            budget.spend(work as usize) && is_match
        };
        let results = Expressions::new()
            .filter(AccountId::DEFAULT, &records, passes)
            .await;
        assert_eq!(results, [true, true, false, false]);
    }
}
