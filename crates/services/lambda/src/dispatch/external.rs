//! Invokes functions that have no workers at an HTTP endpoint that implements AWS's `Invoke`.

use std::fmt;

use bytes::Bytes;
use levada_outbound::{Client, Endpoint, Invocation};

use crate::dispatch::outcome::Outcome;
use crate::model::name::{FunctionRef, ResourceKey};

#[derive(Clone)]
pub(crate) struct ExternalEndpoint {
    pub(crate) client: Client,
    pub(crate) endpoint: Endpoint,
    pub(crate) function: ResourceKey,
}

impl fmt::Debug for ExternalEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ExternalEndpoint({})", self.function)
    }
}

impl ExternalEndpoint {
    pub(crate) async fn run(&self, qualifier: Option<&str>, payload: Bytes) -> Outcome {
        let function_arn = FunctionRef::new(&self.function, qualifier).scope_arn();
        let invocation = Invocation {
            function_arn,
            payload,
        };
        match invocation.invoke_sync(&self.client, &self.endpoint).await {
            Ok(payload) => Outcome {
                payload,
                ..Outcome::default()
            },
            Err(error) => Outcome::error("Endpoint", error),
        }
    }
}
