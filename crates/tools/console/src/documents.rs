//! Where pages have what they show from: the views that the commands show too, and AWS's API. The server answers.

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;
use levada_types::{AccountId, Region};
use serde_json::Value;
use thiserror::Error;

/// An answer that will come.
pub type Answering<'a> = Pin<Box<dyn Future<Output = Result<Value, Refusal>> + Send + 'a>>;

/// A request in one of AWS's protocols.
pub type ApiRequest = http::Request<Bytes>;

/// The pending response to an [`ApiRequest`].
pub type Sending<'a> =
    Pin<Box<dyn Future<Output = Result<http::Response<Bytes>, Refusal>> + Send + 'a>>;

/// Answers for one visitor, and only what this one may know.
pub trait Documents: Send + Sync {
    /// The document of a view, such as `queues/list`, which `levada queues list --json` shows.
    fn ask<'a>(&'a self, view: &'a str, question: Value) -> Answering<'a>;

    /// What an action of AWS's JSON protocols answers, such as `AmazonSQS.SendMessage`.
    fn call<'a>(&'a self, target: &'a str, scope: &'a Scope, request: Value) -> Answering<'a>;

    /// Executes a request in any protocol. A service's error is returned as a response.
    fn send<'a>(&'a self, scope: &'a Scope, request: ApiRequest) -> Sending<'a>;
}

/// Why there is no document.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{why}")]
pub struct Refusal {
    /// As in HTTP: 404 if there is no such thing, 403 if the visitor may not, 503 if nobody answers.
    pub status: u16,
    /// In words.
    pub why: String,
}

impl Refusal {
    /// Whether somebody who knows did not answer, so that what was known before is worth something.
    pub(crate) const fn is_silence(&self) -> bool {
        self.status >= 500
    }
}

/// Whose queues, topics and streams, and where.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Scope {
    /// The account.
    pub account: AccountId,
    /// The region.
    pub region: Region,
}
