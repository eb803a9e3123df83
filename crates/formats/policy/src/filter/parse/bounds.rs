//! Checks the limits of filter policies and event patterns.

use std::collections::{BTreeMap, BTreeSet};

use levada_types::limits::{
    FILTER_COMBINATIONS_MAX, FILTER_KEYS_MAX, FILTER_TERMS_MAX, FILTER_WILDCARD_POINTS_MAX,
    FILTER_WILDCARDS_MAX, PATTERN_ALTERNATIVES_MAX, PATTERN_KEYS_MAX,
};

use super::super::condition::{Condition, Excluded};
use super::super::error::FilterError;
use super::super::tree::{Expansion, Node, each_key, expand_alternatives};
use super::super::wildcard::Wildcard;

/// Whether any key with conditions is nested in another key.
pub(super) fn is_nested(nodes: &[Node]) -> bool {
    let mut nested = false;
    each_key(nodes, &mut |key| nested |= key.level > 1);
    nested
}

/// Checks the limits on keys and wildcards; [`check_combinations`] checks the others.
pub(super) fn check(nodes: &[Node]) -> Result<(), FilterError> {
    let mut paths = BTreeSet::new();
    each_key(nodes, &mut |key| {
        paths.insert(&*key.path);
    });
    if paths.len() > FILTER_KEYS_MAX {
        return Err(FilterError::TooManyKeys);
    }
    check_wildcards(nodes)
}

/// Source: reports on the wildcard support that SNS added in July 2025. The guide's own wording was not found.
fn check_wildcards(nodes: &[Node]) -> Result<(), FilterError> {
    // The wildcard points and the number of patterns for each path.
    let mut keys: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    let mut too_many = false;
    each_key(nodes, &mut |key| {
        for wildcard in key.conditions.iter().flat_map(wildcards) {
            let stars = wildcard.stars();
            too_many |= stars > FILTER_WILDCARDS_MAX;
            let (points, patterns) = keys.entry(&*key.path).or_default();
            *points += if stars > 1 {
                3 * stars as u64
            } else {
                stars as u64
            };
            *patterns += 1;
        }
    });
    let points: u64 = keys
        .values()
        .map(|(points, patterns)| points * patterns)
        .sum();
    if too_many || points > FILTER_WILDCARD_POINTS_MAX {
        return Err(FilterError::TooComplex);
    }
    Ok(())
}

fn wildcards(condition: &Condition) -> &[Wildcard] {
    match condition {
        Condition::Wildcard(wildcard) => std::slice::from_ref(wildcard),
        Condition::AnythingBut(excluded) => match &**excluded {
            Excluded::Wildcards(wildcards) => wildcards,
            _ => &[],
        },
        _ => &[],
    }
}

/// Checks the limit on combinations.
///
/// Combinations are counted as in "Filter policy constraints". A key counts as its number of values times its level, an
/// alternative as the product of its keys, and the policy as the sum of its alternatives. AWS was recorded to accept
/// 150 and to reject 152 and 160.
pub(super) fn check_combinations(nodes: &[Node]) -> Result<(), FilterError> {
    let alternatives = expand_alternatives(nodes, FILTER_COMBINATIONS_MAX as usize)?;
    let mut sum = 0_u64;
    for keys in &alternatives {
        if keys.len() > FILTER_TERMS_MAX {
            return Err(FilterError::TooComplex);
        }
        let product = keys.iter().fold(1_u64, |product, key| {
            product
                .saturating_mul(key.conditions.len() as u64)
                .saturating_mul(u64::from(key.level))
        });
        sum = sum.saturating_add(product);
    }
    if sum > FILTER_COMBINATIONS_MAX {
        return Err(FilterError::TooComplex);
    }
    Ok(())
}

/// Checks the limits on an event pattern's alternatives. The number of values per key does not count.
pub(super) fn check_pattern(nodes: &[Node]) -> Result<(), FilterError> {
    let expansion = Expansion::measure(nodes);
    if expansion.alternatives > PATTERN_ALTERNATIVES_MAX || expansion.keys_max > PATTERN_KEYS_MAX {
        return Err(FilterError::TooComplex);
    }
    Ok(())
}
