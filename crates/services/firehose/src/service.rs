//! Implements the service traits for Firehose.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult};
use levada_host::auth::resource::{Arn, Resource};
use levada_host::consumers::Consumer;
use levada_host::ports::Ports;
use levada_host::tags::{TagActions, TagChange, Taggable, Tagged};
use levada_host::topology::Topology;
use levada_host::{Caller, Context, Failure, Host, Pending, Response, Service};
use levada_shapes::Source;
use levada_types::AccountId;
use levada_wire::{Api, ApiRequest};

use crate::actions;
use crate::admin;

use crate::model::{StreamHeader, StreamKey};
use crate::shapes::{Action, Request};
use crate::store::Stores;
use crate::workers;

/// How the gateway recognizes and audits Firehose's requests.
pub static API: Api = Api {
    target_prefix: Some("Firehose_20150804"),
    unaudited: &["PutRecord"],
    ..Api::new("firehose", Action::NAMES)
};

/// Amazon Data Firehose.
pub struct Firehose {
    stores: Box<dyn Fn() -> Stores + Send + Sync>,
}

impl Firehose {
    /// Creates the service. `stores` is called each time the workers start.
    pub fn new(stores: impl Fn() -> Stores + Send + Sync + 'static) -> Self {
        Self {
            stores: Box::new(stores),
        }
    }
}

impl Service for Firehose {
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
            let response = actions::execute(cx, request).await?;
            Ok(Response::Encoded(
                response.encode(cx.protocol, cx.request_id),
            ))
        }))
    }

    fn consumers(&self, host: &Host, account: Option<AccountId>) -> Vec<Consumer> {
        crate::consumers::list(host.broker(), account)
    }

    fn topology(&self) -> Option<&dyn Topology> {
        Some(&admin::topology::DeliveryStreams)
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
        Box::pin(admin::call(call))
    }

    fn provide(self: Arc<Self>, ports: &mut Ports) {
        ports.targets.insert("firehose", self);
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        Box::pin(workers::run(Arc::clone(host), (self.stores)()))
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(self)
    }
}

impl Taggable for Firehose {
    fn resource_type(&self) -> &'static str {
        "firehose:deliverystream"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        Box::pin(async move {
            let keys = StreamKey::list(host.broker(), caller.account, &caller.region, after);
            let tagged = keys.take(limit).map(|key| Tagged {
                arn: key.arn(),
                tags: StreamHeader::find(host.broker(), &key)
                    .unwrap_or_default()
                    .tags,
                name: key.name,
            });
            Ok(tagged.collect())
        })
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        let actions = TagActions {
            add: "TagDeliveryStream",
            remove: "UntagDeliveryStream",
            resource: "DeliveryStreamName",
            ..TagActions::DEFAULT
        };
        actions.request(&API, arn.resource.strip_prefix("deliverystream/")?, change)
    }
}
