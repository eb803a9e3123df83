//! The Prometheus metrics of quotas.

use std::cmp::Reverse;

use levada_host::prometheus::Page;
use levada_host::quotas::{AccountUsage, Quota, Quotas};

/// Accounts that are exported. Throttled accounts come first, then those closest to a limit.
const ACCOUNTS_MAX: usize = 1_000;

type Sample = fn(&AccountUsage, Quota) -> Option<u64>;

const FAMILIES: [(&str, &str, &str, Sample); 3] = [
    (
        "levada_quota_limit",
        "gauge",
        "The effective limit of an account",
        |usage, quota| usage.status[quota].limit,
    ),
    (
        "levada_quota_usage",
        "gauge",
        "The cluster-wide usage of an account",
        |usage, quota| usage.status[quota].usage,
    ),
    (
        "levada_quota_throttled_total",
        "counter",
        "Requests that this node rejected because of a quota",
        |usage, quota| Some(usage.throttled[quota]),
    ),
];

pub(crate) fn write_metrics(page: &mut Page, quotas: &Quotas) {
    let accounts = quotas.accounts().into_iter();
    let mut accounts: Vec<_> = accounts
        .map(|account| (account, quotas.usage(account)))
        .collect();
    accounts.sort_by_cached_key(|(_, usage)| Reverse(pressure(usage)));
    accounts.truncate(ACCOUNTS_MAX);
    for (name, kind, help, sample) in FAMILIES {
        page.family(name, kind, help);
        for (account, usage) in &accounts {
            for quota in Quota::ALL {
                if let Some(value) = usage.status[quota].limit.and(sample(usage, quota)) {
                    page.line(
                        name,
                        &[("account", account), ("quota", &quota.name())],
                        value,
                    );
                }
            }
        }
    }
}

/// Whether the account is throttled, and its usage in percent of a limit.
fn pressure(usage: &AccountUsage) -> Option<(bool, u64)> {
    let of_quota = |quota: Quota| {
        let status = usage.status[quota];
        Some((
            status.throttled,
            status
                .usage?
                .saturating_mul(100)
                .checked_div(status.limit?)?,
        ))
    };
    Quota::ALL.into_iter().filter_map(of_quota).max()
}
