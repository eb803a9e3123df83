//! Sessions of a function's execution role.

use levada_host::{Caller, Failure, Host};
use levada_identity::{Actor, AuthMode, IdentityError, ServiceSession, Session, unverified_token};
use levada_wire::AwsError;
use levada_wire::lambda::SESSION_USE_SECS_MAX;

use crate::model::version::Resolved;

/// The lifetime of a session. It outlasts a host's use of the session plus the longest invocation, and leaves time to
/// use presigned URLs.
const SESSION_SECS: u32 = 12 * SESSION_USE_SECS_MAX;

fn role_name(resolved: &Resolved) -> &str {
    resolved
        .snapshot()
        .role()
        .and_then(|arn| arn.rsplit('/').next())
        .unwrap_or_default()
}

/// The role's unique id, if the role exists. Recreating a role changes the id and invalidates its sessions.
pub(super) fn role_id(host: &Host, resolved: &Resolved) -> Option<String> {
    let role = host
        .identity()
        .read_local(resolved.target.key.account, host.now_ms(), |tx| {
            tx.role(role_name(resolved))
        });
    role.ok().map(|role| role.id)
}

/// Creates a session of the function's role. Unless authentication is enforced, the role need not exist.
pub(super) async fn session(host: &Host, resolved: &Resolved) -> Result<Session, Failure> {
    let (key, mode) = (&resolved.target.key, host.identity().mode());
    if mode == AuthMode::Open {
        return Ok(unverified_session(host, resolved));
    }
    let arn = key.arn();
    let request = ServiceSession {
        service: "lambda.amazonaws.com",
        source_arn: &arn,
        role_arn: resolved.snapshot().role().unwrap_or_default(),
        name: &key.name,
        secs: SESSION_SECS,
        keys: &[("lambda:SourceFunctionArn", arn.as_str())],
    };
    match host
        .identity()
        .change(key.account, host.now_ms(), |tx| {
            tx.assume_role_as_service(request)
        })
        .await
    {
        Ok(session) => Ok(session),
        Err(IdentityError::Route(error)) => Err(error.into()),
        Err(_) if mode == AuthMode::Report => Ok(unverified_session(host, resolved)),
        Err(error) => Err(AwsError::access_denied(format!(
            "The role defined for the function cannot be assumed by Lambda. {error}"
        ))
        .into()),
    }
}

fn unverified_session(host: &Host, resolved: &Resolved) -> Session {
    let key = &resolved.target.key;
    let actor = Actor::Session {
        id: role_id(host, resolved).unwrap_or_default(),
        role: role_name(resolved).to_owned(),
        path: "/".to_owned(),
        session: key.name.clone(),
    };
    Session {
        token: unverified_token(key.account, &actor),
        ..Session::unauthenticated(
            key.account,
            host.options.default_account,
            SESSION_SECS,
            host.now_ms(),
        )
    }
}

/// Returns the caller identity that the function uses for requests to other services.
pub(super) async fn caller(host: &Host, resolved: &Resolved) -> Result<Caller, Failure> {
    let (key, session) = (&resolved.target.key, session(host, resolved).await?);
    let caller = Caller::internal(key.account, key.region.clone());
    let is_enforced = host.identity().mode() == AuthMode::Enforce;
    match host
        .identity()
        .lookup_local(&session.access_key, Some(&session.token), host.now_ms())
    {
        Some(principal) => Ok(caller.authenticated_as(principal, !is_enforced)),
        None if is_enforced => {
            Err(AwsError::access_denied("The function's role was deleted.").into())
        }
        None => Ok(caller),
    }
}
