//! The per-node state that request handlers and delivery workers share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use levada_host::prometheus::Page;

use crate::deliver::Deliveries;
use crate::limits::FanOutLimits;
use crate::signer::MessageSigner;

pub(crate) struct State {
    pub(crate) signer: Arc<dyn MessageSigner>,
    pub(crate) deliveries: Deliveries,
    pub(crate) fan_out: FanOutLimits,
    /// The number of messages that queue policies denied.
    pub(crate) denied_by_queues: AtomicU64,
}

impl State {
    pub(crate) fn write_metrics(&self, page: &mut Page) {
        self.deliveries.write_metrics(page);
        page.single(
            "levada_topic_copies_refused_total",
            "counter",
            "Published messages denied by the policy of a subscribed queue",
            self.denied_by_queues.load(Ordering::Relaxed),
        );
    }
}
