//! The routes whose last delivery failed. Nodes merge their entries, and the latest entry of a route wins.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher as _;

use serde::{Deserialize, Serialize};

/// How long a failure is shown without a further attempt. It exceeds the longest delay between the retries of an event.
const FAILURE_TTL_MS: u64 = 600_000;
/// How long a recovery is retained to override the failures that peers still report.
const RECOVERY_TTL_MS: u64 = 60_000;
/// The age from which a failure can be evicted.
const IDLE_MS: u64 = 30_000;
const ROUTES_MAX: usize = 16_384;
const ACCOUNT_ROUTES_MAX: usize = 1_024;
/// An account's limit once the table is half full, so that a few accounts cannot fill it.
const ACCOUNT_ROUTES_MIN: usize = 16;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) account: u64,
    pub(super) source: String,
    pub(super) target: String,
    pub(super) at_ms: u64,
    /// `None` after a recovery.
    pub(super) error: Option<String>,
    #[serde(skip)]
    pub(super) origin: Origin,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Origin {
    #[default]
    Peer,
    Unreported,
    Reported,
}

#[derive(Default)]
pub(super) struct Table {
    /// By source and target.
    routes: BTreeMap<String, BTreeMap<String, Entry>>,
    counts: BTreeMap<u64, usize>,
    len: usize,
    /// When routes without an entry last succeeded here, by hash. A peer's earlier failure can arrive afterwards.
    successes: HashMap<u64, u64>,
    /// Recoveries and evictions that have no entry here. Peers may have one, so the next report includes them.
    cleared: Vec<Entry>,
}

impl Table {
    pub(super) fn targets(&self, source: &str) -> Option<&BTreeMap<String, Entry>> {
        self.routes.get(source)
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.routes.values().flat_map(BTreeMap::values)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.len == 0 && self.cleared.is_empty()
    }

    fn hash(&self, source: &str, target: &str) -> u64 {
        self.successes.hasher().hash_one((source, target))
    }

    pub(super) fn record_success(&mut self, source: &str, target: &str, at_ms: u64) {
        if self.successes.len() >= ROUTES_MAX {
            self.successes.clear();
        }
        self.successes.insert(self.hash(source, target), at_ms);
    }

    /// Adds a peer's entry. A failure that preceded a success on this node becomes a recovery.
    pub(super) fn merge(&mut self, mut entry: Entry) {
        let known = self
            .targets(&entry.source)
            .and_then(|targets| targets.get(&entry.target));
        if entry.error.is_some()
            && known.is_none_or(|known| known.at_ms < entry.at_ms)
            && let Some(&at_ms) = self.successes.get(&self.hash(&entry.source, &entry.target))
            && at_ms > entry.at_ms
        {
            (entry.at_ms, entry.error, entry.origin) = (at_ms, None, Origin::Unreported);
        }
        self.insert(entry);
    }

    pub(super) fn insert(&mut self, mut entry: Entry) {
        if let Some(known) = self
            .routes
            .get_mut(&entry.source)
            .and_then(|targets| targets.get_mut(&entry.target))
        {
            // A local result is later than any that this node already has, whatever the clocks say.
            if entry.origin != Origin::Peer {
                let must_override = known.origin != Origin::Unreported;
                entry.at_ms = entry.at_ms.max(known.at_ms + u64::from(must_override));
            }
            if entry.origin != Origin::Peer || entry.at_ms > known.at_ms {
                *known = entry;
            }
            return;
        }
        if !self.is_full(entry.account) {
            self.len += 1;
            *self.counts.entry(entry.account).or_default() += 1;
            self.routes
                .entry(entry.source.clone())
                .or_default()
                .insert(entry.target.clone(), entry);
        } else if entry.origin != Origin::Peer
            && entry.error.is_none()
            && self.cleared.len() < ROUTES_MAX
        {
            self.cleared.push(entry);
        }
    }

    /// Whether the table accepts no further route of this account.
    fn is_full(&self, account: u64) -> bool {
        let limit = if self.len < ROUTES_MAX / 2 {
            ACCOUNT_ROUTES_MAX
        } else {
            ACCOUNT_ROUTES_MIN
        };
        self.len >= ROUTES_MAX || self.counts.get(&account).is_some_and(|n| *n >= limit)
    }

