//! Connects Amazon SQS to the node.

use std::sync::Arc;

use futures::future::BoxFuture;
use levada_broker::{ClaimGuard, Queue, ReceiveOptions, RouteError};
use levada_host::admin::{AdminCall, AdminOperation, AdminResult};
use levada_host::auth::resource::{Arn, Resource};
use levada_host::ports::{self, Claimed, Ports};
use levada_host::tags::Taggable;
use levada_host::topology::Topology;
use levada_host::{Caller, Context, Failure, Host, Pending, Response, Service};
use levada_wire::{Api, ApiRequest, AwsError};

use crate::authorization::authorize_account_action;
use crate::tagging::Tagging;
use crate::{actions, admin, codec};

pub use codec::API;

/// Amazon SQS.
pub struct Sqs;

impl Service for Sqs {
    fn api(&self) -> &'static Api {
        &API
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let request = codec::decode(request)?;
        authorize_account_action(cx, &request)?;
        Ok(Box::pin(async move {
            let mut claims = ClaimGuard::default();
            let response = actions::call(cx.host, cx.caller, request, &mut claims).await?;
            let bytes = response.size_hint();
            let mut share = cx
                .budget
                .wait_for(bytes)
                .await
                .map_err(|_| AwsError::throttling())?;
            let encoded = response.encode(cx.protocol, cx.request_id);
            cx.budget.correct(&mut share, bytes, encoded.len());
            claims.confirm().await;
            Ok(Response::Reserved(encoded, share))
        }))
    }

    fn topology(&self) -> Option<&dyn Topology> {
        Some(&admin::topology::Queues)
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        admin::OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(admin::call(call))
    }

    fn provide(self: Arc<Self>, ports: &mut Ports) {
        ports.targets.insert("sqs", self.clone());
        ports.queues = Some(self);
    }

    fn resource<'a>(&'a self, host: &'a Host, arn: &'a Arn<'a>) -> Pending<'a, Option<Resource>> {
        Box::pin(async move {
            let Ok(name) = arn.resource.parse() else {
                return Ok(None);
            };
            let queue = host
                .broker()
                .queues()
                .find(arn.account, &arn.region, &name)
                .await?;
            Ok(queue.map(|queue| Resource {
                policy: queue.attributes.get("Policy").cloned(),
                tags: queue.tags.clone(),
            }))
        })
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(&Tagging)
    }
}

impl ports::Queues for Sqs {
    fn receive<'a>(
        &'a self,
        host: &'a Host,
        queue: &'a Arc<Queue>,
        options: ReceiveOptions,
    ) -> BoxFuture<'a, Result<Vec<Claimed>, RouteError>> {
        Box::pin(actions::receive_for_function(host, queue, options))
    }

    fn check_key(
        &self,
        host: &Host,
        caller: &Caller,
        queue: &Queue,
    ) -> Result<(), codec::SqsError> {
        actions::check_key(host, caller, queue, actions::RECEIVE_KEY_OPERATIONS)
    }
}
