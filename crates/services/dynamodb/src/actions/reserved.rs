//! Settings that are stored among a table's tags. Their keys start with `aws:`, which callers cannot use.

use levada_broker::Table;
use levada_host::encryption::{TABLE_KEY_TAG, TABLE_VERIFIED_KEY_TAG};

/// The tag that holds the policy.
pub(super) const POLICY: &str = "aws:levada:policy";

/// Whether a tag key is reserved for a setting.
pub(super) fn is_reserved(tag: &str) -> bool {
    [TABLE_KEY_TAG, TABLE_VERIFIED_KEY_TAG, POLICY].contains(&tag)
}

/// The policy that is attached to a table.
pub(crate) fn policy_of_table(table: &Table) -> Option<&str> {
    table.row.tags.get(POLICY).map(String::as_str)
}
