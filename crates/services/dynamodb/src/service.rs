//! Connects Amazon DynamoDB to the node.

use std::convert::Infallible;
use std::sync::Arc;

use futures::future::BoxFuture;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult};
use levada_host::auth::resource::{Arn, Resource};
use levada_host::tags::Taggable;
use levada_host::topology::Topology;
use levada_host::{Context, Failure, Host, Pending, Response, Service};
use levada_wire::{Api, ApiRequest};

use crate::authorization::authorize_account_action;
use crate::tagging::Tagging;
use crate::{actions, admin, codec, expiry, topology};

pub use codec::API;

/// Amazon DynamoDB.
#[derive(Debug)]
pub struct DynamoDb;

impl Service for DynamoDb {
    fn api(&self) -> &'static Api {
        &API
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let request = codec::Request::decode(codec::Action::ALL[request.action], &request.body)?;
        authorize_account_action(cx, &request)?;
        Ok(Box::pin(async move {
            let encoded = actions::call(cx.host, cx.caller, cx.request_id, request).await?;
            let share = cx.budget.wait_for(encoded.len()).await;
            Ok(Response::Reserved(
                encoded,
                share.map_err(|_| actions::too_many_reads())?,
            ))
        }))
    }

    fn resource<'a>(&'a self, host: &'a Host, arn: &'a Arn<'a>) -> Pending<'a, Option<Resource>> {
        Box::pin(async move {
            let name = arn.resource.strip_prefix("table/").unwrap_or_default();
            let table = host
                .broker()
                .tables()
                .find(arn.account, &arn.region, name)
                .await?;
            Ok(table.map(|table| Resource {
                policy: actions::policy_of_table(&table).map(str::to_owned),
                tags: table.row.tags.clone(),
            }))
        })
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        admin::OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(admin::execute(call))
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        Box::pin(expiry::run(host.broker()))
    }

    fn topology(&self) -> Option<&dyn Topology> {
        Some(&topology::Tables)
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(&Tagging)
    }
}
