//! A slot's channel to the nodes: the shared connection, or else individual requests.

use std::sync::Arc;

use http::HeaderValue;
use levada_client::Error;

use super::NodeClient;
use super::exchange::Exchange;
use super::requests::{Done, Event, ServedFunction, mark_last, next};

/// The channel of one slot.
pub(crate) struct NodeChannel {
    pub(crate) slot: u32,
    pub(crate) exchange: Arc<Exchange>,
    pub(crate) line: NodeClient,
    pub(crate) served: Arc<ServedFunction>,
    /// The slot's worker ID at the nodes.
    pub(crate) worker: HeaderValue,
}

impl NodeChannel {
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
        mark_last(&mut call);
        self.line.send_with_retries(&call).await.map(drop)
    }
}
