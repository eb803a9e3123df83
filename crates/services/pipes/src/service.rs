//! Implements [`Service`] for EventBridge Pipes.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, ViewError};
use levada_host::auth::resource::{Arn, Resource};
use levada_host::consumers::Consumer;
use levada_host::tags::{TagChange, Taggable, Tagged};
use levada_host::topology::{Graph, Topology};
use levada_host::{Caller, Context, Failure, Host, Pending, Response, Service};
use levada_shapes::Source;
use levada_types::AccountId;
use levada_wire::api::Rest;
use levada_wire::{Api, ApiRequest};
use serde_json::json;

use crate::model::{PipeRow, SERVICE, row_name};
use crate::shapes::{Action, Request};
use crate::{actions, admin, topology, workers};

/// How the gateway recognizes the requests of EventBridge Pipes.
pub static API: Api = Api {
    rest: Some(Rest::new(
        |path| {
            path.starts_with("/v1/pipes/")
                || (path.starts_with("/tags/") && path.contains("%3Apipes%3A"))
        },
        |method, uri| Some(Action::route(method, uri)? as usize),
    )),
    ..Api::new(SERVICE, Action::NAMES)
};

/// Amazon EventBridge Pipes.
pub struct Pipes;

impl Service for Pipes {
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
            Ok(Response::Encoded(
                actions::execute(cx, request)
                    .await?
                    .encode(cx.protocol, cx.request_id),
            ))
        }))
    }

    fn resource<'a>(&'a self, host: &'a Host, arn: &'a Arn<'a>) -> Pending<'a, Option<Resource>> {
        let name = row_name(
            arn.account,
            &arn.region,
            arn.resource.trim_start_matches("pipe/"),
        );
        let tags = host
            .broker()
            .catalog()
            .document::<PipeRow>(&name)
            .map(|row| row.tags);
        Box::pin(ready(Ok(tags.map(|tags| Resource { policy: None, tags }))))
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        admin::OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(admin::execute(call))
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(self)
    }

    fn consumers(&self, host: &Host, account: Option<AccountId>) -> Vec<Consumer> {
        crate::consumers::list(host, account)
    }

    fn topology(&self) -> Option<&dyn Topology> {
        Some(self)
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        Box::pin(workers::run(host))
    }
}

impl Taggable for Pipes {
    fn resource_type(&self) -> &'static str {
        "pipes:pipe"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        let rows = host
            .broker()
            .catalog()
            .documents_after::<PipeRow>(&row_name(caller.account, &caller.region, ""), after);
        let all = rows.map(|(_, row)| Tagged {
            name: row.settings.name,
            arn: row.arn,
            tags: row.tags,
        });
        Box::pin(ready(Ok(all.take(limit).collect())))
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        change.rest_request(arn.text, "tagKeys", |tags| json!({"tags": tags}))
    }
}

impl Topology for Pipes {
    fn list_action(&self) -> &'static str {
        "pipes:ListPipes"
    }

    fn graph<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
    ) -> BoxFuture<'a, Result<Graph, ViewError>> {
        Box::pin(topology::graph(host, account))
    }
}
