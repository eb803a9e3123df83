//! Implements [`Service`] for Glue.

use levada_host::{Context, Failure, Pending, Response, Service};
use levada_shapes::Source;
use levada_wire::{Api, ApiRequest};

use crate::actions;
use crate::shapes::{Action, Request};

/// How the gateway recognizes Glue's requests.
pub static API: Api = Api {
    target_prefix: Some("AWSGlue"),
    ..Api::new("glue", Action::NAMES)
};

/// The AWS Glue Data Catalog.
#[derive(Debug)]
pub struct Glue;

impl Service for Glue {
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
            let response = actions::execute(cx, &request).await?;
            Ok(Response::Encoded(
                response.encode(cx.protocol, cx.request_id),
            ))
        }))
    }
}
