//! Connects Amazon Kinesis Video Streams to the node.

use bytes::Bytes;
use futures::future::BoxFuture;
use http::Method;
use hyper::body::Incoming;
use levada_broker::Broker;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult};
use levada_host::auth::resource::{Arn, Resource};
use levada_host::tags::{TagChange, Taggable, Tagged};
use levada_host::web::endpoint::{Endpoint, EndpointRequest};
use levada_host::web::response::{Frames, HttpResponse};
use levada_host::{Caller, Context, Failure, Host, Pending, Service};
use levada_shapes::Source;
use levada_wire::api::Rest;
use levada_wire::{Api, ApiRequest, AwsError};

use crate::actions::{Call, dispatch};
use crate::admin;
use crate::model::VideoStream;
use crate::playback::endpoint;
use crate::shapes::{Action, Request, TagStreamInput, UntagStreamInput};
use crate::store::Store;

/// How the gateway recognizes the requests of Kinesis Video Streams.
pub static API: Api = Api {
    rest: Some(Rest {
        owns_path,
        action: |method, uri| Some(Action::route(method, uri)? as usize),
        opaque: &[],
        is_streaming: |method, path| method == Method::POST && path == "/putMedia",
        unsigned_payload: &["PutMedia"],
        audit_parameters: |_, _| Vec::new(),
        encode_error: crate::errors::encode,
    }),
    unaudited: &["PutMedia"],
    ..Api::new("kinesisvideo", Action::NAMES)
};

/// Amazon Kinesis Video Streams.
pub struct Video {
    store: Store,
}

impl Video {
    /// Creates the service.
    pub fn new(broker: Broker) -> Self {
        Self {
            store: Store::new(broker),
        }
    }
}

impl Service for Video {
    fn api(&self) -> &'static Api {
        &API
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let request = decode(&request)?;
        let call = Call::new(cx.host, &self.store, cx.caller, request.action());
        Ok(Box::pin(dispatch(call, request, cx.request_id)))
    }

    fn call_streaming<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'a>,
        body: &'a mut Option<Incoming>,
    ) -> Pending<'a, Frames> {
        Box::pin(async move {
            let expects_continue = request.head.headers.contains_key(http::header::EXPECT);
            let Request::PutMedia(input) = decode(&request)? else {
                return Err(AwsError::no_operation().into());
            };
            let call = Call::new(cx.host, &self.store, cx.caller, Action::PutMedia);
            call.put_media(input, body, expects_continue).await
        })
    }

    fn endpoint(&self) -> Option<Endpoint> {
        Some(Endpoint {
            prefix: endpoint::PATH,
            is_read_only: true,
            allows_any_origin: true,
        })
    }

    fn serve<'a>(
        &'a self,
        host: &'a Host,
        request: EndpointRequest<'a>,
    ) -> BoxFuture<'a, HttpResponse> {
        Box::pin(async move {
            endpoint::serve(host, &self.store, request.head, &request.response_budget).await
        })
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
        Box::pin(admin::call(call, &self.store))
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(self)
    }
}

/// Every path is an action's name, so most other services' requests are ruled out without parsing.
fn owns_path(path: &str) -> bool {
    let name = path.trim_start_matches('/');
    Action::NAMES
        .iter()
        .any(|action| action.eq_ignore_ascii_case(name))
        && path
            .parse()
            .is_ok_and(|uri| Action::route(&Method::POST, &uri).is_some())
}

fn decode(request: &ApiRequest<'_>) -> Result<Request, AwsError> {
    Request::decode(Action::ALL[request.action], Source::from(request))
}

impl Taggable for Video {
    fn resource_type(&self) -> &'static str {
        "kinesisvideo:stream"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        Box::pin(async move {
            let rows =
                VideoStream::list(host.broker(), caller.account, &caller.region, after).take(limit);
            Ok(rows
                .map(|row| Tagged {
                    arn: caller.regional_arn(
                        "kinesisvideo",
                        &format!("stream/{}/{}", row.name, row.created_ms),
                    ),
                    name: row.name,
                    tags: row.tags,
                })
                .collect())
        })
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        let stream_arn = Some(arn.text.to_owned());
        let (path, body) = match change.clone() {
            TagChange::Add(tags) => (
                "/tagStream",
                serde_json::to_vec(&TagStreamInput {
                    stream_arn,
                    stream_name: None,
                    tags,
                }),
            ),
            TagChange::Remove(tag_key_list) => (
                "/untagStream",
                serde_json::to_vec(&UntagStreamInput {
                    stream_arn,
                    stream_name: None,
                    tag_key_list,
                }),
            ),
        };
        http::Request::post(path).body(body.ok()?.into()).ok()
    }
}
