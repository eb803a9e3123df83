//! `POST /_levada/sso/...`: what `levada login` requests before it has credentials. Any caller may send these requests:
//! the settings are public, and an ID token authenticates the list of its roles.

use http::StatusCode;
use http::request::Parts;
use hyper::body::Incoming;
use levada_admin_model::auth::{SsoSettings, SsoToken};
use levada_host::oidc::{SignInError, SingleSignOn};
use levada_host::web::body;
use levada_host::web::response::{self, HttpResponse};
use levada_identity::IdentityError;
use serde_json::json;

use crate::admin::AdminResponse;
use crate::admin_access::to_http_response;
use crate::api_call::Client;
use crate::front::Gateway;

const SETTINGS: &str = "sso/settings";
const ROLES: &str = "sso/roles";
/// STS accepts tokens of up to 20,000 characters.
const REQUEST_BYTES_MAX: usize = 20 * 1_024;

pub(crate) fn is_operation(name: &str) -> bool {
    matches!(name, SETTINGS | ROLES)
}

pub(crate) async fn handle(
    gateway: &Gateway,
    client: Client<'_>,
    name: &str,
    head: &Parts,
    body: Incoming,
) -> HttpResponse {
    let Ok(body) = body::collect(body, client.body_budget, REQUEST_BYTES_MAX).await else {
        let message = "the request is incomplete, or its ID token is too large";
        return response::closing(response::json_error(StatusCode::BAD_REQUEST, message));
    };
    to_http_response(respond(gateway, client, name, head, &body.bytes).await)
}

async fn respond(
    gateway: &Gateway,
    client: Client<'_>,
    name: &str,
    head: &Parts,
    body: &[u8],
) -> AdminResponse {
    let Some(sso) = &gateway.options.shared.sso else {
        let message = "single sign-on is not configured; an operator must set sso.issuer and sso.client_id on every node";
        return AdminResponse::failed(404, message);
    };
    if name == SETTINGS {
        let settings = SsoSettings {
            issuer: sso.issuer.clone(),
            client_id: sso.cli_client_id.clone(),
            scopes: sso.scopes.clone(),
        };
        return AdminResponse::json(200, &json!(settings));
    }
    let Ok(host) = gateway.host() else {
        return AdminResponse::no_cluster_yet();
    };
    let Ok(SsoToken { id_token }) = serde_json::from_slice(body) else {
        return AdminResponse::failed(400, "the request body must be JSON with an id_token");
    };
    let caller = &client.caller(gateway, head, None).recording_web_user();
    let single_sign_on = SingleSignOn { host, sso, caller };
    match single_sign_on.with_token(&id_token).await {
        Ok(sign_in) => AdminResponse::json(200, &json!(sign_in.offered)),
        Err(error @ SignInError::Identity(IdentityError::Route(_))) => {
            AdminResponse::failed(503, &error.to_string())
        }
        Err(error) => {
            if let Some(audit) = &gateway.audit {
                let denied = Err(caller.web_user().and(Some(caller)));
                audit
                    .record_operation(name, false, (head, &[]), client.address, denied)
                    .await;
            }
            AdminResponse::failed(403, &error.to_string())
        }
    }
}
