//! Limits the memory used to substitute `#name` and `:value` placeholders. Each reference copies its value into the
//! expression.

use levada_types::AttributeValue;
use levada_wire::protocol::tree::{ELEMENT_BYTES, MAP_BYTES};

/// Memory that placeholder substitution may always use, however small the values are.
const EXPANSION_BASE_BYTES: usize = 512 << 10;
/// References to each placeholder that a request's memory budget allows, in addition to `EXPANSION_BASE_BYTES`.
const REFERENCES_PER_VARIABLE_MAX: usize = 4;
/// Maximum memory for all substitutions in a request. It fits one copy of the most memory-intensive 400 KiB item.
const EXPANDED_BYTES_MAX: usize = 96 << 20;

/// Returns the substitution budget for placeholders whose values total `variable_bytes`.
pub(super) fn budget(variable_bytes: usize) -> usize {
    (EXPANSION_BASE_BYTES + REFERENCES_PER_VARIABLE_MAX * variable_bytes).min(EXPANDED_BYTES_MAX)
}

/// The estimated memory of a value, which can be far more than its size as DynamoDB counts it.
pub(super) fn estimate_memory(value: &AttributeValue) -> usize {
    let content = match value {
        AttributeValue::L(list) => list.iter().map(estimate_memory).sum(),
        AttributeValue::M(map) => {
            let entries = map
                .iter()
                .map(|(name, value)| name.len() + estimate_memory(value));
            MAP_BYTES + entries.sum::<usize>()
        }
        AttributeValue::Ss(set) => set.len() * ELEMENT_BYTES + value.size(),
        AttributeValue::Ns(set) => set.len() * ELEMENT_BYTES + value.size(),
        AttributeValue::Bs(set) => set.len() * ELEMENT_BYTES + value.size(),
        scalar => scalar.size(),
    };
    ELEMENT_BYTES + content
}
