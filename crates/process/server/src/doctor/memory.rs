//! Findings about a member's memory.

use levada_admin_model::report::{Capacity, MemoryUse};

use super::Finding;

/// The entries of each list that a finding names.
const NAMED_MAX: usize = 3;

fn largest(uses: &[MemoryUse]) -> String {
    let named = uses
        .iter()
        .take(NAMED_MAX)
        .map(|used| format!("{} ({} MiB)", used.name, used.bytes.div_ceil(1 << 20)));
    Vec::from_iter(named).join(", ")
}

pub(super) fn finding(node: &str, capacity: &Capacity) -> Option<Finding> {
    let effect = match capacity.memory_level.as_str() {
        "normal" => return None,
        "warning" => "Writes are rejected from 80%".to_owned(),
        "limited" => format!(
            "Writes of account {} are rejected",
            capacity.heaviest_accounts.join(", ")
        ),
        "full" => "Writes of all accounts are rejected".to_owned(),
        _ => "All writes are rejected, and deliveries are paused".to_owned(),
    };
    let text = format!(
        "the memory of {node} is nearly full: its state takes {}% of the {} MiB that it may, and the process {} of {} MiB. {effect}. \
         Largest uses: {}. Accounts: {}. Resources: {}. Consume or delete data, or give the node more memory (docs/operations/capacity.md)",
        capacity.state_bytes * 100 / capacity.state_limit_bytes.max(1),
        capacity.state_limit_bytes >> 20,
        capacity.resident_bytes >> 20,
        capacity.limit_bytes >> 20,
        largest(&capacity.uses),
        largest(&capacity.accounts),
        largest(&capacity.resources),
    );
    Some(if capacity.memory_level == "warning" {
        Finding::warning(text)
    } else {
        Finding::problem(text)
    })
}
