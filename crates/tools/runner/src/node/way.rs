//! A slot's channel to the nodes: the shared connection, or else individual requests.

use std::sync::Arc;

use http::HeaderValue;
use levada_client::Error;

use super::Line;
use super::exchange::Exchange;
use super::requests::{Done, Event, Served, make_last, next};

/// The channel of one slot.
pub(crate) struct Way {
    pub(crate) slot: u32,
    pub(crate) exchange: Arc<Exchange>,
    pub(crate) line: Line,
    pub(crate) served: Arc<Served>,
    /// The slot's worker ID at the nodes.
    pub(crate) worker: HeaderValue,
}

impl Way {
    /// Submits a result, if any, and waits for the next event. Returns `None` if the poll times out.
    pub(crate) async fn next(&mut self, done: Option<&Done>) -> Result<Option<Event>, Error> {
        if let Some(event) = self.exchange.next(self.slot, done).await {
            return Ok(Some(event));
        }
        let call = next(&self.served, &self.worker, done.cloned());
        let event = self.line.next(&call).await?;
        if event.is_some() {
            self.exchange.mark_busy(self.slot);
        }
        Ok(event)
    }

    /// Submits a result, if any, without requesting an event. An event that was assigned meanwhile returns to the node.
    pub(crate) async fn leave(&mut self, done: Option<&Done>) -> Result<(), Error> {
        if self.exchange.leave(self.slot, done).await {
            return Ok(());
        }
        let mut call = next(&self.served, &self.worker, done.cloned());
        make_last(&mut call);
        self.line.persist(&call).await.map(drop)
    }
}
