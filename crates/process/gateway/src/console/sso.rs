//! The console's single sign-on: the authorization code flow with PKCE.
//!
//! The browser stores the flow's random values in a cookie, so any node can finish a flow that another has started. The
//! result is an ordinary console session with a role's temporary key. The provider's tokens are not stored.

use std::net::SocketAddr;

use http::request::Parts;
use http::{HeaderValue, StatusCode, header};
use levada_host::Caller;
use levada_host::auth::secrets::constant_time_eq;
use levada_host::oidc::{Challenge, SingleSignOn};
use levada_host::web::response::{self, HttpResponse, TEXT};

use super::session::{self, Session};
use super::{
    PATH, form_field, principal, redirect, return_path, with_cookie, with_security_headers,
};
use crate::browsers;
use crate::front::Gateway;

const START: &str = "/sso";
const CALLBACK: &str = "/sso/callback";
const COOKIE: &str = "levada-sso";
/// How long a person has to sign in at the provider.
const FLOW_SECS_MAX: u32 = 600;
/// The length of the role and of the page to return to, so that the cookie fits a browser's limit.
const PARAMETER_BYTES_MAX: usize = 600;

/// A request that ends on the sign-in page.
pub(super) struct Unfinished {
    pub(super) error: Option<String>,
    /// The ARNs of the roles that the person must choose from.
    pub(super) roles: Vec<String>,
    /// The page that the person was going to.
    pub(super) back: String,
}

enum Outcome {
    Response(HttpResponse),
    ChooseRole(Vec<String>),
}

pub(super) fn is_for(path: &str) -> bool {
    matches!(path, START | CALLBACK)
}

/// One request of the flow.
struct Flow<'a> {
    gateway: &'a Gateway,
    head: &'a Parts,
    peer: SocketAddr,
    is_secure: bool,
    single_sign_on: SingleSignOn<'a>,
}

pub(super) async fn handle(
    gateway: &Gateway,
    (peer, is_tls): (SocketAddr, bool),
    head: &Parts,
    path: &str,
) -> Result<HttpResponse, Unfinished> {
    let query = head.uri.query().unwrap_or_default().as_bytes();
    let stored = session::cookie_value(head, COOKIE)
        .unwrap_or_default()
        .as_bytes();
    let back = return_path(if path == START { query } else { stored });
    let outcome = async {
        let options = &gateway.options.shared;
        let sso = options
            .sso
            .as_ref()
            .ok_or("Single sign-on is not configured on this node.")?;
        let host = gateway
            .host()
            .map_err(|_| "This node is starting. Try again.")?;
        let is_secure = is_tls || browsers::is_forwarded_https(head);
        if !is_secure && !peer.ip().to_canonical().is_loopback() {
            return Err("This connection is not encrypted, so your session could be intercepted. Open the console over https://.".to_owned());
        }
        let caller =
            Caller::from_request(&head.uri, &head.headers, None, options, is_tls, peer.ip());
        let caller = &caller.recording_web_user();
        let single_sign_on = SingleSignOn { host, sso, caller };
        let flow = Flow {
            gateway,
            head,
            peer,
            is_secure,
            single_sign_on,
        };
        if path == START {
            return flow.start(&back, &form_field(query, "role")).await;
        }
        let outcome = flow.finish(query, stored, &back).await;
        if outcome.is_err() {
            flow.audit(Err(caller.web_user().and(Some(caller)))).await;
        }
        outcome
    };
    let (error, roles) = match outcome.await {
        Ok(Outcome::Response(response)) => return Ok(response),
        Ok(Outcome::ChooseRole(roles)) => (None, roles),
        Err(error) => (Some(error), Vec::new()),
    };
    Err(Unfinished { error, roles, back })
}

