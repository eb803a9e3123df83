//! The API through which console pages call admin views and AWS actions, with the visitor's permissions.

mod requests;

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderValue, Method, Request, header};
use http_body_util::BodyExt as _;
use levada_identity::{AuthMode, Principal};
use levada_types::{AccountId, Region, boxed};
use serde_json::Value;

use crate::admin::AdminResponse;
use crate::admin_access;
use crate::admin_dispatch::OperationRequest;
use crate::api_call;
use crate::audit::READ_PREFIXES;
use crate::connection::Connection;
use crate::front::Gateway;
use levada_host::Caller;

/// The node's own operations that the console may call, besides those of services. Others change the cluster or export its data.
const NODE_VIEWS: [&str; 3] = ["doctor", "report", "status"];

/// Executes requests on behalf of a console visitor.
pub struct ConsoleApi<'a> {
    gateway: &'a Gateway,
    connection: &'a Connection,
    is_h2: bool,
    head: &'a Parts,
    peer: SocketAddr,
    /// The signed-in principal.
    principal: Option<Arc<Principal>>,
    is_open: bool,
    may_change: bool,
}

/// Why a console request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleError {
    /// The HTTP status: 404 if the resource does not exist, 403 if access is denied, 503 if it is unavailable.
    pub status: u16,
    /// The error message.
    pub why: String,
}

impl ConsoleError {
    fn new(status: u16, why: impl Into<String>) -> Self {
        Self {
            status,
            why: why.into(),
        }
    }
}

impl<'a> ConsoleApi<'a> {
    /// Creates an API that rejects every request, for a visitor who has not signed in.
    pub(super) fn closed(
        gateway: &'a Gateway,
        connection: &'a Connection,
        head: &'a Parts,
        peer: SocketAddr,
    ) -> Self {
        Self {
            gateway,
            connection,
            is_h2: false,
            head,
            peer,
            principal: None,
            is_open: false,
            may_change: false,
        }
    }

