//! The certificates of the nodes' signatures, in the store that all nodes share: a signature of one node can be checked
//! at any node, also when the first one is gone.

use bytes::Bytes;
use levada_broker::{Before, Broker, PutResult, RouteError};

const KIND: &str = "certificate";

/// Stores a node's certificate for all nodes.
pub(crate) async fn publish(broker: &Broker, name: &str, pem: String) -> Result<(), RouteError> {
    // `Changed` means that it is there already: its name is derived from its content.
    match broker
        .put_shared(KIND, name, pem.into(), &Before::Nothing)
        .await?
    {
        PutResult::Done | PutResult::Changed => Ok(()),
        PutResult::Full => Err(RouteError::Overloaded),
    }
}

/// The certificate of a name, in PEM form.
pub(crate) async fn find(broker: &Broker, name: &str) -> Result<Option<Bytes>, RouteError> {
    broker.get_shared(KIND, name).await
}
