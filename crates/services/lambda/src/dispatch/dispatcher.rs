//! Routes polls and invocations to a function's owner: the node that holds its worker pool.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::{Broker, OwnerKind, RouteError};
use levada_host::Host;
use levada_types::AccountId;
use levada_wire::lambda::COLD_START_MAX;
use prost::Message as _;
use thiserror::Error;
use tokio::time::sleep;

use crate::dispatch::catalog_lease::CatalogLease;
use crate::dispatch::external::ExternalEndpoint;
use crate::dispatch::outcome::Outcome;
use crate::dispatch::peer::{self, Request, Response};
use crate::dispatch::pool::{
    HOSTED_GROUP, Interruption, Job, Poll, PollRejected, Pool, RunResult, Status,
};
use crate::dispatch::recent::RecentVersions;
use crate::limits::{
    FIRST_WORKER_WAIT_MAX, POLL_TIMEOUT, RESERVED_WAIT_MAX, TIMEOUT_GRACE, WORKER_WAIT_MAX,
};
use crate::metrics::Metric;
use crate::model::function::Function;
use crate::model::host_lease::HostLease;
use crate::model::mapping_index::MappingIndex;
use crate::model::name::ResourceKey;
use crate::model::version::{Resolved, preferred_groups};
use crate::packages::migration::Migration;
use crate::recursion;
use crate::trace::InvocationTrace;

/// Added to the expected duration of an RPC to get its timeout.
const RPC_GRACE: Duration = Duration::from_secs(5);
/// Maximum owners that an invocation tries before it starts, and maximum failed requests to owners while it runs.
const OWNER_ATTEMPTS_MAX: usize = 3;

/// The error for a job that has no outcome because its worker was lost, rather than because the function failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WorkerLost {
    pub(crate) may_have_run: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum InvokeError {
    #[error("the function's reserved concurrency is 0. Raise it with PutFunctionConcurrency")]
    ZeroConcurrency,
    #[error(
        "the function {0} has no available worker. Start workers with `levada functions host` or `levada functions run {0} -- COMMAND`, or raise their --concurrency"
    )]
    NoWorker(String),
    #[error(
        "no function host is running for account {0}. Run `levada functions host` with that account's credentials or, for the default account, start the node with `levada serve --run-functions`"
    )]
    NoHost(AccountId),
    #[error("{}", recursion::LOOP_ERROR)]
    Loop,
    #[error(transparent)]
    Route(#[from] RouteError),
}

/// Routes requests from this node to the worker pool of any function. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Dispatcher {
    pub(crate) broker: Broker,
    pools: Arc<Pools>,
}

#[derive(Default)]
struct Pools {
    by_function: Mutex<HashMap<String, Arc<Pool>>>,
    host: OnceLock<Weak<Host>>,
    catalog_lease: CatalogLease,
    recent: RecentVersions,
    mappings: MappingIndex,
    packages: Migration,
    isolated_event: Arc<tokio::sync::Mutex<()>>,
}

impl std::fmt::Debug for Dispatcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Dispatcher")
    }
}

impl Dispatcher {
    pub(crate) fn recent(&self) -> &RecentVersions {
        &self.pools.recent
    }

    pub(crate) async fn migrate_packages(&self) -> Result<(), RouteError> {
        self.pools.packages.run(&self.broker).await
    }

