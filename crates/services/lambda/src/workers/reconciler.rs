//! Runs the pools, mappings and event queues of the functions that this node owns.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use levada_broker::{
    CatalogChanges, Document as _, PENDING_EVENTS_SUFFIX, RouteError, RowKey,
    UNDELIVERED_EVENTS_SUFFIX,
};
use levada_host::Host;
use levada_types::ResourceId;
use levada_worker::{RouteWatch, Routes, RowReader, reconcile};

use crate::dispatch::dispatcher::Dispatcher;
use crate::dispatch::pool::Pool;
use crate::model::function::Function;
use crate::model::mapping::{Mapping, SourceKind};
use crate::model::name::ResourceKey;
use crate::workers::context::{MappingConfig, WorkerContext};
use crate::workers::event_queue::EventQueue;
use crate::workers::{closed_stream, destinations, event_poller, queue_poller, shard};

/// How often all pools are maintained.
const POOL_MAINTENANCE_INTERVAL: Duration = Duration::from_secs(60);
/// The longest region name that can take the suffix. With a longer name, the pending event queues are in the region
/// itself.
const SUFFIXED_REGION_LEN_MAX: usize = 31 - PENDING_EVENTS_SUFFIX.len();

/// Starts and stops the workers and pools of the functions that this node owns. Runs on every node.
pub(crate) async fn run(dispatcher: &Dispatcher, host: &Arc<Host>) -> Infallible {
    let node = || WorkerFactory {
        dispatcher: dispatcher.clone(),
        host: Arc::clone(host),
    };
    tokio::select! {
        biased;
        never = maintain_pools(dispatcher) => never,
        never = reconcile(host.broker(), Mappings(node())) => never,
        never = reconcile(host.broker(), EventQueues(node())) => never,
    }
}

/// Applies changes of functions to their pools. A stopping node retains its pools for the running invocations.
async fn maintain_pools(dispatcher: &Dispatcher) -> Infallible {
    let broker = &dispatcher.broker;
    let exists = |name: &str| broker.catalog().value(Function::KIND, name).is_some();
    let mut feed = broker.catalog().change_feed();
    loop {
        let changes = feed.next(POOL_MAINTENANCE_INTERVAL).await;
        if changes == CatalogChanges::All {
            dispatcher.retain_pools(|name| exists(name) && dispatcher.is_local(name));
        }
        for name in broker.catalog().changed_values(&changes, Function::KIND) {
            if !exists(&name) {
                dispatcher.retain_pools(|other| other != name);
            } else if dispatcher.is_local(&name) {
                dispatcher.configure_pool(&dispatcher.pool(&name), &name);
            }
            tokio::task::coop::consume_budget().await;
        }
    }
}

struct WorkerFactory {
    dispatcher: Dispatcher,
    host: Arc<Host>,
}

impl WorkerFactory {
    fn context(&self, function: &ResourceKey) -> WorkerContext {
        WorkerContext {
            broker: self.dispatcher.broker.clone(),
            host: Arc::clone(&self.host),
            pool: self.dispatcher.pool(&function.to_string()),
        }
    }
}

/// Runs a worker, and replaces it if its pool is closed. The function may have been recreated, or its ownership may
/// have returned, before the worker's configuration was reloaded.
async fn run_with_pool<C: Clone + PartialEq + Send + Sync>(
    pool: &Pool,
    watch: &RouteWatch<C>,
    worker: impl Future<Output = ()>,
) {
    let restart = async {
        pool.closed().await;
        watch.restart();
        std::future::pending().await
    };
    tokio::select! {
        () = worker => {}
        () = restart => {}
    }
}

struct Mappings(WorkerFactory);

impl Routes for Mappings {
    type Key = String;
    type Config = Arc<MappingConfig>;
    const NAME: &'static str = "event-source-mapping";
    const OVERLAPS_SUCCESSOR: bool = true;

