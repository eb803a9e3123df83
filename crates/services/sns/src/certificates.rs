//! Stores the nodes' signing certificates in the shared store, so that any node can serve the certificate of another,
//! even after that node is removed.

use bytes::Bytes;
use levada_broker::{Broker, Precondition, PutResult, RouteError};

const KIND: &str = "certificate";

/// Stores a node's certificate for all nodes.
pub(crate) async fn publish(broker: &Broker, name: &str, pem: String) -> Result<(), RouteError> {
    // `Changed` means that the certificate is already stored, because its name is derived from its content.
    match broker
        .shared_store()
        .put(KIND, name, pem.into(), &Precondition::Absent)
        .await?
    {
        PutResult::Done | PutResult::Changed => Ok(()),
        PutResult::Full => Err(RouteError::Overloaded),
    }
}

/// Returns the named certificate, in PEM form.
pub(crate) async fn find(broker: &Broker, name: &str) -> Result<Option<Bytes>, RouteError> {
    broker.shared_store().get(KIND, name).await
}