    /// Creates the dispatcher and registers its RPC handler.
    pub(crate) fn new(broker: Broker) -> Self {
        let dispatcher = Self {
            broker: broker.clone(),
            pools: Arc::default(),
        };
        let pools = Arc::downgrade(&dispatcher.pools);
        let peer_broker = broker.clone();
        let handle_peer = Arc::new(move |body| -> BoxFuture<'static, Bytes> {
            let dispatcher = pools.upgrade().map(|pools| Self {
                broker: peer_broker.clone(),
                pools,
            });
            Box::pin(async move {
                match dispatcher {
                    Some(dispatcher) => dispatcher.handle_peer(body).await,
                    None => Bytes::new(),
                }
            })
        });
        broker
            .peers()
            .set_owner_handler(OwnerKind::Functions, handle_peer);
        dispatcher
    }

    /// The local pool of a function, created on first use.
    pub(crate) fn pool(&self, key: &str) -> Arc<Pool> {
        let mut pools = self.lock();
        if let Some(pool) = pools.get(key) {
            return Arc::clone(pool);
        }
        let external = self.host().and_then(|host| {
            Some(ExternalEndpoint {
                endpoint: host.outbound.function_endpoint.clone()?,
                client: host.outbound.client.clone(),
                function: ResourceKey::parse(key)?,
            })
        });
        let mut pool = Pool::new(external);
        pool.isolated_event = Arc::clone(&self.pools.isolated_event);
        let pool = Arc::new(pool);
        self.configure_pool(&pool, key);
        pools.insert(key.to_owned(), Arc::clone(&pool));
        pool
    }

    /// Applies the settings in the local catalog to a function's pool.
    pub(crate) fn configure_pool(&self, pool: &Pool, key: &str) {
        pool.maintain();
        if let Some(function) = self.broker.catalog().document::<Function>(key) {
            pool.limit(function.reserved_concurrency.map(|max| max as usize));
        }
    }

    pub(crate) fn mappings(&self) -> &MappingIndex {
        &self.pools.mappings
    }

    /// Stores a reference to the node's `Host`, which is created after its services.
    pub(crate) fn attach(&self, host: &Host) {
        self.pools.host.get_or_init(|| host.handle());
    }

    fn host(&self) -> Option<Arc<Host>> {
        self.pools.host.get()?.upgrade()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Arc<Pool>>> {
        self.pools
            .by_function
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Closes the pools of functions that were deleted or have a new owner.
    pub(crate) fn retain_pools(&self, is_local: impl Fn(&str) -> bool) {
        let mut pools = self.lock();
        pools.retain(|key, pool| {
            let is_retained = is_local(key);
            if !is_retained {
                pool.close();
            }
            is_retained
        });
    }

    pub(super) fn local_pools(&self) -> Vec<(ResourceKey, Arc<Pool>)> {
        self.lock()
            .iter()
            .filter_map(|(key, pool)| Some((ResourceKey::parse(key)?, Arc::clone(pool))))
            .collect()
    }

    /// Whether this node owns the function.
    pub(crate) fn is_local(&self, key: &str) -> bool {
        self.broker
            .queues()
            .is_leader_of(self.broker.peers().owner_partition(key))
    }

    /// Whether the local catalog is current enough to compute the configuration tag of a job for a worker of `group`. A
    /// function host selects its code by that tag, so the catalog must contain every completed update.
    pub(crate) async fn confirm_config(&self, group: &str) -> bool {
        group != HOSTED_GROUP
            || self
                .pools
                .catalog_lease
                .confirm(self.broker.catch_up_catalog())
                .await
    }

    /// Forwards a worker's poll to [`Pool::poll`] on the owner.
    pub(crate) async fn poll(
        &self,
        key: &ResourceKey,
        poll: Poll,
    ) -> Result<Option<Job>, RouteError> {
        let key = key.to_string();
        if self.is_local(&key) {
            let next = self.pool(&key).poll(poll).await;
            return next.map_err(|PollRejected| RouteError::Overloaded);
        }
        let request = Request::next(&key, poll);
        let response = call(
            &self.broker,
            &key,
            request,
            POLL_TIMEOUT + RESERVED_WAIT_MAX,
        )
        .await?;
        if response.is_rejected {
            return Err(RouteError::Overloaded);
        }
        Ok(response.job.map(Job::from))
    }

    /// Invokes a function synchronously. After a routing error, it may or may not have run.
    pub(crate) async fn invoke(
        &self,
        resolved: &Resolved,
        id: &str,
        event: Bytes,
        client_context: Option<String>,
        (header, trace): (&str, &InvocationTrace),
    ) -> Result<Outcome, InvokeError> {
        let (target, secs) = (&resolved.target, resolved.snapshot().timeout_secs());
        if recursion::is_loop(header, &target.key, &resolved.function) {
            if let Some(host) = self.host() {
                recursion::report(&host, &target.key, 1);
            }
            return Err(InvokeError::Loop);
        }
        let job = Job {
            id: id.to_owned(),
            trace: trace.header(header, &target.key, self.broker.now_ms()),
            event,
            timeout: Duration::from_secs(secs),
            client_context,
            qualifier: target.qualifier.clone(),
            groups: preferred_groups(target.scope(), &resolved.version_name()),
        };
        let throttle = |error| {
            if let Some(host) = self.host() {
                Metric::THROTTLES.record(&host, &target.key, 1);
            }
            Err(error)
        };
        if resolved.function.is_throttled() {
            return throttle(InvokeError::ZeroConcurrency);
        }
        let key = target.key.to_string();
        let _work = self.broker.shutdown().track_long_work();
        if self.broker.shutdown().has_started() {
            return Err(RouteError::Unavailable.into());
        }
        let response = self.start(&key, target.key.account, &job).await?;
        if response.has_no_host {
            return throttle(InvokeError::NoHost(target.key.account));
        }
        if response.is_rejected {
            return throttle(InvokeError::NoWorker(target.key.name.clone()));
        }
        Ok(self.outcome(&key, &job, response).await)
    }

    /// Sends a job to the function's owner. If the owner changes before the job starts, sends it to the new one.
    async fn start(
        &self,
        key: &str,
        account: AccountId,
        job: &Job,
    ) -> Result<Response, RouteError> {
        for _ in 0..OWNER_ATTEMPTS_MAX {
            let response = if self.is_local(key) {
                self.invoke_locally(key, job).await
            } else {
                let mut duration = WORKER_WAIT_MAX + job.timeout + TIMEOUT_GRACE;
                if HostLease::remaining_ms(&self.broker, account) > 0 {
                    duration += COLD_START_MAX;
                }
                call(
                    &self.broker,
                    key,
                    Request::invoke(key, job.clone()),
                    duration,
                )
                .await?
            };
            if !response.has_moved {
                return Ok(response);
            }
        }
        Err(RouteError::Unavailable)
    }

    /// Converts the owner's response to the outcome of a synchronous invocation.
    async fn outcome(&self, key: &str, job: &Job, response: Response) -> Outcome {
        match await_across_owners(&self.broker, key, response.into_result()).await {
            Ok(outcome) => {
                outcome.unwrap_or_else(|| Outcome::timed_out(&job.id, job.timeout.as_secs()))
            }
            Err(WorkerLost { .. }) => Outcome::exited(&job.id),
        }
    }

    async fn invoke_locally(&self, key: &str, job: &Job) -> Response {
        let pool = self.pool(key);
        let rejection = async {
            sleep(FIRST_WORKER_WAIT_MAX).await;
            let has_no_host = !pool.can_run_jobs() && self.has_no_expected_worker(key);
            if !has_no_host {
                sleep(WORKER_WAIT_MAX - FIRST_WORKER_WAIT_MAX).await;
            }
            Response {
                has_no_host,
                ..Response::rejected()
            }
        };
        let mut rejection = std::pin::pin!(rejection);
        loop {
            let reservation = tokio::select! {
                biased;
                reservation = pool.reserve(&job.groups) => reservation,
                response = &mut rejection => return response,
                () = pool.closed() => return Response { has_moved: true, ..Response::rejected() },
            };
            let result = reservation.run(job).await;
            if result != Err(Interruption::NotStarted) {
                return Response::result(result);
            }
        }
    }

    /// Whether a function has uploaded code that neither a host nor a supervisor is expected to run.
    fn has_no_expected_worker(&self, key: &str) -> bool {
        let function = self.broker.catalog().document::<Function>(key);
        // The node's own host has no lease while it is starting.
        let host = self.pools.host.get().and_then(Weak::upgrade);
        let hosted = host
            .filter(|host| host.options.runs_functions)
            .map(|host| host.options.default_account);
        function.is_some_and(|function| function.code_bytes > 0 && !function.is_supervised)
            && ResourceKey::parse(key).is_some_and(|key| {
                Some(key.account) != hosted
                    && HostLease::remaining_ms(&self.broker, key.account) == 0
            })
    }

    async fn handle_peer(&self, body: Bytes) -> Bytes {
        let response = match Request::decode(body) {
            Ok(request) => self.execute(request).await,
            Err(_) => Response::rejected(),
        };
        response.encode_to_vec().into()
    }

    async fn execute(&self, request: Request) -> Response {
        let key = request.key;
        match request.operation {
            Some(peer::Operation::Next(next)) => {
                let next = self.pool(&key).poll(next.into()).await;
                next.map_or_else(|PollRejected| Response::rejected(), Response::job)
            }
            Some(peer::Operation::Invoke(job)) => {
                let (_work, job) = (self.broker.shutdown().track_long_work(), job.into());
                self.invoke_locally(&key, &job).await
            }
            Some(peer::Operation::Adopt(handoff)) => {
                Response::result(self.pool(&key).adopt(handoff).await)
            }
            Some(peer::Operation::Processes(report)) => {
                self.pool(&key)
                    .set_hosted_processes(report.connection, report.count);
                Response::default()
            }
            Some(peer::Operation::Status(_)) => Response::status(self.pool(&key).status()),
            None => Response::rejected(),
        }
    }
}

/// Waits for a running job's outcome, even if the function's owner changes meanwhile. Returns `Ok(None)` on a timeout.
pub(crate) async fn await_across_owners(
    broker: &Broker,
    key: &(impl ToString + Sync + ?Sized),
    mut result: RunResult,
) -> Result<Option<Outcome>, WorkerLost> {
    let mut failures = 0;
    while let Err(Interruption::Moved(handoff)) = &result
        && failures < OWNER_ATTEMPTS_MAX
    {
        let (key, remaining) = (key.to_string(), Duration::from_millis(handoff.remaining_ms));
        if broker.catalog().document::<Function>(&key).is_none() {
            break;
        }
        match call(
            broker,
            &key,
            Request::adopt(&key, handoff.clone()),
            remaining,
        )
        .await
        {
            Ok(response) => result = response.into_result(),
            Err(_) => failures += 1,
        }
    }
    result.map_err(|reason| WorkerLost {
        may_have_run: reason != Interruption::NotStarted,
    })
}

async fn call(
    broker: &Broker,
    key: &str,
    request: Request,
    duration: Duration,
) -> Result<Response, RouteError> {
    let owner = broker.peers().owner_partition(key);
    let body = request.encode_to_vec().into();
    let response = broker
        .peers()
        .call_owner(OwnerKind::Functions, owner, body, duration + RPC_GRACE)
        .await?;
    Response::decode(response).map_err(|error| RouteError::Unreadable(error.to_string()))
}

/// Forwards a function host's process count to the owner. A lost report is repeated or expires.
pub(crate) async fn report_processes(
    broker: &Broker,
    key: &ResourceKey,
    connection: u64,
    count: u32,
) {
    let key = key.to_string();
    let _ = call(
        broker,
        &key,
        Request::processes(&key, connection, count),
        Duration::ZERO,
    )
    .await;
}

/// Fetches a function's status from its owner.
pub(crate) async fn fetch_status(broker: &Broker, key: &ResourceKey) -> Result<Status, RouteError> {
    let key = key.to_string();
    let response = call(broker, &key, Request::status(&key), Duration::ZERO).await?;
    Ok(response.status.map(Status::from).unwrap_or_default())
}
