//! Implements [`Service`] for DynamoDB Streams.

use std::convert::Infallible;
use std::sync::Arc;

use futures::future::BoxFuture;
use levada_host::consumers::Consumer;
use levada_host::{Context, Failure, Host, Pending, Response, Service};
use levada_shapes::Source;
use levada_types::AccountId;
use levada_wire::{Api, ApiRequest};

use crate::shapes::{Action, Request};
use crate::{actions, destination};

/// How the gateway recognizes DynamoDB Streams requests. They use DynamoDB's signing name.
pub static API: Api = Api {
    target_prefix: Some("DynamoDBStreams_20120810"),
    response_bytes: |_| 2 * actions::RECORDS_BYTES_MAX,
    ..Api::new("dynamodb", Action::NAMES)
};

/// Amazon DynamoDB Streams.
pub struct DynamoDbStreams;

impl Service for DynamoDbStreams {
    fn api(&self) -> &'static Api {
        &API
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let request = Request::decode(Action::ALL[request.action], Source::from(&request))?;
        Ok(Box::pin(async move {
            actions::execute(cx, request).await.map(Response::Encoded)
        }))
    }

    fn consumers(&self, host: &Host, account: Option<AccountId>) -> Vec<Consumer> {
        crate::consumers::list(host.broker(), account)
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        Box::pin(destination::run(host))
    }
}
