//! Connects the Resource Groups Tagging API to the node.

use levada_host::{Context, Failure, Pending, Service};
use levada_shapes::Source;
use levada_wire::{Api, ApiRequest};

use crate::actions;
use crate::shapes::{Action, Request};

/// How the gateway recognizes the requests of the Resource Groups Tagging API.
pub static API: Api = Api {
    target_prefix: Some("ResourceGroupsTaggingAPI_20170126"),
    has_rpc_cbor: true,
    ..Api::new("tagging", Action::NAMES)
};

/// The Resource Groups Tagging API.
#[derive(Debug)]
pub struct Tagging;

impl Service for Tagging {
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
            let response = actions::dispatch(cx.host, cx.caller, request).await?;
            Ok(levada_host::Response::Encoded(
                response.encode(cx.protocol, cx.request_id),
            ))
        }))
    }
}
