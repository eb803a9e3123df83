//! Access control and sessions for `/console`. The server renders the pages ([`Console`]).
//!
//! Unless authentication is enforced, the console is open to the same callers as admin operations: those on this
//! machine, or as `admin.callers` specifies. Otherwise, users sign in with an access key or an identity
//! provider, and pages have the permissions of that user.
//! To prevent CSRF, a form must come from the console's origin and carry the session's token.

mod api;
mod session;
mod sign_out;
mod sso;

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode, header};
use hyper::body::Incoming;
use levada_identity::{AuthMode, Identity, Principal};
use levada_types::{AccountId, Region};
use levada_wire::BODY_BYTES_MAX;

pub use self::api::{ConsoleApi, ConsoleError};
use self::session::Session;
use crate::browsers;
use crate::connection::Connection;
use crate::front::Gateway;
use crate::options::AdminCallers;
use levada_host::Caller;
use levada_host::web::body;
use levada_host::web::is_read_only;
use levada_host::web::response::{self, HttpResponse, TEXT};

const PATH: &str = "/console";
/// The paths of the sign-in and sign-out forms.
const SIGN_IN: &str = "/sign-in";
const SIGN_OUT: &str = "/sign-out";
/// The path of static assets, which contain nothing confidential.
const ASSETS: &str = "/assets/";
/// The form field with the CSRF token.
const TOKEN: &str = "token";
/// The prefix of temporary access keys.
const TEMPORARY: &str = "ASIA";
/// The maximum size of a form from a visitor who has not signed in.
const SIGN_IN_BYTES_MAX: usize = 16 * 1_024;
/// The content security policy: same-origin resources only, and no inline scripts. The video player's script needs
/// `blob:`.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; media-src 'self' blob:; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// Renders the console's pages. Implemented by the server.
pub trait Console: Send + Sync + 'static {
    /// Renders a page or handles a form. It reads and changes data through `api`.
    fn handle<'a>(
        &'a self,
        visit: PageRequest,
        api: ConsoleApi<'a>,
    ) -> Pin<Box<dyn Future<Output = ConsoleResponse> + Send + 'a>>;
}

/// A request for a console page.
#[derive(Debug)]
pub struct PageRequest {
    /// Cluster time, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// The path after `/console`.
    pub path: String,
    /// The query string, without the `?`.
    pub query: String,
    /// The body of a submitted form, whose origin and token have been verified.
    pub form: Option<Bytes>,
    /// The visitor's identity.
    pub visitor: Visitor,
    /// The CSRF token that forms must submit as `token`.
    pub token: String,
    /// The account to show unless the request selects another.
    pub account: AccountId,
    /// The region.
    pub region: Region,
    /// This node's URL, as the visitor reaches it.
    pub endpoint: String,
    /// If single sign-on is configured: the ARNs of the roles that a person must choose from, usually none.
    pub sso_roles: Option<Vec<String>>,
}

/// The identity of a console visitor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Visitor {
    /// A visitor who was admitted without signing in, because authentication is not enforced.
    Anonymous,
    /// A signed-in user, with their ARN.
    User(String),
    /// A visitor who has not signed in and sees only the sign-in form, with the reason why an earlier attempt failed.
    Stranger(Option<String>),
}

/// A response of the console.
#[derive(Debug)]
pub struct ConsoleResponse {
    /// The HTTP status.
    pub status: u16,
    /// The body's media type.
    pub content_type: &'static str,
    /// The body.
    pub body: Bytes,
    /// The target of a redirect.
    pub location: Option<String>,
    /// Whether the content at this URL never changes, so that browsers may cache it.
    pub is_constant: bool,
}

/// Whether a path belongs to the console.
pub(crate) fn is_for(path: &str) -> bool {
    console_path(path).is_some()
}

fn console_path(path: &str) -> Option<&str> {
    let behind = path.strip_prefix(PATH)?;
    (behind.is_empty() || behind.starts_with('/')).then_some(behind)
}