    /// Creates an API for an admitted visitor. Changes require `may_change`, which is set for a submitted form.
    pub(super) fn open(
        gateway: &'a Gateway,
        (connection, is_h2): (&'a Connection, bool),
        head: &'a Parts,
        peer: SocketAddr,
        principal: Option<Arc<Principal>>,
        may_change: bool,
    ) -> Self {
        Self {
            gateway,
            connection,
            is_h2,
            head,
            peer,
            principal,
            is_open: true,
            may_change,
        }
    }

    fn caller(&self, account: AccountId, region: Region) -> Caller {
        let caller = Caller::internal(account, region).from(self.peer.ip());
        let caller = caller.sent_with(&self.head.headers, self.connection.info().is_tls);
        match &self.principal {
            Some(principal) => caller.authenticated_as(principal.clone(), false),
            None => caller,
        }
    }

    /// Rejects an anonymous visitor who was admitted by an unconfirmed or outdated mode.
    fn check_mode(&self, name: &str) -> Result<(), ConsoleError> {
        if admin_access::must_wait_for_mode(self.gateway, name) {
            return Err(ConsoleError::new(503, admin_access::MODE_UNCONFIRMED));
        }
        let identity = self.gateway.identity();
        let is_enforced = identity.is_ok_and(|identity| identity.mode() == AuthMode::Enforce);
        if is_enforced && self.principal.is_none() {
            return Err(ConsoleError::new(
                403,
                "authentication is required; reload the page and sign in",
            ));
        }
        Ok(())
    }

    /// Only a submitted form may call an action that changes something. A principal always acts in its own account, so it
    /// may call no action for a page that displays another.
    fn check_action(&self, action: &str, account: AccountId) -> Result<(), ConsoleError> {
        let is_read = READ_PREFIXES.iter().any(|verb| action.starts_with(verb));
        if !self.is_open || !(is_read || self.may_change) {
            return Err(ConsoleError::new(
                403,
                format!("the action {action} is not allowed from this console page"),
            ));
        }
        if self
            .principal
            .as_ref()
            .is_some_and(|principal| principal.account != account)
        {
            return Err(ConsoleError::new(
                403,
                format!(
                    "to call {action} in account {account}, sign in with an access key of that account"
                ),
            ));
        }
        self.check_mode(action)
    }

    /// Returns the response of `POST /_levada/<view>`.
    ///
    /// # Errors
    /// The view fails, or the visitor is not permitted to use it.
    #[boxed]
    pub async fn query_view(&self, view: &str, query: &Value) -> Result<Value, ConsoleError> {
        let is_change = self.gateway.is_change(view);
        let is_known = self.gateway.is_service_operation(view) || NODE_VIEWS.contains(&view);
        if !is_known && self.gateway.host().is_err() {
            let starting = AdminResponse::no_cluster_yet();
            return read(starting.status, &starting.body, "error");
        }
        if !self.is_open || !is_known || (is_change && !self.may_change) {
            return Err(ConsoleError::new(
                403,
                format!("the admin operation {view} is not allowed from this console page"),
            ));
        }
        self.check_mode(view)?;
        let caller = self.caller(
            self.gateway.options.shared.default_account,
            self.gateway.options.shared.default_region.clone(),
        );
        let request = OperationRequest {
            name: view,
            caller: self.principal.as_ref().map(|_| &caller),
            head: self.head,
            body: &Bytes::from(query.to_string()),
            peer: self.peer.ip(),
        };
        let response = self.gateway.operate(request).await;
        read(response.status, &response.body, "error")
    }

    /// Calls an action in AWS's JSON protocol, such as `AmazonSQS.SendMessage`, or `/GetClip` for a service whose
    /// actions are paths. A visitor who is signed in must belong to the given account.
    ///
    /// # Errors
    /// The service returns an error.
    #[boxed]
    pub async fn call(
        &self,
        target: &str,
        (account, region): (AccountId, Region),
        request: &Value,
    ) -> Result<Value, ConsoleError> {
        let action = target.rsplit(['.', '/']).next().unwrap_or(target);
        self.check_action(action, account)?;
        // Paths start with a lowercase letter.
        let path = target
            .strip_prefix('/')
            .and_then(|action| action.split_at_checked(1));
        let path = path.map(|(first, rest)| format!("/{}{rest}", first.to_ascii_lowercase()));
        let mut inner = Request::builder()
            .method(Method::POST)
            .uri(path.as_deref().unwrap_or("/"));
        if let Some(headers) = inner.headers_mut() {
            let json = HeaderValue::from_static("application/x-amz-json-1.0");
            headers.insert(header::CONTENT_TYPE, json);
            if let Ok(target) = HeaderValue::from_bytes(target.as_bytes())
                && path.is_none()
            {
                headers.insert("x-amz-target", target);
            }
            for name in [header::HOST, header::USER_AGENT] {
                if let Some(value) = self.head.headers.get(&name) {
                    headers.insert(name, value.clone());
                }
            }
        }
        let inner = inner
            .body(())
            .map_err(|error| ConsoleError::new(500, error.to_string()))?;
        let (head, ()) = inner.into_parts();
        let body = Bytes::from(request.to_string());
        let budget = self
            .connection
            .response_budget(&self.gateway.process.memory, self.is_h2);
        let called = api_call::for_console(
            self.gateway,
            (&head, &body),
            self.caller(account, region),
            budget,
        );
        let response = Box::pin(called).await;
        let status = response.status().as_u16();
        let body = response.into_body().collect().await;
        let body = body.map_err(|error| ConsoleError::new(500, error.to_string()))?;
        read(status, &body.to_bytes(), "message")
    }
}

/// Parses a JSON response. For an error status, the member `why` becomes the error message.
fn read(status: u16, body: &[u8], why: &str) -> Result<Value, ConsoleError> {
    let document: Value = match body {
        [] => Value::Null,
        body => serde_json::from_slice(body)
            .map_err(|error| ConsoleError::new(500, error.to_string()))?,
    };
    if (200..300).contains(&status) {
        return Ok(document);
    }
    let message = document[why].as_str().or(document["Message"].as_str());
    Err(ConsoleError::new(
        status,
        message.unwrap_or("the request failed without an error message"),
    ))
}
