//! Runs a worker for each running pipe that this node owns.

mod queue;
mod stream;

use std::convert::Infallible;
use std::sync::Arc;

use levada_broker::{CatalogChanges, Document as _, RouteError};
use levada_host::Host;
use levada_worker::{Routes, RowReader, reconcile};

use crate::model::PipeRow;
use crate::pipe::{Pipe, PipeWatch};

pub(crate) async fn run(host: &Arc<Host>) -> Infallible {
    reconcile(host.broker(), Pipes(Arc::clone(host))).await
}

struct Pipes(Arc<Host>);

impl Routes for Pipes {
    type Key = String;
    type Config = Arc<Pipe>;
    const NAME: &'static str = "pipe";

    fn keys(&self, changes: &CatalogChanges) -> Vec<String> {
        self.0
            .broker()
            .catalog()
            .changed_values(changes, PipeRow::KIND)
    }

    fn load(
        &self,
        name: &String,
        rows: &mut RowReader<'_>,
    ) -> Result<Option<Arc<Pipe>>, RouteError> {
        if !rows.owns(name) {
            return Ok(None);
        }
        let row = rows.document(name)?.filter(PipeRow::is_running);
        row.map(|row| {
            Pipe::new(&self.0, row)
                .map(Arc::new)
                .map_err(RouteError::Unreadable)
        })
        .transpose()
    }

    fn can_update(previous: &Arc<Pipe>, current: &Arc<Pipe>) -> bool {
        previous.row.uuid == current.row.uuid
    }

    async fn run(&self, _: String, pipe: Arc<Pipe>, watch: PipeWatch) {
        let host = Arc::clone(&self.0);
        match pipe.row.stream {
            Some(id) => stream::run(host, watch, &pipe.row, id).await,
            None => queue::run(host, watch).await,
        }
    }
}