/// Handles a request for the console.
pub(crate) async fn handle(
    gateway: &Gateway,
    (connection, is_h2): (&Connection, bool),
    peer: SocketAddr,
    head: &Parts,
    body: Incoming,
) -> HttpResponse {
    let text_page =
        |status, why: &str| with_security_headers(response::page(status, TEXT, format!("{why}\n")));
    let Some(console) = gateway.console() else {
        let why = "The console is disabled. To enable it, set console.enabled to true.";
        return text_page(StatusCode::NOT_FOUND, why);
    };
    let is_form = head.method == Method::POST;
    if !is_form && !is_read_only(&head.method) {
        return text_page(
            StatusCode::METHOD_NOT_ALLOWED,
            "Method not allowed. Use GET for pages and POST for forms.",
        );
    }
    if is_form && !browsers::is_own_page(head, gateway.options.shared.public_url.as_deref()) {
        let why = "The form was rejected because its origin is missing or is another site. Submit it from the console.";
        return response::closing(text_page(StatusCode::FORBIDDEN, why));
    }
    let mode = gateway.identity().map(Identity::mode);
    let mode = mode.unwrap_or_else(|_| gateway.options.auth.assumed());
    if mode != AuthMode::Enforce
        && let Some(why) = denial_reason(gateway.options.admin_callers, peer, head)
    {
        return response::closing(text_page(StatusCode::FORBIDDEN, why));
    }
    let path = console_path(head.uri.path()).unwrap_or_default();
    let is_tls = connection.info().is_tls;
    let found = match mode {
        AuthMode::Enforce => authenticate(gateway, head).await,
        _ => Ok((
            Session::from_request(head).unwrap_or_else(Session::anonymous),
            None,
        )),
    };
    let budget = connection.body_budget(&gateway.process.memory, is_h2);
    let longest = if found.is_ok() {
        BODY_BYTES_MAX
    } else {
        SIGN_IN_BYTES_MAX
    };
    let form = if is_form {
        match body::collect(body, budget, longest).await {
            Ok(form) => Some(form.bytes.clone()),
            Err(_) => {
                let why = "The form data is incomplete or too large.";
                return response::closing(text_page(StatusCode::BAD_REQUEST, why));
            }
        }
    } else {
        None
    };
    let secure = is_tls || browsers::is_forwarded_https(head);
    let signed_in = match (mode, &form) {
        (AuthMode::Enforce, Some(form)) if path == SIGN_IN => {
            let signed_in = sign_in(gateway, head, peer, form, secure).await;
            Some(signed_in.map_err(|error| sso::Unfinished {
                error: Some(error),
                roles: Vec::new(),
                back: return_path(form),
            }))
        }
        (AuthMode::Enforce, None) if sso::is_for(path) => {
            Some(Box::pin(sso::handle(gateway, (peer, is_tls), head, path)).await)
        }
        _ => None,
    };
    match signed_in {
        None => {}
        Some(Ok(response)) => return response,
        Some(Err(sso::Unfinished { error, roles, back })) => {
            let (path, query) = back.split_once('?').unwrap_or((&back, ""));
            let path = console_path(path).unwrap_or_default();
            let mut visit = page_request(gateway, head, is_tls, path, Visitor::Stranger(error));
            visit.query = query.to_owned();
            visit.sso_roles = visit.sso_roles.and(Some(roles));
            let api = ConsoleApi::closed(gateway, connection, head, peer);
            return with_security_headers(to_http_response(console.handle(visit, api).await));
        }
    }
    let (session, principal) = match found {
        Ok(found) => found,
        Err(_) if path.starts_with(ASSETS) => (Session::anonymous(), None),
        Err(why) => {
            let visit = page_request(gateway, head, is_tls, path, Visitor::Stranger(why));
            let api = ConsoleApi::closed(gateway, connection, head, peer);
            let page = with_security_headers(to_http_response(console.handle(visit, api).await));
            // The session may be valid again once this node reaches the cluster.
            let is_sign_out = is_form && path == SIGN_OUT;
            return if is_sign_out {
                with_cookie(page, &session::none())
            } else {
                page
            };
        }
    };
    let token = session.form_token();
    if let Some(form) = &form {
        if !levada_host::auth::secrets::constant_time_eq(&token, form_field(form, TOKEN).as_bytes())
        {
            let why = "This form has expired. Go back, reload the page and submit it again. Cookies must be enabled.";
            return text_page(StatusCode::FORBIDDEN, why);
        }
        if path == SIGN_OUT {
            let ended = end_session(gateway, head, peer, &session, principal);
            let page = match Box::pin(ended).await {
                Ok(()) => redirect(PATH),
                Err(why) => text_page(StatusCode::SERVICE_UNAVAILABLE, &why),
            };
            return with_cookie(page, &session::none());
        }
    }
    let visitor = match &principal {
        Some(principal) => {
            Visitor::User(principal.arn(gateway.options.shared.default_region.partition()))
        }
        None => Visitor::Anonymous,
    };
    let account = principal.as_ref().map(|principal| principal.account);
    let api = ConsoleApi::open(
        gateway,
        (connection, is_h2),
        head,
        peer,
        principal,
        form.is_some(),
    );
    let visit = PageRequest {
        form,
        token,
        account: account.unwrap_or(gateway.options.shared.default_account),
        ..page_request(gateway, head, is_tls, path, visitor)
    };
    let page = with_security_headers(to_http_response(console.handle(visit, api).await));
    match session.new_cookie(secure) {
        Some(cookie) if !path.starts_with(ASSETS) => with_cookie(page, &cookie),
        _ => page,
    }
}

