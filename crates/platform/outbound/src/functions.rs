//! Where functions run: in this cluster, or behind an HTTP endpoint of the operator's that speaks AWS's Invoke.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_types::boxed;

use crate::client::{Client, Endpoint};
use crate::lambda::Invocation;
use crate::report::Report;
use crate::sockets::Standing;

/// Why nothing runs.
pub const NO_FUNCTION_HERE: &str = "the function does not exist in this cluster, and no external Lambda endpoint is configured: start it with `levada functions run`, or set [delivery.lambda]";

/// The functions of this cluster.
pub trait FunctionHost: fmt::Debug + Send + Sync {
    /// Whether one has this ARN.
    fn has(&self, arn: &str) -> bool;
    /// Keeps an event for it, until it has done it.
    fn keep<'a>(&'a self, arn: &'a str, event: Bytes) -> BoxFuture<'a, Report>;
    /// Runs it once, and waits for what it answers. In words, why it has not, or has failed.
    fn run<'a>(&'a self, arn: &'a str, event: Bytes) -> BoxFuture<'a, Result<Bytes, String>>;
}

/// The way to functions. Those of this cluster come first.
#[derive(Clone, Debug)]
pub struct Functions {
    /// Those of this cluster, once it is there.
    pub here: Option<Arc<dyn FunctionHost>>,
    /// Where the others are invoked.
    pub endpoint: Option<Endpoint>,
    /// Calls the endpoint.
    pub client: Client,
}

impl Functions {
    fn host(&self, arn: &str) -> Option<&dyn FunctionHost> {
        self.here.as_deref().filter(|host| host.has(arn))
    }

    /// Whether anybody would run the function.
    pub fn has(&self, arn: &str) -> bool {
        self.endpoint.is_some() || self.host(arn).is_some()
    }

    /// Invokes a function, without waiting until it has finished.
    #[boxed]
    pub async fn send(&self, invocation: &Invocation, standing: Standing) -> Report {
        let (arn, event) = (&invocation.function_arn, &invocation.payload);
        if let Some(host) = self.host(arn) {
            return host.keep(arn, event.clone()).await;
        }
        match &self.endpoint {
            Some(endpoint) => invocation.send(&self.client, endpoint, standing).await,
            None => Report::never(None, NO_FUNCTION_HERE),
        }
    }

    /// Invokes a function, and waits for what it answers.
    ///
    /// # Errors
    /// It could not be invoked, or has failed; in words.
    #[boxed]
    pub async fn answer(&self, invocation: &Invocation) -> Result<Bytes, String> {
        let (arn, event) = (&invocation.function_arn, &invocation.payload);
        if let Some(host) = self.host(arn) {
            return host.run(arn, event.clone()).await;
        }
        match &self.endpoint {
            Some(endpoint) => invocation.answer(&self.client, endpoint).await,
            None => Err(NO_FUNCTION_HERE.to_owned()),
        }
    }
}
