//! Validates the syntax and length of policy documents.

use levada_policy::iam::{self, PolicyError};

use crate::error::{IdentityError, Kind};

fn malformed(message: &'static str) -> IdentityError {
    IdentityError::new(Kind::MalformedPolicyDocument, message)
}

/// The length that counts against quotas, which excludes whitespace.
fn length(document: &str) -> usize {
    document.chars().filter(|c| !c.is_whitespace()).count()
}

/// Validates an identity policy.
pub(crate) fn check_identity_policy(document: &str) -> Result<(), IdentityError> {
    match iam::Policy::parse_identity(document) {
        Ok(_) => Ok(()),
        Err(error) => Err(malformed(match error {
            PolicyError::UnexpectedPrincipal(_) => {
                "Policy document should not specify a principal."
            }
            PolicyError::MissingResource(_) => "Policy statement must contain resources.",
            PolicyError::MissingAction(_) => "Policy statement must contain actions.",
            _ => "Syntax errors in policy.",
        })),
    }
}

/// Validates a role's trust policy.
pub(crate) fn check_trust_policy(document: &str, chars_max: usize) -> Result<(), IdentityError> {
    if length(document) > chars_max {
        return Err(IdentityError::quota("ACLSizePerRole", chars_max));
    }
    if serde_json::from_str::<serde_json::Value>(document).is_err() {
        return Err(malformed("This policy contains invalid Json"));
    }
    let policy = iam::Policy::parse(document).map_err(|_| malformed("Syntax errors in policy."))?;
    if policy.names_resources() {
        return Err(malformed("Has prohibited field Resource"));
    }
    Ok(())
}

/// Checks the combined length of documents.
pub(crate) fn check_length<'d>(
    documents: impl Iterator<Item = &'d String>,
    chars_max: usize,
    quota: &str,
) -> Result<(), IdentityError> {
    let length: usize = documents.map(|document| length(document)).sum();
    if length > chars_max {
        return Err(IdentityError::quota(quota, chars_max));
    }
    Ok(())
}
