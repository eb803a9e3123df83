//! The data sources of pages: the admin views that the CLI also shows, and AWS's API. The server implements them.

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;
use levada_types::{AccountId, Region};
use serde_json::Value;
use thiserror::Error;

/// A pending document.
pub type DocumentFuture<'a> = Pin<Box<dyn Future<Output = Result<Value, PageError>> + Send + 'a>>;

/// A request in one of AWS's protocols.
pub type ApiRequest = http::Request<Bytes>;

/// The pending response to an [`ApiRequest`].
pub type ResponseFuture<'a> =
    Pin<Box<dyn Future<Output = Result<http::Response<Bytes>, PageError>> + Send + 'a>>;

/// Fetches data on behalf of one viewer, with that viewer's permissions.
pub trait Documents: Send + Sync {
    /// The document of a view, such as `queues/list`, which `levada queues list --json` shows.
    fn fetch<'a>(&'a self, view: &'a str, question: Value) -> DocumentFuture<'a>;

    /// Calls an action of AWS's JSON protocols, such as `AmazonSQS.SendMessage`.
    fn call<'a>(&'a self, target: &'a str, scope: &'a Scope, request: Value) -> DocumentFuture<'a>;

    /// Executes a request in any protocol. A service's error is returned as a response.
    fn send<'a>(&'a self, scope: &'a Scope, request: ApiRequest) -> ResponseFuture<'a>;
}

/// Why a document or page is unavailable.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{why}")]
pub struct PageError {
    /// The HTTP status: 400 if the input is invalid, 403 if access is denied, 404 if not found, 503 if no node responds.
    pub status: u16,
    /// The error message.
    pub why: String,
}

impl PageError {
    /// Whether the source did not respond, so that a cached document may be shown instead.
    pub(crate) const fn is_unavailable(&self) -> bool {
        self.status >= 500
    }
}

/// The account and region of the displayed resources.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Scope {
    /// The account.
    pub account: AccountId,
    /// The region.
    pub region: Region,
}
