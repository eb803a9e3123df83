//! Delivers a message from a delivery queue to its endpoint.

use std::sync::Arc;

use levada_host::Host;
use levada_outbound::{Courier, NO_FUNCTION_HERE, Report, Standing};

use super::exit::Exit;
use super::outbound_message::OutboundMessage;
use crate::documents::DocumentSigner;

/// The attribute that names a subscription's dead-letter queue.
const REDRIVE_POLICY: &str = "RedrivePolicy";

/// Prepares messages, for which it looks things up in the cluster, and sends them through this node's [`Exit`].
pub(super) struct NodeCourier {
    host: Arc<Host>,
    exit: Exit,
    signer: Arc<DocumentSigner>,
}

impl NodeCourier {
    pub(super) fn new(host: Arc<Host>, exit: Exit, signer: Arc<DocumentSigner>) -> Self {
        Self { host, exit, signer }
    }
}

impl Courier for NodeCourier {
    type Message = OutboundMessage;

    async fn deliver(&self, message: &OutboundMessage, standing: Standing) -> Report {
        let (topic, row) = (&message.topic, &message.row);
        if &*row.protocol == "lambda"
            && let Some(functions) = &self.host.ports.functions
        {
            let subscriber = row.account.parse().unwrap_or(topic.account);
            if !functions.topic_may_invoke(&self.host, topic, subscriber, &row.endpoint) {
                return Report::never(
                    None,
                    "the function's policy does not allow this topic to invoke it",
                );
            }
        }
        match message.prepare(self.host.broker(), &self.signer).await {
            // Its owner has said where to look for what a function that is gone does not get.
            Ok((outbound, _))
                if self.exit.lacks_function(&outbound)
                    && message.row.attribute(REDRIVE_POLICY).is_some() =>
            {
                Report::never(None, NO_FUNCTION_HERE)
            }
            Ok((outbound, endpoint)) => {
                let entry_info = || message.entry_info();
                self.exit
                    .attempt(&outbound, endpoint.as_ref(), standing, entry_info)
                    .await
            }
            Err(report) => report,
        }
    }
}
