//! Connects Amazon Kinesis Data Streams to the node.

use std::sync::Arc;

use futures::future::BoxFuture;
use levada_broker::Stream;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult};
use levada_host::auth::resource::{Arn, Resource};
use levada_host::ports::{self, Ports};
use levada_host::tags::Taggable;
use levada_host::topology::Topology;
use levada_host::{Caller, Context, Failure, Host, Pending, Response, Service};
use levada_wire::{Api, ApiRequest};

use crate::authorization::authorize_account_action;
use crate::tagging::Tagging;
use crate::{actions, admin, codec};

pub use codec::API;

/// Amazon Kinesis Data Streams.
#[derive(Debug)]
pub struct Kinesis;

impl Service for Kinesis {
    fn api(&self) -> &'static Api {
        &API
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let request = codec::Request::decode(
            codec::Action::ALL[request.action],
            cx.protocol,
            &request.body,
        )?;
        authorize_account_action(cx, &request)?;
        Ok(Box::pin(async move {
            match actions::call(cx.host, cx.caller, request, cx.protocol).await? {
                actions::ActionResponse::Stream(frames) => Ok(Response::Stream(
                    frames,
                    levada_wire::protocol::event_stream::CONTENT_TYPE,
                )),
                actions::ActionResponse::Complete(response, claims) => {
                    let share = cx.budget.wait_for(response.size_hint()).await;
                    let share = share.map_err(|_| actions::too_many_reads())?;
                    let encoded = response.encode(cx.protocol);
                    claims.confirm().await;
                    Ok(Response::Reserved(encoded, share))
                }
            }
        }))
    }

    fn topology(&self) -> Option<&dyn Topology> {
        Some(&admin::topology::Streams)
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        admin::OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(admin::call(call))
    }

    fn provide(self: Arc<Self>, ports: &mut Ports) {
        ports.targets.insert("kinesis", self.clone());
        ports.streams = Some(self);
    }

    fn resource<'a>(&'a self, host: &'a Host, arn: &'a Arn<'a>) -> Pending<'a, Option<Resource>> {
        Box::pin(async move {
            let name = arn.resource.strip_prefix("stream/").unwrap_or_default();
            let stream = host
                .broker()
                .streams()
                .find(arn.account, &arn.region, name)
                .await?;
            Ok(stream.map(|stream| Resource {
                policy: Some(stream.row.policy.clone()),
                tags: stream.row.tags.clone(),
            }))
        })
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(&Tagging)
    }
}

impl ports::Streams for Kinesis {
    fn create<'a>(&'a self, host: &'a Host, caller: &'a Caller, name: &str) -> Pending<'a, ()> {
        let request = codec::CreateStreamRequest {
            stream_name: Some(name.to_owned()),
            shard_count: Some(1),
            ..codec::CreateStreamRequest::default()
        };
        Box::pin(async move {
            actions::call(
                host,
                caller,
                codec::Request::CreateStream(request),
                levada_wire::Protocol::Json11,
            )
            .await
            .map(drop)
        })
    }

    fn is_usable(&self, stream: &Stream) -> bool {
        actions::is_usable(stream)
    }

    fn check_key(
        &self,
        host: &Host,
        caller: &Caller,
        stream: &Stream,
    ) -> Result<(), codec::KinesisError> {
        actions::check_key(host, caller, stream, actions::READ_KEY_OPERATIONS)
    }
}
