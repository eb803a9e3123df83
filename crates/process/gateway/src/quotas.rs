//! Decides which account an API call counts against, and admits the call under that account's rates and connection quota.

use std::sync::PoisonError;

use levada_host::quotas::Quota;
use levada_host::{Caller, Host};
use levada_identity::AuthMode;
use levada_types::AccountId;
use levada_wire::{ApiRoute, AwsError};

use crate::connection::Connection;

/// Actions that finish work on received messages. They ignore the byte rate: otherwise a large receive could block its own
/// delete until the messages are delivered again.
const ACKNOWLEDGEMENT_PREFIXES: [&str; 5] = [
    "Acknowledge",
    "ChangeMessageVisibility",
    "DeleteMessage",
    "UpdateDeadLetterQueueRecordsVisibility",
    "UpdateQueueRecordsVisibility",
];
/// The largest body for which that exemption applies.
const ACKNOWLEDGEMENT_BYTES_MAX: usize = 64 * 1024;

/// Returns the account that the response counts against, or None if the call is exempt.
pub(crate) fn admit(
    host: &Host,
    connection: &Connection,
    route: &ApiRoute,
    caller: &Caller,
    body_bytes: usize,
) -> Result<Option<AccountId>, AwsError> {
    connection.set_over_quota(false);
    if !host.quotas.is_enabled() {
        // A streamed response must obey a quota that is set later.
        return Ok(Some(caller.account));
    }
    let (service, action) = (route.api.signing_name, route.action_name());
    if is_exempt(host, service, action, caller) {
        return Ok(None);
    }
    let is_acknowledgement = body_bytes <= ACKNOWLEDGEMENT_BYTES_MAX
        && ACKNOWLEDGEMENT_PREFIXES
            .iter()
            .any(|prefix| action.starts_with(prefix));
    let mut permit = connection
        .quota_permit
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    match host
        .quotas
        .admit_request(caller.account, body_bytes, is_acknowledgement, &mut permit)
    {
        Ok(()) => Ok(Some(caller.account)),
        Err(exceeded) => {
            connection.set_over_quota(exceeded.quota == Quota::Connections);
            Err(exceeded.error(service, action))
        }
    }
}

fn is_exempt(host: &Host, service: &str, action: &str, caller: &Caller) -> bool {
    match (service, action) {
        // The operator may need a role or a key to change quotas.
        ("iam" | "sts", _) if caller.account == host.options.default_account => true,
        // Throttling `levada functions run` would exhaust the retries of acknowledged events.
        (
            "lambda",
            "RegisterFunction"
            | "ServeFunction"
            | "ListHostedFunctions"
            | "GetHostedFunction"
            | "GetHostedPackage",
        ) => true,
        // Some actions need no valid signature, so the request can specify any account.
        _ => caller.principal().is_none() && host.identity().mode() == AuthMode::Enforce,
    }
}
