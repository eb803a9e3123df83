//! The configuration and the memory budget of a pipe's worker.

use std::sync::Arc;
use std::time::Duration;

use levada_host::Host;
use levada_worker::{BatchLimit, Batching, ConfigSource};

use crate::limits::{BATCH_BYTES_MAX, PIPE_BYTES_MAX};
use crate::pipe::{Pipe, PipeWatch};

pub(super) struct Context {
    pub(super) host: Arc<Host>,
    pub(super) watch: PipeWatch,
}

impl Context {
    pub(super) fn batching_of(&self, records: u32, window_secs: Option<u32>) -> Batching {
        Batching {
            limit: BatchLimit {
                records: records as usize,
                bytes: BATCH_BYTES_MAX,
            },
            window: Duration::from_secs(window_secs.unwrap_or(0).into()),
            in_flight_bytes_max: PIPE_BYTES_MAX,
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