fn page_request(
    gateway: &Gateway,
    head: &Parts,
    is_tls: bool,
    path: &str,
    visitor: Visitor,
) -> PageRequest {
    let options = &gateway.options;
    let (account, region) = (
        options.shared.default_account,
        options.shared.default_region.clone(),
    );
    let caller = Caller::from_request(
        &head.uri,
        &head.headers,
        None,
        &options.shared,
        is_tls,
        [0, 0, 0, 0].into(),
    );
    PageRequest {
        now_ms: gateway.now_ms(),
        path: path.to_owned(),
        query: head.uri.query().unwrap_or_default().to_owned(),
        form: None,
        visitor,
        token: String::new(),
        endpoint: caller.base_url(&options.shared),
        sso_roles: options.shared.sso.as_ref().map(|_| Vec::new()),
        account,
        region,
    }
}

/// The reason to deny this caller access while authentication is not enforced.
fn denial_reason(callers: AdminCallers, peer: SocketAddr, head: &Parts) -> Option<&'static str> {
    if callers == AdminCallers::All {
        return None;
    }
    let was_passed_on = head.headers.contains_key(header::FORWARDED)
        || head.headers.contains_key("x-forwarded-for");
    if !peer.ip().to_canonical().is_loopback() {
        return Some(
            "The console is available only on localhost because authentication is not enforced. Forward the port (ssh -L 4566:127.0.0.1:4566 NODE) and open http://127.0.0.1:4566/console, or set auth = \"enforce\" and sign in.",
        );
    }
    was_passed_on.then_some(
        "The console rejects requests through a proxy because authentication is not enforced. Set auth to \"enforce\", or set admin.callers to \"all\" if only operators can reach the proxy.",
    )
}

/// Returns the session and its signed-in principal. The error may have a message for the sign-in page.
async fn authenticate(
    gateway: &Gateway,
    head: &Parts,
) -> Result<(Session, Option<Arc<Principal>>), Option<String>> {
    let session = Session::from_request(head).ok_or(None)?;
    let claims = session.claims().ok_or(None)?;
    let token = claims.token.as_deref();
    let principal = principal(gateway, claims.key, token).await.map_err(Some)?;
    let (now_ms, until_ms) = (gateway.now_ms(), claims.until_ms);
    let has_ended = |principal: &Arc<Principal>| principal.is_expired(now_ms);
    if until_ms <= now_ms || principal.as_ref().is_some_and(has_ended) {
        return Err(Some("Your session has expired.".to_owned()));
    }
    match principal.filter(|principal| session.is_signed_by(principal)) {
        Some(principal)
            if gateway.identity().is_ok_and(|identity| {
                !sign_out::has_ended(identity, &principal, &session, until_ms)
            }) =>
        {
            Ok((session, Some(principal)))
        }
        _ => Err(None),
    }
}

/// Ends a signed-in visitor's session, so that a copy of its cookie is rejected.
async fn end_session(
    gateway: &Gateway,
    head: &Parts,
    peer: SocketAddr,
    session: &Session,
    principal: Option<Arc<Principal>>,
) -> Result<(), String> {
    let (Some(principal), Ok(identity)) = (principal, gateway.identity()) else {
        return Ok(());
    };
    let ended = sign_out::end(identity, &principal, session, gateway.now_ms()).await;
    ended.map_err(|error| {
        format!("This browser is signed out, but the cluster failed to end the session: {error} If its cookie may have been copied, deactivate your access key.")
    })?;
    if let Some(audit) = &gateway.audit {
        let region = gateway.options.shared.default_region.clone();
        let caller = Caller::internal(principal.account, region).authenticated_as(principal, false);
        audit
            .record_operation(
                "console/sign-out",
                true,
                (head, &[]),
                peer.ip(),
                Ok(Some(&caller)),
            )
            .await;
    }
    Ok(())
}

