//! Implements the service traits for CloudWatch Logs.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::CONTENT_TYPE;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::ports::{self, LogWrite, Ports};
use levada_host::tags::{TagChange, Taggable, Tagged};
use levada_host::topology::Topology;
use levada_host::{Caller, Context, Failure, Host, Pending, Response, Service};
use levada_shapes::Source;
use levada_wire::{Api, ApiRequest, Protocol};
use serde_json::json;

use crate::limits::BATCH_BYTES_MAX;
use crate::model::{Group, name_in_arn};
use crate::shapes::{Action, Request};
use crate::store::streams::StreamQuota;
use crate::topology::LogTopology;
use crate::{actions, workers};

/// How the gateway recognizes and audits requests to CloudWatch Logs.
pub static API: Api = Api {
    target_prefix: Some("Logs_20140328"),
    unaudited: &["PutLogEvents", "FilterLogEvents"],
    // JSON needs up to six bytes for a byte of a message.
    body_bytes_max: 7 * BATCH_BYTES_MAX,
    ..Api::new("logs", Action::NAMES)
};

/// Amazon CloudWatch Logs.
#[derive(Debug, Default)]
pub struct Logs {
    stream_quota: StreamQuota,
}

impl Service for Logs {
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
            let response = actions::execute(cx, &self.stream_quota, request).await?;
            Ok(Response::Encoded(
                response.encode(cx.protocol, cx.request_id),
            ))
        }))
    }

    fn resource<'a>(&'a self, host: &'a Host, arn: &'a Arn<'a>) -> Pending<'a, Option<Resource>> {
        Box::pin(async move {
            let broker = host.broker();
            let group = name_in_arn(arn.resource)
                .and_then(|name| Group::find(broker, arn.account, &arn.region, name).transpose())
                .transpose()?;
            // The account's policies also apply to groups that do not exist yet.
            let policy = actions::combined_policy(broker, arn.account, &arn.region);
            Ok((group.is_some() || policy.is_some()).then(|| Resource {
                policy,
                tags: group.map(|group| group.settings.tags).unwrap_or_default(),
            }))
        })
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(self)
    }

    fn topology(&self) -> Option<&dyn Topology> {
        Some(&LogTopology)
    }

    fn provide(self: Arc<Self>, ports: &mut Ports) {
        ports.targets.insert("logs", self.clone());
        ports.logs = Some(self);
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        Box::pin(workers::run(host))
    }
}

impl ports::Logs for Logs {
    fn put<'a>(&'a self, host: &'a Host, caller: &'a Caller, write: LogWrite) -> Pending<'a, ()> {
        Box::pin(actions::put_for_service(host, caller, write))
    }
}

impl Taggable for Logs {
    fn resource_type(&self) -> &'static str {
        "logs:log-group"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        Box::pin(async move {
            let groups = Group::list(
                host.broker(),
                (caller.account, &caller.region),
                ("", after),
                limit,
                &|_| true,
            )?;
            let tagged = groups.into_iter().map(|group| Tagged {
                arn: group.arn(),
                name: group.name,
                tags: group.settings.tags,
            });
            Ok(tagged.collect())
        })
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        let (action, body) = match change {
            TagChange::Add(tags) => (
                Action::TagResource,
                json!({"resourceArn": arn.text, "tags": tags}),
            ),
            TagChange::Remove(keys) => (
                Action::UntagResource,
                json!({"resourceArn": arn.text, "tagKeys": keys}),
            ),
        };
        http::Request::post("/")
            .header(CONTENT_TYPE, Protocol::Json11.content_type())
            .header("x-amz-target", format!("{}.{action}", API.target_prefix?))
            .body(body.to_string().into())
            .ok()
    }
}
