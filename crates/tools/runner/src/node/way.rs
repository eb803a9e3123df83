//! A slot's way to the nodes: by the connection that all slots share, or else by requests of its own.

use std::sync::Arc;

use http::HeaderValue;
use levada_client::Error;

use super::Line;
use super::exchange::Exchange;
use super::requests::{Done, Event, Served, make_last, next};

/// The way of one slot.
pub(crate) struct Way {
    pub(crate) slot: u32,
    pub(crate) exchange: Arc<Exchange>,
    pub(crate) line: Line,
    pub(crate) served: Arc<Served>,
    /// The slot's name there.
    pub(crate) worker: HeaderValue,
}

impl Way {
    /// Hands a result in, if there is one, and waits for the next event. None: nothing came for a while.
    pub(crate) async fn next(&mut self, done: Option<&Done>) -> Result<Option<Event>, Error> {
        if let Some(event) = self.exchange.next(self.slot, done).await {
            return Ok(Some(event));
        }
        let call = next(&self.served, &self.worker, done.cloned());
        let event = self.line.next(&call).await?;
        if event.is_some() {
            self.exchange.note_work(self.slot);
        }
        Ok(event)
    }

    /// Hands a result in, if there is one, and asks for nothing. The node has an event that came in between back.
    pub(crate) async fn leave(&mut self, done: Option<&Done>) -> Result<(), Error> {
        if self.exchange.leave(self.slot, done).await {
            return Ok(());
        }
        let mut call = next(&self.served, &self.worker, done.cloned());
        make_last(&mut call);
        self.line.persist(&call).await.map(drop)
    }
}
