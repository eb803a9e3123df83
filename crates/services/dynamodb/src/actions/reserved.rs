//! Settings that are stored among a table's tags. Their keys start with `aws:`, which callers cannot use.

use levada_broker::Table;

/// The tag that holds the encryption key.
pub(super) const KEY: &str = "aws:levada:encryption-key";
/// The tag that holds the policy.
pub(super) const POLICY: &str = "aws:levada:policy";

/// Whether a tag key is reserved for a setting.
pub(super) fn is_reserved(tag: &str) -> bool {
    [KEY, POLICY].contains(&tag)
}

/// The policy that is attached to a table.
pub(crate) fn policy_of_table(table: &Table) -> Option<&str> {
    table.row.tags.get(POLICY).map(String::as_str)
}
