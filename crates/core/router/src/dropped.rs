//! Counts the records that expired or were discarded before they were delivered.
//!
//! `/metrics` and `levada doctor` report these counts. They are stored only in memory, and reset when a node restarts.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The maximum number of per-resource counters. Further resources share [`OTHER_RESOURCES_LABEL`].
const COUNTERS_MAX: usize = 1_000;
/// The per-account limit on counters that applies once half of all counters are in use, so that one account cannot
/// exhaust them.
const GUARANTEED_ACCOUNT_COUNTERS: usize = 10;
/// The `resource` label of the shared counter for resources that exceed the limits on counters.
const OTHER_RESOURCES_LABEL: &str = "other";

/// Why a record was discarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DropReason {
    /// The record's retention period or maximum age ended before it was delivered.
    Expired,
    /// Every delivery attempt failed, and no failure destination is configured.
    RetriesExhausted,
    /// The destination can never accept the record, or no longer exists.
    Rejected,
    /// A bounded buffer was full.
    Overflow,
    /// The target Lambda function has a reserved concurrency of zero, so it was not invoked.
    ZeroConcurrency,
}

impl DropReason {
    /// The value of the metric's `reason` label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::RetriesExhausted => "retries_exhausted",
            Self::Rejected => "rejected",
            Self::Overflow => "overflow",
            Self::ZeroConcurrency => "zero_concurrency",
        }
    }
}

/// The records of one resource that this node discarded for one reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dropped {
    /// The service's name as in ARNs, such as `firehose`.
    pub service: &'static str,
    /// The resource's ARN.
    pub resource: String,
    /// Why the records were discarded.
    pub reason: DropReason,
    /// The number of records discarded since the node started.
    pub count: u64,
    /// When the latest record was discarded, in milliseconds since the epoch.
    pub last_at_ms: u64,
}

impl Dropped {
    /// The account in the resource's ARN, or an empty string.
    pub fn account(&self) -> &str {
        self.resource.split(':').nth(4).unwrap_or_default()
    }
}

#[derive(Default)]
struct Counters {
    all: BTreeMap<(&'static str, String, DropReason), Dropped>,
    /// The number of counters of each account.
    by_account: BTreeMap<String, usize>,
}

impl Counters {
    /// Reserves a new counter for an account, if the limits allow it.
    fn reserve(&mut self, account: &str) -> bool {
        if self.all.len() >= COUNTERS_MAX {
            return false;
        }
        let account_count = self.by_account.entry(account.to_owned()).or_default();
        let is_allowed =
            self.all.len() < COUNTERS_MAX / 2 || *account_count < GUARANTEED_ACCOUNT_COUNTERS;
        *account_count += usize::from(is_allowed);
        is_allowed
    }
}

/// A node's counters of discarded records.
#[derive(Default)]
pub struct DropCounters(Mutex<Counters>);

impl DropCounters {
    fn lock(&self) -> MutexGuard<'_, Counters> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds discarded records to the counter of their resource and reason.
    pub fn add(&self, mut dropped: Dropped) {
        let key = |dropped: &Dropped| (dropped.service, dropped.resource.clone(), dropped.reason);
        let mut counters = self.lock();
        if !counters.all.contains_key(&key(&dropped)) && !counters.reserve(dropped.account()) {
            dropped.resource = OTHER_RESOURCES_LABEL.to_owned();
        }
        let before = counters
            .all
            .get(&key(&dropped))
            .map_or(0, |known| known.count);
        dropped.count = dropped.count.saturating_add(before);
        counters.all.insert(key(&dropped), dropped);
    }

    /// All counters.
    pub fn all(&self) -> Vec<Dropped> {
        self.lock().all.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arn(account: usize, queue: usize) -> String {
        format!("arn:aws:sqs:us-east-1:{account}:{queue}")
    }

    #[test]
    fn one_account_cannot_use_all_drop_counters() {
        let counters = DropCounters::default();
        for resource in (0..2 * COUNTERS_MAX).map(|n| arn(1, n)).chain([arn(2, 0)]) {
            counters.add(Dropped {
                service: "sqs",
                resource,
                reason: DropReason::Expired,
                count: 1,
                last_at_ms: 0,
            });
        }
        assert!(counters.all().iter().any(|d| d.resource == arn(2, 0)));
    }

    #[test]
    fn resources_beyond_the_limit_share_one_counter() {
        let counters = DropCounters::default();
        for resource in (0..COUNTERS_MAX + 5).chain([0]) {
            counters.add(Dropped {
                service: "sqs",
                resource: arn(resource, resource),
                reason: DropReason::Expired,
                count: 2,
                last_at_ms: 0,
            });
        }
        let all = counters.all();
        let count = |resource: &str| all.iter().find(|d| d.resource == resource).unwrap().count;
        assert_eq!(all.len(), COUNTERS_MAX + 1);
        assert_eq!(
            (
                count(&arn(0, 0)),
                count(&arn(1, 1)),
                count(OTHER_RESOURCES_LABEL)
            ),
            (4, 2, 10)
        );
    }
}
