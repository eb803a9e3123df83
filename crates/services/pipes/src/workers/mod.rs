//! Runs a worker for each running pipe that this node owns.

mod context;
mod queue;
mod stream;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use levada_broker::Document as _;
use levada_host::Host;
use levada_worker::{drain_batches, reconcile};

use self::context::{Context, load};
use crate::model::PipeRow;

pub(crate) async fn run(host: &Arc<Host>) -> Infallible {
    let (broker, count) = (host.broker(), Arc::new(AtomicUsize::new(0)));
    reconcile(broker, "pipe", |workers| {
        for (name, _) in broker.values(PipeRow::KIND, "", None, usize::MAX) {
            if workers.get(&name).is_none()
                && let Some(pipe) = load(broker, &name)
            {
                let input = (Arc::clone(host), Arc::clone(&count), name.clone(), pipe);
                workers.start(name, (), input, |(host, count, name, pipe)| async move {
                    let cx = Context::new(Arc::clone(&host), count, name, Arc::clone(&pipe));
                    match pipe.row.reader(host.broker()) {
                        Some(reader) => reader.drain(&cx.watch, &cx).await,
                        None => drain_batches(host.broker(), cx).await,
                    }
                });
            }
        }
        count.store(workers.handles().len(), Ordering::Relaxed);
    })
    .await
}