    fn keys(&self, changes: &CatalogChanges) -> Vec<String> {
        self.0
            .host
            .broker()
            .catalog()
            .changed_values(changes, Mapping::KIND)
    }

    fn load(
        &self,
        name: &String,
        rows: &mut RowReader<'_>,
    ) -> Result<Option<Self::Config>, RouteError> {
        MappingConfig::load(rows, name)
    }

    /// A worker holds its function's pool, so a mapping that moves to another function gets a new worker.
    fn can_update(previous: &Self::Config, current: &Self::Config) -> bool {
        previous.key == current.key
    }

    async fn run(&self, name: String, config: Self::Config, watch: RouteWatch<Self::Config>) {
        let cx = self.0.context(&config.key);
        let (pool, uuid) = (Arc::clone(&cx.pool), config.mapping.uuid.clone());
        let worker = match config.mapping.source {
            SourceKind::Queue => queue_poller::run(cx, watch.clone()).boxed(),
            SourceKind::Stream | SourceKind::Consumer => shard::run(cx, watch.clone()).boxed(),
            SourceKind::Table => {
                let monitor = closed_stream::monitor(self.0.host.broker(), name, watch.clone());
                let delivery = shard::run(cx, watch.clone());
                async {
                    tokio::select! {
                        biased;
                        () = delivery => {}
                        never = monitor => match never {},
                    }
                }
                .boxed()
            }
        };
        drop(config);
        let _running = pool.track_mapping(uuid);
        run_with_pool(&pool, &watch, worker).await;
    }
}

/// One worker for each internal queue of a function, by the queue's ID.
struct EventQueues(WorkerFactory);

impl EventQueues {
    fn find(&self, id: u64) -> Option<(EventQueue, ResourceKey)> {
        let broker = self.0.host.broker();
        let queue = broker.queues().get(ResourceId(id))?;
        let (region, kind) = split_region(queue.region.as_str())?;
        let key = ResourceKey::new(queue.account, &region.parse().ok()?, queue.name.as_str());
        Some((kind, key))
    }
}

/// The function's region and the kind of queue, if this is the region of an internal queue.
fn split_region(region: &str) -> Option<(&str, EventQueue)> {
    match region.rsplit_once('-') {
        Some((region, PENDING_EVENTS_SUFFIX)) => Some((region, EventQueue::Pending)),
        Some((region, UNDELIVERED_EVENTS_SUFFIX)) => Some((region, EventQueue::Undelivered)),
        _ => (region.len() > SUFFIXED_REGION_LEN_MAX).then_some((region, EventQueue::Pending)),
    }
}

impl Routes for EventQueues {
    type Key = u64;
    type Config = Arc<Function>;
    const NAME: &'static str = "asynchronous-events";
    const OVERLAPS_SUCCESSOR: bool = true;

    fn keys(&self, changes: &CatalogChanges) -> Vec<u64> {
        (self.0.host.broker())
            .catalog()
            .changed_queues(changes, &|region| split_region(region).is_some())
    }

    fn load(
        &self,
        id: &u64,
        rows: &mut RowReader<'_>,
    ) -> Result<Option<Arc<Function>>, RouteError> {
        rows.track(RowKey::Id(*id));
        match self.find(*id).map(|(_, key)| key.to_string()) {
            Some(name) if rows.owns(&name) => Ok(rows.document(&name)?.map(Arc::new)),
            _ => Ok(None),
        }
    }

    async fn run(&self, id: u64, _: Arc<Function>, watch: RouteWatch<Arc<Function>>) {
        let Some((kind, key)) = self.find(id) else {
            return;
        };
        let cx = self.0.context(&key);
        let pool = Arc::clone(&cx.pool);
        let worker = match kind {
            EventQueue::Pending => event_poller::run(cx, key, watch.subscribe()).boxed(),
            EventQueue::Undelivered => destinations::run(cx, key, watch.subscribe()).boxed(),
        };
        run_with_pool(&pool, &watch, worker).await;
    }
}
