//! Validates the accounts and limits that an operator enters.

use levada_admin_model::quotas::{LimitInput, Quota};
use levada_host::quotas::Limit;
use levada_types::AccountId;

/// None stands for the default.
pub(super) fn account(text: &str) -> Result<Option<AccountId>, String> {
    if text.trim().eq_ignore_ascii_case("default") {
        return Ok(None);
    }
    let account = text.trim().replace('-', "").parse();
    account.map(Some).map_err(|_| {
        format!("invalid account {text:?}: specify 12 digits, or `default` for all accounts")
    })
}

pub(super) fn limit(quota: Quota, input: LimitInput) -> Result<Limit, String> {
    let text = match input {
        LimitInput::Number(number) => number.to_string(),
        LimitInput::Text(text) => text,
    };
    let lowercase = text.trim().to_ascii_lowercase();
    if matches!(lowercase.as_str(), "unlimited" | "none" | "off") {
        return Ok(Limit::Unlimited);
    }
    let is_rate = matches!(quota, Quota::RequestsPerSecond | Quota::BytesPerSecond);
    let amount = lowercase
        .strip_suffix("/s")
        .filter(|_| is_rate)
        .unwrap_or(&lowercase);
    let (number, expected) = if quota.is_in_bytes() {
        (
            parse_size::parse_size(amount).ok(),
            "a size from 1 byte to 15 EiB, such as 500MB or 1.5GiB",
        )
    } else {
        (
            amount.replace('_', "").parse().ok(),
            "a positive integer, such as 1000",
        )
    };
    // 0 is ambiguous: it could mean either no limit or no access.
    let limit = number.filter(|number| *number > 0).map(Limit::Max);
    limit.ok_or_else(|| {
        format!(
            "invalid {} limit {text:?}: specify {expected}, or `unlimited`",
            quota.name()
        )
    })
}
