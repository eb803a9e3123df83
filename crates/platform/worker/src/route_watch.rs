//! Loads a route's configuration from the local catalog, and reloads it only after something that it was read from has changed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use levada_broker::{Broker, Document, RouteError, RowKey, decode_row};
use levada_types::PartitionId;
use serde::de::DeserializeOwned;
use tokio::sync::{Notify, watch};

use crate::worker::ConfigSource;

/// The partition whose leader runs a route.
struct Owner {
    partition: PartitionId,
    /// The name that selects the partition, unless it is fixed.
    name: Option<String>,
    is_local: bool,
}

/// The rows and the leadership that a configuration depends on.
#[derive(Default)]
pub(crate) struct Dependencies {
    /// The version of each row, or `None` if it was missing.
    pub(crate) rows: Vec<(RowKey, Option<u64>)>,
    owner: Option<Owner>,
}

impl Dependencies {
    fn is_leader_unchanged(&self, broker: &Broker) -> bool {
        (self.owner.iter())
            .all(|owner| broker.queues().is_leader_of(owner.partition) == owner.is_local)
    }

    pub(crate) fn are_current(&self, broker: &Broker) -> bool {
        let has_same_partition = |owner: &Owner| {
            (owner.name.iter()).all(|name| broker.peers().owner_partition(name) == owner.partition)
        };
        self.is_leader_unchanged(broker)
            && self.owner.iter().all(has_same_partition)
            && (self.rows.iter())
                .all(|(key, version)| broker.catalog().row_version(key) == *version)
    }
}

/// Reads the local catalog, and records what was read.
pub struct RowReader<'a> {
    /// For other lookups. A change of their results causes no reload.
    pub broker: &'a Broker,
    dependencies: Dependencies,
}

impl RowReader<'_> {
    /// Reloads the route when this row changes. Call it before reading the row.
    pub fn track(&mut self, key: RowKey) {
        let version = self.broker.catalog().row_version(&key);
        self.dependencies.rows.push((key, version));
    }

    /// A value and its version.
    ///
    /// # Errors
    /// As [`decode_row`].
    pub fn value<T: DeserializeOwned>(
        &mut self,
        kind: &str,
        name: &str,
    ) -> Result<Option<(T, u64)>, RouteError> {
        let stored = self.broker.catalog().value(kind, name);
        let version = stored.as_ref().map(|(_, version)| *version);
        (self.dependencies.rows).push((RowKey::value(kind, name), version));
        stored
            .map(|(bytes, version)| Ok((decode_row(kind, name, &bytes)?, version)))
            .transpose()
    }

    /// Like [`Self::value`], without the version.
    ///
    /// # Errors
    /// As [`decode_row`].
    pub fn document<T: Document>(&mut self, name: &str) -> Result<Option<T>, RouteError> {
        Ok(self.value(T::KIND, name)?.map(|(row, _)| row))
    }

    /// Assigns the route to the leader of a partition, and returns whether that is this node.
    pub fn leads(&mut self, partition: PartitionId) -> bool {
        self.set_owner(partition, None)
    }

    /// Assigns the route to the node that owns `name`, and returns whether that is this node.
    pub fn owns(&mut self, name: &str) -> bool {
        self.set_owner(
            self.broker.peers().owner_partition(name),
            Some(name.to_owned()),
        )
    }

    fn set_owner(&mut self, partition: PartitionId, name: Option<String>) -> bool {
        let is_local = self.broker.queues().is_leader_of(partition);
        self.dependencies.owner = Some(Owner {
            partition,
            name,
            is_local,
        });
        is_local
    }
}

