//! API calls whose bodies are streamed in both directions, and whose responses have arbitrary headers.

use http::request::Parts;
use hyper::body::Incoming;
use levada_wire::sigv4::ChunkVerifier;

use crate::failure::Failure;

/// A request whose head is authenticated. The service verifies the body while it reads it.
#[derive(Debug)]
pub struct Transfer<'a> {
    /// An index into the API's actions.
    pub action: usize,
    /// Method, URL and headers.
    pub head: &'a Parts,
    /// The unread body.
    pub body: &'a mut Incoming,
    /// None if signatures are not verified.
    pub verifier: Option<ChunkVerifier>,
    /// The condition keys that describe the signature and the connection.
    pub condition_keys: Vec<(&'static str, String)>,
}

/// A failure, with additional elements for the error document.
#[derive(Debug)]
pub struct TransferError {
    /// The cause.
    pub failure: Failure,
    /// The names and values of the elements.
    pub details: Box<[(String, String)]>,
}

impl<T: Into<Failure>> From<T> for TransferError {
    fn from(failure: T) -> Self {
        Self {
            failure: failure.into(),
            details: Box::default(),
        }
    }
}
