//! The identity that `GetCallerIdentity` reports when callers are not authenticated.
//!
//! Such a caller is authorized as its account's root. Nothing here is verified, so nothing here may decide access.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_host::Context;
use levada_identity::{Actor, AuthMode};
use levada_types::AccountId;
use levada_wire::{ApiRequest, sigv4};

fn parse_token(account: AccountId, token: &str) -> Option<Actor> {
    let text = String::from_utf8(BASE64_STANDARD.decode(token).ok()?).ok()?;
    let fields = text.strip_prefix(&format!("{account}/"))?.splitn(4, '/');
    Some(match fields.collect::<Vec<_>>()[..] {
        ["role", id, role, session] => Actor::Session {
            id: id.into(),
            role: role.into(),
            path: "/".into(),
            session: session.into(),
        },
        ["user", id, name, path] => Actor::User {
            id: id.into(),
            name: name.into(),
            path: format!("/{path}"),
        },
        ["federated", name] => Actor::Federated { name: name.into() },
        _ => return None,
    })
}

/// The user or session of the caller's account that the request's credentials name.
pub(crate) fn actor(cx: Context<'_>, request: &ApiRequest<'_>) -> Option<Actor> {
    let (head, account, identity) = (request.head, cx.caller.account, cx.host.identity());
    let token = match head.headers.get("x-amz-security-token") {
        Some(header) => header.to_str().ok(),
        None => request.form.get("X-Amz-Security-Token"),
    };
    let named = token.and_then(|token| parse_token(account, token));
    // In `report` mode, a known key gets here only with a wrong signature.
    if named.is_some() || identity.mode() != AuthMode::Open {
        return named;
    }
    let signature = sigv4::parse(&head.uri, &head.headers).ok()??;
    let principal = identity.lookup_local(&signature.access_key, token, cx.host.now_ms())?;
    (principal.account == account).then(|| principal.actor.clone())
}
