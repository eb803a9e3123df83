//! Starts, updates and stops the workers of the functions that this node owns.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use levada_host::Host;
use levada_worker::{Supervisor, Updater};
use tokio::sync::watch;

use crate::dispatch::dispatcher::Dispatcher;
use crate::model::function::Function;
use crate::model::mapping::{Mapping, SourceKind};
use crate::model::name::ResourceKey;
use crate::workers::context::{MappingConfig, Updates, WorkerContext};
use crate::workers::event_queue::EventQueue;
use crate::workers::{destinations, event_poller, queue_poller, stream_poller};

/// Limits the work that a frequently changing catalog causes.
const RECONCILE_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The interval while the catalog is unchanged.
const RECONCILE_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// A cache of the catalog's functions and mappings.
#[derive(Default)]
struct Rows {
    version: Option<u64>,
    functions: BTreeMap<String, Arc<Function>>,
    mappings: BTreeMap<String, Mapping>,
}

struct Tasks {
    mappings: Supervisor<String, Updater<Arc<MappingConfig>>>,
    events: Supervisor<(String, EventQueue), Updater<Arc<Function>>>,
    mapping_count: Arc<AtomicUsize>,
}

/// Runs on every node.
pub(crate) async fn run(dispatcher: &Dispatcher, host: &Arc<Host>) -> Infallible {
    let mut rounds = dispatcher.broker.catalog_rounds();
    let shutdown = dispatcher.broker.shutdown();
    let mut rows = Rows::default();
    let mut tasks = Tasks {
        mappings: Supervisor::new(&dispatcher.broker, "event-source-mapping"),
        events: Supervisor::new(&dispatcher.broker, "asynchronous-events"),
        mapping_count: Arc::default(),
    };
    loop {
        // Only marks the catalog as seen; leadership of the catalog is irrelevant here.
        rounds.begin();
        let was_stopping = shutdown.has_begun();
        rows.read(dispatcher);
        tasks.reconcile(&rows, dispatcher, host);
        tasks.mappings.reap();
        tasks.events.reap();
        tokio::time::sleep(RECONCILE_INTERVAL_MIN).await;
        tokio::select! {
            () = rounds.next(RECONCILE_INTERVAL_MAX) => {}
            () = shutdown.begun(), if !was_stopping => {}
        }
    }
}

impl Rows {
    fn read(&mut self, dispatcher: &Dispatcher) {
        // Taken before the rows are read, so that no change in between is missed.
        let version = dispatcher.broker.values_version();
        if self.version == Some(version) {
            return;
        }
        self.version = Some(version);
        let functions = dispatcher.broker.documents::<Function>("").into_iter();
        self.functions = functions.map(|(name, row)| (name, Arc::new(row))).collect();
        let mappings = dispatcher.broker.documents::<Mapping>("").into_iter();
        self.mappings = mappings.collect();
    }
}

impl Tasks {
    fn reconcile(&mut self, rows: &Rows, dispatcher: &Dispatcher, host: &Arc<Host>) {
        let is_local = |key: &str| rows.functions.contains_key(key) && dispatcher.is_local(key);
        dispatcher.retain_pools(is_local);
        // A stopping node retains its pools for the running invocations, but stops its workers.
        let is_local = |key: &str| is_local(key) && !dispatcher.broker.shutdown().has_begun();
        let mappings = rows.mappings.values();
        let running = mappings.filter(|row| row.is_enabled && is_local(&row.function));
        self.mapping_count.store(running.count(), Ordering::Relaxed);

        let cx = |key: &str| WorkerContext {
            broker: dispatcher.broker.clone(),
            host: Arc::clone(host),
            pool: dispatcher.pool(key),
            mapping_count: Arc::clone(&self.mapping_count),
        };
        for (name, function) in rows.functions.iter().filter(|(name, _)| is_local(name)) {
            let pool = dispatcher.pool(name);
            pool.maintain(dispatcher.broker.format() >= levada_engine::RENEWAL_FORMAT);
            pool.limit(function.reserved_concurrency.map(|max| max as usize));
        }
        // A worker holds its function's pool, so a mapping that moves to another function gets a new worker.
        self.mappings.update(|_, previous| {
            let config = previous
                .refresh(&dispatcher.broker)
                .filter(|config| is_local(&config.mapping.function))?;
            // Only updates the status of an idle mapping: workers check before each batch.
            let _ = cx(&config.mapping.function).authorize(&config);
            Some(config)
        });
        for (row, mapping) in &rows.mappings {
            if !mapping.is_enabled
                || !is_local(&mapping.function)
                || self.mappings.get(row).is_some()
            {
                continue;
            }
            let config = MappingConfig::load(&dispatcher.broker, row);
            let Some(config) = config.filter(|config| config.mapping.function == mapping.function)
            else {
                continue;
            };
            let (sender, updates) = watch::channel(Some(config));
            let cx = cx(&mapping.function);
            cx.pool.begin_mapping(&mapping.uuid);
            self.mappings.start(
                row.clone(),
                sender,
                (cx, updates, mapping.uuid.clone(), mapping.source),
                run_mapping,
            );
        }
        self.events
            .update(|(name, _), _| rows.functions.get(name).filter(|_| is_local(name)).cloned());
        for (name, function) in &rows.functions {
            if !is_local(name) {
                continue;
            }
            let Some(key) = ResourceKey::parse(name) else {
                continue;
            };
            for queue in EventQueue::ALL {
                let task = (name.clone(), queue);
                if self.events.get(&task).is_none()
                    && queue.find(&dispatcher.broker, &key).is_some()
                {
                    let (sender, functions) = watch::channel(Some(Arc::clone(function)));
                    self.events.start(
                        task,
                        sender,
                        (cx(name), key.clone(), functions),
                        move |(cx, key, functions)| async move {
                            match queue {
                                EventQueue::Pending => event_poller::run(cx, key, functions).await,
                                EventQueue::Undelivered => {
                                    destinations::run(cx, key, functions).await
                                }
                            }
                        },
                    );
                }
            }
        }
    }
}

async fn run_mapping((cx, updates, uuid, source): (WorkerContext, Updates, String, SourceKind)) {
    let pool = Arc::clone(&cx.pool);
    match source {
        SourceKind::Queue => queue_poller::run(cx, updates).await,
        SourceKind::Stream | SourceKind::Consumer | SourceKind::Table => {
            stream_poller::run(cx, updates).await
        }
    }
    pool.end_mapping(&uuid);
}
