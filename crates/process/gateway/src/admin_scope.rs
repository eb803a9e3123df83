//! Authorizes admin operations and console views by account.
//!
//! The default account is the operator's: it runs the cluster and may inspect every account. Any other account may use only the
//! operations that a service opens to it, on its own resources.

use bytes::Bytes;
use levada_types::AccountId;
use levada_wire::AwsError;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::front::Gateway;
use levada_host::Caller;
use levada_host::admin::AllowedAccounts;

/// The largest request that another account may send to a view: a sample record of 1 MiB, and its escapes.
const REQUEST_BYTES_MAX: usize = 2 * 1024 * 1024;

#[derive(Deserialize, Serialize)]
struct ViewRequest {
    #[serde(default)]
    access_key: String,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

/// Authorizes an authenticated caller for an operation, and returns the request body to execute it with.
///
/// # Errors
/// The caller's policies do not allow `levada:<name>`, or the operation is outside the caller's account.
pub(crate) fn authorize(
    gateway: &Gateway,
    caller: &Caller,
    name: &str,
    body: &Bytes,
) -> Result<Bytes, AwsError> {
    let action = format!("levada:{name}");
    let host = gateway
        .host()
        .map_err(|_| AwsError::service_unavailable())?;
    let operation = gateway.admin_operation(name);
    if let Some(permission) = operation.map_or(Some(name), |operation| operation.permission) {
        host.access
            .permit_account(caller, &format!("levada:{permission}"))?;
    }
    let denied = |why: &str| {
        let user = caller.arn();
        AwsError::access_denied(format!(
            "User: {user} is not authorized to perform: {action} because {why}"
        ))
    };
    let principal = caller.principal();
    if name.starts_with("auth/") && principal.is_some_and(|principal| !principal.may_call_iam()) {
        return Err(denied(
            "keys from GetSessionToken and GetFederationToken cannot manage identities; use a long-term key or a role",
        ));
    }
    let allowed_callers = operation.map_or(AllowedAccounts::Operator, |operation| {
        operation.allowed_accounts
    });
    if caller.account == gateway.options.shared.default_account
        || allowed_callers == AllowedAccounts::CheckedByService
    {
        return Ok(body.clone());
    }
    if allowed_callers == AllowedAccounts::Operator {
        return Err(denied("it is reserved for the operator's account"));
    }
    if body.len() > REQUEST_BYTES_MAX {
        return Err(denied(&format!(
            "the request exceeds {REQUEST_BYTES_MAX} bytes"
        )));
    }
    let mut request: ViewRequest = serde_json::from_slice(body).map_err(|_| {
        denied("the request body is not a JSON object that specifies a single account")
    })?;
    let named = request.access_key.parse::<AccountId>();
    if named.is_ok_and(|named| named != caller.account) {
        return Err(denied(
            "only the operator's account can inspect another account",
        ));
    }
    request.access_key = caller.account.to_string();
    let scoped = serde_json::to_vec(&request).map_err(|_| AwsError::internal_failure())?;
    Ok(scoped.into())
}
