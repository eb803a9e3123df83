//! Runs one supervised worker for each route that this node owns.
//!
//! A catalog change reloads only the routes that were read from the changed rows. A change of leadership checks every
//! route, but decodes only those whose rows or owner have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Broker, CatalogChanges, RouteError, RowKey};
use tokio::sync::Notify;
use tokio::task::{coop::consume_budget, yield_now};

use crate::route_watch::{Dependencies, RouteWatch, RowReader};
use crate::supervisor::Supervisor;
use crate::worker::ConfigSource;

/// How often all routes are checked, and the entries of removed ones are evicted.
const RESCAN_INTERVAL: Duration = Duration::from_secs(300);
/// The delay before a worker is replaced if it has returned although its route must run.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// One kind of route: the rows that define it, its owner and its worker.
pub trait Routes: Send + Sync + 'static {
    /// Identifies a route. It appears in logs.
    type Key: Ord + Clone + Debug + Send + Sync + 'static;
    /// A worker is woken when a reloaded configuration is not equal to the previous one.
    type Config: Clone + PartialEq + Send + Sync + 'static;

    /// The name of the workers in metrics and in `levada doctor`.
    const NAME: &'static str;
    /// Whether a successor starts while a stopped worker finishes its deliveries. Such workers also stop as soon as the
    /// node begins to shut down.
    const OVERLAPS_SUCCESSOR: bool = false;

    /// The routes that the changed rows define.
    fn keys(&self, changes: &CatalogChanges) -> Vec<Self::Key>;

    /// Reads a route's configuration. `None` if it must not run on this node.
    ///
    /// # Errors
    /// A row is unreadable. The error is logged, and the route does not run until one of its rows changes.
    fn load(
        &self,
        key: &Self::Key,
        rows: &mut RowReader<'_>,
    ) -> Result<Option<Self::Config>, RouteError>;

    /// Whether a running worker can continue with `current`. Otherwise it is replaced.
    fn can_update(_previous: &Self::Config, _current: &Self::Config) -> bool {
        true
    }

    /// The worker. It must return when `watch` has no configuration.
    fn run(
        &self,
        key: Self::Key,
        config: Self::Config,
        watch: RouteWatch<Self::Config>,
    ) -> impl Future<Output = ()> + Send;
}

/// Starts, updates and stops the workers of one kind of route. Dropping the future aborts them.
pub async fn reconcile<R: Routes>(broker: &Broker, routes: R) -> Infallible {
    let mut feed = broker.catalog().change_feed();
    let mut reconciler = Reconciler {
        broker,
        routes: Arc::new(routes),
        workers: Supervisor::new(broker, R::NAME),
        index: Index::default(),
        rescan: Arc::default(),
    };
    let mut is_stopping = false;
    loop {
        let changes = tokio::select! {
            changes = feed.next(RESCAN_INTERVAL) => changes,
            () = reconciler.rescan.notified() => CatalogChanges::All,
            () = broker.shutdown().started(), if R::OVERLAPS_SUCCESSOR && !is_stopping => {
                is_stopping = true;
                CatalogChanges::All
            }
            Some(key) = reconciler.workers.exited() => {
                reconciler.index.remove(&key);
                reconciler.update(&key);
                continue;
            }
        };
        for key in reconciler.affected(&changes) {
            if reconciler.update(&key) {
                yield_now().await;
            } else {
                consume_budget().await;
            }
        }
    }
}

struct Reconciler<'a, R: Routes> {
    broker: &'a Broker,
    routes: Arc<R>,
    workers: Supervisor<R::Key, RouteWatch<R::Config>>,
    index: Index<R::Key>,
    rescan: Arc<Notify>,
}