impl Flow<'_> {
    /// The callback at the address that the browser uses, since only there does it send the cookie. The provider rejects
    /// any that is not registered.
    fn redirect_url(&self) -> String {
        let head = self.head;
        let public_url = self.gateway.options.shared.public_url.clone();
        let base = public_url.filter(|_| browsers::is_forwarded_https(head));
        let base = base.unwrap_or_else(|| {
            let host = head
                .headers
                .get(header::HOST)
                .and_then(|host| host.to_str().ok());
            let host = host.or(head.uri.authority().map(|authority| authority.as_str()));
            let scheme = if self.is_secure { "https" } else { "http" };
            format!("{scheme}://{}", host.unwrap_or_default())
        });
        format!("{base}{PATH}{CALLBACK}")
    }

    /// `SameSite=Lax`, because the browser arrives from the provider's site.
    fn cookie(&self, value: &str, secs: u32) -> String {
        let secure = if self.is_secure { "; Secure" } else { "" };
        format!(
            "{COOKIE}={value}; Path={PATH}{START}; HttpOnly; SameSite=Lax; Max-Age={secs}{secure}"
        )
    }

    async fn start(&self, back: &str, role: &str) -> Result<Outcome, String> {
        let started = self.single_sign_on.start(&self.redirect_url()).await;
        let (url, challenge) = started.map_err(|error| error.to_string())?;
        let values = [
            ("state", challenge.state.as_str()),
            ("nonce", &challenge.nonce),
            ("verifier", &challenge.verifier),
            ("back", back),
            ("role", role),
        ];
        let values = values
            .iter()
            .filter(|(_, value)| value.len() <= PARAMETER_BYTES_MAX);
        let stored = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(values)
            .finish();
        let cookie = self.cookie(&stored, FLOW_SECS_MAX);
        Ok(Outcome::Response(with_cookie(redirect(&url), &cookie)))
    }

    async fn finish(&self, query: &[u8], stored: &[u8], back: &str) -> Result<Outcome, String> {
        let single_sign_on = self.single_sign_on;
        let challenge = Challenge {
            state: form_field(stored, "state"),
            nonce: form_field(stored, "nonce"),
            verifier: form_field(stored, "verifier"),
        };
        let state = form_field(query, "state");
        if state.is_empty() || !constant_time_eq(&challenge.state, state.as_bytes()) {
            return Err(
                "This sign-in has expired, or was not started in this browser. Sign in again."
                    .to_owned(),
            );
        }
        // RFC 9207.
        let issuer = form_field(query, "iss");
        if !issuer.is_empty() && !single_sign_on.sso.is_issuer(&issuer) {
            return Err("The response is from another issuer than sso.issuer.".to_owned());
        }
        let code = form_field(query, "code");
        if code.is_empty() {
            let [error, description] =
                ["error", "error_description"].map(|name| form_field(query, name));
            return Err(format!(
                "The identity provider rejected the sign-in: {error:.100} {description:.300}"
            ));
        }
        let sign_in = single_sign_on
            .finish(&code, &challenge, &self.redirect_url())
            .await;
        let sign_in = sign_in.map_err(|error| error.to_string())?;
        let role = Some(form_field(stored, "role")).filter(|role| !role.is_empty());
        let assumed = single_sign_on.assume_role(&sign_in, role.as_deref()).await;
        let Some(key) = assumed.map_err(|error| error.to_string())? else {
            let roles = sign_in.offered.roles.into_iter().map(|role| role.arn);
            return Ok(Outcome::ChooseRole(roles.collect()));
        };
        let principal = principal(self.gateway, &key.access_key, Some(&key.token)).await?;
        let principal = principal.ok_or("The role has just been deleted.")?;
        let session = Session::create(
            &key.access_key,
            Some(&key.token),
            &principal,
            self.gateway.now_ms(),
        );
        let session =
            session.ok_or("The user's name and subject are too long for a browser cookie.")?;
        let region = single_sign_on.caller.region.clone();
        let caller = Caller::internal(principal.account, region).authenticated_as(principal, false);
        self.audit(Ok(Some(&caller))).await;
        // A redirect would continue the provider's cross-site navigation, in which browsers omit the session cookie.
        let mut page = with_security_headers(response::page(StatusCode::OK, TEXT, "Signed in.\n"));
        if let Ok(refresh) = HeaderValue::try_from(format!("0; url={back}").into_bytes()) {
            page.headers_mut().insert(header::REFRESH, refresh);
        }
        let page = with_cookie(page, &session.cookie(self.is_secure));
        Ok(Outcome::Response(with_cookie(page, &self.cookie("", 0))))
    }

    async fn audit(&self, operator: Result<Option<&Caller>, Option<&Caller>>) {
        if let Some(audit) = &self.gateway.audit {
            let (request, peer) = ((self.head, &[][..]), self.peer.ip());
            audit
                .record_operation("console/sign-in", true, request, peer, operator)
                .await;
        }
    }
}
