//! The node as its services see it.

use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use levada_broker::Broker;
use levada_capacity::{Cache, MemoryPool};
use levada_identity::{AuthMode, Identity};
use levada_outbound::Transports;
use levada_wire::{Api, ApiRoute, AwsError, Encoded};
use tokio::sync::watch;

use crate::admin::AdminOperation;
use crate::auth::access::Access;
use crate::auth::caller::Caller;
use crate::auth::resource::{Arn, Resource};
use crate::delivery::{RouteMemory, Status, WriteWindow};
use crate::discovery::Discovery;
use crate::encryption::Encryption;
use crate::expressions::Expressions;
use crate::failure::Failure;
use crate::limits::ROUTE_WRITE_BYTES_MAX;
use crate::options::Options;
use crate::ports::Ports;
use crate::quotas::Quotas;
use crate::random;
use crate::remote::Links;
use crate::service::{Context, Pending, Response, Service};
use crate::trace::Tracer;
use crate::web::memory::ConnectionLimit;

/// State that the gateway and the services share, and that exists before the node has joined its cluster.
#[derive(Clone, Debug)]
pub struct Process {
    /// The node's memory.
    pub memory: MemoryPool,
    draining: watch::Sender<bool>,
}

impl Process {
    /// Creates the state of a process that is not shutting down.
    pub fn new(memory: MemoryPool) -> Self {
        Self {
            memory,
            draining: watch::Sender::new(false),
        }
    }

    /// Ends long polls and streaming responses, and prevents later ones from waiting.
    pub fn start_draining(&self) {
        self.draining.send_replace(true);
    }

    /// Whether the process is shutting down.
    pub fn is_draining(&self) -> bool {
        *self.draining.borrow()
    }

    /// Watches [`Self::is_draining`], for tasks that outlive their request handler.
    pub fn watch_draining(&self) -> watch::Receiver<bool> {
        self.draining.subscribe()
    }

    /// Resolves when the process begins to shut down.
    pub async fn drained(&self) {
        // Cannot fail, because `self` holds the sender.
        let _ = self.watch_draining().wait_for(|draining| *draining).await;
    }
}

/// The gateway's audit log.
pub trait Auditor: Send + Sync {
    /// Runs `execution`, and audits it like a client's `request`.
    fn audit<'a>(
        self: Arc<Self>,
        host: &'a Host,
        caller: &'a Caller,
        request: http::Request<Bytes>,
        execution: Pending<'a, Encoded>,
    ) -> Pending<'a, Encoded>;
}

/// The services of one node, and everything that they may use.
pub struct Host {
    /// The node's settings.
    pub options: Options,
    /// Authorization.
    pub access: Access,
    /// Quotas per account.
    pub quotas: Quotas,
    /// Runs users' patterns, templates and queries.
    pub expressions: Expressions,
    /// Other services.
    pub ports: Ports,
    /// Outbound transports.
    pub outbound: Transports,
    /// The results of deliveries.
    pub deliveries: Status,
    /// The memory that routes may hold.
    pub memory: RouteMemory,
    /// The writes that routes may have in flight.
    pub writes: WriteWindow,
    /// The flow control of requests to remote endpoints.
    pub(crate) links: Links,
    /// The signing keys of identity providers.
    pub discovery: Discovery,
    /// The history of traced messages.
    pub tracer: Tracer,
    /// The memory pool and the shutdown signal.
    pub process: Process,
    /// The audit log, if one is configured.
    pub auditor: OnceLock<Arc<dyn Auditor>>,
    broker: Broker,
    identity: Identity,
    services: Vec<Arc<dyn Service>>,
    handle: Weak<Self>,
}

impl Host {
    /// Connects `services` to each other and [starts](Service::start) them. The caller [runs](Service::run) their workers.
    pub fn new(
        options: Options,
        process: Process,
        broker: Broker,
        identity: Identity,
        outbound: Transports,
        services: Vec<Arc<dyn Service>>,
    ) -> Arc<Self> {
        let mut ports = Ports::default();
        for service in &services {
            Arc::clone(service).provide(&mut ports);
        }
        outbound.client.set_clock(broker.clock());
        let condition_keys = services
            .iter()
            .flat_map(|service| service.condition_keys())
            .copied()
            .collect();
        let host = Arc::new_cyclic(|handle| Self {
            tracer: Tracer::new(&broker, options.trace_rate),
            discovery: Discovery::new(outbound.client.clone(), &options),
            options,
            access: Access::new(
                broker.clock(),
                condition_keys,
                broker.memory().allowance(Cache::Policies),
            ),
            quotas: Quotas::new(&broker),
            deliveries: Status::new(&broker),
            memory: RouteMemory::new(broker.memory()),
            writes: WriteWindow::new(ROUTE_WRITE_BYTES_MAX),
            links: Links::default(),
            expressions: Expressions::new(),
            ports,
            outbound,
            process,
            auditor: OnceLock::new(),
            broker,
            identity,
            services,
            handle: handle.clone(),
        });
        host.register_trace_history();
        for service in &host.services {
            service.start(&host);
        }
        host
    }

    /// The cluster's data.
    pub const fn broker(&self) -> &Broker {
        &self.broker
    }

    /// Users, roles and keys.
    pub const fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Cluster time in milliseconds since the epoch.
    pub fn now_ms(&self) -> u64 {
        self.broker.now_ms()
    }

