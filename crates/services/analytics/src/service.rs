//! Connects Amazon Managed Service for Apache Flink to the node.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult};
use levada_host::auth::resource::{Arn, Resource};
use levada_host::tags::{TagActions, TagChange, Taggable, Tagged};
use levada_host::{Caller, Context, Failure, Host, Pending, Service};
use levada_shapes::Source;
use levada_wire::api::LARGE_BODY_BYTES_MAX;
use levada_wire::{Api, ApiRequest};

use crate::engine::Engine;
use crate::model::Application;
use crate::shapes::{Action, Request};
use crate::{actions, admin};

/// How the gateway recognizes the requests of Managed Service for Apache Flink.
pub static API: Api = Api {
    target_prefix: Some("KinesisAnalytics_20180523"),
    body_bytes_max: LARGE_BODY_BYTES_MAX,
    unaudited: &["DiscoverInputSchema"],
    ..Api::new("kinesisanalytics", Action::NAMES)
};

/// Amazon Managed Service for Apache Flink.
pub struct Analytics {
    engine: Option<Arc<Engine>>,
}

impl Analytics {
    /// Creates the service.
    pub fn new(engine: Option<Engine>) -> Self {
        Self {
            engine: engine.map(Arc::new),
        }
    }
}

impl Service for Analytics {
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
            let response = actions::dispatch(cx, self.engine.as_deref(), request).await?;
            Ok(levada_host::Response::Encoded(
                response.encode(cx.protocol, cx.request_id),
            ))
        }))
    }

    fn resource<'a>(&'a self, host: &'a Host, arn: &'a Arn<'a>) -> Pending<'a, Option<Resource>> {
        let tags = admin::tags(host.broker(), arn);
        Box::pin(std::future::ready(Ok(
            tags.map(|tags| Resource { policy: None, tags })
        )))
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        admin::OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(admin::call(call, self.engine.as_deref()))
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        match &self.engine {
            Some(engine) => Box::pin(crate::workers::supervise(
                Arc::clone(host),
                Arc::clone(engine),
            )),
            None => Box::pin(std::future::pending()),
        }
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(self)
    }
}

impl Taggable for Analytics {
    fn resource_type(&self) -> &'static str {
        "kinesisanalytics:application"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        Box::pin(async move {
            let rows = Application::list(host.broker(), caller.account, &caller.region)
                .into_iter()
                .filter(|row| Some(&*row.name) > after)
                .take(limit);
            Ok(rows
                .map(|row| Tagged {
                    arn: caller
                        .regional_arn("kinesisanalytics", &format!("application/{}", row.name)),
                    name: row.name,
                    tags: row.tags,
                })
                .collect())
        })
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        TagActions::DEFAULT.request(&API, arn.text, change)
    }
}
