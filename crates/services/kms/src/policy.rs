//! Builds and validates key policy documents.

use std::borrow::Cow;

use levada_policy::iam::{self, Outcome, Policy};
use serde_json::{Map, Value, json};

use crate::call::{Call, Result};
use crate::model::Grant;
use crate::shapes::ErrorKind;

pub(crate) const BYPASS_CONDITION_KEY: &str = "kms:BypassPolicyLockoutSafetyCheck";
/// Principals that the lockout check considers. It bounds the work of matching them.
const LOCKOUT_PRINCIPALS_MAX: usize = 64;

/// The policy that delegates every decision to the account's identity policies.
pub(crate) fn default(call: &Call<'_>) -> String {
    let policy = json!({
        "Version": "2012-10-17",
        "Id": "key-default-1",
        "Statement": [{
            "Sid": "Enable IAM User Permissions",
            "Effect": "Allow",
            "Principal": { "AWS": call.root_arn(call.owner) },
            "Action": "kms:*",
            "Resource": "*",
        }],
    });
    format!("{policy:#}")
}

/// Returns the requested policy, or the default. Fails if it is malformed, or would prevent the caller from replacing
/// it.
pub(crate) fn validate(
    call: &Call<'_>,
    text: Option<&str>,
    bypass_lockout_check: bool,
) -> Result<String> {
    let Some(text) = text else {
        return Ok(default(call));
    };
    let malformed = |message| Err(ErrorKind::MalformedPolicyDocument.error(message).into());
    let Ok(policy) = Policy::parse(text) else {
        return malformed("Policy contains a statement that is not valid.");
    };
    let account = call.owner.to_string();
    let (caller, root) = (call.caller.arn(), call.root_arn(call.owner));
    let is_administrator = |name: &str| {
        let request = iam::Request {
            caller: iam::Caller::Aws {
                account: &account,
                names: &[name, &root],
            },
            action: "kms:PutKeyPolicy",
            resource: "*",
            context: &iam::Context::new().declaring(call.host.access.declared_keys()),
        };
        policy.evaluate(&request).outcome == Outcome::Allow
    };
    // An unauthenticated caller may be any principal of the account that the policy names.
    let own_arn = format!("::{account}:");
    let mut possible_callers = text
        .split('"')
        .filter(|string| call.caller.principal().is_none() && string.contains(&own_arn))
        .take(LOCKOUT_PRINCIPALS_MAX);
    if bypass_lockout_check || is_administrator(&caller) || possible_callers.any(is_administrator) {
        return Ok(text.to_owned());
    }
    malformed("The new key policy will not allow you to update the key policy in the future.")
}

/// Adds a statement for each grant, so that denials, boundaries and session policies apply to grants too.
pub(crate) fn with_grants<'a>(policy: &'a str, grants: &[Grant], operation: &str) -> Cow<'a, str> {
    if grants.is_empty() {
        return policy.into();
    }
    let mut document: Map<String, Value> = serde_json::from_str(policy).unwrap_or_default();
    let mut statements = match document.remove("Statement") {
        Some(Value::Array(statements)) => statements,
        single => Vec::from_iter(single),
    };
    statements.extend(grants.iter().map(|grant| statement(grant, operation)));
    document.insert("Statement".to_owned(), statements.into());
    Value::Object(document).to_string().into()
}

fn statement(grant: &Grant, operation: &str) -> Value {
    let (mut conditions, mut equals) = (Map::new(), Map::new());
    for (name, value) in &grant.context {
        equals.insert(format!("kms:EncryptionContext:{name}"), json!(value));
    }
    if let Some(arn) = &grant.source_arn {
        equals.insert("aws:SourceArn".to_owned(), json!(arn));
    }
    if !equals.is_empty() {
        conditions.insert("StringEquals".to_owned(), equals.into());
    }
    if grant.is_exact_context {
        let names = json!({ "kms:EncryptionContextKeys": Vec::from_iter(grant.context.keys()) });
        conditions.insert("ForAllValues:StringEquals".to_owned(), names);
    }
    json!({
        "Effect": "Allow",
        "Principal": { "AWS": grant.grantee },
        "Action": format!("kms:{operation}"),
        "Resource": "*",
        "Condition": conditions,
    })
}