    /// A reference for tasks that outlive their request handler.
    pub fn handle(&self) -> Weak<Self> {
        self.handle.clone()
    }

    /// All services, in the order of their registration.
    pub fn services(&self) -> impl Iterator<Item = &dyn Service> {
        self.services.iter().map(Arc::as_ref)
    }

    /// The service that implements an API.
    ///
    /// # Errors
    /// It is not registered.
    pub fn service_of(&self, api: &Api) -> Result<&dyn Service, AwsError> {
        let found = self.services().find(|service| service.api() == api);
        found.ok_or_else(AwsError::unknown_operation)
    }

    /// The admin operation with this name, and its service.
    pub fn admin_operation(&self, name: &str) -> Option<(&dyn Service, &'static AdminOperation)> {
        self.services().find_map(|service| {
            let mut operations = service.admin_operations().iter();
            Some((
                service,
                operations.find(|operation| operation.name == name)?,
            ))
        })
    }

    /// The policy and tags of any service's resource, if it exists.
    ///
    /// # Errors
    /// The catalog is unavailable.
    pub async fn resource(&self, arn: &Arn<'_>) -> Result<Option<Resource>, Failure> {
        let signing_name = match arn.service {
            "cloudwatch" => "monitoring",
            service => service,
        };
        match self
            .services()
            .find(|service| service.api().signing_name == signing_name)
        {
            Some(service) => service.resource(self, arn).await,
            None => Ok(None),
        }
    }

    /// Executes an API request inside the node. It is validated and authorized like any other of `caller`, but not audited.
    ///
    /// # Errors
    /// The action failed, or its response is a stream.
    pub async fn call(
        &self,
        caller: &Caller,
        request: http::Request<Bytes>,
    ) -> Result<Encoded, Failure> {
        let apis: Vec<_> = self.services().map(|service| service.api()).collect();
        let (head, body) = request.into_parts();
        let mut route = ApiRoute::from_head(&apis, &head);
        let request = route.read(&apis, &head, &body)?;
        let (request_id, budget) = (random::uuid().text(), ConnectionLimit::for_responses());
        let cx = Context {
            host: self,
            caller,
            protocol: route.protocol,
            request_id: request_id.as_str(),
            budget: budget
                .budget(&self.process.memory, false)
                .for_account(Some(caller.account)),
        };
        let service = self.service_of(route.api)?;
        match self.dispatch(service, cx, request)?.await? {
            Response::Encoded(encoded) | Response::Reserved(encoded, _) => Ok(encoded),
            Response::Stream(..) => Err(AwsError::unknown_operation().into()),
        }
    }

    /// Like [`Self::call`], but audited.
    pub fn call_audited<'a>(
        &'a self,
        caller: &'a Caller,
        request: http::Request<Bytes>,
    ) -> Pending<'a, Encoded> {
        self.audited(
            caller,
            request.clone(),
            Box::pin(self.call(caller, request)),
        )
    }

    /// Runs `execution`, and audits it as `request`.
    pub fn audited<'a>(
        &'a self,
        caller: &'a Caller,
        request: http::Request<Bytes>,
        execution: Pending<'a, Encoded>,
    ) -> Pending<'a, Encoded> {
        match self.auditor.get() {
            Some(auditor) => Arc::clone(auditor).audit(self, caller, request, execution),
            None => execution,
        }
    }

    /// What encryption settings currently mean. The cluster's mode can change at any time.
    pub fn encryption(&self) -> Encryption {
        match self.identity.mode() {
            AuthMode::Enforce if self.options.is_encrypted_at_rest() => Encryption::Present,
            AuthMode::Enforce => Encryption::Absent,
            AuthMode::Open | AuthMode::Report => Encryption::MetadataOnly,
        }
    }

    /// Checks that no untrusted client can deploy code, which a function host would then run.
    ///
    /// # Errors
    /// The node is exposed and does not enforce authentication.
    pub fn check_code_may_run(&self) -> Result<(), AwsError> {
        match (self.options.exposure, self.identity.mode()) {
            (None, _) | (_, AuthMode::Enforce) => Ok(()),
            (Some(exposure), mode) => Err(AwsError::access_denied(format!(
                "Refusing to run uploaded code: the auth mode is {mode}, and {exposure}. Run `levada auth mode enforce`, or restrict the node to this machine."
            ))),
        }
    }

    /// Waits, up to [`Options::start_wait_max`], until a starting node has learned the cluster's authentication mode.
    pub async fn started(&self) {
        if !self.identity.is_settled() {
            tokio::select! {
                () = self.identity.settled() => {}
                () = self.process.drained() => {}
                () = tokio::time::sleep(self.options.start_wait_max) => {}
            }
        }
    }

    /// Whether the cluster enforces authentication, for endpoints that authorize requests themselves.
    ///
    /// # Errors
    /// This node has not confirmed the mode with a majority recently.
    pub async fn is_auth_enforced(&self) -> Result<bool, AwsError> {
        self.started().await;
        let is_settled = self.identity.is_settled();
        let is_enforced = self.identity.mode() == AuthMode::Enforce;
        if !is_settled || (is_enforced && !self.identity.confirm_current().await) {
            return Err(AwsError::service_unavailable());
        }
        Ok(is_enforced)
    }
}
