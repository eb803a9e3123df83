//! Registers the API, the webhook and the workers with the node.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _, stream};
use http::request::Parts;
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use levada_broker::OwnerKind;
use levada_host::ports::Ports;
use levada_host::prometheus::Page;
use levada_host::tags::Taggable;
use levada_host::topology::Topology;
use levada_host::web::endpoint::{Endpoint, EndpointRequest};
use levada_host::web::is_read_only;
use levada_host::web::rate_limiter::RateLimiter;
use levada_host::web::response::{self, HttpResponse};
use levada_host::web::transfer::Transfer;
use levada_host::{ConditionKey, Context, Failure, Host, Pending, Response, Service};
use levada_wire::api::RestXml;
use levada_wire::{Api, ApiRequest, AwsError, Encoded};

use crate::actions::dispatch;
use crate::error::{Error, unavailable};
use crate::limits::BUFFERED_BYTES_MAX;
use crate::protocol::payload::{Payload, Source, buffered_source, incomplete};
use crate::protocol::request::Request;
use crate::protocol::routes::{self, Action};
use crate::state::S3;
use crate::workers::{collector, expiry, notifier};

/// How the gateway recognizes S3's requests.
pub static API: Api = Api {
    rest_xml: Some(RestXml {
        action: routes::action,
        audit_parameters: routes::audit_parameters,
    }),
    unaudited: &[
        "AbortMultipart",
        "CompleteMultipart",
        "CopyObject",
        "CreateMultipart",
        "DeleteObject",
        "Head",
        "PutObject",
        "UploadPart",
    ],
    ..Api::new("s3", Action::NAMES)
};

impl S3 {
    fn parse(&self, action: usize, head: &Parts) -> Result<Request, Error> {
        match self.external {
            Some(_) => Err(AwsError::no_buckets().into()),
            None => Request::parse(action, head),
        }
    }

    async fn call_buffered(
        &self,
        cx: Context<'_>,
        request: Request,
        body: Bytes,
    ) -> Result<Response, Error> {
        let size = body.len() as u64;
        let (head, mut body) = dispatch(
            self,
            cx,
            &request,
            Payload::new(buffered_source(body), Some(size)),
        )
        .await?
        .into_parts();
        let mut data = Vec::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|_| unavailable("Failed to read the object."))?;
            data.extend_from_slice(&frame.into_data().unwrap_or_default());
            if data.len() > BUFFERED_BYTES_MAX {
                return Err(AwsError::request_entity_too_large(BUFFERED_BYTES_MAX).into());
            }
        }
        let headers = ["content-range", "content-type", "etag", "last-modified"]
            .into_iter()
            .filter_map(|name| Some((name, head.headers.get(name)?.to_str().ok()?.to_owned())));
        Ok(Response::Encoded(Encoded {
            headers: headers.collect(),
            status: head.status.as_u16(),
            ..Encoded::ok(cx.protocol, data)
        }))
    }
}

/// Reads a body at no more than the account's byte rate.
fn rate_limited(body: &mut Incoming, mut rate_limiter: RateLimiter) -> Source<'_> {
    let mut frames = body.into_data_stream();
    Box::pin(stream::poll_fn(move |task| {
        std::task::ready!(rate_limiter.poll_ready(task));
        let frame = std::task::ready!(frames.poll_next_unpin(task));
        std::task::Poll::Ready(frame.map(|frame| {
            frame
                .inspect(|data| rate_limiter.charge(data.len()))
                .map_err(|_| incomplete())
        }))
    }))
}

impl Service for S3 {
    fn api(&self) -> &'static Api {
        &API
    }

    fn condition_keys(&self) -> &'static [ConditionKey] {
        crate::condition_keys::CONDITION_KEYS
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let parsed = self
            .parse(request.action, request.head)
            .map_err(|error| error.failure)?;
        Ok(Box::pin(
            self.call_buffered(cx, parsed, request.body)
                .map_err(|error| error.failure),
        ))
    }

    fn transfer<'a>(
        &'a self,
        cx: Context<'a>,
        transfer: Transfer<'a>,
    ) -> BoxFuture<'a, Result<HttpResponse, Error>> {
        Box::pin(async move {
            let mut request = self.parse(transfer.action, transfer.head)?;
            request.transport_keys = transfer.condition_keys;
            let size = if transfer.body.is_end_stream() {
                Some(0)
            } else {
                transfer.body.size_hint().exact()
            };
            let rate_limiter = RateLimiter::new(&cx.host.quotas, cx.caller.account);
            let mut payload = Payload::new(rate_limited(transfer.body, rate_limiter), size);
            payload.configure(&request, transfer.verifier)?;
            let response = dispatch(self, cx, &request, payload).await?;
            let share = cx.budget.admit(
                response.body().size_hint().lower() as usize,
                is_read_only(&request.method),
            );
            Ok(response::with_memory_share(
                response,
                share.map_err(|_| AwsError::throttling())?,
            ))
        })
    }

    fn endpoint(&self) -> Option<Endpoint> {
        Some(Endpoint {
            prefix: crate::webhook::PREFIX,
            is_read_only: false,
            allows_any_origin: false,
        })
    }

    fn serve<'a>(
        &'a self,
        host: &'a Host,
        request: EndpointRequest<'a>,
    ) -> BoxFuture<'a, HttpResponse> {
        Box::pin(crate::webhook::serve(
            host,
            request.head,
            request.body,
            request.body_budget,
        ))
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(self)
    }

    fn topology(&self) -> Option<&dyn Topology> {
        if self.external.is_some() {
            None
        } else {
            Some(self)
        }
    }

    fn write_metrics(&self, page: &mut Page) {
        page.single("levada_s3_stored_bytes", "gauge", "Size of all built-in buckets in the cluster, including metadata and incomplete uploads.", self.capacity.used_bytes());
        page.single(
            "levada_s3_max_bytes",
            "gauge",
            "The setting s3.max_bytes.",
            self.capacity.bytes_max,
        );
        page.single(
            "levada_s3_notifications_sent_total",
            "counter",
            "Bucket notifications that this node delivered.",
            self.notifications.sent.load(Ordering::Relaxed),
        );
        page.single(
            "levada_s3_notifications_failed_total",
            "counter",
            "Failed attempts of this node to deliver a bucket notification.",
            self.notifications.failed.load(Ordering::Relaxed),
        );
    }

    fn provide(self: Arc<Self>, ports: &mut Ports) {
        ports.targets.insert("s3", self.clone());
        ports.buckets = Some(self);
    }

    fn start(&self, host: &Arc<Host>) {
        let wakeups = Arc::clone(&self.wakeups);
        let wake = move |bucket: Bytes| {
            wakeups.add(String::from_utf8_lossy(&bucket).into_owned());
            ready(Bytes::new()).boxed()
        };
        host.broker()
            .peers()
            .set_owner_handler(OwnerKind::Buckets, Arc::new(wake));
    }

    /// Also runs with an external store, because this node can lead the buckets that other nodes serve.
    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        Box::pin(async move {
            tokio::select! {
                never = notifier::run(self, host) => never,
                never = collector::run(host.broker(), &self.capacity) => never,
                never = expiry::run(host.broker()) => never,
            }
        })
    }
}
