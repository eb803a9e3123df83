//! The configuration and the memory budget of a pipe's worker.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use levada_broker::{Broker, Document as _};
use levada_host::Host;
use levada_worker::{BatchLimit, Batching, CatalogWatch, ConfigSource};

use crate::limits::{BATCH_BYTES_MAX, NODE_BYTES_MAX, PIPE_BYTES_MAX};
use crate::model::PipeRow;
use crate::pipe::{Pipe, PipeWatch};

fn is_owner(broker: &Broker, name: &str) -> bool {
    broker.leads_part(broker.home_of(name))
}

/// The pipe in the row `name`, if it should run on this node.
pub(super) fn load(broker: &Broker, name: &str) -> Option<Arc<Pipe>> {
    let row = is_owner(broker, name)
        .then(|| broker.document(name))?
        .filter(PipeRow::is_running)?;
    Pipe::new(row).ok().map(Arc::new)
}

pub(super) struct Context {
    pub(super) host: Arc<Host>,
    pub(super) watch: PipeWatch,
    /// How many pipes this node runs.
    count: Arc<AtomicUsize>,
}

impl Context {
    pub(super) fn new(
        host: Arc<Host>,
        count: Arc<AtomicUsize>,
        name: String,
        pipe: Arc<Pipe>,
    ) -> Self {
        let cache = Mutex::new((0, pipe));
        let current = move |broker: &Broker| {
            let (_, version) = broker
                .value(PipeRow::KIND, &name)
                .filter(|_| is_owner(broker, &name))?;
            let mut cached = cache.lock().unwrap_or_else(PoisonError::into_inner);
            if cached.0 != version {
                *cached = (
                    version,
                    load(broker, &name).filter(|pipe| pipe.row.uuid == cached.1.row.uuid)?,
                );
            }
            Some(Arc::clone(&cached.1))
        };
        Self {
            watch: CatalogWatch(host.broker().clone(), Box::new(current)),
            host,
            count,
        }
    }

    pub(super) fn batching_of(&self, records: u32, window_secs: Option<u32>) -> Batching {
        Batching {
            limit: BatchLimit {
                records: records as usize,
                bytes: BATCH_BYTES_MAX,
            },
            window: Duration::from_secs(window_secs.unwrap_or(0).into()),
            in_flight_bytes_max: PIPE_BYTES_MAX
                .min(NODE_BYTES_MAX / self.count.load(Ordering::Relaxed).max(1)),
        }
    }
}

impl ConfigSource for Context {
    type Config = Arc<Pipe>;

    fn current(&self) -> Option<Arc<Pipe>> {
        self.watch.current()
    }

    async fn changed(&self, pipe: &Arc<Pipe>) {
        self.watch.changed(pipe).await;
    }
}
