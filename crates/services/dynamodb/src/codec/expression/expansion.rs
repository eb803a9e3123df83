//! Limits how far `#names` and `:values` expand: an expression holds a copy for each reference.

use levada_types::AttributeValue;
use levada_wire::protocol::tree::{ELEMENT_BYTES, MAP_BYTES};

/// Memory that references may always take, however small the variables are.
const BASE_BYTES: usize = 512 << 10;
/// How often every variable may be referenced beyond that.
const COPIES_MAX: usize = 4;
/// Memory for all references of a request. The densest item of 400 KiB fits once.
const EXPANDED_BYTES_MAX: usize = 96 << 20;

/// The memory for references to variables that take `variable_bytes`.
pub(super) fn budget(variable_bytes: usize) -> usize {
    (BASE_BYTES + COPIES_MAX * variable_bytes).min(EXPANDED_BYTES_MAX)
}

/// The estimated memory of a value, which can be far more than its size as DynamoDB counts it.
pub(super) fn memory_of(value: &AttributeValue) -> usize {
    let content = match value {
        AttributeValue::L(list) => list.iter().map(memory_of).sum(),
        AttributeValue::M(map) => {
            let entries = map
                .iter()
                .map(|(name, value)| name.len() + memory_of(value));
            MAP_BYTES + entries.sum::<usize>()
        }
        AttributeValue::Ss(set) => set.len() * ELEMENT_BYTES + value.size(),
        AttributeValue::Ns(set) => set.len() * ELEMENT_BYTES + value.size(),
        AttributeValue::Bs(set) => set.len() * ELEMENT_BYTES + value.size(),
        scalar => scalar.size(),
    };
    ELEMENT_BYTES + content
}
