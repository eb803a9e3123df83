//! Reports accounts that are throttled or close to their storage or metadata quota.

use levada_admin_model::quotas::{AccountQuotas, Quota, QuotaList};
use levada_cluster::Finding;

const WARNING_PERCENT: u64 = 90;
/// Further findings are summarized.
const FINDINGS_MAX: usize = 20;

/// Checks the response of `quotas/list`.
pub fn check_quotas(list: &QuotaList) -> Vec<Finding> {
    let mut all = Quota::ALL.into_iter().flat_map(|quota| {
        list.accounts
            .iter()
            .filter_map(move |account| finding(account, quota))
    });
    let mut findings: Vec<_> = all.by_ref().take(FINDINGS_MAX).collect();
    if let more @ 1.. = all.count() {
        findings.push(Finding::note(format!(
            "{more} more quota warnings are not shown; see `levada quotas list`"
        )));
    }
    findings
}

fn finding(AccountQuotas { account, quotas }: &AccountQuotas, quota: Quota) -> Option<Finding> {
    let (status, name) = (quotas[quota], quota.name());
    let problem = if quota.is_capacity() {
        let percent = status
            .usage?
            .saturating_mul(100)
            .checked_div(status.limit?)?;
        let what = if quota == Quota::StoredBytes {
            "data"
        } else {
            "unused resources"
        };
        (percent >= WARNING_PERCENT).then(|| {
            format!(
                "uses {percent}% of its {name} quota, and writes are rejected at 100%; delete {what}"
            )
        })
    } else {
        status
            .throttled
            .then(|| format!("exceeded its {name} quota in the last minute; reduce its load"))
    }?;
    Some(Finding::warning(format!(
        "account {account} {problem}, or run `levada quotas set {account} --{} LIMIT`",
        name.replace('_', "-")
    )))
}
