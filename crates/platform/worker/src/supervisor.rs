//! Runs at most one worker for each resource that this node owns.

use std::collections::{BTreeMap, HashMap};

use levada_broker::Broker;
use tokio::sync::watch;
use tokio::task::{AbortHandle, Id, JoinError, JoinSet};

/// Workers by key. `H` is the owner's handle on one, such as the channel for its updates.
///
/// A worker that panics is restarted and reported. Dropping the supervisor aborts all workers.
pub struct Supervisor<K, H = ()> {
    broker: Broker,
    name: &'static str,
    tasks: JoinSet<()>,
    keys: HashMap<Id, K>,
    running: BTreeMap<K, (H, AbortHandle)>,
}

impl<K: Ord + Clone, H> Supervisor<K, H> {
    /// `name` identifies this kind of worker in metrics and in `levada doctor`.
    pub fn new(broker: &Broker, name: &'static str) -> Self {
        Self {
            broker: broker.clone(),
            name,
            tasks: JoinSet::new(),
            keys: HashMap::new(),
            running: BTreeMap::new(),
        }
    }

    /// The handle of a running worker.
    pub fn get(&self, key: &K) -> Option<&H> {
        self.running.get(key).map(|(handle, _)| handle)
    }

    /// The handles of all running workers.
    pub fn handles(&self) -> impl ExactSizeIterator<Item = &H> {
        self.running.values().map(|(handle, _)| handle)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.running.keys()
    }

    /// Frees a key immediately, while its worker finishes in the background.
    pub(crate) fn detach(&mut self, key: &K) {
        if let Some((_, task)) = self.running.remove(key) {
            self.keys.remove(&task.id());
        }
    }

    /// Starts `worker` with a clone of `input`, unless the key has one.
    pub fn start<I, F>(
        &mut self,
        key: K,
        handle: H,
        input: I,
        worker: impl Fn(I) -> F + Send + 'static,
    ) where
        I: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        self.running.entry(key).or_insert_with_key(|key| {
            let task = self
                .tasks
                .spawn(self.broker.supervisor().run(self.name, input, worker));
            self.keys.insert(task.id(), key.clone());
            (handle, task)
        });
    }

    /// Aborts the workers that are no longer needed. Their successors resume from the last commit.
    pub fn retain(&mut self, mut is_needed: impl FnMut(&K, &H) -> bool) {
        for (_, (_, task)) in self
            .running
            .extract_if(.., |key, (handle, _)| !is_needed(key, handle))
        {
            self.keys.remove(&task.id());
            task.abort();
        }
    }

    /// Frees the keys of the workers that have exited, and returns whether there were any.
    pub fn reap(&mut self) -> bool {
        let mut has_exited = false;
        while let Some(result) = self.tasks.try_join_next_with_id() {
            has_exited |= self.remove(result).is_some();
        }
        has_exited
    }

    /// Waits for a worker to exit, and returns its key. `None` if no worker is running. It can be cancelled.
    pub async fn exited(&mut self) -> Option<K> {
        loop {
            let result = self.tasks.join_next_with_id().await?;
            if let Some(key) = self.remove(result) {
                return Some(key);
            }
        }
    }

    fn remove(&mut self, result: Result<(Id, ()), JoinError>) -> Option<K> {
        let key = self
            .keys
            .remove(&result.map_or_else(|error| error.id(), |(id, ())| id))?;
        self.running.remove(&key);
        Some(key)
    }
}

/// Wakes the receivers only if the value has changed.
pub fn publish<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|current| std::mem::replace(current, value) != *current);
}

/// Passes the panic of a worker's task to its supervisor, which restarts the worker. `None` if the runtime is shutting down.
pub(crate) fn resume_panic<T>(result: Result<T, tokio::task::JoinError>) -> Option<T> {
    match result {
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        result => result.ok(),
    }
}
