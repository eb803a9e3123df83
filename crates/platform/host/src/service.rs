//! The trait that every service implements.

use std::future::{pending, ready};
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::StatusCode;
use hyper::body::Incoming;
use levada_policy::iam::ConditionKey;
use levada_types::AccountId;
use levada_wire::{Api, ApiRequest, AwsError, Encoded, Protocol};

use crate::admin::{AdminCall, AdminOperation, AdminResult};
use crate::auth::caller::Caller;
use crate::auth::resource::{Arn, Resource};
use crate::consumers::Consumer;
use crate::failure::Failure;
use crate::host::Host;
use crate::ports::Ports;
use crate::prometheus::Page;
use crate::tags::Taggable;
use crate::topology::Topology;
use crate::web::endpoint::{Endpoint, EndpointRequest};
use crate::web::memory::{RequestBudget, Share};
use crate::web::response::{self, Frames, HttpResponse};
use crate::web::transfer::{Transfer, TransferError};

/// An operation in flight.
pub type Pending<'a, T = Response> = BoxFuture<'a, Result<T, Failure>>;

/// One of AWS's services on one node. It must not store the [`Host`], which owns it.
pub trait Service: Send + Sync {
    /// The service's API.
    fn api(&self) -> &'static Api;

    /// The service's own condition keys. A policy condition on any other key with the service's prefix fails closed.
    fn condition_keys(&self) -> &'static [ConditionKey] {
        &[]
    }

    /// Decodes a request and returns the future that executes it. That future cannot borrow the request, so a long poll does not
    /// keep its body in memory.
    ///
    /// Only [`Host::dispatch`] calls this method. The service must authorize the caller through [`Host::access`]; otherwise the
    /// gateway withholds the response.
    ///
    /// # Errors
    /// The request is malformed, or was denied before it started.
    fn call<'a>(
        &'a self,
        _cx: Context<'a>,
        _request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        Err(AwsError::unknown_operation().into())
    }

    /// Starts an action whose body is read while its response is sent. A rejected call leaves `body` in place.
    fn call_streaming<'a>(
        &'a self,
        _cx: Context<'a>,
        _request: ApiRequest<'a>,
        _body: &'a mut Option<Incoming>,
    ) -> Pending<'a, Frames> {
        ready(Err(AwsError::unknown_operation().into())).boxed()
    }

    /// Executes a client's call of an API with [`Api::rest_xml`]. Calls from inside the node use [`Self::call`].
    fn transfer<'a>(
        &'a self,
        _cx: Context<'a>,
        _request: Transfer<'a>,
    ) -> BoxFuture<'a, Result<HttpResponse, TransferError>> {
        ready(Err(AwsError::unknown_operation().into())).boxed()
    }

    /// The requests outside AWS's protocols that [`Self::serve`] handles.
    fn endpoint(&self) -> Option<Endpoint> {
        None
    }

    /// Handles a request to the service's endpoint.
    fn serve<'a>(
        &'a self,
        _host: &'a Host,
        _request: EndpointRequest<'a>,
    ) -> BoxFuture<'a, HttpResponse> {
        ready(response::json_error(StatusCode::NOT_FOUND, "not found")).boxed()
    }

    /// The operations under `/_levada/` that [`Self::admin`] handles.
    fn admin_operations(&self) -> &'static [AdminOperation] {
        &[]
    }

    /// Executes an authorized admin operation.
    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        ready(Err(call.unknown())).boxed()
    }

    /// The policy and tags of a resource, if it belongs to this service and exists.
    fn resource<'a>(&'a self, _host: &'a Host, _arn: &'a Arn<'a>) -> Pending<'a, Option<Resource>> {
        ready(Ok(None)).boxed()
    }

    /// The service's resources, for the Resource Groups Tagging API.
    fn taggable(&self) -> Option<&dyn Taggable> {
        None
    }

    /// The service's resources and connections, for the topology page and the health checks.
    fn topology(&self) -> Option<&dyn Topology> {
        None
    }

    /// The service's consumers of streams in one account, or in all. This method does not authorize.
    fn consumers(&self, _host: &Host, _account: Option<AccountId>) -> Vec<Consumer> {
        Vec::new()
    }

    /// Appends the service's Prometheus metrics.
    fn write_metrics(&self, _page: &mut Page) {}

    /// Registers what other services may use of this one.
    fn provide(self: Arc<Self>, _ports: &mut Ports) {}

    /// Called once before the first request, when all ports are registered.
    fn start(&self, _host: &Arc<Host>) {}

    /// Runs the background workers until the future is dropped. It is called again after a panic, and not at all while workers
    /// are paused.
    fn run<'a>(&'a self, _host: &'a Arc<Host>) -> BoxFuture<'a, std::convert::Infallible> {
        pending().boxed()
    }

    /// Runs once the node is ready, even while workers are paused. It need not finish.
    fn on_ready<'a>(&'a self, _host: &'a Host) -> BoxFuture<'a, ()> {
        ready(()).boxed()
    }

    /// Finishes or releases work in flight before the node stops.
    fn stop(&self) -> BoxFuture<'_, ()> {
        ready(()).boxed()
    }
}

/// What a service knows about one API call.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The node.
    pub host: &'a Host,
    /// The authenticated caller.
    pub caller: &'a Caller,
    /// The protocol of the response.
    pub protocol: Protocol,
    /// The id that the caller receives in `x-amzn-RequestId`.
    pub request_id: &'a str,
    /// The memory budget for the response.
    pub budget: RequestBudget<'a>,
}

/// A successful response.
#[derive(Debug)]
pub enum Response {
    /// A complete response. The gateway counts its memory.
    Encoded(Encoded),
    /// A complete response whose memory the service reserved from [`Context::budget`].
    Reserved(Encoded, Option<Share>),
    /// A stream with its content type.
    Stream(Frames, &'static str),
}