/// Finds the principal of an access key. A temporary key also needs its session token.
async fn principal(
    gateway: &Gateway,
    key: &str,
    token: Option<&str>,
) -> Result<Option<Arc<Principal>>, String> {
    let silent = || {
        "This node cannot verify your credentials because it cannot reach the rest of the cluster. Open the console of another node, or run `levada cluster status` on this node.".to_owned()
    };
    let identity = gateway.identity().map_err(|_| silent())?;
    if !identity.is_settled() || !identity.confirm_current().await {
        return Err(silent());
    }
    let now_ms = gateway.now_ms();
    match identity.lookup_local(key, token, now_ms) {
        Some(known) => Ok(Some(known)),
        None => identity
            .lookup(key, token, now_ms)
            .await
            .map_err(|_| silent()),
    }
}

/// Signs in a visitor who submits a valid access key and secret.
async fn sign_in(
    gateway: &Gateway,
    head: &Parts,
    peer: SocketAddr,
    form: &[u8],
    secure: bool,
) -> Result<HttpResponse, String> {
    if !secure && !peer.ip().to_canonical().is_loopback() {
        return Err("This connection is not encrypted, so your secret access key could be intercepted. Open the console over https://, or forward the port: ssh -L 4566:127.0.0.1:4566 NODE".to_owned());
    }
    let (key, secret) = (
        form_field(form, "access_key"),
        form_field(form, "secret_key"),
    );
    let token = Some(form_field(form, "session_token")).filter(|token| !token.is_empty());
    let (token, now_ms) = (token.as_deref(), gateway.now_ms());
    let found = principal(gateway, &key, token).await?;
    let proved =
        found.filter(|principal| principal.has_secret(&secret) && !principal.is_expired(now_ms));
    let caller = proved.as_ref().map(|principal| {
        let region = gateway.options.shared.default_region.clone();
        Caller::internal(principal.account, region).authenticated_as(principal.clone(), false)
    });
    if let Some(audit) = &gateway.audit {
        // The form contains the secret, so it is not passed to the audit log.
        let operator = caller.as_ref().map(Some).ok_or(None);
        let operated =
            audit.record_operation("console/sign-in", true, (head, &[]), peer.ip(), operator);
        Box::pin(operated).await;
    }
    let principal = proved.ok_or_else(|| {
        let why = if token.is_some() {
            "The temporary credentials have expired, or the secret access key or session token is incorrect."
        } else if key.starts_with(TEMPORARY) {
            "A temporary access key also requires its session token."
        } else {
            "The access key ID or secret access key is incorrect."
        };
        why.to_owned()
    })?;
    let session = Session::create(&key, token, &principal, now_ms);
    let session = session.ok_or_else(|| {
        "The session token is too large for a browser cookie. Use credentials with a shorter session policy.".to_owned()
    })?;
    Ok(with_cookie(
        redirect(&return_path(form)),
        &session.cookie(secure),
    ))
}

/// The value of a form field.
fn form_field(form: &[u8], field_name: &str) -> String {
    let mut members = form_urlencoded::parse(form);
    let found = members.find(|(name, _)| name == field_name);
    let value = found.map(|(_, value)| value.trim().to_owned());
    value.unwrap_or_default()
}

/// The console page to return to after signing in. It is never on another site.
fn return_path(form: &[u8]) -> String {
    let back = form_field(form, "back");
    let path = console_path(back.split(['?', '#']).next().unwrap_or_default());
    // Returning to the start of a single sign-on would repeat it forever.
    let is_ours = path.is_some_and(|path| !sso::is_for(path));
    if is_ours { back } else { PATH.to_owned() }
}

fn redirect(path: &str) -> HttpResponse {
    with_security_headers(to_http_response(ConsoleResponse {
        status: 303,
        content_type: TEXT,
        body: Bytes::new(),
        location: Some(path.to_owned()),
        is_constant: false,
    }))
}

fn to_http_response(page: ConsoleResponse) -> HttpResponse {
    let status = StatusCode::from_u16(page.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = response::page(status, page.content_type, page.body);
    let headers = response.headers_mut();
    if let Some(Ok(location)) = page
        .location
        .map(String::into_bytes)
        .map(HeaderValue::try_from)
    {
        headers.insert(header::LOCATION, location);
    }
    if page.is_constant {
        let for_good = HeaderValue::from_static("public, max-age=31536000, immutable");
        headers.insert(header::CACHE_CONTROL, for_good);
    }
    response
}

/// Adds the security headers, such as the content security policy.
fn with_security_headers(mut response: HttpResponse) -> HttpResponse {
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::REFERRER_POLICY, "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    let entry = headers.entry(header::CACHE_CONTROL);
    entry.or_insert(HeaderValue::from_static("no-store"));
    response
}

fn with_cookie(mut response: HttpResponse, cookie: &str) -> HttpResponse {
    if let Ok(cookie) = HeaderValue::from_bytes(cookie.as_bytes()) {
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
    response
}
