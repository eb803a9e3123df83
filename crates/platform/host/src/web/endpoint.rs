//! HTTP endpoints that a service offers outside AWS's protocols, such as function URLs.

use std::net::IpAddr;

use futures::future::BoxFuture;
use http::request::Parts;
use hyper::body::Incoming;
use levada_types::Region;
use levada_wire::AwsError;
use levada_wire::api::AuditParameters;

use super::memory::RequestBudget;
use crate::auth::caller::Caller;

/// The requests that an endpoint serves. The service authorizes them itself.
#[derive(Clone, Copy, Debug)]
pub struct Endpoint {
    /// The start of the path.
    pub prefix: &'static str,
    /// Whether it serves only GET and HEAD.
    pub is_read_only: bool,
    /// Whether pages of any origin may call it.
    pub allows_any_origin: bool,
}

/// A request to an endpoint.
pub struct EndpointRequest<'a> {
    /// Method, URL and headers.
    pub head: &'a Parts,
    /// The unread body.
    pub body: Incoming,
    /// The client's address.
    pub address: IpAddr,
    /// The memory budget for the body.
    pub body_budget: RequestBudget<'a>,
    /// The memory budget for the response.
    pub response_budget: RequestBudget<'a>,
    /// Authenticates this request on demand.
    pub authenticator: &'a dyn Authenticator,
}

/// Verifies a request's signature against its body. Returns the caller and its access key id.
pub type Verifier<'a> = Box<dyn FnOnce(&[u8]) -> Result<(Caller, String), AwsError> + Send + 'a>;

/// The gateway's authentication and audit log, for one request.
pub trait Authenticator: Sync {
    /// Checks that the request names a valid key, before its body is read.
    fn identify(&self) -> BoxFuture<'_, Result<Verifier<'_>, AwsError>>;

    /// Writes an audit record of a denied request.
    fn audit_denial<'a>(&'a self, denial: Denial<'a>) -> BoxFuture<'a, ()>;
}

/// A denied request.
#[derive(Debug)]
pub struct Denial<'a> {
    /// The event's name.
    pub action: &'static str,
    /// The caller, if it was authenticated.
    pub caller: Option<&'a Caller>,
    /// The resource's region.
    pub region: &'a Region,
    /// What identifies the resource.
    pub parameters: AuditParameters,
    /// Why it was denied.
    pub reason: &'a str,
}