impl<R: Routes> Reconciler<'_, R> {
    fn affected(&mut self, changes: &CatalogChanges) -> BTreeSet<R::Key> {
        let mut keys = BTreeSet::from_iter(self.routes.keys(changes));
        match changes {
            CatalogChanges::All => {
                keys.extend(self.workers.keys().cloned());
                let indexed = self.index.dependencies.keys();
                let removed: Vec<_> = indexed.filter(|key| !keys.contains(key)).cloned().collect();
                removed.iter().for_each(|key| self.index.remove(key));
            }
            CatalogChanges::Rows(rows) => {
                let dependents = rows.iter().filter_map(|row| self.index.dependents.get(row));
                keys.extend(dependents.flatten().cloned());
            }
        }
        keys
    }

    /// Starts, updates or stops one worker. Returns whether the route was loaded, which can take long.
    fn update(&mut self, key: &R::Key) -> bool {
        let is_stopping = R::OVERLAPS_SUCCESSOR && self.broker.shutdown().has_started();
        let known = self.index.dependencies.get(key);
        if let Some(watch) = self.workers.get(key) {
            if is_stopping {
                watch.end();
            }
            match watch.refresh(true) {
                Some(current) if known.is_some_and(|known| Arc::ptr_eq(known, &current)) => {
                    return false;
                }
                Some(current) => {
                    self.index.insert(key, current);
                    return true;
                }
                None if R::OVERLAPS_SUCCESSOR => self.workers.detach(key),
                None => return false,
            }
        } else if known.is_some_and(|known| known.are_current(self.broker)) {
            return false;
        }
        if !is_stopping {
            self.start(key);
        }
        true
    }

    fn start(&mut self, key: &R::Key) {
        let (routes, route) = (Arc::clone(&self.routes), key.clone());
        let load = move |rows: &mut RowReader<'_>, previous: Option<&R::Config>| {
            let current = routes.load(&route, rows).unwrap_or_else(|error| {
                tracing::error!(worker = R::NAME, ?route, %error, "failed to load a route; it is stopped");
                None
            });
            current
                .filter(|current| previous.is_none_or(|previous| R::can_update(previous, current)))
        };
        let (watch, dependencies) = RouteWatch::load(self.broker, &self.rescan, Box::new(load));
        let has_rows = (dependencies.rows.iter()).any(|(_, version)| version.is_some());
        self.index.insert(key, dependencies);
        match watch {
            Some(watch) => {
                let input = (Arc::clone(&self.routes), key.clone(), watch.clone());
                self.workers.start(key.clone(), watch, input, run_worker);
            }
            // `Routes::keys` finds the route again when its row or its owner changes.
            None if !has_rows => self.index.remove(key),
            None => {}
        }
    }
}

async fn run_worker<R: Routes>((routes, key, watch): (Arc<R>, R::Key, RouteWatch<R::Config>)) {
    if let Some(config) = watch.current() {
        routes.run(key, config, watch.clone()).await;
    }
    if let Some(config) = watch.current() {
        watch.pause(&config, RESTART_DELAY).await;
    }
    watch.end();
}

/// The dependencies of each route, running or not, and the routes that depend on each row.
struct Index<K> {
    dependencies: BTreeMap<K, Arc<Dependencies>>,
    dependents: BTreeMap<RowKey, BTreeSet<K>>,
}

impl<K> Default for Index<K> {
    fn default() -> Self {
        Self {
            dependencies: BTreeMap::new(),
            dependents: BTreeMap::new(),
        }
    }
}

impl<K: Ord + Clone> Index<K> {
    fn insert(&mut self, key: &K, dependencies: Arc<Dependencies>) {
        self.remove(key);
        for (row, _) in &dependencies.rows {
            let dependents = self.dependents.entry(row.clone()).or_default();
            dependents.insert(key.clone());
        }
        self.dependencies.insert(key.clone(), dependencies);
    }

    fn remove(&mut self, key: &K) {
        let removed = self.dependencies.remove(key);
        for (row, _) in removed.iter().flat_map(|removed| &removed.rows) {
            if let Some(dependents) = self.dependents.get_mut(row)
                && dependents.remove(key)
                && dependents.is_empty()
            {
                self.dependents.remove(row);
            }
        }
    }
}