/// Gets the previous configuration, if there is one. Returns `None` if the worker must not run.
pub(crate) type Loader<C> = Box<dyn Fn(&mut RowReader<'_>, Option<&C>) -> Option<C> + Send + Sync>;

struct State {
    /// The catalog generation in which the dependencies were last checked.
    generation: u64,
    dependencies: Arc<Dependencies>,
}

struct Shared<C> {
    broker: Broker,
    load: Loader<C>,
    state: Mutex<State>,
    /// Once it is `None`, it never changes again.
    config: watch::Sender<Option<C>>,
    rescan: Arc<Notify>,
}

/// The configuration of one worker. [`ConfigSource::current`] is as recent as the local catalog, and only a change of
/// this route wakes [`ConfigSource::changed`]. Clones share it.
#[derive(Clone)]
pub struct RouteWatch<C>(Arc<Shared<C>>);

impl<C: Clone + PartialEq + Send + Sync> RouteWatch<C> {
    /// Returns no watch if the worker must not run.
    pub(crate) fn load(
        broker: &Broker,
        rescan: &Arc<Notify>,
        load: Loader<C>,
    ) -> (Option<Self>, Arc<Dependencies>) {
        let generation = broker.catalog().generation();
        let (config, dependencies) = read(broker, &load, None);
        let watch = config.is_some().then(|| {
            Self(Arc::new(Shared {
                broker: broker.clone(),
                load,
                state: Mutex::new(State {
                    generation,
                    dependencies: Arc::clone(&dependencies),
                }),
                config: watch::Sender::new(config),
                rescan: Arc::clone(rescan),
            }))
        });
        (watch, dependencies)
    }

    /// Reloads an outdated configuration, and returns its dependencies unless the route has ended. Without `is_forced`,
    /// the rows are checked only if the catalog has changed.
    pub(crate) fn refresh(&self, is_forced: bool) -> Option<Arc<Dependencies>> {
        let (Shared { broker, config, .. }, mut state) = (&*self.0, self.state());
        let previous = config.borrow().clone()?;
        // Read before the rows, so that a concurrent change causes another check.
        let generation = broker.catalog().generation();
        let is_current = if is_forced || state.generation != generation {
            state.dependencies.are_current(broker)
        } else {
            state.dependencies.is_leader_unchanged(broker)
        };
        if !is_current {
            let (current, dependencies) = read(broker, &self.0.load, Some(&previous));
            state.dependencies = dependencies;
            crate::publish(config, current);
        }
        state.generation = generation;
        let is_running = config.borrow().is_some();
        is_running.then(|| Arc::clone(&state.dependencies))
    }

    pub(crate) fn end(&self) {
        let _state = self.state();
        crate::publish(&self.0.config, None);
    }

    /// Stops this worker, and has the reconciler start another one. It causes a scan of all routes of this kind.
    pub fn restart(&self) {
        if self.current().is_some() {
            self.end();
            self.0.rescan.notify_one();
        }
    }

    /// Follows the configuration. The receiver can lag behind the local catalog.
    pub fn subscribe(&self) -> watch::Receiver<Option<C>> {
        self.0.config.subscribe()
    }

    /// Runs `work`, but cancels it as soon as the worker must stop.
    pub async fn cancel_on_stop(&self, work: impl Future<Output = ()>) {
        let mut updates = self.subscribe();
        tokio::select! {
            biased;
            _ = updates.wait_for(Option::is_none) => {}
            () = work => {}
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn read<C>(
    broker: &Broker,
    load: &Loader<C>,
    previous: Option<&C>,
) -> (Option<C>, Arc<Dependencies>) {
    let mut rows = RowReader {
        broker,
        dependencies: Dependencies::default(),
    };
    (load(&mut rows, previous), Arc::new(rows.dependencies))
}

impl<C: Clone + PartialEq + Send + Sync> ConfigSource for RouteWatch<C> {
    type Config = C;

    fn current(&self) -> Option<C> {
        self.refresh(false)?;
        self.0.config.borrow().clone()
    }

    async fn changed(&self, config: &C) {
        let mut updates = self.subscribe();
        while self.current().as_ref() == Some(config) {
            // `self` owns the sender.
            let _ = watch::Receiver::changed(&mut updates).await;
        }
    }
}
