//! Decides whether a resource policy is public. Source: the S3 user guide, "The meaning of 'public'".

use super::{Listed, Policy, Statement};

/// A statement for everyone is not public if it requires a fixed value for one of these keys.
const RESTRICTING_KEYS: [&str; 15] = [
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principalorgid",
    "aws:principalorgpaths",
    "aws:sourceaccount",
    "aws:sourcearn",
    "aws:sourceip",
    "aws:sourceorgid",
    "aws:sourceorgpaths",
    "aws:sourceowner",
    "aws:sourcevpc",
    "aws:sourcevpce",
    "aws:userid",
    "s3:dataaccesspointaccount",
    "s3:dataaccesspointarn",
];

impl Policy {
    /// Whether a statement grants access beyond fixed principals, sources or networks.
    pub fn is_public(&self) -> bool {
        self.statements.iter().any(is_public)
    }
}

fn is_public(statement: &Statement) -> bool {
    let is_for_everyone = match &statement.principals {
        Some(Listed::These(principals)) => principals.has_wildcard(),
        Some(Listed::AllBut(_)) => true,
        None => false,
    };
    let is_restricted = statement.conditions.iter().any(|condition| {
        RESTRICTING_KEYS.contains(&condition.key()) && condition.requires_fixed_value()
    });
    is_for_everyone && !statement.denies && !is_restricted
}
