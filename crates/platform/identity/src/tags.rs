//! Tags of users, roles and policies.

use std::collections::BTreeMap;

use levada_types::limits::TAGS_MAX;

use crate::error::{IdentityError, Kind};

/// Adds tags, replacing those with the same keys. Keys are case-insensitive.
pub(crate) fn add(
    tags: &mut BTreeMap<String, String>,
    added: &[(String, String)],
    quota: &str,
) -> Result<(), IdentityError> {
    for (n, (key, value)) in added.iter().enumerate() {
        let same = |other: &String| other.to_lowercase() == key.to_lowercase();
        if added[..n].iter().any(|(other, _)| same(other)) {
            let message =
                "Duplicate tag keys found. Please note that Tag keys are case insensitive.";
            return Err(IdentityError::new(Kind::InvalidInput, message));
        }
        tags.retain(|other, _| !same(other));
        tags.insert(key.clone(), value.clone());
    }
    if tags.len() > TAGS_MAX {
        return Err(IdentityError::quota(quota, TAGS_MAX));
    }
    Ok(())
}

/// Removes tags.
pub(crate) fn remove(tags: &mut BTreeMap<String, String>, keys: &[String]) {
    let same = |key: &String| {
        keys.iter()
            .any(|other| other.to_lowercase() == key.to_lowercase())
    };
    tags.retain(|key, _| !same(key));
}
