//! AWS managed policies: those of the services that Levada implements, and those that function roles commonly attach.
//!
//! They allow what the "AWS Managed Policy Reference" lists. Long ones omit most actions of services that Levada does not serve.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::policies::PolicyRef;
use crate::rows::{Policy, PolicyVersion};

/// One paragraph per policy: its path and name, then one statement per line. A policy's id comes from its position, so add new ones at
/// the end.
const DEFINITIONS: &str = include_str!("builtin.txt");

static POLICIES: LazyLock<BTreeMap<String, Policy>> =
    LazyLock::new(|| DEFINITIONS.split("\n\n").enumerate().map(parse).collect());

fn parse((position, definition): (usize, &str)) -> (String, Policy) {
    let mut lines = definition.lines().map(str::trim);
    let reference = PolicyRef(format!("aws:policy/{}", lines.next().unwrap_or_default()));
    let statements = lines.collect::<Vec<_>>().join(",");
    let version = PolicyVersion {
        document: format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#),
        created_ms: 0,
    };
    let policy = Policy {
        id: format!("ANPALEVADABUILTIN{position:04}"),
        name: reference.name().to_owned(),
        path: reference.path().to_owned(),
        default_version: 1,
        last_version: 1,
        versions: [(1, version)].into(),
        ..Policy::default()
    };
    (reference.0, policy)
}

/// The AWS managed policy with this path and name, if it exists.
pub(crate) fn policy(requested: &PolicyRef) -> Option<Policy> {
    POLICIES.get(&requested.0).cloned()
}

/// All AWS managed policies, ordered by ARN.
pub(crate) fn all() -> impl Iterator<Item = (PolicyRef, Policy)> {
    POLICIES
        .iter()
        .map(|(reference, policy)| (PolicyRef(reference.clone()), policy.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_builtin_policy_parses() {
        for (policy, row) in all() {
            let document = &row.versions[&1].document;
            assert!(
                levada_policy::iam::Policy::parse_identity(document).is_ok(),
                "{policy:?}"
            );
            assert_eq!(row.id.len(), 21);
        }
    }
}