    /// Removes old entries. A full account also loses a few idle ones, so that its deleted routes do not hide a new failure.
    pub(super) fn expire(&mut self, now_ms: u64) {
        let full = self.counts.iter().filter(|(id, _)| self.is_full(**id));
        let mut evictions: BTreeMap<_, _> = full.map(|(id, n)| (*id, n.div_ceil(8))).collect();
        self.counts.clear();
        self.routes.retain(|_, targets| {
            targets.retain(|_, entry| {
                if now_ms.saturating_sub(entry.at_ms) >= IDLE_MS
                    && let Some(left @ 1..) = evictions.get_mut(&entry.account)
                {
                    *left -= 1;
                    // Without the entry, this node would not report the route's next success.
                    if entry.origin != Origin::Peer && entry.error.take().is_some() {
                        entry.at_ms += 1;
                        self.cleared.push(entry.clone());
                    }
                    return false;
                }
                now_ms.saturating_sub(entry.at_ms)
                    < if entry.error.is_some() {
                        FAILURE_TTL_MS
                    } else {
                        RECOVERY_TTL_MS
                    }
            });
            for entry in targets.values() {
                *self.counts.entry(entry.account).or_default() += 1;
            }
            !targets.is_empty()
        });
        self.len = self.counts.values().sum();
    }

    /// This node's results: all of them, or only the new ones.
    pub(super) fn report(&mut self, is_full: bool) -> Vec<Entry> {
        let entries = self.routes.values_mut().flat_map(BTreeMap::values_mut);
        let due = entries.filter(|entry| {
            entry.origin == Origin::Unreported || (is_full && entry.origin == Origin::Reported)
        });
        due.map(|entry| {
            entry.origin = Origin::Reported;
            entry.clone()
        })
        .chain(std::mem::take(&mut self.cleared))
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(account: u64, target: usize, at_ms: u64) -> Entry {
        Entry {
            account,
            source: account.to_string(),
            target: target.to_string(),
            at_ms,
            error: Some("denied".to_owned()),
            origin: Origin::Peer,
        }
    }

    #[test]
    fn a_full_table_leaves_no_outdated_failure_on_a_peer() {
        let (mut full, mut peer) = (Table::default(), Table::default());
        let local = |target, at_ms| Entry {
            origin: Origin::Unreported,
            ..failure(1, target, at_ms)
        };
        let failing_after_report = |from: &mut Table, to: &mut Table| {
            for entry in from.report(false) {
                to.merge(Entry {
                    origin: Origin::Peer,
                    ..entry
                });
            }
            to.entries().filter(|entry| entry.error.is_some()).count()
        };
        full.insert(local(0, 0));
        (1..ACCOUNT_ROUTES_MAX).for_each(|target| full.insert(failure(1, target, IDLE_MS)));
        peer.insert(local(9_999, 0));
        assert_eq!(failing_after_report(&mut full, &mut peer), 2);

        full.record_success("1", "9999", 1);
        failing_after_report(&mut peer, &mut full);
        assert_eq!(failing_after_report(&mut full, &mut peer), 1);

        full.expire(IDLE_MS);
        assert_eq!(failing_after_report(&mut full, &mut peer), 0);
    }

    #[test]
    fn a_recovery_overrides_a_repeated_report_from_a_faster_clock() {
        let mut table = Table::default();
        table.insert(failure(1, 0, 500));
        table.insert(Entry {
            error: None,
            origin: Origin::Unreported,
            ..failure(1, 0, 400)
        });
        table.insert(failure(1, 0, 500));
        assert!(matches!(
            table.report(false)[..],
            [Entry {
                at_ms: 501,
                error: None,
                ..
            }]
        ));
        assert_eq!(
            (table.report(false).len(), table.report(true).len()),
            (0, 1)
        );
    }

    #[test]
    fn a_failure_that_is_reported_after_a_later_success_is_cleared() {
        let mut table = Table::default();
        table.record_success("1", "0", 600);
        table.merge(failure(1, 0, 500));
        assert!(matches!(
            table.report(false)[..],
            [Entry {
                at_ms: 600,
                error: None,
                ..
            }]
        ));
        table.merge(failure(1, 0, 700));
        assert!(table.targets("1").unwrap()["0"].error.is_some());
    }

    #[test]
    fn idle_entries_of_a_full_account_make_space_for_a_new_failure() {
        let mut table = Table::default();
        (0..ACCOUNT_ROUTES_MAX).for_each(|target| table.insert(failure(1, target, 0)));
        for (now_ms, is_stored) in [(IDLE_MS - 1, false), (IDLE_MS, true)] {
            table.expire(now_ms);
            table.insert(failure(1, 9_999, now_ms));
            assert_eq!(table.targets("1").unwrap().contains_key("9999"), is_stored);
        }
        assert!(table.len > ACCOUNT_ROUTES_MAX / 2);
    }

    #[test]
    fn busy_accounts_leave_space_for_others_until_their_entries_expire() {
        let mut table = Table::default();
        for account in 0..20 {
            (0..2 * ACCOUNT_ROUTES_MAX)
                .for_each(|target| table.insert(failure(account, target, 0)));
        }
        assert_eq!(table.targets("0").unwrap().len(), ACCOUNT_ROUTES_MAX);
        assert_eq!(table.targets("19").unwrap().len(), ACCOUNT_ROUTES_MIN);
        table.expire(FAILURE_TTL_MS);
        assert!(table.is_empty());
    }
}
